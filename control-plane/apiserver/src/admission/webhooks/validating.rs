//! Calls all matching validating webhooks in parallel. Any of them can reject the request.

use std::sync::Arc;

use futures::future::try_join_all;
use xebec_kinds::Kind;
use xebec_model::Status;

use super::Webhooks;
use super::attributes::AdmissionAttributes;
use super::hook::Hook;
use super::metrics::WebhookType;

impl Webhooks {
    /// Calls every validating webhook that matches the request. Returns at the first rejection.
    pub async fn validate(&self, attrs: &AdmissionAttributes<'_>) -> Result<(), Status> {
        let matching = self.matching_hooks(&self.current().validating, attrs);
        let call = |(hook, version): &(Arc<Hook>, &'static Kind)| {
            let (hook, version) = (hook.clone(), *version);
            async move {
                let objects = attrs.versioned_objects(&self.deps.conversions, version).await?;
                self.call_webhook(&hook, WebhookType::Validating, version, attrs, &objects).await
            }
        };
        try_join_all(matching.iter().map(call)).await.map(drop)
    }

    /// Returns the `hooks` that match the request, each with the version in which it receives the object.
    fn matching_hooks(&self, hooks: &[Arc<Hook>], attrs: &AdmissionAttributes<'_>) -> Vec<(Arc<Hook>, &'static Kind)> {
        attrs.with_match_request(&self.deps.cache, |subject| {
            let is_exempt = subject.is_configuration();
            let matched = |hook: &Arc<Hook>| hook.criteria.matches(subject).map(|version| (hook.clone(), version));
            if is_exempt { Vec::new() } else { hooks.iter().filter_map(matched).collect() }
        })
    }
}
