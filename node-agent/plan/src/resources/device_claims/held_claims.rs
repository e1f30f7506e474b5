//! The ResourceClaims that DRA drivers have prepared for pods on this node. The state is persisted before each driver
//! call, so that a restarted agent can complete or undo the operation.
//!
//! A driver's result is valid until the next reboot, after which drivers regenerate their CDI specifications.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{Container, Pod};
use serde::{Deserialize, Serialize};

use super::pod_claims;
use crate::desired::device_claim::DeviceClaim;

/// A device that a driver has prepared.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreparedDevice {
    /// The claim's requests that the device serves; empty means all.
    pub requests: BTreeSet<String>,
    pub pool: String,
    pub name: String,
    /// The Container Device Interface names that containers need to use the device.
    pub cdi: Vec<String>,
}

/// A driver's result of preparing a claim.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PreparedClaim {
    /// The boot ID at the time of the result.
    pub boot: String,
    pub devices: Vec<PreparedDevice>,
}

/// A claim that drivers have been requested to prepare.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldClaim {
    pub namespace: String,
    pub name: String,
    /// The UIDs of the pods that use the claim.
    pub pods: BTreeSet<String>,
    /// The result of each driver, by driver name; `None` until it has responded.
    pub drivers: BTreeMap<String, Option<PreparedClaim>>,
}

/// A container's devices from one claim, each with the name of its driver.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClaimDevices {
    /// The claim's name.
    pub claim: String,
    pub devices: Vec<(String, PreparedDevice)>,
}

/// All claims held on the node.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldClaims {
    /// Keyed by claim UID.
    claims: BTreeMap<String, HeldClaim>,
    /// All drivers that have ever registered on the node.
    pub drivers: BTreeSet<String>,
}

impl HeldClaims {
    /// Records that a pod uses a claim.
    pub fn hold(&mut self, (namespace, name): (&str, &str), claim: &DeviceClaim, pod: &str) {
        let held = self.claims.entry(claim.uid.clone()).or_default();
        (held.namespace, held.name) = (namespace.to_owned(), name.to_owned());
        held.pods.insert(pod.to_owned());
        for driver in claim.drivers.iter().flatten() {
            held.drivers.entry(driver.clone()).or_default();
        }
    }

    /// Records a driver's result for a claim.
    pub fn set_ready(&mut self, claim: &str, driver: &str, ready: PreparedClaim) {
        if let Some(held) = self.claims.get_mut(claim) {
            held.drivers.insert(driver.to_owned(), Some(ready));
        }
    }

    /// Returns the held claim with this UID.
    pub fn get(&self, claim: &str) -> Option<&HeldClaim> {
        self.claims.get(claim)
    }

    /// Whether the driver has prepared the claim since the last reboot. `boot` is the current boot ID.
    pub fn is_ready(&self, claim: &str, driver: &str, boot: &str) -> bool {
        let ready = self.claims.get(claim).and_then(|held| held.drivers.get(driver)?.as_ref());
        ready.is_some_and(|ready| ready.boot == boot)
    }

    /// Returns the UID and state of the claim with this name that a pod uses.
    pub fn find(&self, name: &str, pod: &str) -> Option<(&str, &HeldClaim)> {
        let found = self.claims.iter().find(|(_, held)| held.name == name && held.pods.contains(pod));
        found.map(|(uid, held)| (uid.as_str(), held))
    }

    /// Returns the UID of an earlier claim with the same name whose devices are not unprepared yet. A claim that is
    /// already held has no predecessor.
    pub fn predecessor(&self, (namespace, name): (&str, &str), uid: &str) -> Option<&str> {
        let found = self.claims.iter().find(|(_, held)| held.namespace == namespace && held.name == name);
        found.map(|(earlier, _)| earlier.as_str()).filter(|_| !self.claims.contains_key(uid))
    }

    /// Returns the UIDs of the claims that a pod uses.
    pub fn of_pod(&self, pod: &str) -> Vec<String> {
        let used = self.claims.iter().filter(|(_, held)| held.pods.contains(pod));
        used.map(|(uid, _)| uid.clone()).collect()
    }

    /// Returns the UIDs of all pods that use a claim.
    pub fn pods(&self) -> BTreeSet<String> {
        self.claims.values().flat_map(|held| held.pods.iter().cloned()).collect()
    }

    /// Records that a driver has unprepared a claim.
    pub fn mark_unprepared(&mut self, claim: &str, driver: &str) {
        if let Some(held) = self.claims.get_mut(claim) {
            held.drivers.remove(driver);
        }
    }

    /// Records that a pod no longer uses a claim. The claim is removed with its last pod.
    pub fn release(&mut self, claim: &str, pod: &str) {
        let is_last = self.claims.get_mut(claim).is_some_and(|held| {
            held.pods.remove(pod);
            held.pods.is_empty()
        });
        if is_last {
            self.claims.remove(claim);
        }
    }

    /// Returns a container's devices from the claims that it references.
    pub fn of_container(&self, pod: &Pod, container: &Container) -> Vec<ClaimDevices> {
        let uid = pod.metadata.uid.as_deref().unwrap_or_default();
        let claim_devices = |(name, requests): (String, BTreeSet<&str>)| {
            let (_, held) = self.find(&name, uid)?;
            let devices = held.devices().filter(|(_, device)| device.is_for(&requests));
            let devices = devices.map(|(driver, device)| (driver.clone(), device.clone())).collect();
            Some(ClaimDevices { claim: name, devices })
        };
        referenced_claims(pod, container).into_iter().filter_map(claim_devices).collect()
    }
}

impl HeldClaim {
    /// Whether all drivers have prepared the claim since the last reboot.
    pub fn is_ready(&self, boot: &str) -> bool {
        self.drivers.values().all(|ready| ready.as_ref().is_some_and(|ready| ready.boot == boot))
    }

    /// Reconstructs the claim as the control plane described it when it was given to its pods.
    pub fn as_claimed(&self, uid: &str) -> DeviceClaim {
        let drivers = Some(self.drivers.keys().cloned().collect());
        DeviceClaim { uid: uid.to_owned(), drivers, is_reserved: true, ..DeviceClaim::default() }
    }

    fn devices(&self) -> impl Iterator<Item = (&String, &PreparedDevice)> {
        let ready = self.drivers.iter().filter_map(|(driver, ready)| Some((driver, ready.as_ref()?)));
        ready.flat_map(|(driver, ready)| ready.devices.iter().map(move |device| (driver, device)))
    }
}

impl PreparedDevice {
    /// Whether the device serves one of these requests. An empty name matches all.
    fn is_for(&self, requests: &BTreeSet<&str>) -> bool {
        let is_requested = |request: &String| requests.contains(request.as_str());
        requests.contains("") || self.requests.is_empty() || self.requests.iter().any(is_requested)
    }
}

/// Returns the ResourceClaims that a container references, each with the names of its requests. An empty name means all
/// requests.
fn referenced_claims<'a>(pod: &Pod, container: &'a Container) -> BTreeMap<String, BTreeSet<&'a str>> {
    let (claims, mut referenced_claims) = (pod_claims(pod), BTreeMap::<String, BTreeSet<&str>>::new());
    for reference in container.resources.iter().flat_map(|resources| resources.claims.iter().flatten()) {
        let claim = claims.iter().find(|claim| *claim.name == *reference.name);
        if let Some(name) = claim.and_then(|claim| claim.claim.as_deref()) {
            referenced_claims
                .entry(name.to_owned())
                .or_default()
                .insert(reference.request.as_deref().unwrap_or_default());
        }
    }
    referenced_claims
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn held(pods: &[&str]) -> HeldClaims {
        let claim = DeviceClaim { uid: "c1".into(), drivers: Some(["d".to_owned()].into()), ..DeviceClaim::default() };
        let mut held = HeldClaims::default();
        pods.iter().for_each(|pod| held.hold(("shop", "shared"), &claim, pod));
        held
    }

    fn device(name: &str, requests: &[&str]) -> PreparedDevice {
        let requests = requests.iter().map(|request| (*request).to_owned()).collect();
        PreparedDevice { requests, name: name.to_owned(), ..PreparedDevice::default() }
    }

    #[test]
    fn container_gets_the_devices_of_the_requests_it_references() {
        let mut held = held(&["u"]);
        let devices = vec![device("a", &["left"]), device("b", &["right"]), device("c", &[])];
        held.set_ready("c1", "d", PreparedClaim { boot: "1".into(), devices });
        let claims = json!([{"name": "gpu", "resourceClaimName": "shared"}]);
        let spec = json!({"containers": [], "resourceClaims": claims});
        let pod: Pod = serde_json::from_value(json!({"metadata": {"uid": "u"}, "spec": spec})).unwrap();
        let names = |claims: Value| -> Vec<String> {
            let container = json!({"name": "c", "resources": {"claims": claims}});
            let claim_devices = held.of_container(&pod, &serde_json::from_value(container).unwrap());
            claim_devices
                .into_iter()
                .flat_map(|claim_devices| claim_devices.devices)
                .map(|(_, device)| device.name)
                .collect()
        };
        assert_eq!(names(json!([{"name": "gpu", "request": "left"}])), ["a", "c"]);
        assert_eq!(names(json!([{"name": "gpu", "request": "left"}, {"name": "gpu"}])), ["a", "b", "c"]);
        assert!(names(json!([])).is_empty());
    }

    #[test]
    fn claim_is_held_until_its_last_pod_is_removed() {
        let mut held = held(&["u", "v"]);
        assert_eq!((held.of_pod("v"), held.pods().len()), (vec!["c1".to_owned()], 2));
        held.release("c1", "u");
        assert!(held.get("c1").is_some());
        held.mark_unprepared("c1", "d");
        held.release("c1", "v");
        assert_eq!(held, HeldClaims::default());
    }

    #[test]
    fn claim_must_be_prepared_again_after_a_reboot() {
        let mut held = held(&["u"]);
        let is_ready = |held: &HeldClaims, boot| held.get("c1").unwrap().is_ready(boot);
        assert!(!is_ready(&held, "1"));
        held.set_ready("c1", "d", PreparedClaim { boot: "1".into(), devices: Vec::new() });
        assert!(is_ready(&held, "1") && !is_ready(&held, "2"));
    }
}
