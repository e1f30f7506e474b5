//! Pod affinity, anti-affinity and topology spread: rules that depend on the pods of all nodes in a topology domain,
//! such as a zone.
//!
//! A [`Term`] is one such rule for one pod, with the counters of the pods that it selects. The pod's own rules, and the
//! rules that existing pods have about it, have the same representation.

use std::collections::BTreeMap;

use xebec_model::fit::{PodRequirements, PodRules, PodSelector, SpreadConstraint};

use crate::cluster::pod_counts::{AffinityEffect, CounterId, PodCounts, PodIdentity};
use crate::cluster::topology::ZONE;
use crate::decision::Reason;
use crate::filter;
use crate::node::{NodeAttributes, NodeState};
use crate::profiles::{Plugin, Profile};

/// The `maxSkew` across zones for pods without spread constraints; kube-scheduler's default.
const DEFAULT_ZONE_SKEW: i64 = 5;
/// The fixed-point scale of the spread score.
const UNIT: i64 = 1000;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Term {
    pub(crate) topology_key: String,
    /// The counters of the selected pods, each with its weight.
    pub(crate) counted: Vec<(CounterId, i64)>,
    pub(crate) rule: TermKind,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum TermKind {
    /// The selected pods are spread over the domains.
    Spread(Spread),
    /// The domain must contain a selected pod.
    Affinity {
        /// Whether the pod matches its own term. If no selected pod exists yet, it may then be placed in any domain.
        may_be_first: bool,
    },
    /// The domain must not contain a selected pod.
    AntiAffinity,
    /// The domain must not contain an existing pod whose anti-affinity rejects this pod.
    ExistingAntiAffinity,
    /// A higher weighted count in the domain scores better.
    Preference,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Spread {
    is_required: bool,
    max_skew: i64,
    pub(crate) min_domains: i64,
    /// 1 if the pod matches its own constraint, otherwise 0.
    self_match: i64,
    honors_affinity: bool,
    honors_taints: bool,
}

/// The counts with which a term evaluates one node.
#[derive(Clone, Copy)]
pub(crate) struct DomainCounts<'a> {
    pub(crate) rule: &'a TermKind,
    /// The count in the node's domain; `None` if the node lacks the topology key.
    pub(crate) count: Option<i64>,
    /// The minimum count over all domains.
    pub(crate) least: i64,
    /// The total count over all domains.
    pub(crate) total: i64,
    /// The number of domains.
    pub(crate) domains: usize,
}

/// Returns the terms for a pod: its own, and those of existing pods that select it.
pub(crate) fn terms_for_pod(
    pod_counts: &mut PodCounts,
    pod: &PodIdentity,
    demand: &PodRequirements,
    peers: Option<PodSelector>,
    profile: &Profile,
) -> Vec<Term> {
    let mut terms = Vec::new();
    let mut preferred = Grouped::new();
    if let Some(rules) = demand.pod_rules.as_deref() {
        terms = own_terms(pod_counts, pod, rules);
        for (weight, term) in &rules.preferred {
            let counter = pod_counts.tally(std::slice::from_ref(&term.pods));
            preferred.entry(term.topology_key.clone()).or_default().push((counter, *weight));
        }
    }
    match (peers, &profile.default_constraints) {
        (None, _) => {}
        (Some(peers), None) => terms.push(default_spread(pod_counts, peers)),
        (Some(peers), Some(constraints)) => {
            let about_peers = |item: &SpreadConstraint| SpreadConstraint { pods: peers.clone(), ..item.clone() };
            terms.extend(constraints.iter().map(|item| spread(pod_counts, pod, &about_peers(item))));
        }
    }
    let ignores_preferred = profile.ignores_preferred_terms && preferred.is_empty();
    let mut forbidden = Grouped::new();
    for (rule, counter) in pod_counts.rules_applying_to(&pod_counts.matched(pod)) {
        let (group, weight) = match rule.effect {
            AffinityEffect::Forbids => (&mut forbidden, 1),
            AffinityEffect::Requires => (&mut preferred, profile.hard_pod_affinity_weight),
            AffinityEffect::Prefers(weight) => (&mut preferred, weight),
        };
        group.entry(rule.topology_key.clone()).or_default().push((counter, weight));
    }
    if ignores_preferred {
        preferred.clear();
    }
    terms.extend(grouped(forbidden, &TermKind::ExistingAntiAffinity));
    terms.extend(grouped(preferred, &TermKind::Preference));
    terms
}

/// Weighted counters, by topology key.
type Grouped = BTreeMap<String, Vec<(CounterId, i64)>>;

fn grouped(groups: Grouped, rule: &TermKind) -> impl Iterator<Item = Term> {
    groups.into_iter().map(move |(topology_key, counted)| Term { topology_key, counted, rule: rule.clone() })
}

fn own_terms(pod_counts: &mut PodCounts, pod: &PodIdentity, rules: &PodRules) -> Vec<Term> {
    let mut terms: Vec<Term> = rules.spread.iter().map(|constraint| spread(pod_counts, pod, constraint)).collect();
    // A pod counts for a required affinity term only if it matches all of them.
    let selectors: Vec<PodSelector> = rules.affinity.iter().map(|term| term.pods.clone()).collect();
    if !selectors.is_empty() {
        let (counter, may_be_first) = (pod_counts.tally(&selectors), pod_counts.selects(&selectors, pod));
        let term = |key: &str| Term::new(key, counter, TermKind::Affinity { may_be_first });
        terms.extend(rules.affinity.iter().map(|item| term(&item.topology_key)));
    }
    for term in &rules.anti_affinity {
        let counter = pod_counts.tally(std::slice::from_ref(&term.pods));
        terms.push(Term::new(&term.topology_key, counter, TermKind::AntiAffinity));
    }
    terms
}

fn spread(pod_counts: &mut PodCounts, pod: &PodIdentity, constraint: &SpreadConstraint) -> Term {
    let pods = std::slice::from_ref(&constraint.pods);
    let spread = Spread {
        is_required: constraint.is_required,
        max_skew: constraint.max_skew,
        min_domains: constraint.min_domains,
        self_match: pod_counts.selects(pods, pod).into(),
        honors_affinity: constraint.honors_affinity,
        honors_taints: constraint.honors_taints,
    };
    Term::new(&constraint.topology_key, pod_counts.tally(pods), TermKind::Spread(spread))
}

/// Pods without spread constraints still prefer to be spread over zones.
fn default_spread(pod_counts: &mut PodCounts, peers: PodSelector) -> Term {
    let spread = Spread {
        is_required: false,
        max_skew: DEFAULT_ZONE_SKEW,
        min_domains: 1,
        self_match: 1,
        honors_affinity: true,
        honors_taints: false,
    };
    Term::new(ZONE, pod_counts.tally(&[peers]), TermKind::Spread(spread))
}

impl Term {
    fn new(topology_key: &str, counter: CounterId, rule: TermKind) -> Self {
        Self { topology_key: topology_key.to_owned(), counted: vec![(counter, 1)], rule }
    }

    /// Whether the term can make a node infeasible.
    pub(crate) fn is_required(&self) -> bool {
        match &self.rule {
            TermKind::Spread(spread) => spread.is_required,
            TermKind::Affinity { .. } | TermKind::AntiAffinity | TermKind::ExistingAntiAffinity => true,
            TermKind::Preference => false,
        }
    }

    /// Returns the plugin by which a profile can disable the term as a filter.
    pub(crate) fn plugin(&self) -> Plugin {
        if self.spread().is_some() { Plugin::PodTopologySpread } else { Plugin::InterPodAffinity }
    }

    fn spread(&self) -> Option<&Spread> {
        if let TermKind::Spread(spread) = &self.rule { Some(spread) } else { None }
    }

    /// Returns the topology keys that a node must have for its pods to count: for a spread term, the keys of all
    /// constraints with the same `whenUnsatisfiable`.
    pub(crate) fn required_keys<'a>(&'a self, terms: &'a [Term]) -> impl Iterator<Item = &'a str> {
        let requiredness = |term: &Term| term.spread().map(|spread| spread.is_required);
        let same =
            terms.iter().filter(move |term| requiredness(self).is_some() && requiredness(term) == requiredness(self));
        same.map(|term| term.topology_key.as_str())
    }

    /// Whether the pods on this node count. For a spread term, the node must be eligible for the pod under
    /// `nodeAffinityPolicy` and `nodeTaintsPolicy`.
    pub(crate) fn counts_node(&self, demand: &PodRequirements, node: &NodeState, attributes: &NodeAttributes) -> bool {
        let Some(spread) = self.spread() else { return true };
        (!spread.honors_affinity || demand.selects(&attributes.labels, &node.name))
            && (!spread.honors_taints || filter::untolerated(demand, attributes).is_none())
    }
}

/// Returns the reason why the terms reject a node, if any.
pub(crate) fn violation<'a>(views: impl Iterator<Item = DomainCounts<'a>> + Clone) -> Option<Reason> {
    let by_spread = views.clone().find_map(spread_violation);
    by_spread.or_else(|| affinity_violation(views.clone())).or_else(|| views.clone().find_map(anti_affinity_violation))
}

fn spread_violation(view: DomainCounts<'_>) -> Option<Reason> {
    let TermKind::Spread(spread) = view.rule else { return None };
    match view.count {
        _ if !spread.is_required => None,
        None => Some(Reason::TopologyLabel),
        Some(count) => (count + spread.self_match - view.least > spread.max_skew).then_some(Reason::TopologySpread),
    }
}

fn affinity_violation<'a>(views: impl Iterator<Item = DomainCounts<'a>>) -> Option<Reason> {
    let (mut is_satisfied, mut is_first_pod) = (true, true);
    for view in views {
        let TermKind::Affinity { may_be_first } = view.rule else { continue };
        let Some(count) = view.count else { return Some(Reason::PodAffinity) };
        is_satisfied &= count > 0;
        is_first_pod &= *may_be_first && view.total == 0;
    }
    (!is_satisfied && !is_first_pod).then_some(Reason::PodAffinity)
}

fn anti_affinity_violation(view: DomainCounts<'_>) -> Option<Reason> {
    let has_match = view.count.is_some_and(|count| count > 0);
    match view.rule {
        TermKind::AntiAffinity if has_match => Some(Reason::PodAntiAffinity),
        TermKind::ExistingAntiAffinity if has_match => Some(Reason::ExistingAntiAffinity),
        _ => None,
    }
}

/// Returns a node's raw score for preferred pod affinity.
pub(crate) fn affinity_score<'a>(views: impl Iterator<Item = DomainCounts<'a>>) -> i64 {
    views.filter(|view| *view.rule == TermKind::Preference).filter_map(|view| view.count).sum()
}

/// Returns the weighted number of matching pods in a node's domains, for preferred spread constraints; `None` if the
/// node lacks a topology key.
///
/// A pod's weight grows with the number of domains, so that a zone's many pods do not outweigh a host's few. A higher
/// `maxSkew` dampens the differences.
pub(crate) fn spread_count<'a>(views: impl Iterator<Item = DomainCounts<'a>>) -> Option<i64> {
    let mut sum = 0;
    for view in views {
        let TermKind::Spread(spread) = view.rule else { continue };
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
