//! Making room for a pod: which less important ones would have to go, and from which node.
//!
//! On each node where pods are in the way, all that are less important go in thought, and come back, the most important first, as long as
//! the pod still fits. The node is taken where that harms least: no disruption budget overdrawn, then the least important
//! victims, then the fewest, then those that have run for the shortest time.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use xebec_api::fit::{Demand, VolumeNeed};

use crate::compared::Compared;
use crate::decision::{Reason, Reasons};
use crate::domains::{Domains, NodeDomain};
use crate::filter::Filters;
use crate::node::{NodeState, Offer};
use crate::ranking::Ranking;
use crate::schedule::Candidate;
use crate::snapshot::{NodeId, PlacedPod, Snapshot};
use crate::term;

pub(crate) struct Plan {
    pub(crate) node: NodeId,
    pub(crate) victims: Vec<Arc<str>>,
}

/// What it harms to take a node: budgets overdrawn, the highest priority of a victim, their priorities' sum, their number, and since
/// when the oldest of the most important has been there.
pub(crate) type Harm = (usize, Option<i32>, i64, usize, Reverse<Option<Box<str>>>);

type Pod<'a> = (&'a Arc<str>, &'a PlacedPod);

/// Whether a pod fits on the node where room is made for it as soon as those have gone that are leaving.
pub(crate) fn is_under_way(
    snapshot: &Snapshot,
    ranking: &Ranking,
    candidate: &Candidate<'_>,
    nominated: NodeId,
) -> bool {
    let plan = Search::new(snapshot, ranking, candidate).on(nominated);
    plan.is_ok_and(|(_, plan)| plan.victims.is_empty())
}

/// The node where making room harms least, or why it would not help, for all of them. `known` is of the last pod of the same class.
pub(crate) fn plan(
    snapshot: &Snapshot,
    ranking: &Ranking,
    known: &mut Option<Compared>,
    candidate: &Candidate<'_>,
) -> Result<Plan, Reasons> {
    let search = Search::new(snapshot, ranking, candidate);
    if let Some(name) = candidate.demand.meant_for() {
        return search.on_only(snapshot.find(name));
    }
    // Under such rules, what happens on one node matters on others.
    if ranking.looks_around() || !snapshot.budgets.is_empty() {
        return search.on_all();
    }
    let mut compared = Compared::renew(known.take(), search.priority, snapshot);
    let best = compared.best(search.enough, |id| search.on(id).ok());
    *known = Some(compared);
    best.map_or_else(|| search.on_all(), Ok)
}

struct Search<'a> {
    snapshot: &'a Snapshot,
    ranking: &'a Ranking,
    demand: &'a Demand,
    priority: i32,
    /// Nodes to compare.
    enough: usize,
}

impl<'a> Search<'a> {
    fn new(snapshot: &'a Snapshot, ranking: &'a Ranking, candidate: &Candidate<'a>) -> Self {
        let enough = candidate.profile.candidate_nodes(snapshot.offering);
        Self { snapshot, ranking, demand: candidate.demand, priority: candidate.pod.priority, enough }
    }

    fn on_all(&self) -> Result<Plan, Reasons> {
        let mut reasons = Reasons::new();
        let mut plans: Vec<(Harm, Plan)> = Vec::new();
        for id in self.snapshot.search_order() {
            match self.on(id) {
                Ok(found) => plans.push(found),
                Err(against) => against.into_iter().for_each(|reason| *reasons.entry(reason).or_default() += 1),
            }
            if plans.len() == self.enough {
                break;
            }
        }
        let best = plans.into_iter().min_by(|(one, _), (other, _)| one.cmp(other));
        best.map(|(_, plan)| plan).ok_or(reasons)
    }

    /// For a pod that no other node would have.
    fn on_only(&self, id: Option<NodeId>) -> Result<Plan, Reasons> {
        let id = id.filter(|id| self.snapshot.offer(*id).is_some());
        let against = match id.map(|id| self.on(id)) {
            Some(Ok((_, plan))) => return Ok(plan),
            Some(Err(against)) => against,
            None => Vec::new(),
        };
        let others = self.snapshot.offering - usize::from(id.is_some());
        let mut reasons = Reasons::new();
        against.into_iter().for_each(|reason| *reasons.entry(reason).or_default() += 1);
        if others > 0 {
            *reasons.entry(Reason::NoHelp).or_default() += others;
        }
        Err(reasons)
    }

    fn on(&self, id: NodeId) -> Result<(Harm, Plan), Vec<Reason>> {
        let Some((node, offer)) = self.snapshot.offer(id) else { return Err(Vec::new()) };
        if !self.may_help(id, node, offer) {
            return Err(vec![Reason::NoHelp]);
        }
        let pods: Vec<Pod<'a>> = self.snapshot.below(id, self.priority).collect();
        if pods.is_empty() {
            return Err(vec![Reason::NoVictims]);
        }
        let mut trial = Trial::new(self, id, node);
        pods.iter().for_each(|pod| trial.take(*pod));
        let against = trial.reasons();
        if !against.is_empty() {
            return Err(against);
        }
        // Who is leaving anyway is no victim.
        let staying: Vec<Pod<'a>> = pods.into_iter().filter(|(_, pod)| !pod.is_leaving()).collect();
        let (victims, violations) = self.victims(&mut trial, staying);
        let harm = harm(&victims, violations);
        Ok((harm, Plan { node: id, victims: victims.into_iter().map(|(uid, _)| uid.clone()).collect() }))
    }

    fn may_help(&self, id: NodeId, node: &NodeState, offer: &Offer) -> bool {
        let reasons = self.ranking.reasons(self.demand, node, id);
        reasons.iter().all(Reason::is_about_pods) && !self.ranking.filters.is_too_large(self.demand, offer)
    }

    /// Lets as many stay as can, and says who cannot, and how many budgets' pods are among them.
    fn victims(&self, trial: &mut Trial<'a>, mut pods: Vec<Pod<'a>>) -> (Vec<Pod<'a>>, usize) {
        pods.sort_by(|(_, one), (_, other)| {
            (Reverse(one.priority), &one.created).cmp(&(Reverse(other.priority), &other.created))
        });
        let violations = self.snapshot.budgets.violations(pods.iter().map(|(_, pod)| &*pod.member.identity));
        let (protected, others): (Vec<_>, Vec<_>) =
            pods.into_iter().zip(violations).partition(|(_, violates)| *violates);
        let mut must_go = |pods: Vec<(Pod<'a>, bool)>| -> Vec<Pod<'a>> {
            pods.into_iter().map(|(pod, _)| pod).filter(|pod| !trial.spares(*pod)).collect()
        };
        let mut victims = must_go(protected);
        let violations = victims.len();
        victims.extend(must_go(others));
        (victims, violations)
    }
}

fn harm(victims: &[Pod<'_>], violations: usize) -> Harm {
    let highest = victims.iter().map(|(_, pod)| pod.priority).max();
    // Above zero each, so that a further victim never makes the sum smaller.
    let weight = |priority: i32| i64::from(priority) - i64::from(i32::MIN) + 1;
    let most_important = victims.iter().filter(|(_, pod)| Some(pod.priority) == highest);
    let oldest = most_important.map(|(_, pod)| pod.created.clone()).min().flatten();
    let sum = victims.iter().map(|(_, pod)| weight(pod.priority)).sum();
    (violations, highest, sum, victims.len(), Reverse(oldest))
}

/// A node as it would be without some of its pods.
struct Trial<'a> {
    snapshot: &'a Snapshot,
    filters: &'a Filters,
    demand: &'a Demand,
    id: NodeId,
    node: NodeState,
    /// Required rules over many nodes, where the node is for them, and what is gone of what counts there.
    domains: Vec<(&'a Domains, NodeDomain, i64)>,
    /// The pods, wherever they are, that have claims of the pod for themselves, and whether they still do.
    holders: BTreeMap<&'a str, bool>,
}

impl<'a> Trial<'a> {
    fn new(search: &Search<'a>, id: NodeId, node: &NodeState) -> Self {
        let required = search.ranking.node_domains(id).filter(|(domains, _)| domains.term.is_required());
        let domains = required.map(|(domains, domain)| (domains, domain, 0)).collect();
        let (snapshot, filters, demand) = (search.snapshot, &search.ranking.filters, search.demand);
        let holders = demand.volumes.iter().flat_map(holders).map(|uid| (&**uid, true)).collect();
        Self { snapshot, filters, demand, id, node: node.clone(), domains, holders }
    }

    fn take(&mut self, pod: Pod<'_>) {
        self.node.remove(&pod.1.usage);
        self.shift(pod, 1);
    }

    /// Has a pod back if there is room for both.
    fn spares(&mut self, pod: Pod<'_>) -> bool {
        self.node.add(&pod.1.usage);
        self.shift(pod, -1);
        let fits = self.reasons().is_empty();
        if !fits {
            self.take(pod);
        }
        fits
    }

    fn shift(&mut self, (uid, pod): Pod<'_>, sign: i64) {
        if let Some(holds) = self.holders.get_mut(&**uid) {
            *holds = sign < 0;
        }
        for (domains, _, gone) in &mut self.domains {
            *gone += sign * domains.of(self.id, &pod.member, &self.snapshot.census);
        }
    }

    fn reasons(&self) -> Vec<Reason> {
        let claims_are_free = self.holders.values().all(|holds| !holds);
        let reasons = self.filters.reasons_if(self.demand, &self.node, claims_are_free);
        if !reasons.is_empty() {
            return reasons;
        }
        term::objection(self.domains.iter().map(|(domains, domain, gone)| domains.view_without(*domain, *gone)))
            .into_iter()
            .collect()
    }
}

fn holders(need: &VolumeNeed) -> &[Arc<str>] {
    if let VolumeNeed::InUse(holders) = need { holders } else { &[] }
}
