//! Makes a master a Raft member: the first master initializes the cluster, and a joining one requests to be added.

use std::path::Path;
use std::time::Duration;

use tokio::time::{Instant, sleep};
use tonic::{Code, Status};
use xebec_apiserver::encryption::{EncryptionPolicy, KeyId};
use xebec_kv::{Txn, TxnOutcome};
use xebec_proto::v1::AddMemberRequest;
use xebec_store::{Store, StoreError};

use super::identity::save_phase;
use super::start_wait::StartWait;
use crate::cluster::deadlines::MEMBERSHIP_CALL_TIMEOUT;
use crate::cluster::peers::MasterClient;
use crate::server::error::ServerError;
use crate::server::master_file::{MasterFile, Phase};

const DIAL_TIMEOUT: Duration = Duration::from_secs(2);
/// The timeout for one write attempt.
const WRITE_TIMEOUT: Duration = Duration::from_secs(60);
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
