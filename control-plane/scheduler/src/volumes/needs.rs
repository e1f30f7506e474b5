//! The node requirements of a pod's claims, and the updates to write once the pod has a node.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use xebec_model::LabelSelector;
use xebec_model::fit::{FreeVolume, Provisioning, Requirement, RequirementOperator, SelectorTerm, VolumeRequirement};
use xebec_model::provisioning::{StorageClassInfo, local_path_error};
use xebec_model::storage::{LOCAL_PATH, NO_PROVISIONER, VolumeInfo};

use super::{AvailableTo, Claim, ClaimKey, VolumeClaimant, Volumes};
use crate::filter::free_volume;
use crate::node::NodeState;

/// The access mode that allows only one pod to use the claim at a time.
const READ_WRITE_ONCE_POD: &str = "ReadWriteOncePod";

/// The update to write so that a claim gets its volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumeChoice {
    pub claim: ClaimKey,
    /// The claim's UID.
    pub uid: Arc<str>,
    /// The volume to bind; `None` if one is to be provisioned for the pod's node.
    pub volume: Option<Arc<str>>,
}

impl Volumes {
    /// Returns the node requirement of each claim, in order, followed by those of all claims together; or the reason
    /// why no node can fit yet, in kube-scheduler's wording.
    pub fn needs(&self, pod: VolumeClaimant<'_>) -> Result<Vec<VolumeRequirement>, String> {
        let mut requirements: Vec<VolumeRequirement> =
            pod.claims.iter().map(|key| self.requirement(key)).collect::<Result<_, _>>()?;
        let bound = pod.claims.iter().filter_map(|key| self.volumes.get(self.claims.get(key)?.info.volume.as_deref()?));
        let located = bound.filter(|volume| !volume.zones.is_empty());
        requirements.extend(located.map(|volume| VolumeRequirement::Zone(volume.zones.clone())));
        let full_nodes = self.full_nodes(pod);
        if !full_nodes.is_empty() {
            requirements.push(VolumeRequirement::Elsewhere(full_nodes.into_iter().collect()));
        }
        let holders: BTreeSet<Arc<str>> =
            pod.claims.iter().flat_map(|key| self.holders(pod.uid, key)).cloned().collect();
        if !holders.is_empty() {
            requirements.push(VolumeRequirement::InUse(holders.into_iter().collect()));
        }
        Ok(requirements)
    }

    /// Returns the nodes on which the pod would exceed a CSI driver's volume limit.
    fn full_nodes(&self, pod: VolumeClaimant<'_>) -> BTreeSet<Arc<str>> {
        let mut drivers: BTreeMap<&str, Vec<&ClaimKey>> = BTreeMap::new();
        for key in pod.claims {
            if let Some(driver) = self.claims.get(key).and_then(|claim| self.driver(claim)) {
                drivers.entry(driver).or_default().push(key);
            }
        }
        drivers.iter().flat_map(|(driver, claims)| self.limits.full_nodes(driver, claims)).cloned().collect()
    }

    /// Whether the pod's volumes fit within the node's volume limits.
    pub fn has_room(&self, pod: VolumeClaimant<'_>, node: &NodeState) -> bool {
        !self.full_nodes(pod).contains(&node.name)
    }

    fn requirement(&self, key: &ClaimKey) -> Result<VolumeRequirement, String> {
        let name = &key.1;
        let claim = self.claims.get(key).ok_or_else(|| format!("persistentvolumeclaim \"{name}\" not found"))?;
        if claim.is_deleting {
            return Err(format!("persistentvolumeclaim \"{name}\" is being deleted"));
        }
        match (&claim.info.volume, self.delayed(claim)) {
            (Some(volume), _) if claim.info.is_bound => {
                if self.volumes.get(volume.as_str()).is_some_and(|volume| volume.is_in_transfer()) {
                    return Err(format!("persistentvolumeclaim \"{name}\" is being moved or restored"));
                }
                let known =
                    self.volumes.get(volume.as_str()).map(|volume| VolumeRequirement::Reach(volume.reach.clone()));
                known.ok_or_else(|| {
                    format!("persistentvolumeclaim \"{name}\" bound to non-existent persistentvolume \"{volume}\"")
                })
            }
            (None, Some(class)) => Ok(self.choice(key, claim, class)),
            _ => Err("pod has unbound immediate PersistentVolumeClaims".to_owned()),
        }
    }

    /// Whether the claim is `ReadWriteOncePod` and another pod uses it.
    pub fn is_in_use(&self, pod: &str, key: &ClaimKey) -> bool {
        self.holders(pod, key).next().is_some()
    }

    /// Returns the other pods that use a `ReadWriteOncePod` claim.
    fn holders<'a>(&'a self, pod: &'a str, key: &ClaimKey) -> impl Iterator<Item = &'a Arc<str>> + use<'a> {
        let is_exclusive = self.claims.get(key).is_some_and(|claim| claim.info.modes == [READ_WRITE_ONCE_POD]);
        let users = self.users.get(key).filter(|_| is_exclusive);
        users.into_iter().flatten().filter(move |user| ***user != *pod)
    }

    /// Returns the claim's StorageClass if its binding mode is `WaitForFirstConsumer`.
    fn delayed(&self, claim: &Claim) -> Option<&StorageClassInfo> {
        self.classes.get(claim.info.class_name()).filter(|class| class.is_delayed)
    }

    fn choice(&self, key: &ClaimKey, claim: &Claim, class: &StorageClassInfo) -> VolumeRequirement {
        if let Some(reserved) = self.reserved(key, claim) {
            return VolumeRequirement::Reach(reserved.reach.clone());
        }
        if let Some(node) = &claim.info.selected_node {
            let provisioning =
                Some(Provisioning { terms: vec![node_name_term(node)], is_local_path: false, room: None });
            return VolumeRequirement::Choice { volumes: Arc::default(), making: provisioning };
        }
        let is_local_path = class.provisioner == LOCAL_PATH;
        let provisioning = Provisioning {
            terms: class.topologies.clone(),
            is_local_path,
            room: self.nodes_with_capacity(claim, class),
        };
        let can_provision = class.provisioner != NO_PROVISIONER && local_path_error(&claim.info, class).is_none();
        let provisioning = Some(provisioning).filter(|_| can_provision);
        VolumeRequirement::Choice { volumes: self.free_for(claim), making: provisioning }
    }

    /// Returns selectors for the nodes where the CSI driver has capacity for the claim, or `None` if it reports no
    /// capacity.
    fn nodes_with_capacity(&self, claim: &Claim, class: &StorageClassInfo) -> Option<Vec<LabelSelector>> {
        if !self.capacity_drivers.contains(class.provisioner.as_str()) {
            return None;
        }
        let of_class = self.capacities.values().filter(|capacity| capacity.class == claim.info.class_name());
        let fitting = of_class.filter(|capacity| capacity.largest.is_some_and(|largest| largest >= claim.info.size));
        Some(fitting.map(|capacity| capacity.nodes.clone()).collect())
    }

    /// Returns the volume that is pre-bound to the claim. One that does not match the claim is never bound, so it is
    /// ignored.
    fn reserved(&self, key: &ClaimKey, claim: &Claim) -> Option<&VolumeInfo> {
        let mut volumes = self.volumes_available_to(&AvailableTo::Claim(key.clone())).map(|(_, volume)| volume);
        volumes.find(|volume| {
            volume.is_reserved_for(&key.0, &key.1, &claim.uid) && claim.info.mismatch_ignoring_class(volume).is_none()
        })
    }

    fn volumes_available_to<'a>(
        &'a self,
        holder: &AvailableTo,
    ) -> impl Iterator<Item = (&'a Arc<str>, &'a VolumeInfo)> + use<'a> {
        let names = self.by_availability.get(holder).into_iter().flatten();
        names.filter_map(|name| Some((name, &**self.volumes.get(name)?)))
    }

    /// Returns the available volumes that match the claim, smallest first.
    fn free_for(&self, claim: &Claim) -> Arc<[FreeVolume]> {
        let of_class = self.volumes_available_to(&AvailableTo::Class(claim.info.class_name().to_owned()));
        let mut free: Vec<_> = of_class.filter(|(_, volume)| volume.is_available_for(&claim.info)).collect();
        free.sort_by_key(|(name, volume)| (volume.size, *name));
        free.into_iter().map(|(name, volume)| FreeVolume { name: name.clone(), reach: volume.reach.clone() }).collect()
    }

    /// Returns the updates to write for a pod placed on this node, omitting those already under way; or `None` if all
    /// claims are bound and the pod can be bound too. `requirements` are those with which the pod was placed.
    pub fn choices(
        &self,
        pod: VolumeClaimant<'_>,
        requirements: &[VolumeRequirement],
        node: &NodeState,
    ) -> Option<Vec<VolumeChoice>> {
        let (mut taken, mut choices, mut is_ready) = (BTreeSet::new(), Vec::new(), true);
        for (key, requirement) in pod.claims.iter().zip(requirements) {
            let Some(claim) = self.claims.get(key).filter(|claim| !claim.info.is_bound) else { continue };
            is_ready = false;
            let VolumeRequirement::Choice { volumes, .. } = requirement else { continue };
            let volume = free_volume(volumes, node, &mut taken).map(|volume| volume.name.clone());
            if volume.is_some() || claim.info.selected_node.is_none() {
                choices.push(VolumeChoice { claim: key.clone(), uid: claim.uid.clone(), volume });
            }
        }
        (!is_ready).then_some(choices)
    }
}

/// Returns a selector term that matches one node by name.
fn node_name_term(node: &str) -> SelectorTerm {
    let name = Requirement {
        key: "metadata.name".to_owned(),
        operator: RequirementOperator::In,
        values: vec![node.to_owned()],
    };
    SelectorTerm { labels: Vec::new(), fields: vec![name] }
}
