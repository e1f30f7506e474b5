//! The node must have enough of every requested resource left. Resources that the pod does not request are not checked,
//! so a node with overcommitted memory still accepts a pod that requests none. All insufficient resources are reported,
//! not only the first.

use xebec_model::fit::PodRequirements;

use super::FilterInput;
use crate::decision::Reason;
use crate::node::NodeAttributes;
use crate::profiles::Profile;

pub(super) fn check(input: &FilterInput<'_>) -> Vec<Reason> {
    let (requested, used) = (&input.demand.requests, &input.node.requested);
    let allocatable = &input.offer.allocatable;
    let mut reasons = Vec::new();
    if lacks(requested.pods, used.pods, allocatable.pods) {
        reasons.push(Reason::TooManyPods);
    }
    let mut check_resource = |resource: &str, requested, used, allocatable| {
        if lacks(requested, used, allocatable) {
            reasons.push(Reason::Insufficient { resource: resource.to_owned() });
        }
    };
    check_resource("cpu", requested.milli_cpu, used.milli_cpu, allocatable.milli_cpu);
    check_resource("memory", requested.memory, used.memory, allocatable.memory);
    check_resource(
        "ephemeral-storage",
        requested.ephemeral_storage,
        used.ephemeral_storage,
        allocatable.ephemeral_storage,
    );
    for (name, amount) in requested.extended.iter().filter(|(name, _)| !input.profile.ignores(name)) {
        let amount_in = |resources: &std::collections::BTreeMap<String, i64>| resources.get(name).copied().unwrap_or(0);
        check_resource(name, *amount, amount_in(&used.extended), amount_in(&allocatable.extended));
    }
    reasons
}

/// Whether the pod requests more than the node's allocatable resources, so that it would not fit even on the empty
/// node.
pub(super) fn is_too_large(demand: &PodRequirements, attributes: &NodeAttributes, profile: &Profile) -> bool {
    let (requested, allocatable) = (&demand.requests, &attributes.allocatable);
    let exceeds = |(name, amount): (&String, &i64)| {
        !profile.ignores(name) && lacks(*amount, 0, allocatable.extended.get(name).copied().unwrap_or(0))
    };
    lacks(requested.milli_cpu, 0, allocatable.milli_cpu)
        || lacks(requested.memory, 0, allocatable.memory)
        || lacks(requested.ephemeral_storage, 0, allocatable.ephemeral_storage)
        || requested.extended.iter().any(exceeds)
}

fn lacks(requested: i64, used: i64, allocatable: i64) -> bool {
    requested > 0 && requested > allocatable.saturating_sub(used)
}
