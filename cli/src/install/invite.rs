//! How others join the cluster of this machine's master.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use xebec_proto::v1::Role;

use super::hints::{NEVER_STARTED, has_started};
use super::root::Root;
use super::service;
use super::settings::{Settings, data_dir};
use crate::args::{Connection, Span};
use crate::daemon::own_master;
use crate::verbs::token::invite;
use crate::{kubeconfig, print};

/// For one request to the master of this machine, which may be slow.
const REQUEST: Duration = Duration::from_secs(300);
/// As long as tokens are good that nobody names a time for.
const LIFE: Duration = Duration::from_secs(24 * 60 * 60);
/// By which people know such a token in the list.
const MAKER: &str = "made by `xebec install`";

/// Prints a command for more masters, and one for workers.
pub(super) async fn others(settings: &Settings) -> Result<()> {
    let (masters, workers) = commands(&connection(settings)).await.context(
        "the master runs, but made no tokens for others; `xebec token create --role server` and `--role agent` do",
    )?;
    print::line(&format!("\nMore masters join with:\n  {masters}\nWorkers join with:\n  {workers}"))?;
    print::line("\nThe tokens are good for a day; `xebec token create` makes others.")?;
    print::line("A master runs pods too after `xebec install agent`, which needs no token there.")
}

/// What a worker on the same machine joins with: the master's address, and a token.
pub(super) async fn neighbour(master: &Settings) -> Result<(String, String)> {
    let connection = connection(master);
    let invited = async {
        let session = own_master::open(&connection).await?;
        let token = invite(&session, Role::Agent, Span(LIFE), MAKER.to_owned()).await?;
        anyhow::Ok((kubeconfig::load(&connection)?.endpoint.url(), token))
    };
    invited.await.context(match has_started(&Root::new(None), master) {
        true => {
            "the master of this machine does not invite its worker; with --server and a token it joins through another"
        }
        false => NEVER_STARTED,
    })
}

/// To the master with these settings, by its own kubeconfig: what it was to copy that to may lead to other clusters.
pub(super) fn connection(settings: &Settings) -> Connection {
    Connection {
        kubeconfig: Some(Path::new(data_dir(settings, service::Role::Server)).join("admin.kubeconfig")),
        request_timeout: Span(REQUEST),
        is_fixed: true,
        ..Connection::default()
    }
}

async fn commands(connection: &Connection) -> Result<(String, String)> {
    let session = own_master::open(connection).await?;
    let server = kubeconfig::load(connection)?.endpoint.url();
    let command = async |word: &str, role| {
        let token = invite(&session, role, Span(LIFE), MAKER.to_owned()).await?;
        anyhow::Ok(format!("XEBEC_TOKEN={token} xebec install {word} --server {server}"))
    };
    Ok((command("server", Role::Server).await?, command("agent", Role::Agent).await?))
}
