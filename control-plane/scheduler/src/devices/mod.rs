//! Claims of devices, kept true change by change: on which nodes a pod's claims can get devices, and which they get there.
//!
//! ```text
//!  slices ─▶ Inventory ─seen from a node─▶ Matcher (selectors) ─▶ plan ─▶ search ─▶ outcome ─▶ Grant
//!  claims ─▶ Claim, Taken ───────────────────────────▲──────────────────────┘
//! ```
//!
//! A claim without devices gets them as its first pod is bound, all claims of the pod together ([`Devices::allocate`]). What was chosen is
//! taken from then on, though the claim does not show it yet.

mod allocated;
mod claim;
mod class;
mod fits;
mod inventory;
mod outcome;
mod plan;
mod search;

use std::collections::BTreeMap;
use std::sync::Arc;

use k8s_openapi::api::resource::v1::AllocationResult;
use xebec_api::fit::{DeviceNeed, DeviceSearch};
use xebec_api::{Object, ObjectError};

use crate::decision::Effect;
use crate::node::NodeState;
use crate::snapshot::Snapshot;
use crate::volumes::ClaimKey;
use allocated::AllocatedDevices;
use claim::{Claim, ClaimRequests, State};
use class::Classes;
use fits::Fits;
use inventory::Inventory;
use plan::{Matcher, OpenClaimRef, Stop};
use search::Pick;

/// A device of a driver's pool.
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

/// A claim of devices that a pod has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PodDeviceClaim {
    /// The claim.
    pub claim: ClaimKey,
    /// Whether it was made for this pod alone.
    pub is_own: bool,
}

/// A pod that claims devices.
#[derive(Clone, Copy, Debug)]
pub struct DeviceClaimant<'a> {
    /// The pod's uid.
    pub uid: &'a str,
    /// Its claims, each once.
    pub claims: &'a [PodDeviceClaim],
}

/// What is to be written to a claim before its pod is bound: that the pod uses it, and the devices that it gets for that.
#[derive(Clone, Debug, PartialEq)]
pub struct Grant {
    /// The claim.
    pub claim: ClaimKey,
    /// Its uid.
    pub uid: Arc<str>,
    /// Its devices; `None`: it has them already.
    pub allocation: Option<AllocationResult>,
}

/// Everything that is known of devices.
#[derive(Default)]
pub struct Devices {
    claims: BTreeMap<ClaimKey, Claim>,
    classes: Classes,
    inventory: Inventory,
    taken: AllocatedDevices,
    fits: Fits,
}

/// A claim that is to get devices.
type OpenClaim = (ClaimKey, Arc<str>, Arc<ClaimRequests>);
/// What a claim gets, and which devices nobody else may have then.
type Allocation = (AllocationResult, Vec<DeviceId>);

impl Devices {
    /// Takes in a claim; `None`: it is gone. One that cannot be read stays as it was, with its devices.
    pub fn apply_claim(&mut self, key: &ClaimKey, current: Option<&Object>) -> Result<Effect, ObjectError> {
        let claim = current.map(|object| Claim::read(key, object)).transpose()?;
        let has = claim.as_ref().map_or(&[][..], Claim::devices).to_vec();
        let is_open = claim.as_ref().is_some_and(|claim| matches!(claim.state, State::Open(_)));
        self.taken.add(&has);
        let chosen = if is_open { Vec::new() } else { self.taken.settle(key) };
        let before = match claim {
            Some(claim) => self.claims.insert(key.clone(), claim),
            None => self.claims.remove(key),
        };
        let had = before.as_ref().map_or(&[][..], Claim::devices);
        self.taken.remove(had);
        let is_freed = had.iter().chain(&chosen).any(|device| !self.taken.contains(device));
        if had != has || !chosen.is_empty() {
            self.note(had.iter().chain(&has).chain(&chosen));
        }
        Ok(if is_freed { Effect::DeviceFree } else { Effect::None })
    }

    /// Takes in a class; `None`: it is gone.
    pub fn apply_class(&mut self, name: &str, current: Option<&Object>) -> Result<Effect, ObjectError> {
        self.forget_fits();
        self.classes.apply(name, current).map(|()| Effect::DeviceFree)
    }

    /// Takes in a slice; `None`: it is gone.
    pub fn apply_slice(&mut self, name: &str, current: Option<&Object>) -> Result<Effect, ObjectError> {
        let changed = self.inventory.apply(name, current)?;
        self.fits.change(changed.as_ref());
        Ok(Effect::DeviceFree)
    }

    fn forget_fits(&mut self) {
        self.fits.change(None::<&[Arc<str>]>);
    }

    /// These devices are taken, or free again.
    fn note<'d>(&mut self, devices: impl Iterator<Item = &'d DeviceId>) {
        for device in devices {
            self.fits.change(self.inventory.nodes_of(&(device.driver.clone(), device.pool.clone())));
        }
    }

    /// What a pod's claims ask of its node; or why no node will do yet, in kube-scheduler's words. What was chosen for them before is to be
    /// given up first.
    pub fn search(&mut self, pod: DeviceClaimant<'_>, snapshot: &Snapshot) -> Result<Vec<DeviceNeed>, String> {
        let open = self.open(pod)?;
        let states = pod.claims.iter().filter_map(|one| self.claims.get(&one.claim).map(|claim| &claim.state));
        let reach = |state: &State| if let State::Allocated { reach, .. } = state { reach.clone() } else { None };
        let mut needs: Vec<DeviceNeed> = states.filter_map(reach).map(DeviceNeed::Reach).collect();
        if !open.is_empty() {
            needs.push(DeviceNeed::Searched(self.free(&open, snapshot)?));
        }
        Ok(needs)
    }

    /// The same with lists of the nodes.
    pub fn needs(&mut self, pod: DeviceClaimant<'_>, snapshot: &Snapshot) -> Result<Vec<DeviceNeed>, String> {
        let listed = |need| if let DeviceNeed::Searched(search) = &need { search.listed() } else { need };
        Ok(self.search(pod, snapshot)?.into_iter().map(listed).collect())
    }

    /// Where there are devices for all of these.
    fn free(&mut self, open: &[OpenClaim], snapshot: &Snapshot) -> Result<DeviceSearch, String> {
        let (inventory, taken) = (&self.inventory, &self.taken);
        let (asking, mut matcher) = (asking(open), Matcher::new(&self.classes));
        let wish = open.iter().map(|(.., wants)| wants.spec.clone()).collect();
        self.fits.nodes(wish, snapshot, |node| {
            let plan = matcher.plan(&asking, &inventory.seen_from(node))?;
            Ok(search::find(&plan, taken).ok().map(|found| found.is_some()))
        })
    }

    /// What it means for pods that found no devices that nodes were left out since this was last asked, because the search took too long.
    pub fn take_left(&mut self) -> Effect {
        if self.fits.take_left() { Effect::DeviceFree } else { Effect::None }
    }

    /// The pod's claims that have no devices yet.
    fn open(&self, pod: DeviceClaimant<'_>) -> Result<Vec<OpenClaim>, String> {
        let mut open = Vec::new();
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
                State::Allocated { .. } => {}
                State::Refused(why) => return Err(why.clone()),
                State::Open(_) if self.taken.is_chosen_for(key) => {
                    return Err(format!("resource claim {namespace}/{name} is in the process of being allocated"));
                }
                State::Open(wants) => {
                    self.classes.check(wants)?;
                    open.push((key.clone(), claim.uid.clone(), wants.clone()));
                }
            }
        }
        Ok(open)
    }

    /// The pod is to go to this node: chooses devices for its claims there, and says what is to be written. `None`: another was faster,
    /// and there are none any more.
    pub fn allocate(&mut self, pod: DeviceClaimant<'_>, node: &NodeState) -> Option<Vec<Grant>> {
        let open = self.open(pod).ok()?;
        let Ok(Some(chosen)) = self.choose(&open, node) else {
            // Whoever asks next does not go by what was known of the node.
            self.fits.change(Some([&node.name]));
            return None;
        };
        let mut grants: Vec<Grant> =
            pod.claims.iter().filter_map(|one| self.reservation(&one.claim, pod.uid)).collect();
        for ((claim, uid, _), (allocation, devices)) in open.into_iter().zip(chosen) {
            self.note(devices.iter());
            self.taken.choose(&claim, pod.uid, devices);
            grants.push(Grant { claim, uid, allocation: Some(allocation) });
        }
        Some(grants)
    }

    /// For a claim that has devices, and does not know yet that the pod uses it.
    fn reservation(&self, key: &ClaimKey, pod: &str) -> Option<Grant> {
        let claim = self.claims.get(key).filter(|claim| matches!(claim.state, State::Allocated { .. }))?;
        let is_known = claim.consumers.contains(pod);
        (!is_known).then(|| Grant { claim: key.clone(), uid: claim.uid.clone(), allocation: None })
    }

    /// What each claim gets; `None`: there are not enough devices.
    fn choose(&self, open: &[OpenClaim], node: &NodeState) -> Result<Option<Vec<Allocation>>, Stop> {
        let plan = Matcher::new(&self.classes).plan(&asking(open), &self.inventory.seen_from(node))?;
        let Some(picks) = search::find(&plan, &self.taken)? else { return Ok(None) };
        let of_claim = |(index, (_, _, wants)): (usize, &OpenClaim)| {
            let picks: Vec<Pick<'_>> = picks.iter().filter(|pick| pick.claim == index).copied().collect();
            let own = picks.iter().filter(|pick| !pick.choice.is_admin);
            let own: Vec<DeviceId> = own.map(|pick| pick.device.id.clone()).collect();
            (outcome::allocation(wants, &picks, &self.classes, node), own)
        };
        Ok(Some(open.iter().enumerate().map(of_claim).collect()))
    }

    /// Whether devices were chosen for the claim on behalf of this pod, and are not written yet.
    pub fn is_chosen_by(&self, pod: &str, claim: &ClaimKey) -> bool {
        self.taken.is_chosen_by(pod, claim)
    }

    /// What was chosen for these claims on behalf of the pod will not be written.
    pub fn give_up<'c>(&mut self, pod: &str, claims: impl Iterator<Item = &'c ClaimKey>) -> Effect {
        let freed: Vec<DeviceId> = claims.flat_map(|claim| self.taken.give_up(claim, pod)).collect();
        self.note(freed.iter());
        if freed.is_empty() { Effect::None } else { Effect::DeviceFree }
    }

    /// Those of the pod's claims that have devices, though no other pod uses them.
    pub fn unshared(&self, pod: DeviceClaimant<'_>) -> Vec<ClaimKey> {
        let is_unshared = |key: &ClaimKey| {
            let claim = self.claims.get(key).filter(|claim| matches!(claim.state, State::Allocated { .. }));
            claim.is_some_and(|claim| claim.consumers.iter().all(|consumer| **consumer == *pod.uid))
        };
        pod.claims.iter().map(|one| &one.claim).filter(|key| is_unshared(key)).cloned().collect()
    }
}

fn asking(open: &[OpenClaim]) -> Vec<OpenClaimRef<'_>> {
    open.iter().map(|(key, _, wants)| OpenClaimRef { key, wants }).collect()
}
