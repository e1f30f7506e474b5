//! Caches per-node preemption results for one pod class: pods with the same scheduling requirements.
//!
//! The cost of preempting on a node stays the same until the node changes. So the next preemptor evaluates only one
//! more node, plus those that changed, instead of all candidates.

use std::collections::{BTreeSet, VecDeque};

use crate::cluster::changes::LogPosition;
use crate::cluster::{Cluster, NodeId};
use crate::preemption::{Plan, PreemptionCost};

/// The evaluated preemption plans, and the nodes that remain to be evaluated.
pub(crate) struct PreemptionCandidates {
    /// The preemptors' priority, which determines the possible victims.
    priority: i32,
    seen: LogPosition,
    /// The nodes to evaluate; may contain duplicates.
    waiting: VecDeque<NodeId>,
    plans: Vec<(PreemptionCost, Plan)>,
}

impl PreemptionCandidates {
    /// Reuses the cached plans for a pod of this priority, except those of changed nodes; or starts over with all
    /// nodes.
    pub(crate) fn renew(
        cached: Option<PreemptionCandidates>,
        priority: i32,
        cluster: &Cluster,
    ) -> PreemptionCandidates {
        let fits = |cached: &PreemptionCandidates| {
            cached.priority == priority && cached.waiting.len() <= 2 * cluster.node_slot_count()
        };
        cached.filter(fits).and_then(|cached| cached.catch_up(cluster)).unwrap_or_else(|| {
            let waiting = cluster.search_order().collect();
            PreemptionCandidates { priority, seen: cluster.changes.position(), waiting, plans: Vec::new() }
        })
    }

    /// Returns `None` if too much has changed.
    fn catch_up(mut self, cluster: &Cluster) -> Option<PreemptionCandidates> {
        let changed: BTreeSet<NodeId> = cluster.changes.since(self.seen)?.map(|(node, _)| node).collect();
        self.plans.retain(|(_, plan)| !changed.contains(&plan.node));
        self.waiting.extend(changed);
        self.seen = cluster.changes.position();
        Some(self)
    }

    /// Evaluates nodes until there are `enough` plans, then removes and returns the least harmful one. Ties go to the
    /// plan found first.
    pub(crate) fn best(
        &mut self,
        enough: usize,
        evaluate: impl Fn(NodeId) -> Option<(PreemptionCost, Plan)>,
    ) -> Option<Plan> {
        while self.plans.len() < enough
            && let Some(id) = self.waiting.pop_front()
        {
            if self.plans.iter().all(|(_, plan)| plan.node != id) {
                self.plans.extend(evaluate(id));
            }
        }
        let cost_of = |index: &usize| &self.plans[*index].0;
        let best = (0..self.plans.len()).min_by(|left, right| cost_of(left).cmp(cost_of(right)))?;
        Some(self.plans.remove(best).1)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::cmp::Reverse;

    use serde_json::json;
    use xebec_model::Object;

    use super::*;
    use crate::cluster::changes::NodeChange;

    fn cluster_of(nodes: usize) -> Cluster {
        let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n"}});
        let (node, mut cluster) = (Object::from_value(node).unwrap(), Cluster::default());
        for number in 0..nodes {
            cluster.apply_node(&format!("n{number}"), &node.meta().labels, node.node().unwrap());
        }
        cluster
    }

    #[test]
    fn each_further_preemptor_evaluates_only_one_more_node() {
        let (mut cluster, evaluations, mut cached) = (cluster_of(5_000), Cell::new(0), None);
        let evaluate = |node: NodeId| {
            evaluations.set(evaluations.get() + 1);
            Some(((0, None, 0, 1, Reverse(None)), Plan { node, victims: Vec::new() }))
        };
        let mut nodes = BTreeSet::new();
        for _ in 0..1_000 {
            let mut candidates = PreemptionCandidates::renew(cached.take(), 7, &cluster);
            let plan = candidates.best(100, evaluate).expect("every node has a plan");
            cluster.changes.record(plan.node, NodeChange::Contents);
            nodes.insert(plan.node);
            cached = Some(candidates);
        }
        assert_eq!((nodes.len(), evaluations.get()), (1_000, 100 + 999));
        assert_eq!(
            PreemptionCandidates::renew(cached, 8, &cluster).plans.len(),
            0,
            "a different priority invalidates the plans"
        );
    }
}
