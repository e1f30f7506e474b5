//! Access to storage: reads come from the watch cache, and writes go to the store as guarded transactions.

pub(super) mod contention;
pub(super) mod encryption;
pub(super) mod reencryption;
pub(super) mod stamp;
pub(super) mod txn;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::time::Instant;
use xebec_kinds::Kind;
use xebec_kv::{OpResponse, Rejection};
use xebec_model::{Cause, Details, Reason, Status};
use xebec_store::StoreError;

use self::encryption::SecretEncryption;
use self::stamp::Stamp;
use self::txn::{CommitOutcome, NO_LEASE, WriteTxn};
use crate::backend::Backend;
use crate::cache::{Cache, Stored};
use crate::environment::Environment;
use crate::request::{RequestContext, Target};

/// How long a read waits for a revision that this master has not applied yet.
const REVISION_WAIT: Duration = Duration::from_secs(3);

/// The store, and the watch cache that follows it.
pub(super) struct Storage {
    pub(super) encryption: Arc<SecretEncryption>,
    pub(super) store: Arc<dyn Backend>,
    pub(super) cache: Arc<Cache>,
    /// The clock for [`Stamp`]s. Writes are stamped once it is set.
    pub(super) stamp_clock: OnceLock<Arc<dyn Environment>>,
}

impl Storage {
    /// Waits until every write acknowledged before this call is in the cache. Returns that revision.
    pub(super) async fn read_barrier(&self, deadline: Instant) -> Result<u64, Status> {
        let revision = self.store.read_barrier(deadline).await.map_err(store_status)?;
        if self.cache.wait_revision(revision, deadline).await {
            return Ok(revision);
        }
        Err(Status::timeout(format!("timed out waiting for this master to apply revision {revision}")))
    }

    /// Waits briefly until the cache has a revision that a client has seen elsewhere.
    pub(super) async fn wait_for(&self, cx: &RequestContext, revision: u64) -> Result<(), Status> {
        let deadline = cx.deadline.min(Instant::now() + REVISION_WAIT);
        if self.cache.wait_revision(revision, deadline).await {
            return Ok(());
        }
        Err(revision_too_large(revision, self.cache.revision()))
    }

    /// Returns the target from the cache.
    pub(super) fn cached(&self, target: &Target) -> Option<Stored> {
        self.cache.get(target.kind, target.namespace.as_deref(), &target.name)
    }

    /// Returns the lease for objects of this kind, which only kinds with a TTL have.
    pub(super) async fn lease(&self, cx: &RequestContext, kind: &Kind) -> Result<u64, Status> {
        match kind.stored().time_to_live {
            Some(ttl) => self.store.shared_lease(ttl, cx.deadline).await.map_err(store_status),
            None => Ok(NO_LEASE),
        }
    }

    pub(super) async fn commit(&self, cx: &RequestContext, write: WriteTxn) -> Result<CommitOutcome, Status> {
        let mut write = self.encryption.encrypted(write)?;
        if let Some(clock) = self.stamp_clock.get() {
            write.stamp(|| Stamp::put(cx, clock.now()));
        }
        let (store, frees_space) = (&self.store, write.frees_space);
        let outcome = match frees_space {
            true => store.txn_freeing(write.into_txn(), cx.deadline).await,
            false => store.txn(write.into_txn(), cx.deadline).await,
        };
        let outcome = outcome.map_err(store_status)?;
        if outcome.succeeded {
            return Ok(CommitOutcome::Committed(outcome.revision));
        }
        let exists = matches!(outcome.responses.first(), Some(OpResponse::Get { current: Some(_) }));
        Ok(CommitOutcome::ConditionFailed { exists })
    }
}

/// Converts a store error to an API status.
fn store_status(error: StoreError) -> Status {
    match error {
        // `AnswerNotKept`: a retried write was already applied, but its response was too large to cache.
        StoreError::Timeout | StoreError::Rejected(Rejection::AnswerNotKept { .. }) => {
            Status::timeout("timed out waiting for the store; a write may or may not have happened")
        }
        StoreError::TooLarge { .. } => {
            Status::new(Reason::RequestEntityTooLarge, format!("the object is too large: {error}"))
        }
        StoreError::NoSpace | StoreError::QuotaExceeded { .. } => {
            Status::new(Reason::InsufficientStorage, format!("nothing was written: {error}"))
        }
        StoreError::Overloaded => Status::too_many_requests("the store is overloaded; try again", 1),
        StoreError::NotLeader { .. } | StoreError::NoQuorum | StoreError::Removed { .. } => {
            Status::service_unavailable(format!("the store cannot be reached: {error}"))
        }
        StoreError::Stopped { .. } => {
            Status::service_unavailable(format!("{error}; a write may or may not have happened"))
        }
        StoreError::Rejected(rejection) => Status::internal(format!("the store rejected the transaction: {rejection}")),
        other => Status::internal(format!("the store failed: {other}")),
    }
}

/// The error for a revision that this master does not have yet. Clients recognize it by its cause.
fn revision_too_large(requested: u64, current: u64) -> Status {
    let message = format!("Timeout: Too large resource version: {requested}, current: {current}");
    let cause = Cause {
        reason: "ResourceVersionTooLarge".into(),
        message: "Too large resource version".into(),
        field: String::new(),
    };
    Status::timeout(message).with_details(Details { causes: vec![cause], retry_after_seconds: 1, ..Details::default() })
}
