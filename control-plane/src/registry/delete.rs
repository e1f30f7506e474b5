//! DELETE of one object.

use xebec_api::{Reason, Status};

use super::guaranteed_update::{Decide, Step};
use super::ownership::Ownership;
use super::pipeline::WriteContext;
use super::{DeleteOptions, DeleteOutcome, Registry, RequestContext, Stored, Target, WriteOptions, decode, deletion};
use crate::admission::Operation;

/// Whether webhooks have been asked about a removal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DeleteAdmission {
    /// They are to be.
    Pending,
    /// They have been, about the call that leads to it.
    Done,
}

impl Registry {
    /// Removes the target, or marks it so that it goes once its finalizers and its grace period are done.
    pub async fn delete(
        &self,
        cx: &RequestContext,
        target: &Target,
        options: &DeleteOptions,
    ) -> Result<DeleteOutcome, Status> {
        if target.subresource.is_some() {
            return Err(Status::method_not_supported(target.kind, "delete"));
        }
        self.authorize(cx, "delete", target)?;
        let cx = &self.with_webhook_time(cx, target.kind);
        Ok(match self.remove(cx, target, options).await? {
            DeleteOutcome::Removed(stored) => {
                DeleteOutcome::Removed(self.last_seen(target.kind, stored, cx.deadline).await)
            }
            DeleteOutcome::Terminating(stored) => {
                DeleteOutcome::Terminating(self.last_seen(target.kind, stored, cx.deadline).await)
            }
        })
    }

    /// The same, but that a target which is not there is well removed.
    pub(crate) async fn ensure_gone(&self, cx: &RequestContext, target: &Target) -> Result<(), Status> {
        match self.delete(cx, target, &DeleteOptions::default()).await {
            Err(status) if status.reason != Reason::NotFound => Err(status),
            _ => Ok(()),
        }
    }

    /// The delete itself, once it is allowed.
    pub(super) async fn remove(
        &self,
        cx: &RequestContext,
        target: &Target,
        options: &DeleteOptions,
    ) -> Result<DeleteOutcome, Status> {
        let decide: &Decide<'_> =
            &|current| Box::pin(self.decide_delete(cx, target, options, DeleteAdmission::Pending, current));
        let updated = self.guaranteed_update(cx, target, options.dry_run, decide).await?;
        Ok(if updated.removed {
            DeleteOutcome::Removed(updated.stored)
        } else {
            DeleteOutcome::Terminating(updated.stored)
        })
    }

    /// What becomes of an object that is deleted.
    pub(super) async fn decide_delete(
        &self,
        cx: &RequestContext,
        target: &Target,
        options: &DeleteOptions,
        asked: DeleteAdmission,
        current: Stored,
    ) -> Result<Step, Status> {
        let wanted = &options.preconditions;
        if wanted.resource_version.is_some_and(|version| version != current.revision) {
            return Err(Status::modified(target.kind, &target.name));
        }
        decode::check_uid(target, &current, wanted.uid.as_deref().unwrap_or_default())?;
        let old = current.to_value();
        let context = WriteContext {
            cx,
            target,
            options: &WriteOptions::default(),
            old: Some(&old),
            shown: None,
            ownership: Ownership::ByChange,
        };
        self.admit(&context, Operation::Delete, &mut old.clone())?;
        if asked == DeleteAdmission::Pending {
            self.ask_about_delete(cx, target, options, &old).await?;
        }
        deletion::plan(target.kind, &current, options, self.now())
    }
}
