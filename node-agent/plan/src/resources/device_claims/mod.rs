//! Dynamic resource allocation (DRA): checks whether a pod may use its ResourceClaims, and determines what its
//! containers get from them.
//!
//! The control plane allocates the devices of a claim. Their driver on the node prepares them before the pod starts and
//! returns the Container Device Interface (CDI) names that containers need.
//!
//! ```text
//! ResourceClaims ─▶ `lacking` ─▶ (driver calls) ─▶ HeldClaims ─▶ devices of each container
//! ```

pub mod held_claims;
pub mod presence;

use std::collections::BTreeMap;

use held_claims::HeldClaims;
use k8s_openapi::api::core::v1::Pod;
use xebec_model::pod::{PodClaim, claims};

use crate::desired::Desired;
use crate::desired::device_claim::DeviceClaim;

/// The reason why a pod cannot use a ResourceClaim.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unusable {
    /// The claim has not been created from its template yet.
    #[error("pod \"{0}\": ResourceClaim not created yet")]
    Awaited(String),
    /// The claim does not exist, or the control plane is too old to send claims to nodes.
    #[error(
        "fetch ResourceClaim {0}: resourceclaims.resource.k8s.io \"{0}\" not found, or the control plane runs \
         a release that does not send ResourceClaims to nodes"
    )]
    Unknown(String),
    /// The claim was created for another pod.
    #[error("ResourceClaim {claim} was not created for pod {pod} (pod is not owner)")]
    Foreign {
        /// The claim's namespace and name.
        claim: String,
        /// The pod's namespace and name.
        pod: String,
    },
    /// The claim is not reserved for this pod.
    #[error("pod {pod} ({uid}) is not allowed to use ResourceClaim {claim} ({claim_uid})")]
    Unreserved { pod: String, uid: String, claim: String, claim_uid: String },
    /// The claim has no allocated devices.
    #[error("ResourceClaim {0}: not allocated")]
    Unallocated(String),
}

/// Whether the pod has any ResourceClaims.
pub fn claims_any(pod: &Pod) -> bool {
    pod.spec.as_ref().is_some_and(|spec| spec.resource_claims.iter().flatten().next().is_some())
}

/// Returns the pod's claim references.
fn pod_claims(pod: &Pod) -> Box<[PodClaim]> {
    let (no_spec, no_status) = Default::default();
    claims::from_pod(pod.spec.as_ref().unwrap_or(&no_spec), pod.status.as_ref().unwrap_or(&no_status))
}

/// Returns, by name, the claims that drivers must prepare before the pod's containers can start. `boot` is the current
/// boot ID.
pub fn unprepared(desired: &Desired, held: &HeldClaims, boot: &str) -> Result<BTreeMap<String, DeviceClaim>, Unusable> {
    let uid = desired.pod.metadata.uid.as_deref().unwrap_or_default();
    let mut unprepared = BTreeMap::new();
    for claimed in pod_claims(&desired.pod) {
        let name = claimed.claim.as_deref().ok_or_else(|| Unusable::Awaited(full_name(&desired.pod)))?;
        let known = held.find(name, uid);
        if known.is_some_and(|(_, claim)| claim.is_ready(boot)) {
            continue;
        }
        let claim = match (find(desired, name, claimed.template.is_some()), known) {
            // An agent that has just started may not have received anything from the control plane yet.
            (Err(Unusable::Unknown(_)), Some((uid, claim))) => claim.as_claimed(uid),
            (found, _) => found?.clone(),
        };
        unprepared.insert(name.to_owned(), claim);
    }
    Ok(unprepared)
}

/// Returns the claim if the pod may use it. `is_own` means that it was generated from a template for this pod.
fn find<'a>(desired: &'a Desired, name: &str, is_own: bool) -> Result<&'a DeviceClaim, Unusable> {
    let metadata = &desired.pod.metadata;
    let uid = metadata.uid.as_deref().unwrap_or_default();
    let claim = desired.references.device_claim(name).ok_or_else(|| Unusable::Unknown(name.to_owned()))?;
    if is_own && claim.owner != uid {
        let namespace = metadata.namespace.as_deref().unwrap_or_default();
        return Err(Unusable::Foreign { claim: format!("{namespace}/{name}"), pod: full_name(&desired.pod) });
    }
    if !claim.is_reserved {
        return Err(Unusable::Unreserved {
            pod: metadata.name.clone().unwrap_or_default(),
            uid: uid.to_owned(),
            claim: name.to_owned(),
            claim_uid: claim.uid.clone(),
        });
    }
    if claim.drivers.is_none() {
        return Err(Unusable::Unallocated(name.to_owned()));
    }
    Ok(claim)
}

fn full_name(pod: &Pod) -> String {
    let [namespace, name] =
        [&pod.metadata.namespace, &pod.metadata.name].map(|part| part.as_deref().unwrap_or_default());
    format!("{namespace}/{name}")
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::held_claims::PreparedClaim;
    use super::*;
    use crate::desired::references::References;

    fn desired(claims: &[(&str, DeviceClaim)], status: &Value) -> Desired {
        let template_claim = json!({"name": "gpu", "resourceClaimTemplateName": "gpu"});
        let spec =
            json!({"containers": [], "resourceClaims": [{"name": "a", "resourceClaimName": "shared"}, template_claim]});
        let pod = json!({"metadata": {"name": "web", "namespace": "shop", "uid": "u"}, "spec": spec, "status": status});
        let mut references = References::default();
        claims.iter().for_each(|(name, claim)| references.put_device_claim(name, claim.clone()));
        Desired { pod: serde_json::from_value(pod).unwrap(), removed: false, references }
    }

    #[test]
    fn pod_may_use_only_claims_that_are_allocated_and_reserved_for_it() {
        let status = json!({"resourceClaimStatuses": [{"name": "gpu", "resourceClaimName": "own"}]});
        let claim = |uid: &str, owner: &str| DeviceClaim {
            uid: uid.to_owned(),
            owner: owner.to_owned(),
            drivers: Some(["d".to_owned()].into()),
            is_reserved: true,
        };
        let usable = |desired: &Desired| unprepared(desired, &HeldClaims::default(), "1");
        let check = |shared: &DeviceClaim, pod_claim: &DeviceClaim, expect: &str| {
            let desired = desired(&[("shared", shared.clone()), ("own", pod_claim.clone())], &status);
            assert_eq!(usable(&desired).unwrap_err().to_string(), expect);
        };
        let (shared, pod_claim) = (claim("c1", ""), claim("c2", "u"));
        let desired_pod = desired(&[("shared", shared.clone()), ("own", pod_claim.clone())], &status);
        let expect = [("shared", &shared), ("own", &pod_claim)].map(|(name, claim)| (name.to_owned(), claim.clone()));
        assert_eq!(usable(&desired_pod), Ok(expect.into()));
        let foreign = "ResourceClaim shop/own was not created for pod shop/web (pod is not owner)";
        check(&shared, &claim("c2", "v"), foreign);
        let unreserved = DeviceClaim { is_reserved: false, ..shared.clone() };
        check(&unreserved, &pod_claim, "pod web (u) is not allowed to use ResourceClaim shared (c1)");
        check(&shared, &DeviceClaim { drivers: None, ..pod_claim.clone() }, "ResourceClaim own: not allocated");

        let not_created = desired(&[("shared", shared)], &json!({}));
        assert_eq!(usable(&not_created).unwrap_err().to_string(), "pod \"shop/web\": ResourceClaim not created yet");
        let unknown = desired(&[], &status);
        assert_eq!(usable(&unknown), Err(Unusable::Unknown("shared".to_owned())));
    }

    #[test]
    fn prepared_claim_needs_no_control_plane_and_is_prepared_again_after_a_reboot() {
        let claim = DeviceClaim { uid: "c1".into(), drivers: Some(["d".to_owned()].into()), ..DeviceClaim::default() };
        let mut held = HeldClaims::default();
        held.hold(("shop", "shared"), &claim, "u");
        held.set_ready("c1", "d", PreparedClaim { boot: "1".into(), devices: Vec::new() });
        let status = json!({"resourceClaimStatuses": [{"name": "gpu"}]});
        let desired = desired(&[], &status);
        assert_eq!(unprepared(&desired, &held, "1"), Ok(BTreeMap::new()));
        assert_eq!(unprepared(&desired, &held, "2").unwrap()["shared"].drivers, claim.drivers);
    }
}
