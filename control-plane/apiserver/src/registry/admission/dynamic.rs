//! Dynamic admission: runs admission policies and webhooks at the same points of a write as Kubernetes does.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Duration;

use serde_json::{Value, json};
use xebec_kinds::{Kind, schema};
use xebec_model::{Status, Subresource};

use super::builtin::BuiltinAdmission;
use crate::admission::Operation;
use crate::admission::policies::{Policies, PolicyRound};
use crate::admission::webhooks::{AdmissionAttributes, Normalize, ObjectView, WebhookRound, Webhooks, write_options};
use crate::conversion::CONVERSION_TIMEOUT;
use crate::registry::context::WriteContext;
use crate::registry::decode;
use crate::registry::reservations::Reservations;
use crate::request::{DeleteOptions, Propagation, RequestContext, Target, WriteOptions};

/// The group, version and kind of a subresource request's body.
pub(super) type GroupVersionKind = (&'static str, &'static str, &'static str);

/// The metadata fields that the master sets on a new object.
const SYSTEM_FIELDS: [&str; 2] = ["uid", "creationTimestamp"];

/// Tracks the invocations of mutating policies and webhooks, for reinvocation.
struct MutationRounds {
    policies: PolicyRound,
    webhooks: WebhookRound,
}

impl MutationRounds {
    fn is_empty(&self) -> bool {
        self.policies.is_empty() && self.webhooks.is_empty()
    }

    /// Starts the reinvocation pass. `changed` is whether the rerun of the built-in plugins modified the object.
    /// Returns whether any policy or webhook must be reinvoked.
    fn start_reinvocation(&mut self, changed: bool) -> bool {
        if changed {
            self.policies.mark_changed();
            self.webhooks.mark_changed();
        }
        let policies = self.policies.start_reinvocation();
        self.webhooks.start_reinvocation() || policies
    }
}

pub(crate) struct DynamicAdmission {
    pub(crate) reservations: Arc<Reservations>,
    pub(crate) builtin_admission: Arc<BuiltinAdmission>,
    pub(crate) policies: Policies,
    pub(crate) webhooks: Webhooks,
}

impl DynamicAdmission {
    /// Extends the deadline of a write of this kind by the time that its webhooks may take. Otherwise a hung webhook
    /// would fail the write regardless of its failure policy, and a slow one would never be waited for.
    pub(crate) fn extend_deadline_for_webhooks(&self, cx: &RequestContext, kind: &Kind) -> RequestContext {
        let conversion = if kind.conversion_webhook().is_some() { CONVERSION_TIMEOUT } else { Duration::ZERO };
        cx.extended_by(self.webhooks.max_total_timeout(kind) + conversion)
    }

    /// Runs mutating policies, then mutating webhooks. If any changes the object, the built-in plugins run again.
    pub(crate) async fn admit_mutating(
        &self,
        context: &WriteContext<'_>,
        operation: Operation,
        object: &mut Value,
    ) -> Result<(), Status> {
        let mut rounds = self.rounds();
        if rounds.is_empty() {
            return Ok(());
        }
        let system = SYSTEM_FIELDS.map(|field| object["metadata"][field].clone());
        let normalize = |changed: &mut Value| self.normalize(context, &system, changed);
        let mut admission_request = admission_request(context, operation, Cow::Owned(std::mem::take(object)));
        if self.run_mutators(&mut admission_request, &mut rounds, &normalize).await? {
            let mut changed = admission_request.object.take().unwrap_or_default().into_owned();
            let before = changed.clone();
            self.builtin_admission.mutate(context, operation, &mut changed)?;
            let reinvoke = rounds.start_reinvocation(changed != before);
            admission_request.object = Some(Cow::Owned(changed));
            if reinvoke {
                self.run_mutators(&mut admission_request, &mut rounds, &normalize).await?;
            }
        }
        *object = admission_request.object.unwrap_or_default().into_owned();
        Ok(())
    }

    /// Runs mutating policies, then webhooks. Returns whether any changed the object.
    async fn run_mutators(
        &self,
        admission_request: &mut AdmissionAttributes<'_>,
        rounds: &mut MutationRounds,
        normalize: &Normalize<'_>,
    ) -> Result<bool, Status> {
        let by_policies = self.policies.mutate(admission_request, &mut rounds.policies, normalize).await?;
        if by_policies {
            rounds.webhooks.mark_changed();
        }
        let by_webhooks = self.webhooks.mutate(admission_request, &mut rounds.webhooks, Some(normalize)).await?;
        if by_webhooks {
            rounds.policies.mark_changed();
        }
        Ok(by_policies || by_webhooks)
    }

    /// Runs validating policies and webhooks on the object as it would be stored.
    pub(crate) async fn admit_validating(
        &self,
        context: &WriteContext<'_>,
        operation: Operation,
        object: &Value,
    ) -> Result<(), Status> {
        if !self.has_validators() {
            return Ok(());
        }
        let admission_request = admission_request(context, operation, Cow::Borrowed(object));
        self.policies.validate(&admission_request).await?;
        self.webhooks.validate(&admission_request).await
    }

    /// Runs policies and webhooks for a deletion.
    pub(crate) async fn admit_delete(
        &self,
        cx: &RequestContext,
        target: &Target,
        options: &DeleteOptions,
        old: &Value,
    ) -> Result<(), Status> {
        if !self.has_dynamic_admission() {
            return Ok(());
        }
        self.admit_unmodifiable(AdmissionAttributes {
            cx,
            target,
            operation: Operation::Delete,
            view: ObjectView::Whole,
            object: None,
            old: Some(old),
            dry_run: options.dry_run,
            options: delete_options(options),
        })
        .await
    }

    /// Runs policies and webhooks, which may change or reject it, for a subresource request such as a Binding.
    pub(crate) async fn admit_subresource_call(
        &self,
        cx: &RequestContext,
        target: &Target,
        call: GroupVersionKind,
        body: Value,
        options: &WriteOptions,
    ) -> Result<Value, Status> {
        if !self.has_dynamic_admission() {
            return Ok(body);
        }
        let mut rounds = self.rounds();
        let (group, version, kind) = call;
        let mut admission_request = AdmissionAttributes {
            cx,
            target,
            operation: Operation::Create,
            view: ObjectView::Call(group, version, kind),
            object: Some(Cow::Owned(body)),
            old: None,
            dry_run: options.dry_run,
            options: write_options("CreateOptions", options),
        };
        let normalize = |changed: &mut Value| normalize_call(call, changed);
        if self.run_mutators(&mut admission_request, &mut rounds, &normalize).await? && rounds.start_reinvocation(false)
        {
            self.run_mutators(&mut admission_request, &mut rounds, &normalize).await?;
        }
        self.policies.validate(&admission_request).await?;
        self.webhooks.validate(&admission_request).await?;
        Ok(admission_request.object.unwrap_or_default().into_owned())
    }

    /// Runs policies and webhooks for a CONNECT request. `options` are those of the stream, such as PodExecOptions.
    pub(crate) async fn admit_connect(
        &self,
        cx: &RequestContext,
        target: &Target,
        kind: &'static str,
        mut options: Value,
    ) -> Result<(), Status> {
        if !self.has_dynamic_admission() {
            return Ok(());
        }
        options["apiVersion"] = json!("v1");
        options["kind"] = json!(kind);
        self.admit_unmodifiable(AdmissionAttributes {
            cx,
            target,
            operation: Operation::Connect,
            view: ObjectView::Call("", "v1", kind),
            object: Some(Cow::Owned(options)),
            old: None,
            dry_run: false,
            options: Value::Null,
        })
        .await
    }

    /// Runs all policies and webhooks for a request that cannot be mutated.
    async fn admit_unmodifiable(&self, mut admission_request: AdmissionAttributes<'_>) -> Result<(), Status> {
        let webhooks = &self.webhooks;
        let mut round = webhooks.round();
        if !round.is_empty() {
            webhooks.mutate(&mut admission_request, &mut round, None).await?;
        }
        self.policies.validate(&admission_request).await?;
        webhooks.validate(&admission_request).await
    }

    /// Whether any policy or webhook is configured. Building an admission request has a cost.
    fn has_dynamic_admission(&self) -> bool {
        self.has_validators() || !self.rounds().is_empty()
    }

    /// Starts tracking the mutating policies and webhooks of a request.
    fn rounds(&self) -> MutationRounds {
        MutationRounds { policies: self.policies.round(), webhooks: self.webhooks.round() }
    }

    fn has_validators(&self) -> bool {
        self.policies.has_validators() || self.webhooks.has_validators()
    }

    /// Normalizes a mutated object like a client's: its identity is preserved, unknown fields are pruned, and it is
    /// defaulted and prepared for storage. `system` holds the original values of the [`SYSTEM_FIELDS`] fields.
    fn normalize(&self, context: &WriteContext<'_>, system: &[Value; 2], object: &mut Value) -> Result<(), Status> {
        let kind = context.target.kind.stored();
        let target = Target { kind, ..context.target.clone() };
        decode::envelope(&target, object)?;
        kind.fill_null_entries(object);
        kind.drop_nulls(object);
        let unknown = kind.check_schema(object)?;
        schema::prune(object, &unknown);
        kind.apply_defaults(object);
        let Some(old) = context.old else {
            for (field, value) in SYSTEM_FIELDS.into_iter().zip(system) {
                object["metadata"][field] = value.clone();
            }
            self.reservations.default_ip_family(kind, object, None);
            kind.prepare_create(object);
            return Ok(());
        };
        match context.target.subresource.filter(|part| part.is_object_view()) {
            Some(part) => kind.prepare_subresource_update(part, object, old),
            None => {
                self.reservations.default_ip_family(kind, object, Some(old));
                kind.prepare_update(object, old);
            }
        }
        Ok(())
    }
}

fn admission_request<'a>(
    context: &WriteContext<'a>,
    operation: Operation,
    object: Cow<'a, Value>,
) -> AdmissionAttributes<'a> {
    let view =
        if context.target.subresource == Some(Subresource::Scale) { ObjectView::Scale } else { ObjectView::Whole };
    let options = if operation == Operation::Create { "CreateOptions" } else { "UpdateOptions" };
    AdmissionAttributes {
        cx: context.cx,
        target: context.target,
        operation,
        view,
        object: Some(object),
        old: context.old,
        dry_run: context.options.dry_run,
        options: write_options(options, context.options),
    }
}

/// Normalizes the mutated body of a subresource request: checks it against its schema and prunes unknown fields.
fn normalize_call((group, version, kind): GroupVersionKind, call: &mut Value) -> Result<(), Status> {
    let schema = schema::builtin();
    let Some(definition) = schema.of_kind(group, version, kind) else { return Ok(()) };
    let unknown = schema::check(schema, definition, call)
        .map_err(|error| Status::bad_request(format!("{kind}: {}: {}", error.path, error.message)))?;
    schema::prune(call, &unknown);
    Ok(())
}

fn delete_options(options: &DeleteOptions) -> Value {
    let mut out = json!({"apiVersion": "meta.k8s.io/v1", "kind": "DeleteOptions"});
    if let Some(seconds) = options.grace_period_seconds {
        out["gracePeriodSeconds"] = json!(seconds);
    }
    if let Some(propagation) = options.propagation {
        out["propagationPolicy"] = json!(match propagation {
            Propagation::Background => "Background",
            Propagation::Foreground => "Foreground",
            Propagation::Orphan => "Orphan",
        });
    }
    if let Some(uid) = &options.preconditions.uid {
        out["preconditions"]["uid"] = json!(uid);
    }
    if let Some(version) = options.preconditions.resource_version {
        out["preconditions"]["resourceVersion"] = json!(version.to_string());
    }
    if options.dry_run {
        out["dryRun"] = json!(["All"]);
    }
    out
}
