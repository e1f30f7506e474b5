//! The devices that waiting pods claim: the scheduler's view of them, and whom a change may help.

use std::collections::BTreeSet;
use std::sync::Arc;

use xebec_api::Object;
use xebec_api::fit::DeviceNeed;
use xebec_controllers::{ObjectRef, Resource};
use xebec_scheduler::{ClaimKey, DeviceClaimant, Devices, Effect, Grant, NodeState, PodDeviceClaim, Snapshot};

use super::claims::{PodsToActivate, Waiters};

#[derive(Default)]
pub(super) struct DeviceClaims {
    devices: Devices,
    waiting: Waiters,
    /// Pods that no node will do for, whatever is free: a claim or a class is missing, or makes no sense.
    refused: BTreeSet<Arc<str>>,
}

fn keys(claims: &[PodDeviceClaim]) -> impl Iterator<Item = &ClaimKey> {
    claims.iter().map(|one| &one.claim)
}

impl DeviceClaims {
    pub(super) fn concerns(resource: Resource) -> bool {
        [Resource::DEVICE_CLAIMS, Resource::DEVICE_CLASSES, Resource::DEVICE_SLICES].contains(&resource)
    }

    /// Takes in a claim, a class or a slice.
    pub(super) fn apply(&mut self, object: &ObjectRef, current: Option<&Object>) -> (Effect, PodsToActivate) {
        let claim = (object.namespace.clone(), object.name.clone());
        let (taken, woken) = match object.resource {
            Resource::DEVICE_CLAIMS => (self.devices.apply_claim(&claim, current), self.waiting.having(&claim)),
            Resource::DEVICE_CLASSES => (self.devices.apply_class(&object.name, current), self.refused()),
            _ => (self.devices.apply_slice(&object.name, current), self.refused()),
        };
        let effect = taken.unwrap_or_else(|error| {
            tracing::warn!(%object, %error, "an object cannot be read as its kind");
            Effect::None
        });
        (effect, woken)
    }

    fn refused(&self) -> PodsToActivate {
        self.refused.iter().cloned().collect()
    }

    pub(super) fn wait(&mut self, uid: &Arc<str>, claims: &[PodDeviceClaim]) {
        self.waiting.add(uid, keys(claims));
    }

    pub(super) fn stop_waiting(&mut self, pod: DeviceClaimant<'_>, is_binding: bool) -> (Effect, PodsToActivate) {
        self.waiting.remove(pod.uid, keys(pod.claims));
        self.refused.remove(pod.uid);
        if is_binding { (Effect::None, PodsToActivate::new()) } else { self.give_up(pod.uid, keys(pod.claims)) }
    }

    /// Pods that share one of these claims have waited for what was chosen for it, and may get devices for it themselves now.
    pub(super) fn give_up<'c>(
        &mut self,
        uid: &str,
        claims: impl Iterator<Item = &'c ClaimKey>,
    ) -> (Effect, PodsToActivate) {
        let chosen: Vec<&ClaimKey> = claims.filter(|claim| self.devices.is_chosen_by(uid, claim)).collect();
        let woken = chosen.iter().flat_map(|claim| self.waiting.having(claim)).collect();
        (self.devices.give_up(uid, chosen.into_iter()), woken)
    }

    pub(super) fn needs(&mut self, pod: DeviceClaimant<'_>, snapshot: &Snapshot) -> Result<Vec<DeviceNeed>, String> {
        let needs = self.devices.search(pod, snapshot);
        if needs.is_err() {
            self.refused.insert(pod.uid.into());
        } else {
            self.refused.remove(pod.uid);
        }
        needs
    }

    pub(super) fn take_left(&mut self) -> Effect {
        self.devices.take_left()
    }

    pub(super) fn allocate(&mut self, pod: DeviceClaimant<'_>, node: &NodeState) -> Option<Vec<Grant>> {
        self.devices.allocate(pod, node)
    }

    pub(super) fn unshared(&self, pod: DeviceClaimant<'_>) -> Vec<ClaimKey> {
        self.devices.unshared(pod)
    }
}
