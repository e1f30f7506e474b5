//! Makes a master a Raft member: the first master initializes the cluster, and a joining one requests to be added.

use std::path::{Path, PathBuf};
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tonic::{Code, Status};
use xebec_apiserver::encryption::{EncryptionPolicy, KeyId};
use xebec_kv::{Txn, TxnOutcome};
use xebec_proto::log_retry;
use xebec_proto::retries::FailureStreak;
use xebec_proto::v1::AddMemberRequest;
use xebec_store::{Member, Store, StoreError};

use super::identity::save_phase;
use super::start_wait::StartWait;
use crate::cluster::deadlines::MEMBERSHIP_CALL_TIMEOUT;
use crate::cluster::peers::MasterClient;
use crate::cluster::store_status;
use crate::server::error::ServerError;
use crate::server::master_file::{MasterFile, Phase};
use crate::server::view;

const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for one write attempt.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
const MOVE_RETRY_DELAY: Duration = Duration::from_millis(500);
const RETRY_DELAY: Duration = Duration::from_millis(200);

/// Initializes a new cluster, whose first entry records that Secrets are encrypted with `key`. Nothing else may write
/// before this returns. An earlier start may already have done it.
pub(in crate::server) async fn initialize_cluster(store: &Store, key: KeyId) -> Result<(), ServerError> {
    if !store.is_initialized() {
        match store.initialize().await {
            Ok(()) | Err(StoreError::AlreadyInitialized) => {}
            Err(source) => return Err(ServerError::Store { operation: "be initialized", source }),
        }
    }
    let policy = EncryptionPolicy { encrypts: true, key: Some(key) };
    let written = write_with_retries(store, &policy.replace(0)).await;
    written.map(drop).map_err(|source| ServerError::Store { operation: "write its first entry", source })
}

/// Runs a transaction as soon as there is a leader and a quorum. A transaction that timed out may be run again.
pub(in crate::server) async fn write_with_retries(store: &Store, txn: &Txn) -> Result<TxnOutcome, StoreError> {
    let (mut wait, mut revision) = (StartWait::new("a leader and a majority"), store.state().revision());
    loop {
        let written = store.txn(txn.clone(), Instant::now() + WRITE_TIMEOUT).await;
        let is_transient =
            matches!(written, Err(StoreError::NoQuorum | StoreError::NotLeader { .. } | StoreError::Timeout));
        if !is_transient || !wait.should_retry(has_progressed(store, &mut revision)) {
            return written;
        }
        sleep(RETRY_DELAY).await;
    }
}

/// Whether the store has advanced past `revision` (which is updated) or is in contact with a leader. The revision does
/// not change while a large snapshot is being received.
fn has_progressed(store: &Store, revision: &mut u64) -> bool {
    let before = std::mem::replace(revision, store.state().revision());
    before != *revision || store.status().has_live_leader()
}

/// Resumes from the phase recorded in `master.json` until this master is a member.
pub(in crate::server) async fn complete(
    file: &mut MasterFile,
    masters: &MasterClient,
    data_dir: &Path,
    store: &Store,
) -> Result<(), ServerError> {
    match file.phase.clone() {
        // Startup has already turned `Rebuilding` into `Joining`.
        Phase::Member | Phase::Rebuilding { .. } | Phase::Removed => return Ok(()),
        // [`initialize_cluster`] has already run.
        Phase::Founding => {}
        Phase::Joining { masters: known } => wait_until_added(file, &known, masters, store).await?,
    }
    save_phase(file, Phase::Member, data_dir)
}

async fn wait_until_added(
    file: &MasterFile,
    known: &[String],
    masters: &MasterClient,
    store: &Store,
) -> Result<(), ServerError> {
    let (mut wait, mut revision) = (StartWait::new("the leader to add it"), store.state().revision());
    let mut addresses = known.iter().cycle();
    loop {
        let Some(address) = addresses.next() else {
            return Err(ServerError::AddMember { status: Box::new(Status::unavailable("no master is known")) });
        };
        match request_add_member(file, address, masters).await {
            Ok(()) => return Ok(()),
            Err(status)
                if is_transient(&status)
                    && wait.because(status.message().to_owned()).should_retry(has_progressed(store, &mut revision)) =>
            {
                tracing::debug!(master = address, reason = status.message(), "not a member yet");
                sleep(RETRY_DELAY).await;
            }
            Err(status) => return Err(ServerError::AddMember { status: Box::new(status) }),
        }
    }
}

/// Makes the cluster adopt this member's addresses if they have changed, and only then saves them.
pub(in crate::server) async fn publish_addresses(
    file: MasterFile,
    masters: MasterClient,
    data_dir: PathBuf,
    store: Store,
) {
    let mut failures = FailureStreak::default();
    let wanted = file.member();
    loop {
        let known = store.status().members.into_iter().map(|entry| entry.member).find(|member| member.id == wanted.id);
        if known.as_ref() == Some(&wanted) {
            break;
        }
        if let Some(Member { peer_address: old, .. }) = known
            && let Err(status) = request_move(&file, &masters, &store).await
        {
            log_retry!(
                failures,
                old,
                new = wanted.peer_address,
                cause = status.message(),
                "the cluster still has this master's old address"
            );
        }
        sleep(MOVE_RETRY_DELAY).await;
    }
    let has_moved = MasterFile::load(&data_dir).ok().flatten().is_some_and(|saved| saved.member() != wanted);
    if has_moved && let Err(error) = file.save(&data_dir) {
        tracing::warn!(%error, "cannot save this master's new address; keep it in the flags");
    }
}

async fn request_move(file: &MasterFile, masters: &MasterClient, store: &Store) -> Result<(), Status> {
    let status = store.status();
    if status.leadership.is_leader {
        return store.move_member(file.member(), Instant::now() + WRITE_TIMEOUT).await.map_err(store_status);
    }
    for response in masters.query_statuses(&view::other_masters(&status)).await {
        let find =
            |id: u64| response.members.iter().filter_map(|entry| entry.member.as_ref()).find(|member| member.id == id);
        // The request would add a member that has been removed in the meantime.
        if let Some(leader) = find(file.node_id).and(find(response.leader_id)) {
            return request_add_member(file, &leader.api_address, masters).await;
        }
    }
    Err(Status::unavailable(
        "no leader responds at the saved addresses; if most masters have new ones, run `xebec cluster recover` on one, \
         and start the others with its URL as --server",
    ))
}

async fn request_add_member(file: &MasterFile, address: &str, masters: &MasterClient) -> Result<(), Status> {
    let mut request = tonic::Request::new(AddMemberRequest {
        id: file.node_id,
        name: file.name.clone(),
        peer_address: file.peer_address(),
        api_address: file.api_address(),
        reads_encrypted_secrets: true,
        replaces_authorities: true,
    });
    request.set_timeout(MEMBERSHIP_CALL_TIMEOUT);
    let mut cluster = masters.cluster(address, DIAL_TIMEOUT).await?;
    cluster.add_member(request).await.map(|_| ())
}

fn is_transient(status: &Status) -> bool {
    let transient =
        [Code::Unavailable, Code::DeadlineExceeded, Code::Aborted, Code::ResourceExhausted, Code::Cancelled];
    transient.contains(&status.code())
}
