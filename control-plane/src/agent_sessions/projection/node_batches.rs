//! Batches node changes for the other nodes: a single change is sent immediately, and many are combined when many nodes
//! join.
//!
//! Every node must learn of every other, so a thousand joining nodes mean a million updates. Many updates in one
//! message cost little more than one.

use std::collections::BTreeMap;

use xebec_proto::v1::network_change::Change as Item;

use super::hold::Millis;

/// Minimum interval between batches. A joining node has no pods to reach before then.
const MIN_BATCH_INTERVAL: Millis = 250;
/// Interval between batches per node in the cluster, which limits these messages to 1,000 per second across all nodes.
const INTERVAL_PER_NODE: Millis = 1;

#[derive(Default)]
pub(super) struct NodeBatches {
    /// The latest pending change of each node, by name.
    changed: BTreeMap<String, Item>,
    /// No batch is due before this time.
    next_due: Millis,
    /// Number of nodes in the cluster.
    node_count: Millis,
}

impl NodeBatches {
    /// Queues a node's change. `node_count` is the number of nodes in the cluster.
    pub(super) fn put(&mut self, node: &str, item: Item, node_count: usize) {
        self.node_count = node_count as Millis;
        self.changed.insert(node.to_owned(), item);
    }

    /// Takes the pending changes if a batch is due.
    pub(super) fn due(&mut self, now: Millis) -> Vec<Item> {
        if now < self.next_due { Vec::new() } else { self.take(now) }
    }

    /// Takes all pending changes now, because a following message depends on them.
    pub(super) fn take(&mut self, now: Millis) -> Vec<Item> {
        if !self.changed.is_empty() {
            self.next_due = now + MIN_BATCH_INTERVAL.max(self.node_count * INTERVAL_PER_NODE);
        }
        std::mem::take(&mut self.changed).into_values().collect()
    }

    pub(super) fn next_deadline(&self) -> Option<Millis> {
        (!self.changed.is_empty()).then_some(self.next_due)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batch_interval_grows_with_node_count() {
        for (node_count, pause) in [(3, 250), (5_000, 5_000)] {
            let mut batches = NodeBatches::default();
            let mut sent = |now: Millis| {
                batches.put("n1", Item::NodeRemoved("n1".to_owned()), node_count);
                batches.due(now).len()
            };
            assert_eq!([sent(0), sent(pause - 1), sent(pause)], [1, 0, 1]);
        }
    }
}
