//! Preemption: chooses a node and the lower-priority pods to evict from it so that a pod fits.
//!
//! On each node where other pods are the obstacle, all lower-priority pods are removed in a simulation and added back,
//! highest priority first, as long as the pod still fits. The node with the lowest cost is chosen: fewest
//! PodDisruptionBudget violations, then the lowest-priority victims, then the fewest victims, then those that have run
//! for the shortest time.

pub(crate) mod candidates;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use candidates::PreemptionCandidates;
use xebec_model::fit::{PodRequirements, VolumeRequirement};

use crate::candidate::Candidate;
use crate::cluster::{Cluster, NodeId, PlacedPod};
use crate::decision::{Reason, Reasons};
use crate::filter::Filters;
use crate::node::{NodeAttributes, NodeState};
use crate::ranking::domains::{NodeDomain, TermDomains};
use crate::ranking::{Ranking, term};

pub(crate) struct Plan {
    pub(crate) node: NodeId,
    pub(crate) victims: Vec<Arc<str>>,
}

/// The cost of preempting on a node: budget violations, the highest victim priority, the sum of the priorities, the
/// number of victims, and the creation time of the oldest highest-priority victim.
pub(crate) type PreemptionCost = (usize, Option<i32>, i64, usize, Reverse<Option<Box<str>>>);

type Pod<'a> = (&'a Arc<str>, &'a PlacedPod);

/// Whether a pod will fit on its nominated node once the terminating pods there are removed.
pub(crate) fn is_under_way(cluster: &Cluster, ranking: &Ranking, candidate: &Candidate<'_>, nominated: NodeId) -> bool {
    let plan = Search::new(cluster, ranking, candidate).plan_node(nominated);
    plan.is_ok_and(|(_, plan)| plan.victims.is_empty())
}

/// Returns the cheapest preemption plan, or the reasons why preemption helps on no node. `cached` caches the candidates
/// from the last pod of the same class.
pub(crate) fn plan(
    cluster: &Cluster,
    ranking: &Ranking,
    cached: &mut Option<PreemptionCandidates>,
    candidate: &Candidate<'_>,
) -> Result<Plan, Reasons> {
    let search = Search::new(cluster, ranking, candidate);
    if let Some(name) = candidate.demand.target_node() {
        return search.plan_pinned_node(cluster.find(name));
    }
    // With required affinity or spread terms, or with budgets, a change on one node affects the others, so nothing can
    // be cached.
    if ranking.has_required_terms() || !cluster.budgets.is_empty() {
        return search.plan_all_nodes();
    }
    let mut candidates = PreemptionCandidates::renew(cached.take(), search.priority, cluster);
    let best = candidates.best(search.candidate_limit, |id| search.plan_node(id).ok());
    *cached = Some(candidates);
    best.map_or_else(|| search.plan_all_nodes(), Ok)
}

struct Search<'a> {
    cluster: &'a Cluster,
    ranking: &'a Ranking,
    demand: &'a PodRequirements,
    priority: i32,
    /// The number of candidate nodes to compare.
    candidate_limit: usize,
}

impl<'a> Search<'a> {
    fn new(cluster: &'a Cluster, ranking: &'a Ranking, candidate: &Candidate<'a>) -> Self {
        let candidate_limit = candidate.profile.candidate_nodes(cluster.node_count);
        Self { cluster, ranking, demand: candidate.demand, priority: candidate.pod.priority, candidate_limit }
    }

    fn plan_all_nodes(&self) -> Result<Plan, Reasons> {
        let mut reasons = Reasons::new();
        let mut plans: Vec<(PreemptionCost, Plan)> = Vec::new();
        for id in self.cluster.search_order() {
            match self.plan_node(id) {
                Ok(found) => plans.push(found),
                Err(failures) => failures.into_iter().for_each(|reason| *reasons.entry(reason).or_default() += 1),
            }
            if plans.len() == self.candidate_limit {
                break;
            }
        }
        let best = plans.into_iter().min_by(|(left, _), (right, _)| left.cmp(right));
        best.map(|(_, plan)| plan).ok_or(reasons)
    }

    /// Plans for a pod that is pinned to one node.
    fn plan_pinned_node(&self, id: Option<NodeId>) -> Result<Plan, Reasons> {
        let id = id.filter(|id| self.cluster.node_with_attributes(*id).is_some());
        let failures = match id.map(|id| self.plan_node(id)) {
            Some(Ok((_, plan))) => return Ok(plan),
            Some(Err(failures)) => failures,
            None => Vec::new(),
        };
        let others = self.cluster.node_count - usize::from(id.is_some());
        let mut reasons = Reasons::new();
        failures.into_iter().for_each(|reason| *reasons.entry(reason).or_default() += 1);
        if others > 0 {
            *reasons.entry(Reason::NoHelp).or_default() += others;
        }
        Err(reasons)
    }

    fn plan_node(&self, id: NodeId) -> Result<(PreemptionCost, Plan), Vec<Reason>> {
        let Some((node, attributes)) = self.cluster.node_with_attributes(id) else { return Err(Vec::new()) };
        if !self.may_help(id, node, attributes) {
            return Err(vec![Reason::NoHelp]);
        }
        let pods: Vec<Pod<'a>> = self.cluster.pods_below(id, self.priority).collect();
        if pods.is_empty() {
            return Err(vec![Reason::NoVictims]);
        }
        let mut trial = Trial::new(self, id, node);
        pods.iter().for_each(|pod| trial.remove(*pod));
        let failures = trial.reasons();
        if !failures.is_empty() {
            return Err(failures);
        }
        // A pod that is already terminating is not a victim.
        let evictable: Vec<Pod<'a>> = pods.into_iter().filter(|(_, pod)| !pod.is_terminating()).collect();
        let (victims, violations) = self.victims(&mut trial, evictable);
        let cost = preemption_cost(&victims, violations);
        Ok((cost, Plan { node: id, victims: victims.into_iter().map(|(uid, _)| uid.clone()).collect() }))
    }

    fn may_help(&self, id: NodeId, node: &NodeState, attributes: &NodeAttributes) -> bool {
        let reasons = self.ranking.reasons(self.demand, node, id);
        reasons.iter().all(Reason::is_about_pods) && !self.ranking.filters.is_too_large(self.demand, attributes)
    }

    /// Spares as many pods as possible. Returns the victims, and how many of them violate a budget.
    fn victims(&self, trial: &mut Trial<'a>, mut pods: Vec<Pod<'a>>) -> (Vec<Pod<'a>>, usize) {
        pods.sort_by(|(_, left), (_, right)| {
            (Reverse(left.priority), &left.created).cmp(&(Reverse(right.priority), &right.created))
        });
        let violations = self.cluster.budgets.violations(pods.iter().map(|(_, pod)| &*pod.member.identity));
        let (protected, others): (Vec<_>, Vec<_>) =
            pods.into_iter().zip(violations).partition(|(_, violates)| *violates);
        let mut select_victims = |pods: Vec<(Pod<'a>, bool)>| -> Vec<Pod<'a>> {
            pods.into_iter().map(|(pod, _)| pod).filter(|pod| !trial.try_spare(*pod)).collect()
        };
        let mut victims = select_victims(protected);
        let violations = victims.len();
        victims.extend(select_victims(others));
        (victims, violations)
    }
}

fn preemption_cost(victims: &[Pod<'_>], violations: usize) -> PreemptionCost {
    let highest = victims.iter().map(|(_, pod)| pod.priority).max();
    // Shifts each priority above zero, so that an additional victim never lowers the sum.
    let weight = |priority: i32| i64::from(priority) - i64::from(i32::MIN) + 1;
    let most_important = victims.iter().filter(|(_, pod)| Some(pod.priority) == highest);
    let oldest = most_important.map(|(_, pod)| pod.created.clone()).min().flatten();
    let sum = victims.iter().map(|(_, pod)| weight(pod.priority)).sum();
    (violations, highest, sum, victims.len(), Reverse(oldest))
}

/// A simulation of a node without some of its pods.
struct Trial<'a> {
    cluster: &'a Cluster,
    filters: &'a Filters,
    demand: &'a PodRequirements,
    id: NodeId,
    node: NodeState,
    /// For each required affinity or spread term: its counts, the node's domain, and the count removed from that
    /// domain.
    domains: Vec<(&'a TermDomains, NodeDomain, i64)>,
    /// The pods, on any node, that hold the pod's `ReadWriteOncePod` claims, and whether they still do in the
    /// simulation.
    holders: BTreeMap<&'a str, bool>,
}

impl<'a> Trial<'a> {
    fn new(search: &Search<'a>, id: NodeId, node: &NodeState) -> Self {
        let required = search.ranking.node_domains(id).filter(|(domains, _)| domains.term.is_required());
        let domains = required.map(|(domains, domain)| (domains, domain, 0)).collect();
        let (cluster, filters, demand) = (search.cluster, &search.ranking.filters, search.demand);
        let holders = demand.volumes.iter().flat_map(holders).map(|uid| (&**uid, true)).collect();
        Self { cluster, filters, demand, id, node: node.clone(), domains, holders }
    }

    fn remove(&mut self, pod: Pod<'_>) {
        self.node.remove(&pod.1.usage);
        self.shift(pod, 1);
    }

    /// Adds a pod back if the preemptor still fits, and returns whether it does.
    fn try_spare(&mut self, pod: Pod<'_>) -> bool {
        self.node.add(&pod.1.usage);
        self.shift(pod, -1);
        let fits = self.reasons().is_empty();
        if !fits {
            self.remove(pod);
        }
        fits
    }

    fn shift(&mut self, (uid, pod): Pod<'_>, sign: i64) {
        if let Some(holds) = self.holders.get_mut(&**uid) {
            *holds = sign < 0;
        }
        for (domains, _, removed) in &mut self.domains {
            *removed += sign * domains.contribution(self.id, &pod.member, &self.cluster.pod_counts);
        }
    }

    fn reasons(&self) -> Vec<Reason> {
        let claims_are_free = self.holders.values().all(|holds| !holds);
        let reasons = self.filters.reasons_if(self.demand, &self.node, claims_are_free);
        if !reasons.is_empty() {
            return reasons;
        }
        term::violation(self.domains.iter().map(|(domains, domain, removed)| domains.view_without(*domain, *removed)))
            .into_iter()
            .collect()
    }
}

fn holders(requirement: &VolumeRequirement) -> &[Arc<str>] {
    if let VolumeRequirement::InUse(holders) = requirement { holders } else { &[] }
}
