//! Dynamic resource allocation: tracks ResourceClaims incrementally, finds the nodes on which a pod's claims can be
//! allocated, and chooses the devices there.
//!
//! ```text
//!  slices ─▶ Inventory ─visible from a node─▶ Matcher (selectors) ─▶ plan ─▶ search ─▶ allocation result ─▶ Grant
//!  claims ─▶ Claim, AllocatedDevices ───────────────────▲──────────────────────┘
//! ```
//!
//! An unallocated claim is allocated when its first pod is bound, together with the pod's other claims
//! ([`Devices::allocate`]). The chosen devices count as allocated from then on, before the claim's status shows them.

mod allocated;
mod allocation_result;
mod claim;
mod class;
mod fit_cache;
mod inventory;
mod plan;
mod search;

use std::collections::BTreeMap;
use std::sync::Arc;

use allocated::AllocatedDevices;
use claim::{Claim, ClaimRequests, ClaimState};
use class::DeviceClasses;
use fit_cache::FitCache;
use inventory::Inventory;
use k8s_openapi::api::resource::v1::AllocationResult;
use plan::{Matcher, SearchError, UnallocatedClaimRef};
use search::Pick;
use xebec_model::fit::{DeviceRequirement, DeviceSearch};
use xebec_model::{Object, ObjectError};

use crate::decision::ChangeEffect;
use crate::node::NodeState;
use crate::snapshot::Snapshot;
use crate::volumes::ClaimKey;

/// Identifies a device by driver, pool and name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct DeviceId {
    driver: Arc<str>,
    pool: Arc<str>,
    device: Arc<str>,
}

impl DeviceId {
    fn new(driver: &str, pool: &str, device: &str) -> Self {
        Self { driver: driver.into(), pool: pool.into(), device: device.into() }
    }
}

/// A pod's reference to a ResourceClaim.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodDeviceClaim {
    pub claim: ClaimKey,
    /// Whether the claim was created from a template for this pod.
    pub is_own: bool,
}

/// A pod with ResourceClaims.
#[derive(Clone, Copy, Debug)]
pub struct DeviceClaimant<'a> {
    pub uid: &'a str,
    /// The pod's claims, without duplicates.
    pub claims: &'a [PodDeviceClaim],
}

/// The update to write to a claim before its pod is bound: the reservation for the pod, and any newly allocated
/// devices.
#[derive(Clone, Debug, PartialEq)]
pub struct Grant {
    pub claim: ClaimKey,
    /// The claim's UID.
    pub uid: Arc<str>,
    /// The new allocation; `None` if the claim is already allocated.
    pub allocation: Option<AllocationResult>,
}

/// The scheduler's state for dynamic resource allocation.
#[derive(Default)]
pub struct Devices {
    claims: BTreeMap<ClaimKey, Claim>,
    classes: DeviceClasses,
    inventory: Inventory,
    allocated: AllocatedDevices,
    fits: FitCache,
}

/// An unallocated claim: its key, UID and requests.
type UnallocatedClaim = (ClaimKey, Arc<str>, Arc<ClaimRequests>);
/// A claim's allocation result, and the devices that it holds exclusively.
type Allocation = (AllocationResult, Vec<DeviceId>);

impl Devices {
    /// Adds, updates or, for `None`, removes a claim. A claim that cannot be decoded retains its previous state and
    /// devices.
    pub fn apply_claim(&mut self, key: &ClaimKey, current: Option<&Object>) -> Result<ChangeEffect, ObjectError> {
        let claim = current.map(|object| Claim::read(key, object)).transpose()?;
        let current_devices = claim.as_ref().map_or(&[][..], Claim::devices).to_vec();
        let is_unallocated = claim.as_ref().is_some_and(|claim| matches!(claim.state, ClaimState::Unallocated(_)));
        self.allocated.add(&current_devices);
        let chosen = if is_unallocated { Vec::new() } else { self.allocated.take_pending(key) };
        let before = match claim {
            Some(claim) => self.claims.insert(key.clone(), claim),
            None => self.claims.remove(key),
        };
        let previous_devices = before.as_ref().map_or(&[][..], Claim::devices);
        self.allocated.remove(previous_devices);
        let is_freed = previous_devices.iter().chain(&chosen).any(|device| !self.allocated.contains(device));
        if previous_devices != current_devices || !chosen.is_empty() {
            self.invalidate_nodes_of(previous_devices.iter().chain(&current_devices).chain(&chosen));
        }
        Ok(if is_freed { ChangeEffect::DeviceFree } else { ChangeEffect::None })
    }

    /// Adds, updates or, for `None`, removes a DeviceClass.
    pub fn apply_class(&mut self, name: &str, current: Option<&Object>) -> Result<ChangeEffect, ObjectError> {
        self.invalidate_all();
        self.classes.apply(name, current).map(|()| ChangeEffect::DeviceFree)
    }

    /// Adds, updates or, for `None`, removes a ResourceSlice.
    pub fn apply_slice(&mut self, name: &str, current: Option<&Object>) -> Result<ChangeEffect, ObjectError> {
        let changed = self.inventory.apply(name, current)?;
        self.fits.invalidate(changed.as_ref());
        Ok(ChangeEffect::DeviceFree)
    }

    fn invalidate_all(&mut self) {
        self.fits.invalidate(None::<&[Arc<str>]>);
    }

    /// Invalidates the cached results for nodes that can access these newly allocated or released devices.
    fn invalidate_nodes_of<'d>(&mut self, devices: impl Iterator<Item = &'d DeviceId>) {
        for device in devices {
            self.fits.invalidate(self.inventory.nodes_of(&(device.driver.clone(), device.pool.clone())));
        }
    }

    /// Returns the node requirements of a pod's claims, or the reason why no node can fit yet, in kube-scheduler's
    /// wording. Any pending allocation for these claims must be released first.
    pub fn search(&mut self, pod: DeviceClaimant<'_>, snapshot: &Snapshot) -> Result<Vec<DeviceRequirement>, String> {
        let unallocated = self.unallocated_claims(pod)?;
        let states =
            pod.claims.iter().filter_map(|pod_claim| self.claims.get(&pod_claim.claim).map(|claim| &claim.state));
        let accessible_nodes = |state: &ClaimState| {
            if let ClaimState::Allocated { accessible_from: accessible_nodes, .. } = state {
                accessible_nodes.clone()
            } else {
                None
            }
        };
        let mut requirements: Vec<DeviceRequirement> =
            states.filter_map(accessible_nodes).map(DeviceRequirement::Reach).collect();
        if !unallocated.is_empty() {
            requirements.push(DeviceRequirement::Searched(self.feasible_nodes(&unallocated, snapshot)?));
        }
        Ok(requirements)
    }

    /// Like [`Self::search`], but with explicit node lists.
    pub fn needs(&mut self, pod: DeviceClaimant<'_>, snapshot: &Snapshot) -> Result<Vec<DeviceRequirement>, String> {
        let listed = |requirement| {
            if let DeviceRequirement::Searched(search) = &requirement { search.to_lists() } else { requirement }
        };
        Ok(self.search(pod, snapshot)?.into_iter().map(listed).collect())
    }

    /// Finds the nodes on which all these claims can be allocated.
    fn feasible_nodes(
        &mut self,
        unallocated: &[UnallocatedClaim],
        snapshot: &Snapshot,
    ) -> Result<DeviceSearch, String> {
        let (inventory, allocated) = (&self.inventory, &self.allocated);
        let (claims, mut matcher) = (claim_refs(unallocated), Matcher::new(&self.classes));
        let specs = unallocated.iter().map(|(.., claim_requests)| claim_requests.spec.clone()).collect();
        self.fits.nodes(specs, &snapshot.cluster, |node| {
            let plan = matcher.plan(&claims, &inventory.accessible_devices(node))?;
            Ok(search::find(&plan, allocated).ok().map(|found| found.is_some()))
        })
    }

    /// A search that takes too long skips nodes. If that has happened since the last call, returns the effect that
    /// retries unschedulable pods.
    pub fn take_skipped(&mut self) -> ChangeEffect {
        if self.fits.take_skipped() { ChangeEffect::DeviceFree } else { ChangeEffect::None }
    }

    /// Returns the pod's unallocated claims.
    fn unallocated_claims(&self, pod: DeviceClaimant<'_>) -> Result<Vec<UnallocatedClaim>, String> {
        let mut unallocated = Vec::new();
        for PodDeviceClaim { claim: key, is_own } in pod.claims {
            let (namespace, name) = key;
            let claim = self.claims.get(key).ok_or_else(|| format!("resourceclaim \"{name}\" not found"))?;
            if claim.is_deleting {
                return Err(format!("resourceclaim \"{name}\" is being deleted"));
            }
            if *is_own && claim.owner.as_deref() != Some(pod.uid) {
                return Err(format!("ResourceClaim {namespace}/{name} was not created for the pod (pod is not owner)"));
            }
            match &claim.state {
                ClaimState::Allocated { .. } => {}
                ClaimState::Invalid(message) => return Err(message.clone()),
                ClaimState::Unallocated(_) if self.allocated.has_pending_allocation(key) => {
                    return Err(format!("resource claim {namespace}/{name} is in the process of being allocated"));
                }
                ClaimState::Unallocated(claim_requests) => {
                    self.classes.check(claim_requests)?;
                    unallocated.push((key.clone(), claim.uid.clone(), claim_requests.clone()));
                }
            }
        }
        Ok(unallocated)
    }

    /// Chooses devices for the pod's claims on its node, and returns the claim updates to write. Returns `None` if
    /// another pod has taken the devices in the meantime.
    pub fn allocate(&mut self, pod: DeviceClaimant<'_>, node: &NodeState) -> Option<Vec<Grant>> {
        let unallocated = self.unallocated_claims(pod).ok()?;
        let Ok(Some(chosen)) = self.choose(&unallocated, node) else {
            // The cached result for this node is stale.
            self.fits.invalidate(Some([&node.name]));
            return None;
        };
        let mut grants: Vec<Grant> =
            pod.claims.iter().filter_map(|pod_claim| self.reservation(&pod_claim.claim, pod.uid)).collect();
        for ((claim, uid, _), (allocation, devices)) in unallocated.into_iter().zip(chosen) {
            self.invalidate_nodes_of(devices.iter());
            self.allocated.choose(&claim, pod.uid, devices);
            grants.push(Grant { claim, uid, allocation: Some(allocation) });
        }
        Some(grants)
    }

    /// Returns the reservation for an allocated claim that does not list the pod as a consumer yet.
    fn reservation(&self, key: &ClaimKey, pod: &str) -> Option<Grant> {
        let claim = self.claims.get(key).filter(|claim| matches!(claim.state, ClaimState::Allocated { .. }))?;
        let is_reserved = claim.consumers.contains(pod);
        (!is_reserved).then(|| Grant { claim: key.clone(), uid: claim.uid.clone(), allocation: None })
    }

    /// Returns each claim's allocation, or `None` if there are not enough devices.
    fn choose(
        &self,
        unallocated: &[UnallocatedClaim],
        node: &NodeState,
    ) -> Result<Option<Vec<Allocation>>, SearchError> {
        let plan =
            Matcher::new(&self.classes).plan(&claim_refs(unallocated), &self.inventory.accessible_devices(node))?;
        let Some(picks) = search::find(&plan, &self.allocated)? else { return Ok(None) };
        let of_claim = |(index, (_, _, claim_requests)): (usize, &UnallocatedClaim)| {
            let picks: Vec<Pick<'_>> = picks.iter().filter(|pick| pick.claim == index).copied().collect();
            let exclusive = picks.iter().filter(|pick| !pick.choice.is_admin);
            let exclusive: Vec<DeviceId> = exclusive.map(|pick| pick.device.id.clone()).collect();
            (allocation_result::allocation(claim_requests, &picks, &self.classes, node), exclusive)
        };
        Ok(Some(unallocated.iter().enumerate().map(of_claim).collect()))
    }

    /// Whether the claim has a pending allocation for this pod that is not written yet.
    pub fn is_chosen_by(&self, pod: &str, claim: &ClaimKey) -> bool {
        self.allocated.has_pending_allocation_for_pod(pod, claim)
    }

    /// Releases the pod's pending allocations for these claims, which will not be written.
    pub fn release_pending<'c>(&mut self, pod: &str, claims: impl Iterator<Item = &'c ClaimKey>) -> ChangeEffect {
        let freed: Vec<DeviceId> = claims.flat_map(|claim| self.allocated.release_pending(claim, pod)).collect();
        self.invalidate_nodes_of(freed.iter());
        if freed.is_empty() { ChangeEffect::None } else { ChangeEffect::DeviceFree }
    }

    /// Returns the pod's allocated claims that no other pod uses.
    pub fn unshared(&self, pod: DeviceClaimant<'_>) -> Vec<ClaimKey> {
        let is_unshared = |key: &ClaimKey| {
            let claim = self.claims.get(key).filter(|claim| matches!(claim.state, ClaimState::Allocated { .. }));
            claim.is_some_and(|claim| claim.consumers.iter().all(|consumer| **consumer == *pod.uid))
        };
        pod.claims.iter().map(|pod_claim| &pod_claim.claim).filter(|key| is_unshared(key)).cloned().collect()
    }
}

fn claim_refs(unallocated: &[UnallocatedClaim]) -> Vec<UnallocatedClaimRef<'_>> {
    unallocated.iter().map(|(key, _, claim_requests)| UnallocatedClaimRef { key, claim_requests }).collect()
}
