//! Server-side apply: creates the object or merges a configuration into it, unless that conflicts with fields owned by
//! other managers.

use serde_json::{Value, json};
use xebec_kinds::apply;
use xebec_kinds::apply::Writer;
use xebec_model::{Reason, Status, Subresource, value};

use super::ObjectWriter;
use super::create::CreateOutcome;
use super::update::Proposal;
use crate::cache::Stored;
use crate::environment::rfc3339;
use crate::registry::context::ManagedFieldsOperation;
use crate::registry::guaranteed_update::contended;
use crate::registry::storage::contention::Attempts;
use crate::registry::{decode, scale};
use crate::request::{RequestContext, Target, WriteOptions};

/// An applied configuration.
#[derive(Clone, Debug)]
pub struct ApplyConfiguration {
    /// The fields to own, with `apiVersion` and `kind`.
    pub body: Value,
    /// Take ownership of conflicting fields.
    pub force: bool,
}

/// The result of an apply.
#[derive(Clone, Debug)]
pub struct ApplyOutcome {
    /// The object after the apply.
    pub stored: Stored,
    /// Whether the object was created.
    pub created: bool,
}

impl ObjectWriter {
    pub(crate) async fn apply(
        &self,
        cx: &RequestContext,
        target: &Target,
        configuration: &ApplyConfiguration,
        options: &WriteOptions,
    ) -> Result<ApplyOutcome, Status> {
        decode::check_subresource(target)?;
        if !matches!(target.subresource, None | Some(Subresource::Status | Subresource::Scale)) {
            return Err(Status::method_not_supported(target.kind, "patch"));
        }
        options.check_applier()?;
        self.access.authorize(cx, "patch", target)?;
        let cx = &self.dynamic_admission.extend_deadline_for_webhooks(cx, target.kind);
        let config = validated_config(target, &configuration.body)?;
        // Ownership is recorded in the storage version, so that all versions share it.
        let config = self.conversions.to_storage_version(target.kind, config, cx.deadline).await?;
        let now = rfc3339(self.environment.now());
        let writer = Writer { manager: &options.field_manager, subresource: target.subresource, now: &now };
        let merge = |live: &Value| apply::apply(target.kind.stored(), live, &config, &writer, configuration.force);
        let mut attempts = Attempts::until(cx.deadline);
        while attempts.next().await {
            let propose = |_: &Stored, live: &Value| merge(live);
            let change = Proposal { ownership: ManagedFieldsOperation::Apply, propose: &propose };
            match self.rewrite(cx, target, options, &change).await {
                Err(status) if self.may_create(target, &status) => {}
                written => return written.map(|stored| ApplyOutcome { stored, created: false }),
            }
            self.access.authorize(cx, "create", target)?;
            check_new(target, &config)?;
            let object = merge(&json!({}))?;
            if let CreateOutcome::Created(stored) =
                self.try_create(cx, target, &object, options, ManagedFieldsOperation::Apply).await?
            {
                let stored = self.converter.in_version(target.kind, stored, cx.deadline).await?;
                return Ok(ApplyOutcome { stored, created: true });
            }
            self.storage.read_barrier(cx.deadline).await?;
        }
        Err(contended())
    }

    /// Whether the error means that the object is missing and apply may create it.
    fn may_create(&self, target: &Target, status: &Status) -> bool {
        status.reason == Reason::NotFound && target.subresource.is_none() && self.storage.cached(target).is_none()
    }
}

/// Validates the configuration against the target's kind and completes its type and object metadata.
fn validated_config(target: &Target, body: &Value) -> Result<Value, Status> {
    let mut config = body.clone();
    if value::text(&config, "/apiVersion").is_none() || value::text(&config, "/kind").is_none() {
        return Err(Status::bad_request("an applied configuration must have apiVersion and kind"));
    }
    if config.pointer("/metadata/managedFields").is_some_and(|stated| !stated.is_null()) {
        return Err(Status::bad_request("metadata.managedFields must be nil"));
    }
    if target.subresource == Some(Subresource::Scale) {
        config = scale::configuration(target.kind, &config)?;
    }
    decode::envelope(target, &mut config)?;
    drop_null_timestamps(&mut config);
    target.kind.fill_null_entries(&mut config);
    let unknown = target.kind.check_schema(&config)?;
    match unknown.first() {
        None => Ok(config),
        Some(field) => {
            let reason = format!(".{}: field not declared in schema", field.path);
            Err(apply::typed_patch_error(target.kind, &config, &reason))
        }
    }
}

/// Clients serialize an unset `creationTimestamp` as `null`, in templates too. Such fields carry no intent.
fn drop_null_timestamps(config: &mut Value) {
    match config {
        Value::Object(fields) => {
            fields.retain(|name, value| name != "creationTimestamp" || !value.is_null());
            fields.values_mut().for_each(drop_null_timestamps);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_null_timestamps),
        _ => {}
    }
}

/// A configuration with a UID or resource version refers to an existing object, and must not create a new one.
fn check_new(target: &Target, config: &Value) -> Result<(), Status> {
    if let Some(uid) = value::text(config, "/metadata/uid") {
        let reason = format!("uid mismatch: the provided object specified uid {uid}, and no existing object was found");
        return Err(Status::conflict(target.kind, &target.name, reason));
    }
    match value::text(config, "/metadata/resourceVersion") {
        Some(_) => Err(Status::modified(target.kind, &target.name)),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests;
