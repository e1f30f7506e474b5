//! Implements `xebec cluster recover`: turns this machine's master, running or stopped, into a writable single-member
//! cluster.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use tokio::time::{Instant, sleep, timeout};
use xebec_control_plane::server::disaster;
use xebec_proto::endpoint::Endpoint;
use xebec_proto::v1::{ClusterStatusRequest, ClusterStatusResponse, RecoverRequest};

use crate::args::{Connection, ServerArguments, Span};
use crate::client::Session;
use crate::commands::cluster::master_settings;
use crate::commands::cluster::membership::{leader, next_steps_text};
use crate::print;

/// Timeout of a request to the local master.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// Time for the master to stop, rebuild its store and start again; a large store takes a while.
const RESTART_TIMEOUT: Duration = Duration::from_secs(120);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A running master performs the recovery itself, and this waits until it accepts writes.
pub(super) async fn run(flags: &ServerArguments) -> Result<()> {
    let (config, options) = master_settings::identity(flags)?;
    let local = admin_connection(&config.data_dir);
    // If a master is running but unresponsive, its data directory is locked and this fails.
    let Ok(session) = Session::open(&local).await else {
        let recovered = disaster::recover_with(&config, &options).await?;
        master_settings::print_warnings(&config, &options).await;
        return print::out(&print::escape(&next_steps_text(&recovered)));
    };
    let running_at: Endpoint = session.server().parse()?;
    if let Some(new) = flags.advertise_address.as_ref().filter(|new| *new != running_at.host()) {
        bail!("--advertise-address {new}: the master is running at {running_at}; stop it first");
    }
    let old_cluster_id = session.cluster().recover(session.request(RecoverRequest {})).await?.into_inner().cluster_id;
    drop(session);
    let status = wait_for_successor(&local, &old_cluster_id).await?;
    print::out(&print::escape(&running_text(&status, &old_cluster_id)))
}

/// Returns a connection to the local master with its admin kubeconfig.
fn admin_connection(data_dir: &Path) -> Connection {
    Connection {
        kubeconfig: Some(data_dir.join("admin.kubeconfig")),
        request_timeout: Span(REQUEST_TIMEOUT),
        is_fixed: true,
        ..Connection::default()
    }
}

async fn wait_for_successor(local: &Connection, old_cluster_id: &str) -> Result<ClusterStatusResponse> {
    let deadline = Instant::now() + RESTART_TIMEOUT;
    while Instant::now() < deadline {
        // During startup, the master may accept connections without responding.
        if let Ok(Ok(status)) = timeout(REQUEST_TIMEOUT, fetch_status(local)).await
            && status.leader_id != 0
            && status.supersedes.iter().any(|old| old == old_cluster_id)
        {
            return Ok(status);
        }
        sleep(POLL_INTERVAL).await;
    }
    bail!("the master did not become the leader of a new cluster within {} s; check its log", RESTART_TIMEOUT.as_secs())
}

async fn fetch_status(local: &Connection) -> Result<ClusterStatusResponse> {
    let session = Session::open(local).await?;
    let response = session.cluster().status(session.request(ClusterStatusRequest {})).await;
    Ok(response.context("get the status of the local master")?.into_inner())
}

fn running_text(status: &ClusterStatusResponse, old_cluster_id: &str) -> String {
    format!(
        "{} is now the only master of cluster {}, created from cluster {old_cluster_id}, and accepts writes \
         from revision {}.\n\
         The previous store is preserved next to the new one, as store.old.\n\n\
         Masters of the old cluster rejoin automatically once they run and can reach it; permanently lost \
         masters need no\n\
         action. New masters need a token: xebec token create --role server\n",
        leader(status),
        status.cluster_id,
        status.revision
    )
}
