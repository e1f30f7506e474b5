//! What drivers of devices have in hand for pods of this node. It is written down before a driver is asked, so that the next agent can go
//! on with it or have it undone.
//!
//! What a driver has said is good until the machine is started again: vendors write down anew then how containers get at devices.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{Container, Pod};
use serde::{Deserialize, Serialize};

use super::{DeviceClaim, of_pod};

/// A device, as its driver names it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Device {
    /// The requests of the claim that it is for; none: it is for all.
    pub requests: BTreeSet<String>,
    /// The pool that it belongs to.
    pub pool: String,
    /// Its name.
    pub name: String,
    /// What containers need in order to use it, by names of the Container Device Interface.
    pub cdi: Vec<String>,
}

/// What a driver has ready for a claim.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ready {
    /// The machine's start after which it said so.
    pub boot: String,
    /// Its devices.
    pub devices: Vec<Device>,
}

/// A claim that drivers were asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldClaim {
    /// Its namespace.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// The pods that use it, by uid.
    pub pods: BTreeSet<String>,
    /// What was asked of its drivers, by their names; absent until one has answered.
    pub drivers: BTreeMap<String, Option<Ready>>,
}

/// What a container has of a claim: its devices, each with its driver.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Share {
    /// The claim.
    pub claim: String,
    /// The devices.
    pub devices: Vec<(String, Device)>,
}

/// All of them, and by whom.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldClaims {
    /// By uid.
    claims: BTreeMap<String, HeldClaim>,
    /// All drivers that the node has ever had.
    pub drivers: BTreeSet<String>,
}

impl HeldClaims {
    /// A pod wants to use a claim.
    pub fn hold(&mut self, (namespace, name): (&str, &str), claim: &DeviceClaim, pod: &str) {
        let held = self.claims.entry(claim.uid.clone()).or_default();
        (held.namespace, held.name) = (namespace.to_owned(), name.to_owned());
        held.pods.insert(pod.to_owned());
        for driver in claim.drivers.iter().flatten() {
            held.drivers.entry(driver.clone()).or_default();
        }
    }

    /// A driver has said what it has ready for a claim.
    pub fn set_ready(&mut self, claim: &str, driver: &str, ready: Ready) {
        if let Some(held) = self.claims.get_mut(claim) {
            held.drivers.insert(driver.to_owned(), Some(ready));
        }
    }

    /// A claim, if drivers were asked for it.
    pub fn get(&self, claim: &str) -> Option<&HeldClaim> {
        self.claims.get(claim)
    }

    /// Whether a driver need not be asked for a claim. `boot` is this start of the machine.
    pub fn is_ready(&self, claim: &str, driver: &str, boot: &str) -> bool {
        let ready = self.claims.get(claim).and_then(|held| held.drivers.get(driver)?.as_ref());
        ready.is_some_and(|ready| ready.boot == boot)
    }

    /// The claim of this name that a pod uses, and its uid.
    pub fn find(&self, name: &str, pod: &str) -> Option<(&str, &HeldClaim)> {
        let found = self.claims.iter().find(|(_, held)| held.name == name && held.pods.contains(pod));
        found.map(|(uid, held)| (uid.as_str(), held))
    }

    /// The uid of an earlier claim of this name whose devices are not taken back yet. One that is held itself waits for none.
    pub fn predecessor(&self, (namespace, name): (&str, &str), uid: &str) -> Option<&str> {
        let found = self.claims.iter().find(|(_, held)| held.namespace == namespace && held.name == name);
        found.map(|(earlier, _)| earlier.as_str()).filter(|_| !self.claims.contains_key(uid))
    }

    /// The claims that a pod uses, by uid.
    pub fn of_pod(&self, pod: &str) -> Vec<String> {
        let used = self.claims.iter().filter(|(_, held)| held.pods.contains(pod));
        used.map(|(uid, _)| uid.clone()).collect()
    }

    /// All pods that use any.
    pub fn pods(&self) -> BTreeSet<String> {
        self.claims.values().flat_map(|held| held.pods.iter().cloned()).collect()
    }

    /// A driver has taken a claim back.
    pub fn take_back(&mut self, claim: &str, driver: &str) {
        if let Some(held) = self.claims.get_mut(claim) {
            held.drivers.remove(driver);
        }
    }

    /// A pod uses a claim no longer. After the last one the claim is forgotten.
    pub fn leave(&mut self, claim: &str, pod: &str) {
        let is_last = self.claims.get_mut(claim).is_some_and(|held| {
            held.pods.remove(pod);
            held.pods.is_empty()
        });
        if is_last {
            self.claims.remove(claim);
        }
    }

    /// What a container has of the claims that it names.
    pub fn of_container(&self, pod: &Pod, container: &Container) -> Vec<Share> {
        let uid = pod.metadata.uid.as_deref().unwrap_or_default();
        let share = |(name, requests): (String, BTreeSet<&str>)| {
            let (_, held) = self.find(&name, uid)?;
            let devices = held.devices().filter(|(_, device)| device.is_for(&requests));
            let devices = devices.map(|(driver, device)| (driver.clone(), device.clone())).collect();
            Some(Share { claim: name, devices })
        };
        named(pod, container).into_iter().filter_map(share).collect()
    }
}

impl HeldClaim {
    /// Whether no driver has to be asked for it since the machine has started.
    pub fn is_ready(&self, boot: &str) -> bool {
        self.drivers.values().all(|ready| ready.as_ref().is_some_and(|ready| ready.boot == boot))
    }

    /// As the masters described it when it was given to its pods.
    pub fn as_claimed(&self, uid: &str) -> DeviceClaim {
        let drivers = Some(self.drivers.keys().cloned().collect());
        DeviceClaim { uid: uid.to_owned(), drivers, is_reserved: true, ..DeviceClaim::default() }
    }

    fn devices(&self) -> impl Iterator<Item = (&String, &Device)> {
        let ready = self.drivers.iter().filter_map(|(driver, ready)| Some((driver, ready.as_ref()?)));
        ready.flat_map(|(driver, ready)| ready.devices.iter().map(move |device| (driver, device)))
    }
}

impl Device {
    /// Whether it is for one of these requests; an empty one stands for all.
    fn is_for(&self, requests: &BTreeSet<&str>) -> bool {
        let is_asked = |request: &String| requests.contains(request.as_str());
        requests.contains("") || self.requests.is_empty() || self.requests.iter().any(is_asked)
    }
}

/// The ResourceClaims that a container names, each with the requests whose devices it wants; an empty one stands for all.
fn named<'a>(pod: &Pod, container: &'a Container) -> BTreeMap<String, BTreeSet<&'a str>> {
    let (claims, mut named) = (of_pod(pod), BTreeMap::<String, BTreeSet<&str>>::new());
    for wanted in container.resources.iter().flat_map(|resources| resources.claims.iter().flatten()) {
        let claim = claims.iter().find(|claim| *claim.name == *wanted.name);
        if let Some(name) = claim.and_then(|claim| claim.claim.as_deref()) {
            named.entry(name.to_owned()).or_default().insert(wanted.request.as_deref().unwrap_or_default());
        }
    }
    named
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

    fn device(name: &str, requests: &[&str]) -> Device {
        let requests = requests.iter().map(|request| (*request).to_owned()).collect();
        Device { requests, name: name.to_owned(), ..Device::default() }
    }

    #[test]
    fn a_container_has_the_devices_of_the_requests_that_it_names() {
        let mut held = held(&["u"]);
        let devices = vec![device("a", &["left"]), device("b", &["right"]), device("c", &[])];
        held.set_ready("c1", "d", Ready { boot: "1".into(), devices });
        let claims = json!([{"name": "gpu", "resourceClaimName": "shared"}]);
        let spec = json!({"containers": [], "resourceClaims": claims});
        let pod: Pod = serde_json::from_value(json!({"metadata": {"uid": "u"}, "spec": spec})).unwrap();
        let names = |claims: Value| -> Vec<String> {
            let container = json!({"name": "c", "resources": {"claims": claims}});
            let shares = held.of_container(&pod, &serde_json::from_value(container).unwrap());
            shares.into_iter().flat_map(|share| share.devices).map(|(_, device)| device.name).collect()
        };
        assert_eq!(names(json!([{"name": "gpu", "request": "left"}])), ["a", "c"]);
        assert_eq!(names(json!([{"name": "gpu", "request": "left"}, {"name": "gpu"}])), ["a", "b", "c"]);
        assert!(names(json!([])).is_empty());
    }

    #[test]
    fn a_claim_is_held_until_its_last_pod_has_gone() {
        let mut held = held(&["u", "v"]);
        assert_eq!((held.of_pod("v"), held.pods().len()), (vec!["c1".to_owned()], 2));
        held.leave("c1", "u");
        assert!(held.get("c1").is_some());
        held.take_back("c1", "d");
        held.leave("c1", "v");
        assert_eq!(held, HeldClaims::default());
    }

    #[test]
    fn a_driver_is_asked_again_when_the_machine_was_restarted() {
        let mut held = held(&["u"]);
        let is_ready = |held: &HeldClaims, boot| held.get("c1").unwrap().is_ready(boot);
        assert!(!is_ready(&held, "1"));
        held.set_ready("c1", "d", Ready { boot: "1".into(), devices: Vec::new() });
        assert!(is_ready(&held, "1") && !is_ready(&held, "2"));
    }
}
