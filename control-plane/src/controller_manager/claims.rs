//! Tracks the volume and device claims of pending pods: what they require of a node, and which pods to retry when a
//! claim or one of its backing objects changes.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use xebec_controllers::{ObjectRef, Resource};
use xebec_model::Object;
use xebec_model::pod::{PodClaim, PodInfo};
use xebec_scheduler::{
    ChangeEffect, ClaimKey, DeviceClaimant, Grant, NodeState, PodDeviceClaim, PodRequirements, Snapshot, VolumeChoice,
    VolumeClaimant, Volumes,
};

use super::devices::DeviceClaims;

/// The UIDs of pods to retry.
pub(super) type PodsToActivate = Vec<Arc<str>>;

/// The volume and device claims of a pod.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct PodClaims {
    volumes: Vec<ClaimKey>,
    devices: Vec<PodDeviceClaim>,
}

impl PodClaims {
    pub(super) fn of(object: &ObjectRef, pod: &PodInfo) -> Self {
        let key = |name: &str| (object.namespace.clone(), name.into());
        let device = |claim_ref: &PodClaim| {
            Some(PodDeviceClaim { claim: key(claim_ref.claim.as_deref()?), is_own: claim_ref.template.is_some() })
        };
        let mut devices: Vec<PodDeviceClaim> = pod.device_claims.iter().filter_map(device).collect();
        devices.sort_by(|claim_ref, other| claim_ref.claim.cmp(&other.claim));
        devices.dedup_by(|claim_ref, other| claim_ref.claim == other.claim);
        Self { volumes: pod.claims().map(key).collect(), devices }
    }

    fn is_empty(&self) -> bool {
        self.volumes.is_empty() && self.devices.is_empty()
    }

    fn volume_claimant<'a>(&'a self, uid: &'a str) -> VolumeClaimant<'a> {
        VolumeClaimant { uid, claims: &self.volumes }
    }

    fn device_claimant<'a>(&'a self, uid: &'a str) -> DeviceClaimant<'a> {
        DeviceClaimant { uid, claims: &self.devices }
    }
}

/// The pending pods that use each claim.
#[derive(Default)]
pub(super) struct Waiters(BTreeMap<ClaimKey, BTreeSet<Arc<str>>>);

impl Waiters {
    pub(super) fn add<'a>(&mut self, uid: &Arc<str>, claims: impl Iterator<Item = &'a ClaimKey>) {
        for claim in claims {
            self.0.entry(claim.clone()).or_default().insert(uid.clone());
        }
    }

    pub(super) fn remove<'a>(&mut self, uid: &str, claims: impl Iterator<Item = &'a ClaimKey>) {
        for claim in claims {
            let Some(pods) = self.0.get_mut(claim) else { continue };
            pods.remove(uid);
            if pods.is_empty() {
                self.0.remove(claim);
            }
        }
    }

    pub(super) fn pods_for(&self, claim: &ClaimKey) -> PodsToActivate {
        self.0.get(claim).into_iter().flatten().cloned().collect()
    }

    fn all(&self) -> PodsToActivate {
        self.0.values().flatten().cloned().collect()
    }
}

#[derive(Default)]
pub(super) struct Claims {
    volumes: Volumes,
    waiting: Waiters,
    devices: DeviceClaims,
}

impl Claims {
    /// Whether objects of this resource are claims or back claims.
    pub(super) fn concerns(resource: Resource) -> bool {
        const VOLUMES: [Resource; 6] = [
            Resource::CLAIMS,
            Resource::VOLUMES,
            Resource::STORAGE_CLASSES,
            Resource::STORAGE_CAPACITIES,
            Resource::CSI_DRIVERS,
            Resource::CSI_NODES,
        ];
        VOLUMES.contains(&resource) || DeviceClaims::concerns(resource)
    }

    /// Applies a change to such an object. Returns its effect on unschedulable pods, and the specific pods to retry.
    pub(super) fn apply(&mut self, object: &ObjectRef, current: Option<&Object>) -> (ChangeEffect, PodsToActivate) {
        let key = (object.namespace.clone(), object.name.clone());
        let applied = match object.resource {
            resource if DeviceClaims::concerns(resource) => return self.devices.apply(object, current),
            Resource::CLAIMS => self.volumes.apply_claim(&key, current).map(|()| Some(key)),
            Resource::VOLUMES => self.volumes.apply_volume(&object.name, current),
            Resource::CSI_DRIVERS => self.volumes.apply_driver(&object.name, current).map(|()| None),
            Resource::CSI_NODES => self.volumes.apply_node_drivers(&object.name, current).map(|()| None),
            Resource::STORAGE_CAPACITIES => self.volumes.apply_capacity(key, current).map(|()| None),
            _ => self.volumes.apply_class(&object.name, current).map(|()| None),
        };
        let to_activate = match applied {
            Ok(Some(claim)) => self.waiting.pods_for(&claim),
            // Any pending pod may have been waiting for this object.
            Ok(None) => self.waiting.all(),
            Err(error) => {
                tracing::warn!(%object, %error, "failed to decode object");
                PodsToActivate::new()
            }
        };
        (ChangeEffect::None, to_activate)
    }

    /// Registers a pending pod.
    pub(super) fn wait(&mut self, uid: &Arc<str>, claims: &PodClaims) {
        self.waiting.add(uid, claims.volumes.iter());
        self.devices.wait(uid, &claims.devices);
    }

    /// Unregisters a pending pod. If it is being bound, the devices chosen for its claims stay reserved, because they
    /// may still be written.
    pub(super) fn stop_waiting(
        &mut self,
        uid: &str,
        claims: &PodClaims,
        is_binding: bool,
    ) -> (ChangeEffect, PodsToActivate) {
        self.waiting.remove(uid, claims.volumes.iter());
        self.devices.stop_waiting(claims.device_claimant(uid), is_binding)
    }

    /// Records that the pod uses its claims on this node.
    pub(super) fn occupy(&mut self, uid: &str, claims: &PodClaims, node: &Arc<str>) {
        self.volumes.occupy(claims.volume_claimant(uid), node);
    }

    /// Releases the claims of a pod that has no node or has terminated.
    pub(super) fn vacate(&mut self, uid: &str) -> PodsToActivate {
        self.volumes.vacate(uid).iter().flat_map(|claim| self.waiting.pods_for(claim)).collect()
    }

    /// Releases the devices that were chosen for these claims of the pod but not written.
    pub(super) fn release_unwritten(&mut self, uid: &str, claims: &[ClaimKey]) -> (ChangeEffect, PodsToActivate) {
        self.devices.release_unwritten(uid, claims.iter())
    }

    /// Releases the devices that were chosen for the pod on another node, before it is scheduled again.
    pub(super) fn reset_device_choices(&mut self, uid: &str, claims: &PodClaims) -> (ChangeEffect, PodsToActivate) {
        self.devices.release_unwritten(uid, claims.devices.iter().map(|device_claim| &device_claim.claim))
    }

    /// Returns the pod's requirements including those of its claims, or `None` if it has no claims. An error explains
    /// why no node can fit yet.
    pub(super) fn demand(
        &mut self,
        uid: &Arc<str>,
        claims: &PodClaims,
        pod_demand: Option<&PodRequirements>,
        snapshot: &Snapshot,
    ) -> Result<Option<PodRequirements>, String> {
        if claims.is_empty() {
            return Ok(None);
        }
        let volumes = self.volumes.needs(claims.volume_claimant(uid))?.into();
        let devices = self.devices.requirements(claims.device_claimant(uid), snapshot)?.into();
        Ok(Some(PodRequirements { volumes, devices, ..pod_demand.cloned().unwrap_or_default() }))
    }

    /// Whether pods that found no devices may find some on nodes that have not been searched yet.
    pub(super) fn take_unsearched(&mut self) -> ChangeEffect {
        self.devices.take_unsearched()
    }

    /// Prepares the claims of a pod for the node that was selected for it.
    pub(super) fn readiness(
        &mut self,
        uid: &str,
        claims: &PodClaims,
        demand: &PodRequirements,
        node: &NodeState,
    ) -> ClaimReadiness {
        let pod = claims.volume_claimant(uid);
        // The pods of a batch are handled in sequence, so an earlier one may have taken the claim or the last volume
        // slot.
        if pod.claims.iter().any(|claim| self.volumes.is_in_use(uid, claim)) || !self.volumes.has_room(pod, node) {
            return ClaimReadiness::InUse;
        }
        let Some(grants) = self.devices.allocate(claims.device_claimant(uid), node) else {
            return ClaimReadiness::InUse;
        };
        self.volumes.choices(pod, &demand.volumes, node).map_or(ClaimReadiness::Ready(grants), ClaimReadiness::Chosen)
    }

    /// The pod's allocated device claims that no other pod uses.
    pub(super) fn unshared(&self, uid: &str, claims: &PodClaims) -> Vec<ClaimKey> {
        self.devices.unshared(claims.device_claimant(uid))
    }
}

/// The result of [`Claims::readiness`].
pub(super) enum ClaimReadiness {
    /// The volumes are ready. The pod can be bound once these grants are written to its device claims.
    Ready(Vec<Grant>),
    /// The volumes will be ready once these choices are written and the controllers have acted on them. Devices stay
    /// reserved for the pod in the meantime.
    Chosen(Vec<VolumeChoice>),
    /// Another pod has just taken something exclusive: a claim, the node's last volume slot, or a device.
    InUse,
}
