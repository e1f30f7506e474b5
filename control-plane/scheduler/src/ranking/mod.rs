//! Ranks the nodes for one class of pods, best first.
//!
//! Per-node filters and scores decide whether a node fits and how well. Affinity and spread terms cannot distinguish
//! nodes in the same domain ([`NodeDomain`]), so the feasible nodes are kept in one sorted row per distinct combination
//! of domains. Finding the best node only compares the first node of each row, and when a pod is added to or removed
//! from a zone, no other node in that zone is evaluated again.

pub(crate) mod domains;
mod rows;
pub(crate) mod term;

use std::cmp::Reverse;
use std::ops::Range;
use std::sync::Arc;

use domains::{NodeDomain, TermDomains};
use rows::{Rank, Rows};
use term::{DomainCounts, Term};
use xebec_model::fit::PodRequirements;

use crate::cluster::changes::{LogPosition, NodeChange};
use crate::cluster::{Cluster, NodeId};
use crate::decision::Reason;
use crate::filter::Filters;
use crate::node::{NodeAttributes, NodeState};
use crate::profiles::Profile;
use crate::score;
use crate::score::normalize::{Preferences, ScoreRange};

/// The properties of a node that are scored relative to other nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct NodeClass {
    /// The node's domain for each term.
    node_domains: Vec<NodeDomain>,
    taints: i64,
    node_affinity: i64,
}

#[derive(Default)]
pub(crate) struct Ranking {
    terms: Vec<Term>,
    pub(crate) filters: Filters,
    seen: LogPosition,
    domains: Vec<TermDomains>,
    /// The ID of the first node that the ranking covers.
    first: NodeId,
    /// For each node from `first` on, its count for each term.
    counts: Vec<i64>,
    /// The position of each node that passes the per-node filters.
    ranks: Vec<Option<Rank>>,
    rows: Rows<NodeClass>,
    /// Scratch space for the node being ranked, reused to avoid allocations.
    class: NodeClass,
}

impl Ranking {
    /// Creates a ranking for pods with these terms. It has no nodes until [`Self::catch_up`] is called.
    pub(crate) fn new(terms: Vec<Term>, profile: Arc<Profile>) -> Self {
        Self { terms, filters: Filters::new(profile), ..Self::default() }
    }

    /// Whether pods on other nodes can make a node infeasible.
    pub(crate) fn has_required_terms(&self) -> bool {
        self.terms.iter().any(Term::is_required)
    }

    /// Applies the changes since the last call.
    pub(crate) fn catch_up(&mut self, demand: &PodRequirements, cluster: &Cluster) {
        match (only_node(demand, &self.terms), cluster.changes.since(self.seen)) {
            (Some(name), _) => self.rebuild(demand, cluster, cluster.find(name).map_or(0..0, |id| id..id + 1)),
            (None, None) => self.rebuild(demand, cluster, 0..cluster.node_slot_count()),
            (None, Some(changed)) => {
                self.resize(cluster.node_slot_count());
                changed.for_each(|(id, change)| self.rank(demand, cluster, id, change));
            }
        }
        self.seen = cluster.changes.position();
    }

    fn rebuild(&mut self, demand: &PodRequirements, cluster: &Cluster, covered: Range<NodeId>) {
        self.domains = self.terms.iter().map(|term| TermDomains::new(term, &self.terms)).collect();
        (self.first, self.counts, self.ranks, self.rows) = (covered.start, Vec::new(), Vec::new(), Rows::default());
        self.resize(covered.len());
        covered.for_each(|id| self.rank(demand, cluster, id, NodeChange::Attributes));
    }

    fn resize(&mut self, nodes: usize) {
        self.counts.resize(self.terms.len() * nodes, 0);
        self.ranks.resize(nodes, None);
    }

    /// Returns the range of a node's entries in `counts`.
    fn counts_at(&self, index: usize) -> Range<usize> {
        index * self.terms.len()..(index + 1) * self.terms.len()
    }

    /// Returns a node's index in the lists; out of bounds for a node that the ranking does not cover.
    fn index(&self, id: NodeId) -> usize {
        id.checked_sub(self.first).unwrap_or(usize::MAX)
    }

    fn rank(&mut self, demand: &PodRequirements, cluster: &Cluster, id: NodeId, change: NodeChange) {
        let index = self.index(id);
        let before = self.ranks[index].take();
        let counts = self.counts_at(index);
        let counts = &mut self.counts[counts];
        for (domains, count) in self.domains.iter_mut().zip(counts.iter_mut()) {
            if change == NodeChange::Attributes {
                domains.change(id, -std::mem::take(count));
                domains.evaluate_node(id, demand, cluster);
            }
            let now = domains.count_on(id, &cluster.pod_counts);
            domains.change(id, now - *count);
            *count = now;
        }
        let Some((node, attributes)) =
            cluster.node_with_attributes(id).filter(|(node, _)| self.filters.fits(demand, node))
        else {
            return before.into_iter().for_each(|before| self.rows.remove(id, before));
        };
        let node_domains =
            self.domains.iter().zip(counts.iter()).map(|(domains, count)| domains.node_domain(id, *count));
        let profile = &self.filters.profile;
        self.class.set(node_domains, demand, profile, node, attributes);
        let score = score::score(profile, demand, node);
        self.ranks[index] = Some(self.rows.insert(id, before, &self.class, score));
    }

    /// Returns the best feasible node.
    pub(crate) fn best(&self) -> Option<NodeId> {
        let firsts = self.rows.row_heads().filter(|(class, ..)| term::violation(self.views(class)).is_none());
        let firsts: Vec<(Preferences, i64, NodeId)> =
            firsts.map(|(class, score, id)| (self.preferences(class), score, id)).collect();
        let scale = ScoreRange::of(firsts.iter().map(|(preferences, ..)| *preferences));
        let weights = &self.filters.profile.weights;
        let total = |(preferences, score, id): &(Preferences, i64, NodeId)| {
            (score + scale.score(*preferences, weights), Reverse(*id))
        };
        firsts.iter().map(total).max().map(|(_, Reverse(id))| id)
    }

    /// Whether a node is feasible.
    pub(crate) fn accepts(&self, id: NodeId) -> bool {
        let rank = self.ranks.get(self.index(id)).copied().flatten();
        rank.is_some_and(|rank| term::violation(self.views(self.rows.class(rank))).is_none())
    }

    /// Returns the reasons why a node is infeasible; empty if it is feasible.
    pub(crate) fn reasons(&self, demand: &PodRequirements, node: &NodeState, id: NodeId) -> Vec<Reason> {
        let reasons = self.filters.reasons(demand, node);
        if !reasons.is_empty() {
            return reasons;
        }
        term::violation(self.node_domains(id).map(|(domains, node_domain)| domains.view(node_domain)))
            .into_iter()
            .collect()
    }

    /// Returns a node's domain for each term.
    pub(crate) fn node_domains(&self, id: NodeId) -> impl Iterator<Item = (&TermDomains, NodeDomain)> + Clone {
        let index = self.index(id);
        let counts = if index < self.ranks.len() { &self.counts[self.counts_at(index)] } else { &[] };
        self.domains.iter().zip(counts).map(move |(domains, count)| (domains, domains.node_domain(id, *count)))
    }

    fn views(&self, class: &NodeClass) -> impl Iterator<Item = DomainCounts<'_>> + Clone {
        self.domains.iter().zip(class.node_domains.iter()).map(|(domains, node_domain)| domains.view(*node_domain))
    }

    fn preferences(&self, class: &NodeClass) -> Preferences {
        Preferences {
            taints: class.taints,
            node_affinity: class.node_affinity,
            pod_affinity: term::affinity_score(self.views(class)),
            spread_count: term::spread_count(self.views(class)),
        }
    }
}

/// Returns the node that a pod is pinned to, if the pod has no affinity or spread terms, so that no other node matters.
pub(crate) fn only_node<'a>(demand: &'a PodRequirements, terms: &[Term]) -> Option<&'a str> {
    demand.target_node().filter(|_| terms.is_empty())
}

impl NodeClass {
    fn set(
        &mut self,
        node_domains: impl Iterator<Item = NodeDomain>,
        demand: &PodRequirements,
        profile: &Profile,
        node: &NodeState,
        attributes: &NodeAttributes,
    ) {
        let is_untolerated = |taint: &&crate::node::Taint| !demand.tolerates(&taint.key, &taint.value, &taint.effect);
        let added = profile.added_affinity.iter().flat_map(|added| added.preferred.iter());
        let matching =
            demand.preferred.iter().chain(added).filter(|(_, term)| term.matches(&attributes.labels, &node.name));
        self.node_domains.clear();
        self.node_domains.extend(node_domains);
        self.taints = attributes.soft_taints.iter().filter(is_untolerated).count() as i64;
        self.node_affinity = matching.map(|(weight, _)| i64::from(*weight)).sum();
    }
}
