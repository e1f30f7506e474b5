//! UPDATE: replaces an object, a subresource such as its status, or its scale.
//!
//! A body with a resource version replaces only that version; one without replaces the current object unconditionally.

use std::borrow::Cow;

use serde_json::Value;
use xebec_model::{Object, Status, Subresource};

use super::ObjectWriter;
use crate::cache::Stored;
use crate::registry::context::{ManagedFieldsOperation, WriteContext};
use crate::registry::delete::plan;
use crate::registry::guaranteed_update::{Decide, UpdateAction};
use crate::registry::versions::storage_kind_of;
use crate::registry::{decode, scale};
use crate::request::{RequestContext, Target, WriteOptions};

/// A change to an existing object. It is computed from the cached object, and recomputed if that was stale.
pub(super) struct Proposal<'a> {
    pub(super) ownership: ManagedFieldsOperation,
    /// Computes the new object. An apply gets the object in the storage version; any other write gets it in the version
    /// of the request.
    pub(super) propose: &'a (dyn Fn(&Stored, &Value) -> Result<Value, Status> + Send + Sync),
}

impl ObjectWriter {
    pub(crate) async fn update(
        &self,
        cx: &RequestContext,
        target: &Target,
        mut body: Value,
        options: &WriteOptions,
    ) -> Result<Stored, Status> {
        decode::check_subresource(target)?;
        match target.subresource {
            None => decode::envelope(target, &mut body)?,
            Some(Subresource::Scale) => {}
            Some(part) if part.is_object_view() => decode::envelope(target, &mut body)?,
            Some(_) => return Err(Status::method_not_supported(target.kind, "update")),
        }
        options.check_manager("UpdateOptions")?;
        self.access.authorize(cx, "update", target)?;
        let cx = &self.dynamic_admission.extend_deadline_for_webhooks(cx, target.kind);
        // Checked inside the closure, so that a missing object is reported as not found first.
        let replace = |_: &Value| {
            target.subresource.is_none().then(|| decode::check_version(target, &body)).transpose()?;
            Ok(body.clone())
        };
        self.edit(cx, target, options, &replace).await
    }

    /// Updates the target with `edit`, which gets the object, or its Scale if the target is the scale subresource.
    pub(super) async fn edit(
        &self,
        cx: &RequestContext,
        target: &Target,
        options: &WriteOptions,
        edit: &(dyn Fn(&Value) -> Result<Value, Status> + Send + Sync),
    ) -> Result<Stored, Status> {
        let propose = |current: &Stored, old: &Value| match target.subresource {
            Some(Subresource::Scale) => scale::apply(target, current, old, edit),
            _ => edit(old),
        };
        let change = Proposal { ownership: ManagedFieldsOperation::Update, propose: &propose };
        self.rewrite(cx, target, options, &change).await
    }

    /// Applies a change to an existing object.
    pub(super) async fn rewrite(
        &self,
        cx: &RequestContext,
        target: &Target,
        options: &WriteOptions,
        change: &Proposal<'_>,
    ) -> Result<Stored, Status> {
        let decide: &Decide<'_> = &|current| Box::pin(self.decide_change(cx, target, options, change, current));
        let updated = self.updater.guaranteed_update(cx, target, options.dry_run, decide).await?;
        let converted = self.converter.in_version(target.kind, updated.stored, cx.deadline).await?;
        match target.subresource {
            Some(Subresource::Scale) => scale::view(target.kind, &converted),
            _ => Ok(converted),
        }
    }

    async fn decide_change(
        &self,
        cx: &RequestContext,
        target: &Target,
        options: &WriteOptions,
        change: &Proposal<'_>,
        current: Stored,
    ) -> Result<UpdateAction, Status> {
        let storage_kind = storage_kind_of(target.kind);
        let existing = self.converter.in_version(storage_kind, current.clone(), cx.deadline).await?;
        let old = existing.to_value();
        let applies = change.ownership == ManagedFieldsOperation::Apply;
        let served = match applies {
            true => Cow::Borrowed(&old),
            false => self.conversions.to_served_version(target.kind, &old, cx.deadline).await?,
        };
        let mut proposed = (change.propose)(&existing, &served)?;
        let envelope_target = if applies { Target { kind: storage_kind, ..target.clone() } } else { target.clone() };
        decode::envelope(&envelope_target, &mut proposed)?;
        decode::check_preconditions(target, &current, &proposed)?;
        let context = WriteContext {
            cx,
            target,
            options,
            old: Some(&old),
            old_in_request_version: Some(&served),
            ownership: change.ownership,
        };
        let object = self.pipeline.process_update(&context, proposed).await?;
        Ok(action_for(target, &current, object))
    }
}

/// An update that removes the last finalizer of a terminating object also removes the object.
fn action_for(target: &Target, current: &Stored, object: Object) -> UpdateAction {
    if plan::is_complete(target.kind, &object) {
        return UpdateAction::Remove(object);
    }
    if object == current.object { UpdateAction::Keep } else { UpdateAction::Put(object) }
}
