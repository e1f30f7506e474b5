//! The node must have access to the pod's bound volumes, and be able to bind or provision volumes for its unbound
//! claims.

use std::collections::BTreeSet;

use xebec_model::fit::{FreeVolume, Provisioning, SelectorTerm, VolumeRequirement};

use super::FilterInput;
use crate::decision::Reason;
use crate::node::{NodeAttributes, NodeState};

pub(super) fn check(input: &FilterInput<'_>) -> Vec<Reason> {
    let is_in_use = input.demand.volumes.iter().any(|requirement| matches!(requirement, VolumeRequirement::InUse(_)));
    if is_in_use && !input.claims_are_free {
        return vec![Reason::ClaimInUse];
    }
    let mut taken = BTreeSet::new();
    input
        .demand
        .volumes
        .iter()
        .find_map(|requirement| check_requirement(requirement, input.node, &mut taken))
        .into_iter()
        .collect()
}

fn check_requirement<'a>(
    requirement: &'a VolumeRequirement,
    node: &NodeState,
    taken: &mut BTreeSet<&'a str>,
) -> Option<Reason> {
    let attributes = node.offer.as_deref()?;
    match requirement {
        VolumeRequirement::Reach(terms) => {
            (!node_matches(terms.as_deref(), node, attributes)).then_some(Reason::VolumeElsewhere)
        }
        VolumeRequirement::Zone(terms) => (!node_matches(Some(terms), node, attributes)).then_some(Reason::VolumeZone),
        VolumeRequirement::Choice { volumes, making: provisioning } => {
            if free_volume(volumes, node, taken).is_some() {
                return None;
            }
            match provisioning.as_ref().filter(|provisioning| can_provision(provisioning, node, attributes)) {
                Some(provisioning) => (!has_capacity(provisioning, attributes)).then_some(Reason::NoStorage),
                None => Some(Reason::NoVolume),
            }
        }
        VolumeRequirement::Elsewhere(full) => full.binary_search(&node.name).is_ok().then_some(Reason::TooManyVolumes),
        VolumeRequirement::InUse(_) => None,
    }
}

/// Returns the first of these volumes that the node can access and that no other claim of the pod has taken.
pub(crate) fn free_volume<'a>(
    volumes: &'a [FreeVolume],
    node: &NodeState,
    taken: &mut BTreeSet<&'a str>,
) -> Option<&'a FreeVolume> {
    let attributes = node.offer.as_deref()?;
    let free = |volume: &&FreeVolume| {
        !taken.contains(&*volume.name) && node_matches(volume.reach.as_deref(), node, attributes)
    };
    let found = volumes.iter().find(free)?;
    taken.insert(&found.name);
    Some(found)
}

fn can_provision(provisioning: &Provisioning, node: &NodeState, attributes: &NodeAttributes) -> bool {
    let terms = Some(provisioning.terms.as_slice()).filter(|terms| !terms.is_empty());
    (attributes.has_local_path || !provisioning.is_local_path) && node_matches(terms, node, attributes)
}

fn has_capacity(provisioning: &Provisioning, attributes: &NodeAttributes) -> bool {
    provisioning.room.as_ref().is_none_or(|room| room.iter().any(|nodes| nodes.matches(&attributes.labels)))
}

fn node_matches(terms: Option<&[SelectorTerm]>, node: &NodeState, attributes: &NodeAttributes) -> bool {
    terms.is_none_or(|terms| terms.iter().any(|term| term.matches(&attributes.labels, &node.name)))
}
