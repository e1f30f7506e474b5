//! The nodes for pods that ask for the same, best first.
//!
//! Rules of one node alone say whether it fits and how well. Rules over many nodes see no difference between nodes of the same domain
//! ([`NodeDomain`]), so the nodes that fit stand in as many rows as there are different domains, each row in its order. To find the best
//! node is to look at the first of each row; when a pod has come to a zone, or gone, no other node of it must be looked at again.

use std::cmp::Reverse;
use std::ops::Range;
use std::sync::Arc;

use xebec_api::fit::Demand;
use xebec_api::scheduler_profiles::Profile;

use crate::changes::{Changed, Position};
use crate::decision::Reason;
use crate::domains::{Domains, NodeDomain};
use crate::filter::Filters;
use crate::node::{NodeState, Offer};
use crate::rows::{Rank, Rows};
use crate::score;
use crate::score::beside::{Preferences, Scale};
use crate::snapshot::{NodeId, Snapshot};
use crate::term::{self, DomainCounts, Term};

/// All that is asked of a node beside others.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct NodeClass {
    /// For each rule.
    node_domains: Vec<NodeDomain>,
    taints: i64,
    node_affinity: i64,
}

#[derive(Default)]
pub(crate) struct Ranking {
    terms: Vec<Term>,
    pub(crate) filters: Filters,
    seen: Position,
    domains: Vec<Domains>,
    /// The first node that it knows of.
    first: NodeId,
    /// For each node from there on what counts on it, for each rule.
    counts: Vec<i64>,
    /// Where each node stands that fits by itself.
    ranks: Vec<Option<Rank>>,
    rows: Rows<NodeClass>,
    /// Of the node that is being ranked; kept so that this allocates nothing.
    class: NodeClass,
}

impl Ranking {
    /// For pods to which these rules apply. It knows no nodes until it has caught up.
    pub(crate) fn new(terms: Vec<Term>, profile: Arc<Profile>) -> Self {
        Self { terms, filters: Filters::new(profile), ..Self::default() }
    }

    /// Whether the pods of other nodes can keep these from one.
    pub(crate) fn looks_around(&self) -> bool {
        self.terms.iter().any(Term::is_required)
    }

    /// Takes in what has changed since it was last asked.
    pub(crate) fn catch_up(&mut self, demand: &Demand, snapshot: &Snapshot) {
        match (only_node(demand, &self.terms), snapshot.changes.since(self.seen)) {
            (Some(name), _) => self.begin(demand, snapshot, snapshot.find(name).map_or(0..0, |id| id..id + 1)),
            (None, None) => self.begin(demand, snapshot, 0..snapshot.capacity()),
            (None, Some(changed)) => {
                self.make_room(snapshot.capacity());
                changed.for_each(|(id, what)| self.rank(demand, snapshot, id, what));
            }
        }
        self.seen = snapshot.changes.position();
    }

    fn begin(&mut self, demand: &Demand, snapshot: &Snapshot, known: Range<NodeId>) {
        self.domains = self.terms.iter().map(|term| Domains::new(term, &self.terms)).collect();
        (self.first, self.counts, self.ranks, self.rows) = (known.start, Vec::new(), Vec::new(), Rows::default());
        self.make_room(known.len());
        known.for_each(|id| self.rank(demand, snapshot, id, Changed::Offer));
    }

    fn make_room(&mut self, nodes: usize) {
        self.counts.resize(self.terms.len() * nodes, 0);
        self.ranks.resize(nodes, None);
    }

    /// Where the counts of a known node are.
    fn counts_at(&self, index: usize) -> Range<usize> {
        index * self.terms.len()..(index + 1) * self.terms.len()
    }

    /// Where a node is in the lists; one that is not known may be beyond them.
    fn index(&self, id: NodeId) -> usize {
        id.checked_sub(self.first).unwrap_or(usize::MAX)
    }

    fn rank(&mut self, demand: &Demand, snapshot: &Snapshot, id: NodeId, what: Changed) {
        let at = self.index(id);
        let before = self.ranks[at].take();
        let counts = self.counts_at(at);
        let counts = &mut self.counts[counts];
        for (domains, count) in self.domains.iter_mut().zip(counts.iter_mut()) {
            if what == Changed::Offer {
                domains.change(id, -std::mem::take(count));
                domains.judge(id, demand, snapshot);
            }
            let now = domains.on(id, &snapshot.census);
            domains.change(id, now - *count);
            *count = now;
        }
        let Some((node, offer)) = snapshot.offer(id).filter(|(node, _)| self.filters.fits(demand, node)) else {
            return before.into_iter().for_each(|before| self.rows.leave(id, before));
        };
        let node_domains =
            self.domains.iter().zip(counts.iter()).map(|(domains, count)| domains.node_domain(id, *count));
        let profile = &self.filters.profile;
        self.class.set(node_domains, demand, profile, node, offer);
        let score = score::score(profile, demand, node);
        self.ranks[at] = Some(self.rows.enter(id, before, &self.class, score));
    }

    /// The best node.
    pub(crate) fn best(&self) -> Option<NodeId> {
        let firsts = self.rows.firsts().filter(|(class, ..)| term::objection(self.views(class)).is_none());
        let firsts: Vec<(Preferences, i64, NodeId)> =
            firsts.map(|(class, score, id)| (self.preferences(class), score, id)).collect();
        let scale = Scale::of(firsts.iter().map(|(preferences, ..)| *preferences));
        let weights = &self.filters.profile.weights;
        let total = |(preferences, score, id): &(Preferences, i64, NodeId)| {
            (score + scale.score(*preferences, weights), Reverse(*id))
        };
        firsts.iter().map(total).max().map(|(_, Reverse(id))| id)
    }

    /// Whether a node would do.
    pub(crate) fn accepts(&self, id: NodeId) -> bool {
        let rank = self.ranks.get(self.index(id)).copied().flatten();
        rank.is_some_and(|rank| term::objection(self.views(self.rows.class(rank))).is_none())
    }

    /// Why a node would not do; nothing if it would.
    pub(crate) fn reasons(&self, demand: &Demand, node: &NodeState, id: NodeId) -> Vec<Reason> {
        let reasons = self.filters.reasons(demand, node);
        if !reasons.is_empty() {
            return reasons;
        }
        term::objection(self.node_domains(id).map(|(domains, node_domain)| domains.view(node_domain)))
            .into_iter()
            .collect()
    }

    /// Where a node is for each rule.
    pub(crate) fn node_domains(&self, id: NodeId) -> impl Iterator<Item = (&Domains, NodeDomain)> + Clone {
        let at = self.index(id);
        let counts = if at < self.ranks.len() { &self.counts[self.counts_at(at)] } else { &[] };
        self.domains.iter().zip(counts).map(move |(domains, count)| (domains, domains.node_domain(id, *count)))
    }

    fn views(&self, class: &NodeClass) -> impl Iterator<Item = DomainCounts<'_>> + Clone {
        self.domains.iter().zip(class.node_domains.iter()).map(|(domains, node_domain)| domains.view(*node_domain))
    }

    fn preferences(&self, class: &NodeClass) -> Preferences {
        Preferences {
            taints: class.taints,
            node_affinity: class.node_affinity,
            pod_affinity: term::worth(self.views(class)),
            crowd: term::crowd(self.views(class)),
        }
    }
}

/// The node that a pod is for, if no other matters to it: it has no rules over many nodes.
pub(crate) fn only_node<'a>(demand: &'a Demand, terms: &[Term]) -> Option<&'a str> {
    demand.meant_for().filter(|_| terms.is_empty())
}

impl NodeClass {
    fn set(
        &mut self,
        node_domains: impl Iterator<Item = NodeDomain>,
        demand: &Demand,
        profile: &Profile,
        node: &NodeState,
        offer: &Offer,
    ) {
        let unwanted = |taint: &&crate::node::Taint| !demand.tolerates(&taint.key, &taint.value, &taint.effect);
        let added = profile.added_affinity.iter().flat_map(|added| added.preferred.iter());
        let liked = demand.preferred.iter().chain(added).filter(|(_, term)| term.matches(&offer.labels, &node.name));
        self.node_domains.clear();
        self.node_domains.extend(node_domains);
        self.taints = offer.soft_taints.iter().filter(unwanted).count() as i64;
        self.node_affinity = liked.map(|(weight, _)| i64::from(*weight)).sum();
    }
}
