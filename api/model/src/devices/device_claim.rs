//! The ResourceClaim fields needed on every change, decoded once for the controllers, the scheduler and delivery to
//! nodes.

use k8s_openapi::api::resource::v1::{
    AllocationResult, DeviceClaim, DeviceRequestAllocationResult, ResourceClaimConsumerReference, ResourceClaimSpec,
};
use serde::Deserialize;

/// The frequently read fields of a ResourceClaim.
#[derive(Clone, Debug, PartialEq)]
pub struct DeviceClaimInfo {
    /// The requested devices.
    pub devices: DeviceClaim,
    pub allocation: Option<AllocationResult>,
    /// The consumers that use the claim.
    pub reserved_for: Vec<ResourceClaimConsumerReference>,
}

/// The decoded part of the status. Device conditions are skipped: they are not needed, and drivers omit fields that
/// their type requires.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct ReportedClaimStatus {
    allocation: Option<AllocationResult>,
    reserved_for: Option<Vec<ResourceClaimConsumerReference>>,
}

impl DeviceClaimInfo {
    pub(crate) fn new(spec: Option<ResourceClaimSpec>, status: Option<ReportedClaimStatus>) -> Self {
        let (spec, status) = (spec.unwrap_or_default(), status.unwrap_or_default());
        Self {
            devices: spec.devices.unwrap_or_default(),
            allocation: status.allocation,
            reserved_for: status.reserved_for.unwrap_or_default(),
        }
    }

    /// Returns the allocated devices.
    pub fn results(&self) -> impl Iterator<Item = &DeviceRequestAllocationResult> {
        let devices = self.allocation.iter().filter_map(|allocation| allocation.devices.as_ref());
        devices.flat_map(|devices| devices.results.iter().flatten())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::Object;

    #[test]
    fn claim_info_decodes_despite_incomplete_device_conditions() {
        let result = json!({"request": "gpu", "driver": "d.example.com", "pool": "n1", "device": "a"});
        let user = json!({"resource": "pods", "name": "web", "uid": "u"});
        let claim = json!({
            "apiVersion": "resource.k8s.io/v1", "kind": "ResourceClaim", "metadata": {"name": "gpu", "namespace": "shop"},
            "spec": {"devices": {"requests": [{"name": "gpu", "exactly": {"deviceClassName": "gpu"}}]}},
            "status": {"allocation": {"devices": {"results": [result]}}, "reservedFor": [user],
                "devices": [{"driver": "d.example.com", "pool": "n1", "device": "a", "conditions": [{"type": "Odd"}]}]},
        });
        let object = Object::from_value(claim.clone()).unwrap();
        let info = object.device_claim().unwrap();
        assert_eq!(json!(info.devices), claim["spec"]["devices"]);
        assert_eq!(json!(info.results().collect::<Vec<_>>()), json!([result]));
        assert_eq!(json!(info.reserved_for), json!([user]));
    }
}
