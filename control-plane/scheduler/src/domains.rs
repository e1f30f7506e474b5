//! One rule over many nodes, counted: what each domain has, kept true node by node.

use std::collections::BTreeMap;
use std::sync::Arc;

use xebec_api::fit::Demand;

use crate::census::{Census, Member};
use crate::snapshot::{NodeId, Snapshot};
use crate::term::{DomainCounts, Rule, Term};
use crate::topology::Topology;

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

pub(crate) struct Domains {
    pub(crate) term: Term,
    topology: Arc<Topology>,
    /// Of the labels without which the pods of a node do not count.
    needed: Vec<Arc<Topology>>,
    /// The nodes whose pods count.
    counted: Vec<bool>,
    /// How many of them each domain has.
    sizes: Vec<usize>,
    sums: Vec<i64>,
    total: i64,
    /// How many of the domains that have such a node have how much.
    levels: BTreeMap<i64, usize>,
    /// How many domains have such a node.
    open: usize,
}

impl Domains {
    pub(crate) fn new(term: &Term, terms: &[Term], demand: &Demand, snapshot: &Snapshot) -> Self {
        let topology = snapshot.topologies.get(&term.topology_key, snapshot);
        let mut domains = Self {
            term: term.clone(),
            needed: term.needs(terms).map(|key| snapshot.topologies.get(key, snapshot)).collect(),
            counted: vec![false; snapshot.capacity()],
            sizes: vec![0; topology.values()],
            sums: vec![0; topology.values()],
            topology,
            total: 0,
            levels: BTreeMap::new(),
            open: 0,
        };
        snapshot.offers().for_each(|(id, ..)| domains.judge(id, demand, snapshot));
        domains
    }

    /// Looks whether the pods of a node count. None of them may be counted at present.
    pub(crate) fn judge(&mut self, id: NodeId, demand: &Demand, snapshot: &Snapshot) {
        let Some((domain, (node, offer))) = self.topology.domain(id).zip(snapshot.offer(id)) else { return };
        let has_labels = self.needed.iter().all(|other| other.domain(id).is_some());
        let counts = has_labels && self.term.counts(demand, node, offer);
        let counted = std::mem::replace(&mut self.counted[id], counts);
        let was_open = self.sizes[domain] > 0;
        self.sizes[domain] = self.sizes[domain] + usize::from(counts) - usize::from(counted);
        match (was_open, self.sizes[domain] > 0) {
            (false, true) => {
                self.open += 1;
                *self.levels.entry(0).or_default() += 1;
            }
            (true, false) => {
                self.open -= 1;
                self.leave_level(0);
            }
            _ => {}
        }
    }

    /// What counts on a node.
    pub(crate) fn on(&self, node: NodeId, census: &Census) -> i64 {
        if !self.counted[node] {
            return 0;
        }
        self.term.counted.iter().map(|(tally, weight)| weight * census.on(node, *tally)).sum()
    }

    /// What one pod of the node adds to that.
    pub(crate) fn of(&self, node: NodeId, pod: &Member, census: &Census) -> i64 {
        if !self.counted[node] {
            return 0;
        }
        let counted = self.term.counted.iter().filter(|(tally, _)| census.includes(*tally, pod));
        counted.map(|(_, weight)| weight).sum()
    }

    /// What counts on a node has changed.
    pub(crate) fn change(&mut self, node: NodeId, by: i64) {
        let Some(domain) = self.topology.domain(node).filter(|_| by != 0) else { return };
        let before = self.sums[domain];
        self.sums[domain] += by;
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
        match self.topology.domain(node) {
            None => NodeDomain::Missing,
            Some(domain) if self.topology.is_alone(domain) => NodeDomain::Single(count),
            Some(domain) => NodeDomain::Shared(domain),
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
