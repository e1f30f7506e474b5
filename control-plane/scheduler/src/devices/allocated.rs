//! The unavailable devices: those allocated to claims, and those chosen for claims whose status does not show them yet.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::DeviceId;
use crate::volumes::ClaimKey;

#[derive(Default)]
pub(super) struct AllocatedDevices {
    /// The number of allocations of each device. Above one only if another allocator has also assigned it.
    counts: BTreeMap<DeviceId, usize>,
    /// The pending allocations: for each claim, the pod and the chosen devices.
    pending: BTreeMap<ClaimKey, (Arc<str>, Vec<DeviceId>)>,
}

impl AllocatedDevices {
    pub(super) fn contains(&self, device: &DeviceId) -> bool {
        self.counts.contains_key(device)
    }

    pub(super) fn add(&mut self, devices: &[DeviceId]) {
        devices.iter().for_each(|device| *self.counts.entry(device.clone()).or_default() += 1);
    }

    pub(super) fn remove(&mut self, devices: &[DeviceId]) {
        for device in devices {
            let remaining = self.counts.remove(device).unwrap_or_default().saturating_sub(1);
            if remaining > 0 {
                self.counts.insert(device.clone(), remaining);
            }
        }
    }

    /// Records a pending allocation for a pod's claim.
    pub(super) fn choose(&mut self, claim: &ClaimKey, pod: &str, devices: Vec<DeviceId>) {
        self.add(&devices);
        self.pending.insert(claim.clone(), (pod.into(), devices));
    }

    /// Whether the claim has a pending allocation.
    pub(super) fn has_pending_allocation(&self, claim: &ClaimKey) -> bool {
        self.pending.contains_key(claim)
    }

    /// Whether the claim has a pending allocation for this pod.
    pub(super) fn has_pending_allocation_for_pod(&self, pod: &str, claim: &ClaimKey) -> bool {
        self.pending.get(claim).is_some_and(|(owner, _)| **owner == *pod)
    }

    /// Drops a claim's pending allocation, because its status now shows the devices or it was deleted. Returns the
    /// devices.
    pub(super) fn take_pending(&mut self, claim: &ClaimKey) -> Vec<DeviceId> {
        let (_, devices) = self.pending.remove(claim).unwrap_or_default();
        self.remove(&devices);
        devices
    }

    /// Releases a claim's pending allocation if it was made for this pod. Returns the devices.
    pub(super) fn release_pending(&mut self, claim: &ClaimKey, pod: &str) -> Vec<DeviceId> {
        if self.has_pending_allocation_for_pod(pod, claim) { self.take_pending(claim) } else { Vec::new() }
    }
}
