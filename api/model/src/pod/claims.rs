//! The ResourceClaims of a pod.

use k8s_openapi::api::core::v1::{PodSpec, PodStatus};

use super::{Reference, Referent};

/// An entry in a pod's `resourceClaims`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodClaim {
    /// The name within the pod spec.
    pub name: Box<str>,
    /// The template from which a claim is generated for this pod. `None` if the pod references an existing claim.
    pub template: Option<Box<str>>,
    /// The name of the ResourceClaim, or `None` if it has not been created yet.
    pub claim: Option<Box<str>>,
}

impl PodClaim {
    /// Returns the pod's reference to the ResourceClaim.
    pub(super) fn reference(&self) -> Option<Reference> {
        Some(Reference { to: Referent::DeviceClaim, name: self.claim.clone()? })
    }
}

/// Returns the claims of a pod. A template entry whose status names no claim does not need one, and is omitted.
pub fn from_pod(spec: &PodSpec, status: &PodStatus) -> Box<[PodClaim]> {
    let claims = spec.resource_claims.iter().flatten().filter_map(|entry| {
        let generated = status.resource_claim_statuses.iter().flatten().find(|status| status.name == entry.name);
        let claim = match (&entry.resource_claim_name, generated) {
            (Some(named), _) => Some(named),
            (None, Some(generated)) => Some(generated.resource_claim_name.as_ref()?),
            (None, None) => None,
        };
        Some(PodClaim {
            name: entry.name.as_str().into(),
            template: entry.resource_claim_template_name.as_deref().map(Into::into),
            claim: claim.map(|name| name.as_str().into()),
        })
    });
    claims.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::Object;

    #[test]
    fn claim_names_come_from_spec_or_status() {
        let claims = json!([{"name": "own", "resourceClaimName": "disk"}, {"name": "made", "resourceClaimTemplateName": "gpu"},
            {"name": "due", "resourceClaimTemplateName": "gpu"}, {"name": "needless", "resourceClaimTemplateName": "gpu"}]);
        let generated = json!([{"name": "made", "resourceClaimName": "web-made-x"}, {"name": "needless"}]);
        let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "web"},
            "spec": {"containers": [], "resourceClaims": claims}, "status": {"resourceClaimStatuses": generated}});
        let pod = Object::from_value(pod).unwrap();
        let info = pod.pod().unwrap();
        let found: Vec<_> = info.device_claims.iter().map(|entry| (&*entry.name, entry.claim.as_deref())).collect();
        assert_eq!(found, [("own", Some("disk")), ("made", Some("web-made-x")), ("due", None)]);
        let referenced: Vec<&str> = info.references.iter().map(|entry| &*entry.name).collect();
        assert_eq!(referenced, ["disk", "web-made-x"], "the pod's node may read its claims");
    }
}
