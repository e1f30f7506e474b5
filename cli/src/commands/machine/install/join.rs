//! Creates join tokens and join commands for the cluster of the local master.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use xebec_proto::v1::Role;

use crate::args::{Connection, Span};
use crate::client::local_master;
use crate::commands::cluster::token::create_join_token;
use crate::install::hints::{NEVER_STARTED, has_started};
use crate::install::root::InstallRoot;
use crate::install::service;
use crate::install::settings::{Settings, data_dir};
use crate::{kubeconfig, print};

/// Timeout of a request to the local master, which may be slow.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(300);
/// The default lifetime of join tokens.
const TOKEN_TTL: Duration = Duration::from_secs(24 * 60 * 60);
/// Identifies these tokens in the token list.
const TOKEN_DESCRIPTION: &str = "made by `xebec install`";

/// Prints the commands that join further masters and workers.
pub(super) async fn print_join_commands(settings: &Settings) -> Result<()> {
    let (masters, workers) = commands(&connection(settings)).await.context(
        "the master is running, but creating join tokens failed; use `xebec token create --role server` and \
         `--role agent`",
    )?;
    print::line(&format!("\nMore masters join with:\n  {masters}\nWorkers join with:\n  {workers}"))?;
    print::line("\nThe tokens are valid for 24 hours; create new ones with `xebec token create`.")?;
    print::line("To run pods on a master too, run `xebec install agent` on it; no token is needed.")
}

/// Returns the server URL and a join token for a worker on the master's machine.
pub(super) async fn local_worker_join(master: &Settings) -> Result<(String, String)> {
    let connection = connection(master);
    let created = async {
        let session = local_master::open(&connection).await?;
        let token = create_join_token(&session, Role::Agent, Span(TOKEN_TTL), TOKEN_DESCRIPTION.to_owned()).await?;
        anyhow::Ok((session.server().to_owned(), token))
    };
    created.await.context(match has_started(&InstallRoot::new(None), master) {
        true => {
            "cannot get a join token from the master on this machine; pass --server and a token to join \
             through another master"
        }
        false => NEVER_STARTED,
    })
}

/// Returns a connection that uses the kubeconfig in the master's data directory. The `--write-kubeconfig` file may
/// point to other clusters.
pub(super) fn connection(settings: &Settings) -> Connection {
    Connection {
        kubeconfig: Some(Path::new(data_dir(settings, service::Role::Server)).join("admin.kubeconfig")),
        request_timeout: Span(REQUEST_TIMEOUT),
        is_fixed: true,
        ..Connection::default()
    }
}

async fn commands(connection: &Connection) -> Result<(String, String)> {
    let session = local_master::open(connection).await?;
    let server = kubeconfig::load(connection)?.endpoint.url();
    let command = async |subcommand: &str, role| {
        let token = create_join_token(&session, role, Span(TOKEN_TTL), TOKEN_DESCRIPTION.to_owned()).await?;
        anyhow::Ok(format!("XEBEC_TOKEN={token} xebec install {subcommand} --server {server}"))
    };
    Ok((command("server", Role::Server).await?, command("agent", Role::Agent).await?))
}
