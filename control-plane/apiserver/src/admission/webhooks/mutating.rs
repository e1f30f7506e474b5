//! Calls the mutating webhooks in sequence, each with the output of the previous one.
//!
//! If a webhook changed the object, the plugins run again. So do the webhooks that were called before the change and
//! allow reinvocation, because an earlier webhook may need to complete what a later one added.

use std::borrow::Cow;
use std::sync::Arc;

use serde_json::Value;
use xebec_kinds::{Kind, patch};
use xebec_model::Status;
use xebec_model::encoding::decode;

use super::attributes::AdmissionAttributes;
use super::hook::Hook;
use super::metrics::WebhookType;
use super::{WebhookRound, Webhooks};

/// Normalizes an object after a mutation, or returns why it is invalid.
pub type Normalize<'a> = dyn Fn(&mut Value) -> Result<(), Status> + Send + Sync + 'a;

impl Webhooks {
    /// Starts the first round of mutating webhooks for a request.
    pub fn round(&self) -> WebhookRound {
        WebhookRound::new(self.current().mutating.clone())
    }

    /// Calls the matching mutating webhooks in order; in the second round, only those to be reinvoked. Returns whether
    /// the object changed. If `normalize` is `None`, mutations are not allowed.
    pub async fn mutate(
        &self,
        attrs: &mut AdmissionAttributes<'_>,
        round: &mut WebhookRound,
        normalize: Option<&Normalize<'_>>,
    ) -> Result<bool, Status> {
        let (mut changed, mut next_index) = (false, 0);
        while let Some((index, hook)) = round.next(next_index) {
            next_index = index + 1;
            let Some(version) = self.matching_version(&hook, attrs) else { continue };
            if self.apply(&hook, version, attrs, normalize).await? {
                changed = true;
                round.mark_changed();
            }
            if hook.reinvoke_if_needed {
                round.allow_reinvocation(index);
            }
        }
        Ok(changed)
    }

    fn matching_version(&self, hook: &Hook, attrs: &AdmissionAttributes<'_>) -> Option<&'static Kind> {
        attrs.with_match_request(&self.deps.cache, |subject| match subject.is_configuration() {
            true => None,
            false => hook.criteria.matches(subject),
        })
    }

    /// Calls one webhook and applies its patch. Returns whether the object changed.
    async fn apply(
        &self,
        hook: &Arc<Hook>,
        version: &'static Kind,
        attrs: &mut AdmissionAttributes<'_>,
        normalize: Option<&Normalize<'_>>,
    ) -> Result<bool, Status> {
        let objects = attrs.versioned_objects(&self.deps.conversions, version).await?;
        let verdict = self.call_webhook(hook, WebhookType::Mutating, version, attrs, &objects).await?;
        let Some(text) = verdict.and_then(|verdict| verdict.patch) else { return Ok(false) };
        let (Some(normalize), Some(before), Some(object)) = (normalize, &objects.object, attrs.object.as_deref())
        else {
            let reason = "attempted to modify the object, which is not supported for this operation";
            return Err(self.invalid_response(hook, attrs, reason));
        };
        let changed = async {
            let mut changed = attrs.convert_back(&self.deps.conversions, version, patched(before, &text)?).await?;
            normalize(&mut changed).map(|()| changed)
        };
        let mut changed = changed.await.map_err(|status| self.invalid_response(hook, attrs, &status.message))?;
        // Only the registry may change `managedFields`.
        keep_managed_fields(&mut changed, object);
        let differs = changed != *object;
        attrs.object = Some(Cow::Owned(changed));
        Ok(differs)
    }

    /// Builds the error for a response that cannot be applied, and counts the rejection.
    fn invalid_response(&self, hook: &Hook, attrs: &AdmissionAttributes<'_>, reason: &str) -> Status {
        let status = Status::internal(format!("admission webhook \"{}\": {reason}", hook.name));
        self.deps.metrics.record_rejection(
            hook,
            WebhookType::Mutating,
            attrs.operation,
            "apiserver_internal_error",
            status.code,
        );
        status
    }
}

fn patched(object: &Value, text: &[u8]) -> Result<Value, Status> {
    patch::json::apply(object, &decode::json(text)?)
}

/// Restores `managedFields` from `before`.
pub(in crate::admission) fn keep_managed_fields(changed: &mut Value, before: &Value) {
    let Some(metadata) = changed.get_mut("metadata").and_then(Value::as_object_mut) else { return };
    match before.pointer("/metadata/managedFields") {
        Some(fields) => drop(metadata.insert("managedFields".into(), fields.clone())),
        None => drop(metadata.remove("managedFields")),
    }
}
