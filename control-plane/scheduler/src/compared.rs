//! The nodes that have been compared for pods of a class that need room.
//!
//! What making room on a node would harm stays the same until something happens on it. So the next pod that needs room costs a look at one
//! more node, and at those where something has happened, not at all that are compared.

use std::collections::{BTreeSet, VecDeque};

use crate::changes::Position;
use crate::preemption::{Harm, Plan};
use crate::snapshot::{NodeId, Snapshot};

/// See the module's documentation.
pub(crate) struct Compared {
    /// Of the pods that need room: others are victims to them.
    priority: i32,
    seen: Position,
    /// To be looked at, some perhaps twice.
    waiting: VecDeque<NodeId>,
    plans: Vec<(Harm, Plan)>,
}

impl Compared {
    /// What is known still holds for a pod of this priority, but for nodes that have changed; or all is to be looked at.
    pub(crate) fn renew(known: Option<Compared>, priority: i32, snapshot: &Snapshot) -> Compared {
        let fits = |known: &Compared| known.priority == priority && known.waiting.len() <= 2 * snapshot.capacity();
        known.filter(fits).and_then(|known| known.catch_up(snapshot)).unwrap_or_else(|| {
            let waiting = snapshot.search_order().collect();
            Compared { priority, seen: snapshot.changes.position(), waiting, plans: Vec::new() }
        })
    }

    /// `None`: too much has changed.
    fn catch_up(mut self, snapshot: &Snapshot) -> Option<Compared> {
        let changed: BTreeSet<NodeId> = snapshot.changes.since(self.seen)?.map(|(node, _)| node).collect();
        self.plans.retain(|(_, plan)| !changed.contains(&plan.node));
        self.waiting.extend(changed);
        self.seen = snapshot.changes.position();
        Some(self)
    }

    /// Compares `enough` nodes, and takes out the plan that harms least; of equals the one that was found first.
    pub(crate) fn best(&mut self, enough: usize, look: impl Fn(NodeId) -> Option<(Harm, Plan)>) -> Option<Plan> {
        while self.plans.len() < enough
            && let Some(id) = self.waiting.pop_front()
        {
            if self.plans.iter().all(|(_, plan)| plan.node != id) {
                self.plans.extend(look(id));
            }
        }
        let harm = |at: &usize| &self.plans[*at].0;
        let best = (0..self.plans.len()).min_by(|one, other| harm(one).cmp(harm(other)))?;
        Some(self.plans.remove(best).1)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::cmp::Reverse;

    use serde_json::json;
    use xebec_api::Object;

    use super::*;
    use crate::changes::Changed;

    fn cluster(nodes: usize) -> Snapshot {
        let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n"}});
        let (node, mut snapshot) = (Object::from_value(node).unwrap(), Snapshot::new());
        for number in 0..nodes {
            snapshot.apply_node(&format!("n{number}"), &node.meta().labels, node.node().unwrap());
        }
        snapshot
    }

    #[test]
    fn each_of_a_thousand_pods_costs_a_look_at_one_more_node() {
        let (mut snapshot, looks, mut known) = (cluster(5_000), Cell::new(0), None);
        let look = |node: NodeId| {
            looks.set(looks.get() + 1);
            Some(((0, None, 0, 1, Reverse(None)), Plan { node, victims: Vec::new() }))
        };
        let mut nodes = BTreeSet::new();
        for _ in 0..1_000 {
            let mut compared = Compared::renew(known.take(), 7, &snapshot);
            let plan = compared.best(100, look).expect("there is room everywhere");
            snapshot.changes.note(plan.node, Changed::Contents);
            nodes.insert(plan.node);
            known = Some(compared);
        }
        assert_eq!((nodes.len(), looks.get()), (1_000, 100 + 999));
        assert_eq!(Compared::renew(known, 8, &snapshot).plans.len(), 0, "another priority has other victims");
    }
}
