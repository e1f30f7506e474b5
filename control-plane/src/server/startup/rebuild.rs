//! Lets a master with a damaged store rejoin its cluster automatically.
//!
//! ```text
//! damaged ─► the others remove this member ─► recorded in master.json ─► store moved aside ─► joins under a new id
//! ```
//!
//! A damaged log has lost entries that this member acknowledged, so it must not vote again under its id. A successful
//! removal proves that the others have a quorum; until then, nothing on this disk is touched. Each step is idempotent,
//! so a crash between steps is harmless. A missing store is not replaced in this way, because its disk may simply not
//! be mounted.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::Instant;
use tonic::{Code, Request, Status};
use xebec_proto::log_retry;
use xebec_proto::retries::FailureStreak;
use xebec_proto::v1::RemoveMemberRequest;

use super::identity::save_phase;
use super::membership_check;
use crate::cluster::deadlines::MEMBERSHIP_CALL_TIMEOUT;
use crate::cluster::peers::MasterClient;
use crate::pki::{Pki, tls};
use crate::server::error::ServerError;
use crate::server::master_file::{MasterFile, Phase};

/// The others may be starting at the same time, and must elect a leader first.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);
const RETRY_DELAY: Duration = Duration::from_millis(500);
const DIAL_TIMEOUT: Duration = Duration::from_secs(1);

/// Has the other masters remove this member, and records that its store must be moved aside. Fails if they have no
/// quorum.
pub(in crate::server) async fn leave(data_dir: &Path, path: PathBuf, reason: String) -> Result<(), ServerError> {
    let Some(mut file) = MasterFile::load(data_dir)? else {
        return Err(ServerError::NoCluster { path: data_dir.to_owned() });
    };
    tracing::error!(path = %path.display(), reason, "the store is damaged; requesting removal in order to rejoin the cluster");
    let others = match &file.phase {
        Phase::Joining { masters } => masters.clone(),
        _ => membership_check::known_others(data_dir, &file.api_address())?,
    };
    let client = MasterClient::new(tls::api_client(&Pki::load(data_dir)?)?);
    let removed = wait_until_removed(file.node_id, &others, &client).await;
    removed.map_err(|status| ServerError::Damaged { path, reason, obstacle: status.message().to_owned() })?;
    tracing::warn!(name = file.name, id = format!("{:x}", file.node_id), "the other masters have removed this member");
    save_phase(&mut file, Phase::Rebuilding { masters: others }, data_dir)
}

/// Tries the other masters in turn until the removal succeeds or times out.
async fn wait_until_removed(id: u64, others: &[String], client: &MasterClient) -> Result<(), Status> {
    let deadline = Instant::now() + REMOVAL_TIMEOUT;
    let mut addresses = others.iter().cycle();
    let mut failures = FailureStreak::default();
    loop {
        let address = addresses.next().ok_or_else(|| Status::unavailable("no other master is known"))?;
        match request_removal(id, address, client).await {
            Ok(()) => return Ok(()),
            // An earlier start got this far and then stopped.
            Err(status) if status.code() == Code::NotFound => return Ok(()),
            Err(status) if Instant::now() > deadline => return Err(status),
            Err(status) => {
                log_retry!(
                    failures,
                    master = address,
                    reason = status.message(),
                    "cannot rebuild this master yet; the other masters must be reachable and have a quorum"
                );
            }
        }
        tokio::time::sleep(RETRY_DELAY).await;
    }
}

async fn request_removal(id: u64, address: &str, client: &MasterClient) -> Result<(), Status> {
    let mut request = Request::new(RemoveMemberRequest { member: format!("{id:x}") });
    request.set_timeout(MEMBERSHIP_CALL_TIMEOUT);
    client.cluster(address, DIAL_TIMEOUT).await?.remove_member(request).await.map(drop)
}
