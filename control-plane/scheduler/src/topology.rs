//! Which nodes belong together: those that have the same value of a label. Kept true node by node.

use std::collections::{BTreeMap, BTreeSet};

use xebec_api::StringMap;

use crate::snapshot::NodeId;

/// The label that names a node's zone.
pub(crate) const ZONE: &str = "topology.kubernetes.io/zone";

/// The nodes by their values of one label. The values are numbered; a number is used again after its last node has gone.
#[derive(Default)]
pub(crate) struct Topology {
    of_nodes: Vec<Option<u32>>,
    numbers: BTreeMap<String, u32>,
    /// The value and the nodes of each number.
    domains: Vec<(String, BTreeSet<NodeId>)>,
    free: Vec<u32>,
}

impl Topology {
    pub(crate) fn new<'a>(key: &str, nodes: impl Iterator<Item = (NodeId, &'a StringMap)>) -> Self {
        let mut topology = Self::default();
        nodes.for_each(|(node, labels)| _ = topology.set(node, labels.get(key)));
        topology
    }

    /// A node has this value now. Gives the other nodes that are alone by that, or no longer.
    pub(crate) fn set(&mut self, node: NodeId, value: Option<&String>) -> [Option<NodeId>; 2] {
        if self.domain(node).map(|domain| &self.domains[domain as usize].0) == value {
            return [None, None];
        }
        if self.of_nodes.len() <= node {
            self.of_nodes.resize(node + 1, None);
        }
        [self.leave(node), value.and_then(|value| self.enter(node, value))]
    }

    fn leave(&mut self, node: NodeId) -> Option<NodeId> {
        let domain = self.of_nodes[node].take()?;
        let (value, nodes) = &mut self.domains[domain as usize];
        nodes.remove(&node);
        if nodes.is_empty() {
            self.numbers.remove(value);
            self.free.push(domain);
        }
        self.only_node(domain)
    }

    fn enter(&mut self, node: NodeId, value: &str) -> Option<NodeId> {
        let domain = self.numbers.get(value).copied().unwrap_or_else(|| self.number(value));
        let other = self.only_node(domain);
        self.domains[domain as usize].1.insert(node);
        self.of_nodes[node] = Some(domain);
        other
    }

    fn number(&mut self, value: &str) -> u32 {
        let domain = self.free.pop().unwrap_or_else(|| {
            self.domains.push(Default::default());
            self.domains.len() as u32 - 1
        });
        value.clone_into(&mut self.domains[domain as usize].0);
        self.numbers.insert(value.to_owned(), domain);
        domain
    }

    /// The number of a node's value; none if it has none.
    pub(crate) fn domain(&self, node: NodeId) -> Option<u32> {
        self.of_nodes.get(node).copied().flatten()
    }

    /// The node of a domain that has no other.
    pub(crate) fn only_node(&self, domain: u32) -> Option<NodeId> {
        let (_, nodes) = &self.domains[domain as usize];
        nodes.first().copied().filter(|_| nodes.len() == 1)
    }

    /// How many values there are.
    pub(crate) fn values(&self) -> usize {
        self.numbers.len()
    }
}
