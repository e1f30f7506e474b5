//! Topology domains: the sets of nodes that have the same value for a label, updated incrementally.

use std::collections::{BTreeMap, BTreeSet};

use xebec_model::StringMap;

use crate::cluster::NodeId;

/// The label that names a node's zone.
pub(crate) const ZONE: &str = "topology.kubernetes.io/zone";

/// The nodes, grouped by their value of one label. Domains are numbered; a number is reused after its last node is
/// removed.
#[derive(Default)]
pub(crate) struct Topology {
    node_domains: Vec<Option<u32>>,
    numbers: BTreeMap<String, u32>,
    /// The label value and the nodes of each domain.
    domains: Vec<(String, BTreeSet<NodeId>)>,
    free: Vec<u32>,
}

impl Topology {
    pub(crate) fn new<'a>(key: &str, nodes: impl Iterator<Item = (NodeId, &'a StringMap)>) -> Self {
        let mut topology = Self::default();
        nodes.for_each(|(node, labels)| _ = topology.set(node, labels.get(key)));
        topology
    }

    /// Sets a node's label value. Returns the other nodes that become, or cease to be, alone in their domain.
    pub(crate) fn set(&mut self, node: NodeId, value: Option<&String>) -> [Option<NodeId>; 2] {
        if self.domain(node).map(|domain| &self.domains[domain as usize].0) == value {
            return [None, None];
        }
        if self.node_domains.len() <= node {
            self.node_domains.resize(node + 1, None);
        }
        [self.leave(node), value.and_then(|value| self.enter(node, value))]
    }

    fn leave(&mut self, node: NodeId) -> Option<NodeId> {
        let domain = self.node_domains[node].take()?;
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
        self.node_domains[node] = Some(domain);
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

    /// Returns a node's domain, or `None` if it lacks the label.
    pub(crate) fn domain(&self, node: NodeId) -> Option<u32> {
        self.node_domains.get(node).copied().flatten()
    }

    /// Returns a domain's node if it has exactly one.
    pub(crate) fn only_node(&self, domain: u32) -> Option<NodeId> {
        let (_, nodes) = &self.domains[domain as usize];
        nodes.first().copied().filter(|_| nodes.len() == 1)
    }

    /// Returns the number of domains.
    pub(crate) fn domain_count(&self) -> usize {
        self.numbers.len()
    }
}
