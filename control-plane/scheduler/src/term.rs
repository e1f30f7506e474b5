//! Rules that look beyond one node: at the pods of all nodes that share a label's value, such as a zone.
//!
//! A [`Term`] is one such rule for one pod, with the tallies of the pods that it is about. What a pod asks for itself and what the
//! placed pods ask of it look alike here.

use std::collections::BTreeMap;

use xebec_api::fit::{Demand, PodRules, PodSelector, SpreadConstraint};
use xebec_api::scheduler_profiles::{Plugin, Profile};

use crate::census::{AffinityEffect, Census, Identity, Tally};
use crate::decision::Reason;
use crate::filter;
use crate::node::{NodeState, Offer};
use crate::topology::ZONE;

/// By how many pods one zone may be ahead before it matters to pods that say nothing of it, as kube-scheduler has it by default.
const DEFAULT_ZONE_SKEW: i64 = 5;
/// Of one pod in the sum by which domains are compared.
const UNIT: i64 = 1000;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Term {
    pub(crate) topology_key: String,
    /// Whose pods count, and how much each of them.
    pub(crate) counted: Vec<(Tally, i64)>,
    pub(crate) rule: Rule,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rule {
    /// The pods are spread over the domains.
    Spread(Spread),
    /// One of the pods must be in the domain.
    Affinity {
        /// The pod is one of them itself. While there is none at all, it may begin anywhere.
        may_be_first: bool,
    },
    /// None of the pods may be in the domain.
    AntiAffinity,
    /// The same, because these pods want it so.
    ExistingAntiAffinity,
    /// The more they count in the domain, the better.
    Preference,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Spread {
    is_required: bool,
    max_skew: i64,
    pub(crate) min_domains: i64,
    /// What the pod itself adds.
    own: i64,
    honors_affinity: bool,
    honors_taints: bool,
}

/// What a rule sees from one node.
#[derive(Clone, Copy)]
pub(crate) struct DomainCounts<'a> {
    pub(crate) rule: &'a Rule,
    /// What counts in the node's domain; none if the node has no such label.
    pub(crate) count: Option<i64>,
    /// What counts in the domain with the least.
    pub(crate) least: i64,
    /// What counts in all domains together.
    pub(crate) total: i64,
    /// How many domains there are.
    pub(crate) domains: usize,
}

/// The rules for a pod: its own, and those of the placed pods that are about it.
pub(crate) fn of(
    census: &mut Census,
    pod: &Identity,
    demand: &Demand,
    peers: Option<PodSelector>,
    profile: &Profile,
) -> Vec<Term> {
    let mut terms = Vec::new();
    let mut preferred = Grouped::new();
    if let Some(rules) = demand.pod_rules.as_deref() {
        terms = own(census, pod, rules);
        for (weight, term) in &rules.preferred {
            let tally = census.tally(std::slice::from_ref(&term.pods));
            preferred.entry(term.topology_key.clone()).or_default().push((tally, *weight));
        }
    }
    match (peers, &profile.default_constraints) {
        (None, _) => {}
        (Some(peers), None) => terms.push(default_spread(census, peers)),
        (Some(peers), Some(constraints)) => {
            let about_peers = |one: &SpreadConstraint| SpreadConstraint { pods: peers.clone(), ..one.clone() };
            terms.extend(constraints.iter().map(|one| spread(census, pod, &about_peers(one))));
        }
    }
    let is_deaf = profile.ignores_preferred_terms && preferred.is_empty();
    let mut forbidden = Grouped::new();
    for (held, tally) in census.attitudes(&census.matched(pod)) {
        let (group, weight) = match held.effect {
            AffinityEffect::Forbids => (&mut forbidden, 1),
            AffinityEffect::Requires => (&mut preferred, profile.hard_pod_affinity_weight),
            AffinityEffect::Values(weight) => (&mut preferred, weight),
        };
        group.entry(held.topology_key.clone()).or_default().push((tally, weight));
    }
    if is_deaf {
        preferred.clear();
    }
    terms.extend(grouped(forbidden, &Rule::ExistingAntiAffinity));
    terms.extend(grouped(preferred, &Rule::Preference));
    terms
}

/// What counts, by topology key.
type Grouped = BTreeMap<String, Vec<(Tally, i64)>>;

fn grouped(groups: Grouped, rule: &Rule) -> impl Iterator<Item = Term> {
    groups.into_iter().map(move |(topology_key, counted)| Term { topology_key, counted, rule: rule.clone() })
}

fn own(census: &mut Census, pod: &Identity, rules: &PodRules) -> Vec<Term> {
    let mut terms: Vec<Term> = rules.spread.iter().map(|constraint| spread(census, pod, constraint)).collect();
    // Only pods that all terms mean count for any of them.
    let company: Vec<PodSelector> = rules.affinity.iter().map(|term| term.pods.clone()).collect();
    if !company.is_empty() {
        let (tally, may_be_first) = (census.tally(&company), census.selects(&company, pod));
        let term = |key: &str| Term::new(key, tally, Rule::Affinity { may_be_first });
        terms.extend(rules.affinity.iter().map(|one| term(&one.topology_key)));
    }
    for term in &rules.anti_affinity {
        let tally = census.tally(std::slice::from_ref(&term.pods));
        terms.push(Term::new(&term.topology_key, tally, Rule::AntiAffinity));
    }
    terms
}

fn spread(census: &mut Census, pod: &Identity, constraint: &SpreadConstraint) -> Term {
    let pods = std::slice::from_ref(&constraint.pods);
    let spread = Spread {
        is_required: constraint.is_required,
        max_skew: constraint.max_skew,
        min_domains: constraint.min_domains,
        own: census.selects(pods, pod).into(),
        honors_affinity: constraint.honors_affinity,
        honors_taints: constraint.honors_taints,
    };
    Term::new(&constraint.topology_key, census.tally(pods), Rule::Spread(spread))
}

/// Pods that say nothing of it are rather spread over zones, too.
fn default_spread(census: &mut Census, peers: PodSelector) -> Term {
    let spread = Spread {
        is_required: false,
        max_skew: DEFAULT_ZONE_SKEW,
        min_domains: 1,
        own: 1,
        honors_affinity: true,
        honors_taints: false,
    };
    Term::new(ZONE, census.tally(&[peers]), Rule::Spread(spread))
}

impl Term {
    fn new(topology_key: &str, tally: Tally, rule: Rule) -> Self {
        Self { topology_key: topology_key.to_owned(), counted: vec![(tally, 1)], rule }
    }

    /// Whether it can keep a pod from a node.
    pub(crate) fn is_required(&self) -> bool {
        match &self.rule {
            Rule::Spread(spread) => spread.is_required,
            Rule::Affinity { .. } | Rule::AntiAffinity | Rule::ExistingAntiAffinity => true,
            Rule::Preference => false,
        }
    }

    /// Who turns it off, if it is required.
    pub(crate) fn plugin(&self) -> Plugin {
        if self.spread().is_some() { Plugin::PodTopologySpread } else { Plugin::InterPodAffinity }
    }

    fn spread(&self) -> Option<&Spread> {
        if let Rule::Spread(spread) = &self.rule { Some(spread) } else { None }
    }

    /// The labels that a node must have for its pods to count: for spreading, those of all constraints of the same sort.
    pub(crate) fn needs<'a>(&'a self, terms: &'a [Term]) -> impl Iterator<Item = &'a str> {
        let sort = |term: &Term| term.spread().map(|spread| spread.is_required);
        let same = terms.iter().filter(move |term| sort(self).is_some() && sort(term) == sort(self));
        same.map(|term| term.topology_key.as_str())
    }

    /// Whether the pods of a node count that has these labels. For spreading it must be one that the pod could go to, as far as the
    /// constraint says so.
    pub(crate) fn counts(&self, demand: &Demand, node: &NodeState, offer: &Offer) -> bool {
        let Some(spread) = self.spread() else { return true };
        (!spread.honors_affinity || demand.selects(&offer.labels, &node.name))
            && (!spread.honors_taints || filter::untolerated(demand, offer).is_none())
    }
}

/// Why the rules keep a pod from a node, if they do.
pub(crate) fn objection<'a>(views: impl Iterator<Item = DomainCounts<'a>> + Clone) -> Option<Reason> {
    let by_spread = views.clone().find_map(spread_objection);
    by_spread.or_else(|| affinity_objection(views.clone())).or_else(|| views.clone().find_map(anti_affinity_objection))
}

fn spread_objection(view: DomainCounts<'_>) -> Option<Reason> {
    let Rule::Spread(spread) = view.rule else { return None };
    match view.count {
        _ if !spread.is_required => None,
        None => Some(Reason::TopologyLabel),
        Some(count) => (count + spread.own - view.least > spread.max_skew).then_some(Reason::TopologySpread),
    }
}

fn affinity_objection<'a>(views: impl Iterator<Item = DomainCounts<'a>>) -> Option<Reason> {
    let (mut has_company, mut begins) = (true, true);
    for view in views {
        let Rule::Affinity { may_be_first } = view.rule else { continue };
        let Some(count) = view.count else { return Some(Reason::PodAffinity) };
        has_company &= count > 0;
        begins &= *may_be_first && view.total == 0;
    }
    (!has_company && !begins).then_some(Reason::PodAffinity)
}

fn anti_affinity_objection(view: DomainCounts<'_>) -> Option<Reason> {
    let is_near = view.count.is_some_and(|count| count > 0);
    match view.rule {
        Rule::AntiAffinity if is_near => Some(Reason::PodAntiAffinity),
        Rule::ExistingAntiAffinity if is_near => Some(Reason::ExistingAntiAffinity),
        _ => None,
    }
}

/// What the pods near a node are worth.
pub(crate) fn worth<'a>(views: impl Iterator<Item = DomainCounts<'a>>) -> i64 {
    views.filter(|view| *view.rule == Rule::Preference).filter_map(|view| view.count).sum()
}

/// How crowded a node's domains are with the pod's like, for constraints that are only preferred. `None`: it lacks a label.
///
/// A pod weighs the more, the more domains there are, so that a zone's many pods do not drown a host's few. A higher `maxSkew` waters
/// differences down.
pub(crate) fn crowd<'a>(views: impl Iterator<Item = DomainCounts<'a>>) -> Option<i64> {
    let mut sum = 0;
    for view in views {
        let Rule::Spread(spread) = view.rule else { continue };
        if !spread.is_required {
            sum += view.count? * weight(view.domains) + (spread.max_skew - 1) * UNIT;
        }
    }
    Some(sum)
}

fn weight(domains: usize) -> i64 {
    let logarithm = (domains as f64 + 2.0).ln();
    (logarithm * UNIT as f64) as i64
}
