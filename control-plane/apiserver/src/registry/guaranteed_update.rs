//! Updates an object under optimistic concurrency, like `GuaranteedUpdate` in Kubernetes.
//!
//! A decision function maps the current object to an action, and may call webhooks. It runs on the cached object. It is
//! rerun on the newer object if the object has changed when the transaction runs, or if there was nothing to write (an
//! error or no change) and the cache was stale. The function itself decides whether a newer object is acceptable, by
//! checking the caller's preconditions.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use xebec_kinds::kinds::NODE;
use xebec_model::{Object, Status};
use xebec_proto::v1::Role;

use super::quota::{Quotas, Versions};
use super::reservations::{self, Reservations};
use super::storage::Storage;
use super::storage::contention::{Attempts, Contention};
use super::storage::txn::{CommitOutcome, WriteTxn};
use crate::authn::credentials;
use crate::cache::{Stored, keys};
use crate::request::{RequestContext, Target};

/// The error for a write that has conflicted until its deadline. A client that named no resourceVersion expects no 409.
pub(super) fn contended() -> Status {
    Status::timeout("timed out because of concurrent changes of the object; nothing was written")
}

/// What to do with an object.
#[derive(Debug, PartialEq)]
pub(super) enum UpdateAction {
    /// Leave it unchanged.
    Keep,
    Put(Object),
    /// Remove it; this is its final state.
    Remove(Object),
}

/// The resulting object, and whether it was removed.
pub(super) struct UpdateOutcome {
    pub(super) stored: Stored,
    pub(super) removed: bool,
}

/// Maps the current object to an action.
pub(super) type Decide<'a> = dyn Fn(Stored) -> BoxFuture<'a, Result<UpdateAction, Status>> + Send + Sync + 'a;

/// The outcome of one attempt.
enum Attempt {
    Written(UpdateOutcome),
    /// The object was changed concurrently.
    Conflict,
    /// There was nothing to write, so no transaction has confirmed that the cache was current.
    Unwritten(Result<UpdateOutcome, Status>),
}

/// Commits changes to existing objects, and retries on conflicts.
pub(super) struct Updater {
    pub(super) storage: Arc<Storage>,
    pub(super) reservations: Arc<Reservations>,
    pub(super) quotas: Arc<Quotas>,
    pub(super) contention: Contention,
}

impl Updater {
    /// Decides on the object and executes the action, unless this is a dry run.
    pub(super) async fn guaranteed_update(
        &self,
        cx: &RequestContext,
        target: &Target,
        dry_run: bool,
        decide: &Decide<'_>,
    ) -> Result<UpdateOutcome, Status> {
        let key = keys::object(target.kind, target.namespace.as_deref(), &target.name);
        let mut attempts = Attempts::until(cx.deadline);
        while attempts.next_in_turn(&self.contention, &key).await {
            let is_current = attempts.is_contended();
            if is_current {
                self.storage.read_barrier(cx.deadline).await?;
            }
            let current = self.storage.cached(target);
            let decision = match &current {
                Some(stored) => attempts.decide(decide(stored.clone())).await.map(|action| (stored, action)),
                None => Err(Status::not_found(target.kind, &target.name)),
            };
            let attempt = match decision {
                Ok((stored, action)) => self.execute(cx, target, stored, action, dry_run).await?,
                Err(error) => Attempt::Unwritten(Err(error)),
            };
            let result = match attempt {
                Attempt::Written(updated) => return Ok(updated),
                Attempt::Conflict => continue,
                Attempt::Unwritten(result) if is_current => return result,
                Attempt::Unwritten(result) => result,
            };
            self.storage.read_barrier(cx.deadline).await?;
            let seen = current.map(|stored| stored.revision);
            let same = self.storage.cached(target).map(|stored| stored.revision) == seen;
            if same {
                return result;
            }
        }
        Err(contended())
    }

    async fn execute(
        &self,
        cx: &RequestContext,
        target: &Target,
        current: &Stored,
        action: UpdateAction,
        dry_run: bool,
    ) -> Result<Attempt, Status> {
        let unwritten = |stored, removed| Ok(Attempt::Unwritten(Ok(UpdateOutcome { stored, removed })));
        let (object, removed) = match action {
            UpdateAction::Keep => return unwritten(current.clone(), false),
            UpdateAction::Put(object) => (object, false),
            UpdateAction::Remove(object) => (object, true),
        };
        let versions = Versions { old: Some(&current.object), new: (!removed).then_some(&object) };
        if dry_run {
            let charged = self.quotas.charge(cx, target, versions, &mut WriteTxn::default()).await.map(drop);
            return match charged {
                Ok(()) => unwritten(Stored { object, revision: current.revision }, removed),
                Err(error) => Ok(Attempt::Unwritten(Err(error))),
            };
        }
        let key = keys::object(target.kind, target.namespace.as_deref(), &target.name);
        let old_reservations = reservations::reserved_keys(target.kind, &current.object);
        let (mut write, new_reservations) = if removed {
            let mut write = WriteTxn::remove(&key, current.revision);
            write.also_delete(credential_of(target));
            (write, Default::default())
        } else {
            let lease = self.storage.lease(cx, target.kind).await?;
            (
                WriteTxn::replace(&key, current.revision, &object, lease),
                reservations::reserved_keys(target.kind, &object),
            )
        };
        write.reserve(&reservations::owner(target), &old_reservations, &new_reservations, |key| {
            self.reservations.stale_reservation(target.kind, key)
        });
        let quota_guard = match self.quotas.charge(cx, target, versions, &mut write).await {
            Ok(quota_guard) => quota_guard,
            Err(error) => return Ok(Attempt::Unwritten(Err(error))),
        };
        let committed = self.storage.commit(cx, write).await;
        drop(quota_guard);
        Ok(match committed? {
            CommitOutcome::Committed(revision) => {
                Attempt::Written(UpdateOutcome { stored: Stored { object, revision }, removed })
            }
            CommitOutcome::ConditionFailed { .. } => Attempt::Conflict,
        })
    }
}

/// Returns the key of the object's own credential, if it has one: a Node's certificates are revoked with it.
fn credential_of(target: &Target) -> Option<Bytes> {
    (*target.kind == NODE).then(|| credentials::name_key(Role::Agent, &target.name))
}
