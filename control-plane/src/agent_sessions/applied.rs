//! Tracks the network generation that each connected node has programmed. Nodes are sorted by generation, so finding
//! the minimum inspects only the nodes furthest behind, however many nodes there are.

use std::collections::{BTreeMap, BTreeSet};

#[derive(Default)]
pub(super) struct AppliedGenerations {
    nodes: BTreeMap<String, u64>,
    /// The same entries, lowest generation first.
    order: BTreeSet<(u64, String)>,
}

impl AppliedGenerations {
    /// Records that a node has programmed everything up to this generation.
    pub(super) fn set(&mut self, node: &str, generation: u64) {
        self.remove(node);
        self.nodes.insert(node.to_owned(), generation);
        self.order.insert((generation, node.to_owned()));
    }

    /// Stops tracking the node.
    pub(super) fn remove(&mut self, node: &str) {
        if let Some((node, generation)) = self.nodes.remove_entry(node) {
            self.order.remove(&(generation, node));
        }
    }

    /// Returns the lowest generation among the nodes for which `include` is true, or `u64::MAX` if there are none.
    pub(super) fn min_generation(&self, include: impl Fn(&str) -> bool) -> u64 {
        let lowest = self.order.iter().find(|(_, node)| include(node));
        lowest.map_or(u64::MAX, |(generation, _)| *generation)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    #[test]
    fn min_generation_inspects_only_lagging_nodes() {
        let mut applied = AppliedGenerations::default();
        (0..5_000).for_each(|node| applied.set(&format!("n{node}"), 7));
        ["n3", "n4"].iter().for_each(|silent| applied.set(silent, 1));
        let inspected = Cell::new(0);
        let min_generation = |applied: &AppliedGenerations| {
            applied.min_generation(|node| {
                inspected.set(inspected.get() + 1);
                !["n3", "n4"].contains(&node)
            })
        };
        assert_eq!((min_generation(&applied), inspected.get()), (7, 3));
        applied.set("n5", 6);
        assert_eq!(min_generation(&applied), 6);
        applied.remove("n5");
        assert_eq!((min_generation(&applied), inspected.get()), (7, 9));
        assert_eq!(AppliedGenerations::default().min_generation(|_| true), u64::MAX);
    }
}
