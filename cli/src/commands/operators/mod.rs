//! Dispatches the cluster management commands.

use std::process::ExitCode;

use anyhow::Result;

use super::cluster::cordon::Schedulability;
use super::cluster::{certificate, cluster_info, cordon, drain, taint, user, volume};
use super::debugging::auth;
use super::discovery::{api_resources, api_versions, explain};
use super::settings::config;
use super::{history, login};
use crate::args::{Connection, OperatorCommand};

pub(crate) async fn run(connection: &Connection, command: OperatorCommand) -> Result<ExitCode> {
    let done = match command {
        OperatorCommand::History(arguments) => history::run(connection, arguments).await,
        OperatorCommand::Undo(arguments) => history::undo::run(connection, arguments).await,
        OperatorCommand::Cordon(nodes) => cordon::run(connection, nodes, Schedulability::Unschedulable).await,
        OperatorCommand::Uncordon(nodes) => cordon::run(connection, nodes, Schedulability::Schedulable).await,
        OperatorCommand::Drain(arguments) => drain::run(connection, arguments).await,
        OperatorCommand::Volume(command) => volume::run(connection, command).await,
        OperatorCommand::Taint(arguments) => taint::run(connection, arguments).await,
        OperatorCommand::Certificate(command) => certificate::run(connection, command).await,
        OperatorCommand::Auth(command) => return auth::run(connection, command).await,
        OperatorCommand::User(command) => user::run(connection, command).await,
        OperatorCommand::Login(arguments) => login::run(connection, arguments).await,
        OperatorCommand::ClusterInfo(arguments) => cluster_info::run(connection, &arguments).await,
        OperatorCommand::ApiResources(arguments) => api_resources::run(connection, arguments).await,
        OperatorCommand::ApiVersions => api_versions::run(connection).await,
        OperatorCommand::Explain(arguments) => explain::run(connection, arguments).await,
        OperatorCommand::Config(command) => config::run(connection, command),
    };
    done.map(|()| ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests;
