//! The device claims of pending pods: the scheduler's view of them, and which pods a change may unblock.

use std::collections::BTreeSet;
use std::sync::Arc;

use xebec_controllers::{ObjectRef, Resource};
use xebec_model::Object;
use xebec_model::fit::DeviceRequirement;
use xebec_scheduler::{ChangeEffect, ClaimKey, DeviceClaimant, Devices, Grant, NodeState, PodDeviceClaim, Snapshot};

use super::claims::{PodsToActivate, Waiters};

#[derive(Default)]
pub(super) struct DeviceClaims {
    devices: Devices,
    waiting: Waiters,
    /// Pods that fit no node regardless of free devices, because a claim or class is missing or invalid.
    blocked: BTreeSet<Arc<str>>,
}

fn keys(claims: &[PodDeviceClaim]) -> impl Iterator<Item = &ClaimKey> {
    claims.iter().map(|device_claim| &device_claim.claim)
}

impl DeviceClaims {
    pub(super) fn concerns(resource: Resource) -> bool {
        [Resource::DEVICE_CLAIMS, Resource::DEVICE_CLASSES, Resource::DEVICE_SLICES].contains(&resource)
    }

    /// Applies a change to a ResourceClaim, DeviceClass or ResourceSlice.
    pub(super) fn apply(&mut self, object: &ObjectRef, current: Option<&Object>) -> (ChangeEffect, PodsToActivate) {
        let claim = (object.namespace.clone(), object.name.clone());
        let (applied, to_activate) = match object.resource {
            Resource::DEVICE_CLAIMS => (self.devices.apply_claim(&claim, current), self.waiting.pods_for(&claim)),
            Resource::DEVICE_CLASSES => (self.devices.apply_class(&object.name, current), self.blocked()),
            _ => (self.devices.apply_slice(&object.name, current), self.blocked()),
        };
        let effect = applied.unwrap_or_else(|error| {
            tracing::warn!(%object, %error, "failed to decode object");
            ChangeEffect::None
        });
        (effect, to_activate)
    }

    fn blocked(&self) -> PodsToActivate {
        self.blocked.iter().cloned().collect()
    }

    pub(super) fn wait(&mut self, uid: &Arc<str>, claims: &[PodDeviceClaim]) {
        self.waiting.add(uid, keys(claims));
    }

    pub(super) fn stop_waiting(&mut self, pod: DeviceClaimant<'_>, is_binding: bool) -> (ChangeEffect, PodsToActivate) {
        self.waiting.remove(pod.uid, keys(pod.claims));
        self.blocked.remove(pod.uid);
        if is_binding {
            (ChangeEffect::None, PodsToActivate::new())
        } else {
            self.release_unwritten(pod.uid, keys(pod.claims))
        }
    }

    /// Releases the devices that the pod chose for these claims. Pods that share one of the claims were waiting for
    /// that choice, and can now allocate it themselves.
    pub(super) fn release_unwritten<'c>(
        &mut self,
        uid: &str,
        claims: impl Iterator<Item = &'c ClaimKey>,
    ) -> (ChangeEffect, PodsToActivate) {
        let chosen: Vec<&ClaimKey> = claims.filter(|claim| self.devices.is_chosen_by(uid, claim)).collect();
        let to_activate = chosen.iter().flat_map(|claim| self.waiting.pods_for(claim)).collect();
        (self.devices.release_pending(uid, chosen.into_iter()), to_activate)
    }

    pub(super) fn requirements(
        &mut self,
        pod: DeviceClaimant<'_>,
        snapshot: &Snapshot,
    ) -> Result<Vec<DeviceRequirement>, String> {
        let requirements = self.devices.search(pod, snapshot);
        if requirements.is_err() {
            self.blocked.insert(pod.uid.into());
        } else {
            self.blocked.remove(pod.uid);
        }
        requirements
    }

    pub(super) fn take_unsearched(&mut self) -> ChangeEffect {
        self.devices.take_skipped()
    }

    pub(super) fn allocate(&mut self, pod: DeviceClaimant<'_>, node: &NodeState) -> Option<Vec<Grant>> {
        self.devices.allocate(pod, node)
    }

    pub(super) fn unshared(&self, pod: DeviceClaimant<'_>) -> Vec<ClaimKey> {
        self.devices.unshared(pod)
    }
}
