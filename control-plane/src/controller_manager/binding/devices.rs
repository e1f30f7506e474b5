//! Writes to ResourceClaims: allocates and reserves them before their pod is bound, and deallocates them if the pod
//! cannot run with their devices.

use serde_json::{Value, json};
use xebec_apiserver::registry::{Stored, Target};
use xebec_kinds::kinds::RESOURCE_CLAIM;
use xebec_model::devices::{consumer, deallocation, finalizers};
use xebec_model::value::{list, text};
use xebec_model::{Reason, Status, Subresource};
use xebec_scheduler::{ClaimKey, Grant};

use super::{Binder, CONFLICT_RETRIES, FIELD_MANAGER, PodId};

impl Binder {
    /// Reserves a pod's claims for it and writes their allocations. Stops at the first failure and returns the number
    /// of claims written.
    pub(in crate::controller_manager) async fn grant(&self, pod: &PodId, grants: &[Grant]) -> usize {
        for (written, grant) in grants.iter().enumerate() {
            let Err(status) = self.grant_one(pod, grant).await else { continue };
            self.report_failure(pod, &format!("claim {}", grant.claim.1), &status);
            return written;
        }
        grants.len()
    }

    /// Writes one grant. Others also write the claim's status, so a conflict is retried as long as the grant still
    /// applies.
    async fn grant_one(&self, pod: &PodId, grant: &Grant) -> Result<(), Status> {
        let mut written = Err(Status::conflict(&RESOURCE_CLAIM, &grant.claim.1, "it was not tried"));
        for _ in 0..=CONFLICT_RETRIES {
            let stored = self.claim(&grant.claim)?;
            let patch = grant_patch(&stored.object.to_value(), pod, grant);
            let patch = patch.map_err(|reason| Status::conflict(&RESOURCE_CLAIM, &grant.claim.1, reason))?;
            written = self.patch_claim(&grant.claim, &stored, patch).await;
            if !written.as_ref().is_err_and(|status| status.reason == Reason::Conflict) {
                break;
            }
        }
        written
    }

    /// Deallocates a claim that only this pod uses, so that it can get other devices.
    pub(in crate::controller_manager) async fn deallocate(&self, claim: &ClaimKey, pod: &PodId) {
        let Ok(stored) = self.claim(claim) else { return };
        let value = stored.object.to_value();
        let is_shared = list(&value, "/status/reservedFor")
            .iter()
            .any(|consumer_ref| text(consumer_ref, "/uid") != Some(&*pod.uid));
        if is_shared || value.pointer("/status/allocation").is_none() {
            return;
        }
        if let Err(status) = self.patch_claim(claim, &stored, deallocation(&value)).await {
            self.report_failure(pod, &format!("deallocation of claim {}", claim.1), &status);
        }
    }

    fn claim(&self, (namespace, name): &ClaimKey) -> Result<Stored, Status> {
        let stored = self.registry.cache().get(&RESOURCE_CLAIM, Some(namespace), name);
        stored.ok_or_else(|| Status::not_found(&RESOURCE_CLAIM, name))
    }

    async fn patch_claim(&self, claim: &ClaimKey, stored: &Stored, mut patch: Value) -> Result<(), Status> {
        patch["metadata"]["uid"] = json!(stored.object.meta().uid);
        patch["metadata"]["resourceVersion"] = json!(stored.revision.to_string());
        let target = Target::new(&RESOURCE_CLAIM, Some(&claim.0), &claim.1).subresource(Subresource::Status);
        self.registry.merge(&self.context(), &target, patch, FIELD_MANAGER).await
    }
}

/// Returns the status patch for a grant, or an error if the claim has changed since its devices were chosen.
fn grant_patch(claim: &Value, pod: &PodId, grant: &Grant) -> Result<Value, &'static str> {
    if text(claim, "/metadata/uid") != Some(&*grant.uid) {
        return Err("it was replaced by another claim with the same name");
    }
    if text(claim, "/metadata/deletionTimestamp").is_some() {
        return Err("it is being deleted");
    }
    let has_devices = claim.pointer("/status/allocation").is_some();
    let mut users = list(claim, "/status/reservedFor").to_vec();
    users.retain(|user| text(user, "/uid") != Some(&*pod.uid));
    users.push(json!(consumer(&pod.object.name, &pod.uid)));
    let mut patch = json!({"metadata": {"finalizers": finalizers(claim, true)}, "status": {"reservedFor": users}});
    match &grant.allocation {
        Some(_) if has_devices => return Err("it was allocated concurrently"),
        Some(allocation) => patch["status"]["allocation"] = json!(allocation),
        None if has_devices => {}
        None => return Err("it was deallocated concurrently"),
    }
    Ok(patch)
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::resource::v1::AllocationResult;
    use xebec_controllers::{ObjectRef, Resource};

    use super::*;

    fn check(status: Value, has_devices: bool, expect: Result<usize, &str>) {
        let claim = json!({"metadata": {"uid": "c"}, "status": status});
        let pod = PodId { object: ObjectRef::new(Resource::PODS, "shop", "web"), uid: "p".into() };
        let allocation = (!has_devices).then(AllocationResult::default);
        let grant = Grant { claim: ("shop".into(), "gpu".into()), uid: "c".into(), allocation };
        let users = grant_patch(&claim, &pod, &grant).map(|patch| list(&patch, "/status/reservedFor").len());
        assert_eq!(users, expect, "{claim}");
    }

    #[test]
    fn claim_is_allocated_once_and_reserved_per_pod() {
        let other = json!([{"resource": "pods", "name": "other", "uid": "o"}]);
        check(json!({}), false, Ok(1));
        check(json!({"allocation": {}, "reservedFor": other}), true, Ok(2));
        check(json!({"allocation": {}}), false, Err("it was allocated concurrently"));
        check(json!({}), true, Err("it was deallocated concurrently"));
    }
}
