//! One rule over many nodes, counted: what each domain has, kept true node by node.

use std::collections::BTreeMap;

use xebec_api::fit::Demand;

use crate::census::{Census, Member};
use crate::snapshot::{NodeId, Snapshot};
use crate::term::{DomainCounts, Rule, Term};

/// Where a node is, as far as a rule sees it. Nodes of one domain are alike to the rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NodeDomain {
    /// It lacks the label.
    Missing,
    /// No other node has its value. What counts there is all that matters.
    Single(i64),
    /// It shares the value with others.
    Shared(usize),
}

/// Where a node was when it was last judged.
#[derive(Clone, Copy, Default)]
struct Place {
    domain: Option<u32>,
    is_alone: bool,
    /// Whether its pods count.
    is_counted: bool,
}

pub(crate) struct Domains {
    pub(crate) term: Term,
    /// The labels without which the pods of a node do not count.
    needed: Vec<String>,
    places: Vec<Place>,
    /// How many nodes whose pods count each domain has.
    sizes: Vec<usize>,
    sums: Vec<i64>,
    total: i64,
    /// How many of the domains that have such a node have how much.
    levels: BTreeMap<i64, usize>,
    /// How many domains have such a node.
    open: usize,
}

impl Domains {
    /// It knows no node until that is judged.
    pub(crate) fn new(term: &Term, terms: &[Term]) -> Self {
        let needed = term.needs(terms).filter(|key| *key != term.topology_key).map(str::to_owned).collect();
        let (places, sizes, sums, levels) = Default::default();
        Self { term: term.clone(), needed, places, sizes, sums, total: 0, levels, open: 0 }
    }

    /// Looks where a node is, and whether its pods count. None of them may be counted at present.
    pub(crate) fn judge(&mut self, id: NodeId, demand: &Demand, snapshot: &Snapshot) {
        if self.places.len() <= id {
            self.places.resize(snapshot.capacity(), Place::default());
        }
        let place = self.find(id, demand, snapshot).unwrap_or_default();
        let before = std::mem::replace(&mut self.places[id], place);
        if let Some(domain) = before.domain.filter(|_| before.is_counted) {
            self.sizes[domain as usize] -= 1;
            if self.sizes[domain as usize] == 0 {
                self.open -= 1;
                self.leave_level(0);
            }
        }
        let Some(domain) = place.domain.map(|domain| domain as usize) else { return };
        if self.sizes.len() <= domain {
            self.sizes.resize(domain + 1, 0);
            self.sums.resize(domain + 1, 0);
        }
        self.sizes[domain] += usize::from(place.is_counted);
        if place.is_counted && self.sizes[domain] == 1 {
            self.open += 1;
            *self.levels.entry(0).or_default() += 1;
        }
    }

    fn find(&self, id: NodeId, demand: &Demand, snapshot: &Snapshot) -> Option<Place> {
        let (node, offer) = snapshot.offer(id)?;
        let topology = snapshot.topologies.get(&self.term.topology_key)?;
        let domain = topology.domain(id)?;
        let has_labels = self.needed.iter().all(|key| offer.labels.contains_key(key));
        let is_counted = has_labels && self.term.counts(demand, node, offer);
        Some(Place { domain: Some(domain), is_alone: topology.only_node(domain).is_some(), is_counted })
    }

    fn place(&self, node: NodeId) -> Place {
        self.places.get(node).copied().unwrap_or_default()
    }

    /// What counts on a node.
    pub(crate) fn on(&self, node: NodeId, census: &Census) -> i64 {
        if !self.place(node).is_counted {
            return 0;
        }
        self.term.counted.iter().map(|(tally, weight)| weight * census.on(node, *tally)).sum()
    }

    /// What one pod of the node adds to that.
    pub(crate) fn of(&self, node: NodeId, pod: &Member, census: &Census) -> i64 {
        if !self.place(node).is_counted {
            return 0;
        }
        let counted = self.term.counted.iter().filter(|(tally, _)| census.includes(*tally, pod));
        counted.map(|(_, weight)| weight).sum()
    }

    /// What counts on a node has changed.
    pub(crate) fn change(&mut self, node: NodeId, by: i64) {
        let Some(domain) = self.place(node).domain.filter(|_| by != 0) else { return };
        let before = self.sums[domain as usize];
        self.sums[domain as usize] += by;
        self.total += by;
        self.leave_level(before);
        *self.levels.entry(before + by).or_default() += 1;
    }

    fn leave_level(&mut self, level: i64) {
        if let Some(domains) = self.levels.get_mut(&level) {
            *domains -= 1;
            if *domains == 0 {
                self.levels.remove(&level);
            }
        }
    }

    pub(crate) fn node_domain(&self, node: NodeId, count: i64) -> NodeDomain {
        match self.place(node) {
            Place { domain: None, .. } => NodeDomain::Missing,
            Place { is_alone: true, .. } => NodeDomain::Single(count),
            Place { domain: Some(domain), .. } => NodeDomain::Shared(domain as usize),
        }
    }

    /// What the rule sees from a domain.
    pub(crate) fn view(&self, node_domain: NodeDomain) -> DomainCounts<'_> {
        self.view_without(node_domain, 0)
    }

    /// The same when so much of what counts in the node's domain were gone.
    pub(crate) fn view_without(&self, node_domain: NodeDomain, gone: i64) -> DomainCounts<'_> {
        let sum = match node_domain {
            NodeDomain::Missing => None,
            NodeDomain::Single(count) => Some(count),
            NodeDomain::Shared(domain) => Some(self.sums[domain]),
        };
        DomainCounts {
            rule: &self.term.rule,
            count: sum.map(|sum| sum - gone),
            least: self.least(sum.filter(|_| gone != 0), gone),
            total: self.total - gone,
            domains: self.open,
        }
    }

    /// What the domain with the least has, if the one that has `sum` had so much less.
    fn least(&self, sum: Option<i64>, gone: i64) -> i64 {
        let Rule::Spread(spread) = &self.term.rule else { return 0 };
        if i64::try_from(self.open).is_ok_and(|open| open < spread.min_domains) {
            return 0;
        }
        let others = self.levels.iter().find(|(level, domains)| Some(**level) != sum || **domains > 1);
        let others = others.map(|(level, _)| *level);
        [others, sum.map(|sum| sum - gone)].into_iter().flatten().min().unwrap_or(0)
    }
}
