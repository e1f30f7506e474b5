//! Dynamic resource allocation (DRA): shared constants, and helpers for updating ResourceClaims.

pub mod device_claim;

use k8s_openapi::api::resource::v1::ResourceClaimConsumerReference;
use serde_json::{Value, json};

use crate::value::list;

/// The finalizer on allocated claims, so that their devices cannot be reused before they are deallocated.
pub const DELETE_PROTECTION: &str = "resource.kubernetes.io/delete-protection";
/// Annotation on a claim generated for a pod: the claim's name within the pod spec.
pub const POD_CLAIM_NAME: &str = "resource.kubernetes.io/pod-claim-name";
/// Namespace label that, if `true`, lets claims request admin access to devices that are already allocated.
pub const ADMIN_ACCESS: &str = "resource.kubernetes.io/admin-access";

/// Maximum number of devices in one claim.
pub const MAX_DEVICES: usize = 32;
/// Maximum number of pods that can share a claim.
pub const MAX_CONSUMERS: usize = 256;

/// Returns the `reservedFor` entry for a pod.
pub fn consumer(pod: &str, uid: &str) -> ResourceClaimConsumerReference {
    ResourceClaimConsumerReference {
        resource: "pods".to_owned(),
        name: pod.to_owned(),
        uid: uid.to_owned(),
        ..ResourceClaimConsumerReference::default()
    }
}

/// Returns the claim's finalizers with the protection finalizer added or removed. An empty list is `null`.
pub fn finalizers(claim: &Value, has_devices: bool) -> Value {
    let others = list(claim, "/metadata/finalizers").iter().filter(|name| **name != DELETE_PROTECTION).cloned();
    let updated: Vec<Value> = others.chain(has_devices.then(|| json!(DELETE_PROTECTION))).collect();
    if updated.is_empty() { Value::Null } else { Value::Array(updated) }
}

/// Returns the merge patch that deallocates a claim.
pub fn deallocation(claim: &Value) -> Value {
    json!({
        "metadata": {"finalizers": finalizers(claim, false)},
        "status": {"allocation": null, "devices": null, "reservedFor": null},
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn claim_has_finalizer_while_allocated() {
        let claim = |finalizers: Value| json!({"metadata": {"finalizers": finalizers}});
        assert_eq!(finalizers(&claim(json!(["a"])), true), json!(["a", DELETE_PROTECTION]));
        assert_eq!(finalizers(&claim(json!([DELETE_PROTECTION, "a"])), true), json!(["a", DELETE_PROTECTION]));
        assert_eq!(finalizers(&claim(json!([DELETE_PROTECTION, "a"])), false), json!(["a"]));
        assert_eq!(finalizers(&claim(json!([DELETE_PROTECTION])), false), Value::Null);
        assert_eq!(finalizers(&json!({}), false), Value::Null);
    }
}
