//! The scores that rate a node for a pod, one per file, each from 0 (worst) to [`MAX`] (best).
//!
//! A score here may depend only on the pod's demand and this one node, because a ranking re-evaluates only nodes that
//! changed. Scores that are relative to other nodes are in `normalize.rs`.

mod allocated;
mod balanced;
mod image_locality;
pub(crate) mod normalize;
mod spread;

use xebec_model::fit::{PodRequirements, Resources};

use crate::node::{NodeAttributes, NodeState};
use crate::profiles::Profile;

/// The highest score.
pub const MAX: i64 = 10_000;

/// The input of a score: a feasible node, as it would be with the pod on it.
struct ScoreInput<'a> {
    profile: &'a Profile,
    demand: &'a PodRequirements,
    node: &'a NodeState,
    attributes: &'a NodeAttributes,
    /// The CPU and memory utilization with the pod, scaled to [`MAX`].
    utilization: (i64, i64),
}

/// Returns the weighted sum of the scores.
pub fn score(profile: &Profile, demand: &PodRequirements, node: &NodeState) -> i64 {
    let Some(attributes) = &node.offer else { return 0 };
    let input = ScoreInput { profile, demand, node, attributes, utilization: utilization(demand, node, attributes) };
    let weights = &profile.weights;
    let sum = weights.node_resources_fit * allocated::score(&input)
        + weights.node_resources_balanced_allocation * balanced::score(&input)
        + weights.image_locality * image_locality::score(&input);
    // A profile's default constraints replace the built-in spreading.
    let spread = if profile.default_constraints.is_none() { spread::score(&input) } else { 0 };
    sum + weights.pod_topology_spread * spread
}

impl ScoreInput<'_> {
    /// Returns a resource's utilization with the pod, scaled to [`MAX`]. As in kube-scheduler, an extended resource
    /// counts only for pods that request it, and a resource that the node lacks does not count.
    fn utilization_of(&self, resource: &str) -> Option<i64> {
        let amount = |amounts: &Resources| match resource {
            "ephemeral-storage" => amounts.ephemeral_storage,
            name => amounts.extended.get(name).copied().unwrap_or(0),
        };
        match resource {
            "cpu" => Some(self.utilization.0),
            "memory" => Some(self.utilization.1),
            _ => {
                let (requested, allocatable) = (amount(&self.demand.requests), amount(&self.attributes.allocatable));
                let used = amount(&self.node.requested).saturating_add(requested);
                let is_scored = allocatable > 0 && (requested > 0 || resource == "ephemeral-storage");
                is_scored.then(|| share(used, allocatable))
            }
        }
    }
}

fn utilization(demand: &PodRequirements, node: &NodeState, attributes: &NodeAttributes) -> (i64, i64) {
    let requested = demand.requests.with_scoring_defaults();
    (
        share(node.assumed.0.saturating_add(requested.milli_cpu), attributes.allocatable.milli_cpu),
        share(node.assumed.1.saturating_add(requested.memory), attributes.allocatable.memory),
    )
}

fn share(used: i64, allocatable: i64) -> i64 {
    if allocatable <= 0 {
        return MAX;
    }
    let used = used.clamp(0, allocatable);
    // Only petabyte amounts need the slow 128-bit division.
    let wide = || (i128::from(used) * i128::from(MAX) / i128::from(allocatable)) as i64;
    used.checked_mul(MAX).map_or_else(wide, |parts| parts / allocatable)
}
