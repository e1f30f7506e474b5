//! Stand-ins: extra pods for the replicas of a node that is down, where a second copy is harmless.
//!
//! The original is kept, and restarts in place when its node returns. The stand-in is then deleted. So no pod moves,
//! and an outage leaves the replicas where they were. An original and its stand-ins form a group, which counts as one
//! replica everywhere. The only stored state is the stand-in's annotation, so a new leader finds the same groups.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde_json::json;
use xebec_model::pod::outage::STAND_IN_FOR;
use xebec_model::value::number;

use super::replacement::{TolerationSource, can_run_elsewhere, has_persistent_volume, may_surge, toleration_source};
use crate::action::{Action, Outcome};
use crate::resource::Resource;
use crate::state::outages::{NodeHealth, is_outage_taint};
use crate::state::replica::Replica;
use crate::state::{ClusterState, Entry};
use crate::time::ClockReading;

/// How long a node is down before stand-ins start. An agent restarts in less.
const START_DELAY: Duration = Duration::from_secs(10);
/// How long a node is ready again before stand-ins are deleted. With less, a flapping node makes pods come and go.
const SETTLE_TIME: Duration = Duration::from_secs(30);
/// How long an original on a ready node has to become available. After that, its stand-in takes its place for good.
const RETURN_DEADLINE: Duration = Duration::from_secs(600);
/// Bounds a group whose stand-ins keep landing on nodes that are down.
const MAX_GROUP_SIZE: usize = 4;

/// A workload's active pods, as replicas.
pub(super) struct Replicas<'a> {
    state: &'a ClusterState,
    now: ClockReading,
    min_ready_seconds: u32,
    /// Pods that no outage concerns.
    single: Vec<Replica<'a>>,
    /// By the original's name, which may be gone. Each group is ordered by seniority.
    groups: BTreeMap<&'a str, Vec<Replica<'a>>>,
}

fn original_of(pod: &Entry) -> Option<&str> {
    pod.meta().annotations.get(STAND_IN_FOR).map(String::as_str)
}

fn group_of(pod: &Entry) -> &str {
    original_of(pod).unwrap_or(&pod.reference.name)
}

impl<'a> Replicas<'a> {
    pub(super) fn new(
        state: &'a ClusterState,
        active: Vec<Replica<'a>>,
        min_ready_seconds: u32,
        now: ClockReading,
    ) -> Self {
        let originals: BTreeSet<&str> = active.iter().filter_map(|pod| original_of(pod.entry)).collect();
        let mut replicas = Self { state, now, min_ready_seconds, single: Vec::new(), groups: BTreeMap::new() };
        for pod in active {
            if originals.contains(group_of(pod.entry)) || replicas.down_for(&pod).is_some() {
                replicas.groups.entry(group_of(pod.entry)).or_default().push(pod);
            } else {
                replicas.single.push(pod);
            }
        }
        for group in replicas.groups.values_mut() {
            group.sort_by_key(|pod| (original_of(pod.entry).is_some(), pod.entry.created(), &pod.entry.reference.name));
        }
        replicas
    }

    /// Returns one pod for each replica.
    pub(super) fn counted(&self) -> Vec<Replica<'a>> {
        self.single.iter().copied().chain(self.groups.values().filter_map(|group| self.best(group))).collect()
    }

    /// Returns all pods of the replica that `pod` counts for.
    pub(super) fn members(&self, pod: Replica<'a>) -> Vec<Replica<'a>> {
        self.groups.get(group_of(pod.entry)).cloned().unwrap_or_else(|| vec![pod])
    }

    /// Returns the names of the originals that need a stand-in now, and requeues for the others.
    pub(super) fn uncovered(&self, set: &Entry, outcome: &mut Outcome) -> Vec<&'a str> {
        let mut originals = Vec::new();
        for (original, group) in &self.groups {
            let Some(down_for) = group.iter().map(|pod| self.down_for(pod)).min().flatten() else { continue };
            if group.len() >= MAX_GROUP_SIZE || !group.last().is_some_and(|pod| allows_stand_in(self.state, set, *pod))
            {
                continue;
            }
            if has_elapsed(down_for, START_DELAY, outcome) {
                originals.push(*original);
            }
        }
        originals
    }

    /// Returns the pods that are no longer needed, and requeues for the others.
    pub(super) fn relieved(&self, outcome: &mut Outcome) -> Vec<Replica<'a>> {
        let mut relieved = Vec::new();
        for group in self.groups.values() {
            // Its original is gone. The ordinary pod that replaces it may preempt.
            relieved.extend(group.first().filter(|pod| group.len() == 1 && pod.info.node.is_none()));
            // Members before the first one on a ready node may still return.
            let first = group.iter().position(|pod| self.ready_for(pod).is_some()).unwrap_or(group.len());
            let members @ [senior, _, ..] = &group[first..] else { continue };
            outcome.requeue_within(senior.until_available(self.min_ready_seconds, self.now));
            let wait = if self.is_available(senior) { SETTLE_TIME } else { RETURN_DEADLINE };
            if has_elapsed(self.ready_for(senior).unwrap_or_default(), wait, outcome) {
                let kept = self.best(members).map(|pod| &pod.entry.reference);
                relieved.extend(members.iter().filter(|pod| Some(&pod.entry.reference) != kept));
            }
        }
        relieved
    }

    /// Returns the most useful member; among equals, the most senior.
    fn best(&self, group: &[Replica<'a>]) -> Option<Replica<'a>> {
        group.iter().copied().min_by_key(|pod| (!self.is_available(pod), !pod.info.ready, self.down_for(pod).is_some()))
    }

    fn is_available(&self, pod: &Replica<'_>) -> bool {
        pod.is_available(self.min_ready_seconds, self.now)
    }

    fn down_for(&self, pod: &Replica<'_>) -> Option<Duration> {
        self.state.node_has_been(pod.entry, NodeHealth::Down, self.now)
    }

    fn ready_for(&self, pod: &Replica<'_>) -> Option<Duration> {
        self.state.node_has_been(pod.entry, NodeHealth::Ready, self.now)
    }
}

fn has_elapsed(elapsed: Duration, wait: Duration, outcome: &mut Outcome) -> bool {
    let remaining = wait.checked_sub(elapsed).filter(|remaining| !remaining.is_zero());
    outcome.requeue_within(remaining);
    remaining.is_none()
}

fn allows_stand_in(state: &ClusterState, set: &Entry, pod: Replica<'_>) -> bool {
    let node = pod.info.node.as_deref().and_then(|node| state.node(node));
    let mut taints = node.iter().flat_map(|node| &node.taints).filter(|taint| is_outage_taint(taint));
    may_surge(state, set)
        && !has_persistent_volume(pod.entry)
        && taints.all(|taint| toleration_source(state, pod, taint) == TolerationSource::Default)
        && can_run_elsewhere(state, pod)
}

/// Whether the pod has a stand-in on a ready node, and can be kept at no cost. It uses up quota, and its place may be
/// what keeps another replica from being scheduled.
pub(crate) fn is_covered(state: &ClusterState, pod: &Entry, now: ClockReading) -> bool {
    let siblings = pod.controller_uid().into_iter().flat_map(|uid| state.dependents_of(uid, Resource::PODS));
    let siblings: Vec<Replica<'_>> = siblings.filter_map(Replica::read).filter(Replica::is_active).collect();
    let stands_in = |other: &Replica<'_>| {
        original_of(other.entry) == Some(group_of(pod))
            && state.node_has_been(other.entry, NodeHealth::Ready, now).is_some()
    };
    siblings.iter().any(stands_in)
        && siblings.iter().all(|other| other.info.node.is_some())
        && state.in_namespace(Resource::RESOURCE_QUOTAS, &pod.reference.namespace).next().is_none()
}

/// Drops the pods that are not ready while another pod of their group is, because they are not missing.
pub(super) fn drop_covered(pods: &mut Vec<&Entry>) {
    let is_ready = |pod: &Entry| pod.facts.pod().is_some_and(|info| info.ready);
    let served: BTreeSet<&str> = pods.iter().copied().filter(|pod| is_ready(pod)).map(group_of).collect();
    pods.retain(|pod| is_ready(pod) || !served.contains(group_of(pod)));
}

/// Returns the patches that charge a pod's deletion to its disruption budgets, as an eviction does, or `None` if one
/// allows no disruption.
pub(super) fn charge_budgets(state: &ClusterState, pod: Replica<'_>, now: ClockReading) -> Option<Vec<Action>> {
    let charge = |budget: &Entry| {
        let value = budget.object.to_value();
        let is_current = number(&value, "/status/observedGeneration") == Some(budget.meta().generation);
        let allowed = number(&value, "/status/disruptionsAllowed").filter(|allowed| is_current && *allowed > 0)?;
        let disrupted = json!({&*pod.entry.reference.name: now.rfc3339()});
        let patch = json!({"status": {"disruptionsAllowed": allowed - 1, "disruptedPods": disrupted}});
        Some(Action::Patch { target: budget.exact_target(), status: true, patch })
    };
    state.selecting(Resource::BUDGETS, pod.entry).filter(|_| pod.info.ready).map(charge).collect()
}
