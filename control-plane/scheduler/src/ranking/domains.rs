//! The per-domain pod counts for one affinity or topology spread term, updated incrementally node by node.

use std::collections::BTreeMap;

use xebec_model::fit::PodRequirements;

use crate::cluster::pod_counts::{CountedPod, PodCounts};
use crate::cluster::{Cluster, NodeId};
use crate::ranking::term::{DomainCounts, Term, TermKind};

/// A node's topology domain for a term. The term treats all nodes of a domain alike.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NodeDomain {
    /// The node lacks the topology key.
    Missing,
    /// The node is alone in its domain, so only its count matters.
    Single(i64),
    /// The node shares this domain with others.
    Shared(usize),
}

/// A node's domain at its last evaluation.
#[derive(Clone, Copy, Default)]
struct NodePlacement {
    domain: Option<u32>,
    is_alone: bool,
    /// Whether the node's pods are counted.
    is_counted: bool,
}

pub(crate) struct TermDomains {
    pub(crate) term: Term,
    /// The other topology keys that a node must have for its pods to be counted.
    required_keys: Vec<String>,
    placements: Vec<NodePlacement>,
    /// The number of counted nodes in each domain.
    sizes: Vec<usize>,
    sums: Vec<i64>,
    total: i64,
    /// A histogram of the eligible domains: how many have each pod count.
    histogram: BTreeMap<i64, usize>,
    /// The number of eligible domains: those with at least one counted node.
    eligible_domains: usize,
}

impl TermDomains {
    /// Starts without nodes; [`Self::evaluate_node`] adds them.
    pub(crate) fn new(term: &Term, terms: &[Term]) -> Self {
        let required_keys =
            term.required_keys(terms).filter(|key| *key != term.topology_key).map(str::to_owned).collect();
        let (placements, sizes, sums, histogram) = Default::default();
        Self { term: term.clone(), required_keys, placements, sizes, sums, total: 0, histogram, eligible_domains: 0 }
    }

    /// Determines a node's domain and whether its pods are counted. The node's current count must be zero.
    pub(crate) fn evaluate_node(&mut self, id: NodeId, demand: &PodRequirements, cluster: &Cluster) {
        if self.placements.len() <= id {
            self.placements.resize(cluster.node_slot_count(), NodePlacement::default());
        }
        let placement = self.find(id, demand, cluster).unwrap_or_default();
        let before = std::mem::replace(&mut self.placements[id], placement);
        if let Some(domain) = before.domain.filter(|_| before.is_counted) {
            self.sizes[domain as usize] -= 1;
            if self.sizes[domain as usize] == 0 {
                self.eligible_domains -= 1;
                self.remove_from_histogram(0);
            }
        }
        let Some(domain) = placement.domain.map(|domain| domain as usize) else { return };
        if self.sizes.len() <= domain {
            self.sizes.resize(domain + 1, 0);
            self.sums.resize(domain + 1, 0);
        }
        self.sizes[domain] += usize::from(placement.is_counted);
        if placement.is_counted && self.sizes[domain] == 1 {
            self.eligible_domains += 1;
            *self.histogram.entry(0).or_default() += 1;
        }
    }

    fn find(&self, id: NodeId, demand: &PodRequirements, cluster: &Cluster) -> Option<NodePlacement> {
        let (node, attributes) = cluster.node_with_attributes(id)?;
        let topology = cluster.topologies.get(&self.term.topology_key)?;
        let domain = topology.domain(id)?;
        let has_labels = self.required_keys.iter().all(|key| attributes.labels.contains_key(key));
        let is_counted = has_labels && self.term.counts_node(demand, node, attributes);
        Some(NodePlacement { domain: Some(domain), is_alone: topology.only_node(domain).is_some(), is_counted })
    }

    fn placement(&self, node: NodeId) -> NodePlacement {
        self.placements.get(node).copied().unwrap_or_default()
    }

    /// Returns the weighted count of matching pods on a node.
    pub(crate) fn count_on(&self, node: NodeId, pod_counts: &PodCounts) -> i64 {
        if !self.placement(node).is_counted {
            return 0;
        }
        self.term.counted.iter().map(|(counter, weight)| weight * pod_counts.on(node, *counter)).sum()
    }

    /// Returns one pod's contribution to its node's count.
    pub(crate) fn contribution(&self, node: NodeId, pod: &CountedPod, pod_counts: &PodCounts) -> i64 {
        if !self.placement(node).is_counted {
            return 0;
        }
        let counted = self.term.counted.iter().filter(|(counter, _)| pod_counts.includes(*counter, pod));
        counted.map(|(_, weight)| weight).sum()
    }

    /// Adds `delta` to the count of a node's domain.
    pub(crate) fn change(&mut self, node: NodeId, delta: i64) {
        let Some(domain) = self.placement(node).domain.filter(|_| delta != 0) else { return };
        let before = self.sums[domain as usize];
        self.sums[domain as usize] += delta;
        self.total += delta;
        self.remove_from_histogram(before);
        *self.histogram.entry(before + delta).or_default() += 1;
    }

    fn remove_from_histogram(&mut self, level: i64) {
        if let Some(domains) = self.histogram.get_mut(&level) {
            *domains -= 1;
            if *domains == 0 {
                self.histogram.remove(&level);
            }
        }
    }

    pub(crate) fn node_domain(&self, node: NodeId, count: i64) -> NodeDomain {
        match self.placement(node) {
            NodePlacement { domain: None, .. } => NodeDomain::Missing,
            NodePlacement { is_alone: true, .. } => NodeDomain::Single(count),
            NodePlacement { domain: Some(domain), .. } => NodeDomain::Shared(domain as usize),
        }
    }

    /// Returns the counts that the term needs to evaluate a domain.
    pub(crate) fn view(&self, node_domain: NodeDomain) -> DomainCounts<'_> {
        self.view_without(node_domain, 0)
    }

    /// Like [`Self::view`], with the domain's count reduced by `removed`.
    pub(crate) fn view_without(&self, node_domain: NodeDomain, removed: i64) -> DomainCounts<'_> {
        let sum = match node_domain {
            NodeDomain::Missing => None,
            NodeDomain::Single(count) => Some(count),
            NodeDomain::Shared(domain) => Some(self.sums[domain]),
        };
        DomainCounts {
            rule: &self.term.rule,
            count: sum.map(|sum| sum - removed),
            least: self.least(sum.filter(|_| removed != 0), removed),
            total: self.total - removed,
            domains: self.eligible_domains,
        }
    }

    /// Returns the minimum count over all domains, if the domain with count `sum` had `removed` fewer.
    fn least(&self, sum: Option<i64>, removed: i64) -> i64 {
        let TermKind::Spread(spread) = &self.term.rule else { return 0 };
        if i64::try_from(self.eligible_domains).is_ok_and(|eligible_domains| eligible_domains < spread.min_domains) {
            return 0;
        }
        let others = self.histogram.iter().find(|(level, domains)| Some(**level) != sum || **domains > 1);
        let others = others.map(|(level, _)| *level);
        [others, sum.map(|sum| sum - removed)].into_iter().flatten().min().unwrap_or(0)
    }
}
