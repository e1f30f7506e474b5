//! Volume scheduling: tracks claims, volumes and StorageClasses incrementally, derives the node requirements of a pod's
//! claims, and chooses their volumes.
//!
//! A bound claim restricts its pods to the nodes that can access the volume. A `WaitForFirstConsumer` claim has no
//! volume yet: the pod is placed on a node where one can be bound or provisioned, and [`Volumes::choices`] returns the
//! updates to write. Controllers do the rest; once the claims are bound, the pod is scheduled again and bound.

mod limits;
mod needs;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use k8s_openapi::api::storage::v1::CSIDriver;
use limits::VolumeLimits;
pub use needs::VolumeChoice;
use xebec_model::provisioning::{CapacityInfo, StorageClassInfo, volume_limits};
use xebec_model::storage::{ClaimInfo, VolumeInfo};
use xebec_model::{Object, ObjectError};

/// A claim's namespace and name.
pub type ClaimKey = (Arc<str>, Arc<str>);

/// A pod with PersistentVolumeClaims.
#[derive(Clone, Copy, Debug)]
pub struct VolumeClaimant<'a> {
    pub uid: &'a str,
    pub claims: &'a [ClaimKey],
}

struct Claim {
    uid: Arc<str>,
    is_deleting: bool,
    info: Arc<ClaimInfo>,
}

/// The claims that a volume is available to.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
enum AvailableTo {
    /// Any claim of this StorageClass.
    Class(String),
    /// Only this claim.
    Claim(ClaimKey),
}

/// The scheduler's state for volume scheduling.
#[derive(Default)]
pub struct Volumes {
    claims: BTreeMap<ClaimKey, Claim>,
    volumes: BTreeMap<Arc<str>, Arc<VolumeInfo>>,
    /// The volumes that are not being deleted, by the claims that they are available to.
    by_availability: BTreeMap<AvailableTo, BTreeSet<Arc<str>>>,
    classes: BTreeMap<Arc<str>, StorageClassInfo>,
    /// The scheduled pods that use each claim.
    users: BTreeMap<ClaimKey, BTreeSet<Arc<str>>>,
    /// The node and claims of each scheduled pod, by UID.
    pod_claims: BTreeMap<Arc<str>, (Arc<str>, Vec<ClaimKey>)>,
    limits: VolumeLimits,
    /// The CSI drivers that report storage capacity.
    capacity_drivers: BTreeSet<Arc<str>>,
    /// The CSIStorageCapacity objects, by namespace and name.
    capacities: BTreeMap<(Arc<str>, Arc<str>), CapacityInfo>,
}

impl Volumes {
    /// Adds, updates or, for `None`, removes a claim.
    pub fn apply_claim(&mut self, claim: &ClaimKey, current: Option<&Object>) -> Result<(), ObjectError> {
        self.claims.remove(claim);
        if let Some(object) = current {
            let (uid, is_deleting) = (object.meta().uid.as_str().into(), object.meta().deletion_timestamp.is_some());
            let info = object.claim().ok_or(ObjectError::NoFacts)?.clone();
            self.claims.insert(claim.clone(), Claim { uid, is_deleting, info });
        }
        self.recount(claim);
        Ok(())
    }

    /// Adds, updates or, for `None`, removes a volume. Returns the claim in its `claimRef`.
    pub fn apply_volume(&mut self, name: &str, current: Option<&Object>) -> Result<Option<ClaimKey>, ObjectError> {
        if let Some(before) = self.volumes.remove(name) {
            remove_from_set(&mut self.by_availability, &available_to(&before), name);
        }
        let Some(object) = current else { return Ok(None) };
        let info = object.volume().ok_or(ObjectError::NoFacts)?.clone();
        let available_to = available_to(&info);
        let name: Arc<str> = name.into();
        if object.meta().deletion_timestamp.is_none() {
            self.by_availability.entry(available_to.clone()).or_default().insert(name.clone());
        }
        self.volumes.insert(name, info);
        let AvailableTo::Claim(claim) = available_to else { return Ok(None) };
        self.recount(&claim);
        Ok(Some(claim))
    }

    /// Adds, updates or, for `None`, removes a StorageClass.
    pub fn apply_class(&mut self, name: &str, current: Option<&Object>) -> Result<(), ObjectError> {
        self.classes.remove(name);
        if let Some(object) = current {
            self.classes.insert(name.into(), StorageClassInfo::read(object)?);
        }
        Ok(())
    }

    /// Adds, updates or, for `None`, removes a CSIDriver.
    pub fn apply_driver(&mut self, name: &str, current: Option<&Object>) -> Result<(), ObjectError> {
        self.capacity_drivers.remove(name);
        let driver = current.map(Object::decode::<CSIDriver>).transpose()?;
        if driver.is_some_and(|driver| driver.spec.storage_capacity == Some(true)) {
            self.capacity_drivers.insert(name.into());
        }
        Ok(())
    }

    /// Adds, updates or, for `None`, removes a CSIStorageCapacity.
    pub fn apply_capacity(&mut self, key: (Arc<str>, Arc<str>), current: Option<&Object>) -> Result<(), ObjectError> {
        self.capacities.remove(&key);
        if let Some(object) = current {
            self.capacities.insert(key, CapacityInfo::read(object)?);
        }
        Ok(())
    }

    /// Updates a node's volume limits from its CSINode, or clears them for `None`.
    pub fn apply_node_drivers(&mut self, node: &Arc<str>, current: Option<&Object>) -> Result<(), ObjectError> {
        self.limits.set(node, current.map(volume_limits).transpose()?.unwrap_or_default());
        Ok(())
    }

    /// Records that a pod uses its claims on this node.
    pub fn occupy(&mut self, pod: VolumeClaimant<'_>, node: &Arc<str>) {
        self.vacate(pod.uid);
        if pod.claims.is_empty() {
            return;
        }
        let uid: Arc<str> = pod.uid.into();
        self.pod_claims.insert(uid.clone(), (node.clone(), pod.claims.to_vec()));
        for claim in pod.claims {
            self.users.entry(claim.clone()).or_default().insert(uid.clone());
            self.recount(claim);
        }
    }

    /// Releases the claims of a pod that terminated, was deleted or was not bound after all. Returns the claims.
    pub fn vacate(&mut self, uid: &str) -> Vec<ClaimKey> {
        let (_, claims) = self.pod_claims.remove(uid).unwrap_or_default();
        for claim in &claims {
            remove_from_set(&mut self.users, claim, uid);
            self.recount(claim);
        }
        claims
    }

    /// Updates the volume counts of the nodes on which a claim is used.
    fn recount(&mut self, claim: &ClaimKey) {
        let users = self.users.get(claim).into_iter().flatten();
        let nodes = users.filter_map(|user| self.pod_claims.get(user).map(|(node, _)| node.clone())).collect();
        let driver = self.claims.get(claim).and_then(|found| self.driver(found)).map(str::to_owned);
        self.limits.count(claim, driver.as_deref(), nodes);
    }

    /// Returns the CSI driver of a claim's volume, or the one that will provision it.
    fn driver(&self, claim: &Claim) -> Option<&str> {
        match &claim.info.volume {
            Some(volume) => self.volumes.get(volume.as_str())?.csi.as_ref().map(|csi| csi.driver.as_str()),
            None => self.classes.get(claim.info.class_name()).map(|class| class.provisioner.as_str()),
        }
    }
}

fn available_to(volume: &VolumeInfo) -> AvailableTo {
    match &volume.claim {
        Some(claim) => AvailableTo::Claim((claim.namespace.as_str().into(), claim.name.as_str().into())),
        None => AvailableTo::Class(volume.class.clone()),
    }
}

/// Removes a name from a set, and removes the set once it is empty.
fn remove_from_set<K: Ord>(sets: &mut BTreeMap<K, BTreeSet<Arc<str>>>, key: &K, name: &str) {
    let Some(set) = sets.get_mut(key) else { return };
    set.remove(name);
    if set.is_empty() {
        sets.remove(key);
    }
}
