//! DELETE of one object or of a collection.

pub(super) mod collection;
pub(super) mod plan;

use std::sync::Arc;

use xebec_model::Status;

use super::access::Access;
use super::admission::builtin::BuiltinAdmission;
use super::admission::dynamic::DynamicAdmission;
use super::context::{ManagedFieldsOperation, WriteContext};
use super::decode;
use super::guaranteed_update::{Decide, UpdateAction, Updater};
use super::read::ObjectReader;
use super::versions::VersionConverter;
use crate::admission::Operation;
use crate::cache::{DeleteOutcome, Stored};
use crate::environment::Environment;
use crate::request::{DeleteOptions, RequestContext, Target, WriteOptions};

/// Whether dynamic admission has run for a deletion.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DeleteAdmission {
    /// It still has to run.
    Pending,
    /// It has run for the request that causes the deletion, such as an eviction.
    Done,
}

pub(super) struct Deleter {
    pub(super) access: Arc<Access>,
    pub(super) converter: Arc<VersionConverter>,
    pub(super) builtin_admission: Arc<BuiltinAdmission>,
    pub(super) dynamic_admission: Arc<DynamicAdmission>,
    pub(super) updater: Arc<Updater>,
    pub(super) reader: Arc<ObjectReader>,
    pub(super) environment: Arc<dyn Environment>,
}

impl Deleter {
    pub(super) async fn delete(
        &self,
        cx: &RequestContext,
        target: &Target,
        options: &DeleteOptions,
    ) -> Result<DeleteOutcome, Status> {
        if target.subresource.is_some() {
            return Err(Status::method_not_supported(target.kind, "delete"));
        }
        self.access.authorize(cx, "delete", target)?;
        let cx = &self.dynamic_admission.extend_deadline_for_webhooks(cx, target.kind);
        Ok(match self.remove(cx, target, options).await? {
            DeleteOutcome::Removed(stored) => {
                DeleteOutcome::Removed(self.converter.convert_deleted(target.kind, stored, cx.deadline).await)
            }
            DeleteOutcome::Terminating(stored) => {
                DeleteOutcome::Terminating(self.converter.convert_deleted(target.kind, stored, cx.deadline).await)
            }
        })
    }

    /// Performs an authorized delete.
    pub(super) async fn remove(
        &self,
        cx: &RequestContext,
        target: &Target,
        options: &DeleteOptions,
    ) -> Result<DeleteOutcome, Status> {
        let decide: &Decide<'_> =
            &|current| Box::pin(self.decide_delete(cx, target, options, DeleteAdmission::Pending, current));
        let updated = self.updater.guaranteed_update(cx, target, options.dry_run, decide).await?;
        Ok(if updated.removed {
            DeleteOutcome::Removed(updated.stored)
        } else {
            DeleteOutcome::Terminating(updated.stored)
        })
    }

    /// Runs preconditions and admission, and decides how the delete changes the object.
    pub(super) async fn decide_delete(
        &self,
        cx: &RequestContext,
        target: &Target,
        options: &DeleteOptions,
        admission: DeleteAdmission,
        current: Stored,
    ) -> Result<UpdateAction, Status> {
        let preconditions = &options.preconditions;
        if preconditions.resource_version.is_some_and(|version| version != current.revision) {
            return Err(Status::modified(target.kind, &target.name));
        }
        decode::check_uid(target, &current, preconditions.uid.as_deref().unwrap_or_default())?;
        let old = current.to_value();
        let context = WriteContext {
            cx,
            target,
            options: &WriteOptions::default(),
            old: Some(&old),
            old_in_request_version: None,
            ownership: ManagedFieldsOperation::Update,
        };
        self.builtin_admission.admit(&context, Operation::Delete, &mut old.clone())?;
        if admission == DeleteAdmission::Pending {
            self.dynamic_admission.admit_delete(cx, target, options, &old).await?;
        }
        plan::plan(target.kind, &current, options, self.environment.now())
    }
}
