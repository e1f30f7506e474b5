//! When nodes are told of each other: at once where one changes, and of many together where many join.
//!
//! Each node is told of each other one, so a thousand that join are a million things to say. Many in one message cost little more than one.

use std::collections::BTreeMap;

use xebec_proto::v1::network_change::Change as Item;

use super::hold::Millis;

/// After others have been told, changes are gathered for so long at least. A node that joins has no pods to be reached before.
const GATHERED: Millis = 250;
/// And for so long for each node there is: all of them together then get no more than 1,000 such messages a second.
const FOR_EACH_NODE: Millis = 1;

/// See the module's documentation.
#[derive(Default)]
pub(super) struct Neighbours {
    /// The newest of each node, by its name.
    changed: BTreeMap<String, Item>,
    /// Nobody is told before.
    next: Millis,
    /// How many there are.
    nodes: Millis,
}

impl Neighbours {
    /// One of so many nodes has changed.
    pub(super) fn put(&mut self, node: &str, item: Item, nodes: usize) {
        self.nodes = nodes as Millis;
        self.changed.insert(node.to_owned(), item);
    }

    /// What all are to be told now.
    pub(super) fn due(&mut self, now: Millis) -> Vec<Item> {
        if now < self.next { Vec::new() } else { self.take(now) }
    }

    /// Everything, because something follows that needs it.
    pub(super) fn take(&mut self, now: Millis) -> Vec<Item> {
        if !self.changed.is_empty() {
            self.next = now + GATHERED.max(self.nodes * FOR_EACH_NODE);
        }
        std::mem::take(&mut self.changed).into_values().collect()
    }

    pub(super) fn next_deadline(&self) -> Option<Millis> {
        (!self.changed.is_empty()).then_some(self.next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_more_nodes_there_are_the_less_often_all_are_told() {
        for (nodes, pause) in [(3, 250), (5_000, 5_000)] {
            let mut neighbours = Neighbours::default();
            let mut told = |now: Millis| {
                neighbours.put("n1", Item::NodeRemoved("n1".to_owned()), nodes);
                neighbours.due(now).len()
            };
            assert_eq!([told(0), told(pause - 1), told(pause)], [1, 0, 1]);
        }
    }
}
