//! How well would a pod sit on a node? One rule a file, each from 0 (badly) to [`MAX`] (well).
//!
//! A score here may depend on the demand and this one node only: a ranking looks again at no other. What a node is worth beside
//! others is in `beside.rs`.

mod allocated;
mod balanced;
pub(crate) mod beside;
mod image_locality;
mod spread;

use xebec_api::fit::{Demand, Resources};
use xebec_api::scheduler_profiles::Profile;

use crate::node::{NodeState, Offer};

/// The best score of a rule.
pub const MAX: i64 = 10_000;

/// A node that fits, as it would be with the pod on it.
struct Question<'a> {
    profile: &'a Profile,
    demand: &'a Demand,
    node: &'a NodeState,
    offer: &'a Offer,
    /// Parts per [`MAX`] of cpu and memory that would be taken.
    taken: (i64, i64),
}

/// The weighted sum over the rules.
pub fn score(profile: &Profile, demand: &Demand, node: &NodeState) -> i64 {
    let Some(offer) = &node.offer else { return 0 };
    let question = Question { profile, demand, node, offer, taken: taken(demand, node, offer) };
    let weights = &profile.weights;
    let sum = weights.node_resources_fit * allocated::score(&question)
        + weights.node_resources_balanced_allocation * balanced::score(&question)
        + weights.image_locality * image_locality::score(&question);
    // Who says how pods are spread by default means no other way.
    let spread = if profile.default_constraints.is_none() { spread::score(&question) } else { 0 };
    sum + weights.pod_topology_spread * spread
}

impl Question<'_> {
    /// Parts per [`MAX`] of a resource that would be taken. As in kube-scheduler, an extended one counts only for pods that ask for it, and
    /// none that the node lacks.
    fn share_of(&self, resource: &str) -> Option<i64> {
        let of = |amounts: &Resources| match resource {
            "ephemeral-storage" => amounts.ephemeral_storage,
            name => amounts.extended.get(name).copied().unwrap_or(0),
        };
        match resource {
            "cpu" => Some(self.taken.0),
            "memory" => Some(self.taken.1),
            _ => {
                let (wanted, offered) = (of(&self.demand.requests), of(&self.offer.allocatable));
                let taken = of(&self.node.requested).saturating_add(wanted);
                let counts = offered > 0 && (wanted > 0 || resource == "ephemeral-storage");
                counts.then(|| share(taken, offered))
            }
        }
    }
}

fn taken(demand: &Demand, node: &NodeState, offer: &Offer) -> (i64, i64) {
    let wanted = demand.requests.assumed();
    (
        share(node.assumed.0.saturating_add(wanted.milli_cpu), offer.allocatable.milli_cpu),
        share(node.assumed.1.saturating_add(wanted.memory), offer.allocatable.memory),
    )
}

fn share(taken: i64, offered: i64) -> i64 {
    if offered <= 0 {
        return MAX;
    }
    let taken = taken.clamp(0, offered);
    // Only petabytes need the slow division.
    let wide = || (i128::from(taken) * i128::from(MAX) / i128::from(offered)) as i64;
    taken.checked_mul(MAX).map_or_else(wide, |parts| parts / offered)
}
