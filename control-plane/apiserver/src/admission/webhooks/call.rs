//! Calls one admission webhook and handles its response or failure.

use serde_json::Value;
use tokio::time::Instant;
use xebec_kinds::Kind;
use xebec_model::Status;
use xebec_model::encoding::decode::MAX_BYTES;

use super::attributes::{AdmissionAttributes, VersionedObjects};
use super::hook::Hook;
use super::metrics::WebhookType;
use super::response::{self, AdmissionResponse};
use super::{Webhooks, review};
use crate::admission::cel_variables::AdmissionVariables;
use crate::blocking::run_blocking;

/// The maximum size of a response in bytes: room for a patch as large as an object, encoded inside the JSON body.
const MAX_RESPONSE_BYTES: usize = 2 * MAX_BYTES;

/// The prefix of the audit annotations that name webhooks that failed open.
pub const FAILED_OPEN_PREFIX: &str = "failed-open.";

/// The ways in which a webhook call can fail.
enum CallError {
    /// The webhook was unreachable or its response was invalid. Handled according to the failure policy.
    Call(String),
    /// The webhook denied the request.
    Denied(Status),
    /// The request fails regardless of the failure policy.
    Fatal(Status),
}

impl Webhooks {
    /// Calls a webhook whose rules match the request, with objects of `kind`. Returns `None` if the webhook is skipped
    /// or fails open.
    pub(super) async fn call_webhook(
        &self,
        hook: &Hook,
        role: WebhookType,
        kind: &Kind,
        attrs: &AdmissionAttributes<'_>,
        versioned: &VersionedObjects<'_>,
    ) -> Result<Option<AdmissionResponse>, Status> {
        let uid = self.deps.environment.uid();
        let request = review::request(attrs, kind, &uid);
        if !self.conditions_match(hook, &request, attrs, versioned)? {
            return Ok(None);
        }
        let started = Instant::now();
        let review = review::document(request, versioned, hook.version);
        let outcome = self.send_review(hook, attrs, &review, &uid).await;
        let allowed = match &outcome {
            Ok(_) => true,
            Err(CallError::Call(_)) => hook.fails_open,
            Err(_) => false,
        };
        self.deps.metrics.record_call(hook, role, attrs.operation, !allowed, started.elapsed());
        let (reason, status) = match outcome {
            Ok(verdict) => return Ok(Some(verdict)),
            Err(CallError::Call(reason)) if allowed => {
                self.record_fail_open(hook, role, attrs, &reason);
                return Ok(None);
            }
            Err(CallError::Call(reason)) => ("calling_webhook_error", call_failed_status(hook, &reason)),
            Err(CallError::Denied(status)) => ("no_error", status),
            Err(CallError::Fatal(status)) => ("apiserver_internal_error", status),
        };
        self.deps.metrics.record_rejection(hook, role, attrs.operation, reason, status.code);
        Err(status)
    }

    /// Evaluates the webhook's match conditions. An evaluation error is handled according to the failure policy.
    fn conditions_match(
        &self,
        hook: &Hook,
        request: &Value,
        attrs: &AdmissionAttributes<'_>,
        versioned: &VersionedObjects<'_>,
    ) -> Result<bool, Status> {
        let matched = match &hook.conditions {
            Ok(conditions) if conditions.is_empty() => return Ok(true),
            Ok(conditions) => {
                let objects = (versioned.object.as_deref(), versioned.old.as_deref());
                let variables =
                    AdmissionVariables::new(request, objects, attrs.cx.user.clone(), self.deps.authorizer.clone());
                run_blocking(true, || conditions.matches(&variables))
            }
            Err(reason) => Err(reason.clone()),
        };
        match matched {
            Ok(matched) => Ok(matched),
            Err(reason) if hook.fails_open => {
                tracing::warn!(
                    webhook = hook.name,
                    why = reason,
                    "failed to evaluate match conditions; skipping webhook"
                );
                Ok(false)
            }
            Err(reason) => Err(Status::forbidden(attrs.target.kind, &attrs.target.name, reason)),
        }
    }

    async fn send_review(
        &self,
        hook: &Hook,
        attrs: &AdmissionAttributes<'_>,
        review: &Value,
        uid: &str,
    ) -> Result<AdmissionResponse, CallError> {
        if attrs.dry_run && !hook.supports_dry_run {
            let reason = format!("admission webhook \"{}\" does not support dry run", hook.name);
            return Err(CallError::Fatal(Status::bad_request(reason)));
        }
        let client = hook.client.as_ref().map_err(|reason| CallError::Call(reason.clone()))?;
        let deadline = attrs.cx.deadline.min(Instant::now() + hook.timeout);
        let response = attrs.cx.stalled.during(client.post(review, MAX_RESPONSE_BYTES, deadline)).await;
        if response.is_err() && Instant::now() >= attrs.cx.deadline {
            return Err(CallError::Fatal(Status::timeout("request did not complete within requested timeout")));
        }
        let response = response
            .map_err(|error| CallError::Call(format!("failed to call webhook: {}", client.describe_error(&error))))?;
        let verdict = response::read(&response, hook.version, uid).map_err(CallError::Call)?;
        verdict.warnings.iter().for_each(|warning| attrs.cx.warnings.add(warning));
        for (key, text) in &verdict.annotations {
            attrs.cx.annotations.add(format!("{}/{key}", hook.name), text);
        }
        match verdict.allowed {
            true => Ok(verdict),
            false => Err(CallError::Denied(response::denial(&hook.name, &verdict.result))),
        }
    }

    fn record_fail_open(&self, hook: &Hook, role: WebhookType, attrs: &AdmissionAttributes<'_>, reason: &str) {
        let (webhook, configuration) = (&hook.name, &hook.configuration);
        tracing::warn!(%webhook, %configuration, why = reason, "failed calling webhook; failing open");
        self.deps.metrics.record_fail_open(hook, role);
        let phase = match role {
            WebhookType::Mutating => "mutation",
            WebhookType::Validating => "validating",
        };
        attrs.cx.annotations.add(format!("{FAILED_OPEN_PREFIX}{phase}.webhook.admission.k8s.io/{webhook}"), webhook);
    }
}

fn call_failed_status(hook: &Hook, reason: &str) -> Status {
    Status::internal(format!("failed calling webhook \"{}\": {reason}", hook.name))
}
