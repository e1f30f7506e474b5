//! Maintains the desired number of pods of one template.
//!
//! Adopts and releases pods by controller reference, creates missing pods, deletes excess ones (ranked by `order.rs`)
//! and updates the status. Terminating and terminated pods are not counted, so their replacements do not wait for them.
//! A pod and its stand-ins count as one (`stand_ins.rs`).
//!
//! # Why no pod is created twice
//!
//! There is no expectations cache as in Kubernetes. A key is not reconciled again until its writes are visible in the
//! cluster state, and the same pods always lead to the same new names (`names.rs`). So a late create from a deposed
//! leader fails with "already exists" instead of adding a pod. Deletions are conditional on UID and revision.

use std::collections::BTreeSet;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Map, Value, json};
use xebec_model::pod::outage::STAND_IN_FOR;

use super::adoption::{WorkloadKind, claim};
use super::stand_ins::{Replicas, charge_budgets};
use super::{order, status, template};
use crate::action::{Action, EventType, ObjectEvent, Outcome};
use crate::key::Key;
use crate::names::ChildNames;
use crate::resource::{ObjectRef, Resource};
use crate::state::outages::NodeHealth;
use crate::state::replica::Replica;
use crate::state::{ClusterState, Entry, Phase, Transition};
use crate::time::ClockReading;
use crate::workloads::spec_and_status::SpecAndStatus;

/// Maximum number of pods created or deleted per reconcile. The rest follow once these changes are observed.
const BURST: usize = 500;
/// The wait before pods that have failed twice in a row are replaced. It doubles with each further failure.
const INITIAL_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(300);
/// How often a disruption budget that allows no deletion is checked again.
const BUDGET_RETRY: Duration = Duration::from_secs(2);

/// A workload kind that only maintains a number of pods.
pub(crate) struct ReplicatedKind {
    pub(crate) workloads: WorkloadKind,
    /// The source component of its events.
    pub(crate) component: &'static str,
    /// Whether its status has `terminatingReplicas`.
    pub(crate) counts_terminating: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct ReplicatedSpec {
    replicas: Option<usize>,
    #[serde(default)]
    min_ready_seconds: u32,
    #[serde(default)]
    template: Value,
}

/// A workload and its pods.
struct ReplicatedWorkload<'a> {
    kind: &'a ReplicatedKind,
    entry: &'a Entry,
    spec: ReplicatedSpec,
    status: Value,
    pods: Vec<Replica<'a>>,
    replicas: Replicas<'a>,
}

impl<'a> ReplicatedWorkload<'a> {
    fn desired(&self) -> usize {
        self.spec.replicas.unwrap_or(1)
    }

    fn active(&self) -> Vec<Replica<'a>> {
        self.replicas.counted()
    }
}

impl ReplicatedKind {
    /// Adds the keys that a change affects.
    pub(crate) fn interest(&self, state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
        if change.object.resource == Resource::PODS {
            change.sides().for_each(|pod| self.workloads.enqueue_owners(state, pod, keys));
        } else if change.object.resource == self.workloads.resource && change.after.is_some() {
            keys.insert(self.workloads.key(change.object));
        } else if change.before.and_then(NodeHealth::of) != change.after.and_then(NodeHealth::of) {
            for pod in state.pods_on(&change.object.name) {
                self.workloads.enqueue_owners(state, pod, keys);
            }
        }
    }

    /// Computes the actions for one workload.
    pub(crate) fn reconcile(&self, state: &ClusterState, object: &ObjectRef, now: ClockReading) -> Outcome {
        let Some(entry) = state.get(object) else { return Outcome::default() };
        let (Some(selector), Ok(SpecAndStatus { spec, status })) =
            (entry.facts.selector(), entry.object.decode::<SpecAndStatus<ReplicatedSpec>>())
        else {
            return Outcome::default();
        };
        let claimed = claim(state, entry, selector, Resource::PODS);
        let pods: Vec<Replica<'_>> = claimed.owned.iter().copied().filter_map(Replica::read).collect();
        let active = pods.iter().copied().filter(Replica::is_active).collect();
        let replicas = Replicas::new(state, active, spec.min_ready_seconds, now);
        let set = ReplicatedWorkload { kind: self, entry, spec, status, pods, replicas };
        let mut outcome = Outcome::of(claimed.actions);
        if !entry.is_deleting() {
            scale(state, &set, &claimed.adopted, now, &mut outcome);
        }
        report(state, &set, now, &mut outcome);
        outcome
    }
}

fn scale(
    state: &ClusterState,
    set: &ReplicatedWorkload<'_>,
    adopted: &BTreeSet<&ObjectRef>,
    now: ClockReading,
    outcome: &mut Outcome,
) {
    let active = set.active();
    let surplus = active.len().saturating_sub(set.desired());
    if surplus > 0 {
        let to_delete = order::pods_to_delete(active, surplus.min(BURST));
        let pods = to_delete.into_iter().flat_map(|pod| set.replicas.members(pod));
        outcome.actions.extend(pods.filter(|pod| !adopted.contains(&pod.entry.reference)).map(|pod| delete(set, &pod)));
        return;
    }
    let missing = (set.desired() - active.len()).min(BURST);
    let stand_ins = set.replicas.uncovered(set.entry, outcome).into_iter().map(Some);
    let new_pods: Vec<Option<&str>> = std::iter::repeat_n(None, missing).chain(stand_ins).take(BURST).collect();
    if !new_pods.is_empty() {
        match remaining_backoff(&set.pods, new_pods.len(), now) {
            None => outcome.actions.extend(create(state, set, &new_pods)),
            Some(wait) => {
                let message = "Back-off replacing pods that keep failing; their status has the reason";
                let event = set.entry.event(set.kind.component, EventType::Warning, "BackOff", message);
                outcome.actions.push(Action::Emit(event));
                outcome.requeue_within(Some(wait));
            }
        }
    }
    if adopted.is_empty() {
        delete_relieved(state, set, now, outcome);
    }
}

/// Returns how much longer `missing` pods wait, because those that were created after the last ready one have failed.
fn remaining_backoff(pods: &[Replica<'_>], missing: usize, now: ClockReading) -> Option<Duration> {
    let failed = pods.iter().filter(|pod| pod.info.phase == Phase::Failed && !pod.entry.is_deleting());
    let failures: Vec<_> = failed.filter_map(|pod| pod.entry.created()).collect();
    let last_failure = *failures.iter().max()?;
    let last_success = pods.iter().filter(|pod| pod.info.ready).filter_map(|pod| pod.entry.created()).max();
    let attempts = failures.iter().filter(|created| Some(**created) >= last_success).count().checked_div(missing)?;
    let doublings = u32::try_from(attempts.checked_sub(2)?).unwrap_or(u32::MAX);
    let wait = xebec_backoff::delay(INITIAL_BACKOFF, MAX_BACKOFF, doublings);
    // A creation time far in the future comes from a wrong clock.
    now.until(last_failure, wait).filter(|remaining| *remaining <= wait + MAX_BACKOFF)
}

fn delete_relieved(state: &ClusterState, set: &ReplicatedWorkload<'_>, now: ClockReading, outcome: &mut Outcome) {
    for pod in set.replicas.relieved(outcome).into_iter().take(BURST) {
        match charge_budgets(state, pod, now) {
            None => outcome.requeue_within(Some(BUDGET_RETRY)),
            Some(steps) if steps.is_empty() => outcome.actions.push(delete(set, &pod)),
            Some(mut steps) => {
                steps.push(delete(set, &pod));
                outcome.actions.push(Action::InOrder(steps));
                // An outcome may change a budget only once.
                return outcome.requeue_within(Some(BUDGET_RETRY));
            }
        }
    }
}

/// Each of `new_pods` names the pod that it stands in for, if any.
fn create(state: &ClusterState, set: &ReplicatedWorkload<'_>, new_pods: &[Option<&str>]) -> Vec<Action> {
    let owner = &set.entry.reference;
    let taken = |name: &str| state.is_pod_name_used(owner, name);
    let existing = set.pods.iter().map(|pod| &*pod.entry.reference.name);
    let meta = set.entry.meta();
    let names = ChildNames::after(&owner.name, &meta.uid, existing).of_generation(meta.generation);
    let names = names.take(new_pods.len(), &taken);
    names.iter().zip(new_pods).map(|(name, original)| create_one(set, name, *original)).collect()
}

fn create_one(set: &ReplicatedWorkload<'_>, name: &str, original: Option<&str>) -> Action {
    let mut object = template::pod(&set.spec.template, set.entry, name);
    let mut message = format!("Created pod: {name}");
    if let Some(original) = original {
        object["metadata"]["annotations"][STAND_IN_FOR] = json!(original);
        message = format!("{message}, as a stand-in for {original}, whose node is down");
    } else if let Some(annotations) = object.pointer_mut("/metadata/annotations").and_then(Value::as_object_mut) {
        // In a template that was copied from a stand-in, it would make all pods count as one.
        annotations.remove(STAND_IN_FOR);
    }
    let namespace = set.entry.reference.namespace.to_string();
    let create = Action::Create { resource: Resource::PODS, namespace, object };
    create.with_event(event(set, "SuccessfulCreate", message))
}

fn delete(set: &ReplicatedWorkload<'_>, pod: &Replica<'_>) -> Action {
    let delete = Action::Delete { target: pod.entry.exact_target(), grace_seconds: None, propagation: None };
    delete.with_event(event(set, "SuccessfulDelete", format!("Deleted pod: {}", pod.entry.reference.name)))
}

fn event(set: &ReplicatedWorkload<'_>, reason: &'static str, message: String) -> ObjectEvent {
    set.entry.event(set.kind.component, EventType::Normal, reason, message)
}

/// Adds the status patch, if anything changed, and requeues for when a ready pod becomes available.
fn report(state: &ClusterState, set: &ReplicatedWorkload<'_>, now: ClockReading, outcome: &mut Outcome) {
    let active = set.active();
    for pod in &active {
        outcome.requeue_within(pod.until_available(set.spec.min_ready_seconds, now));
    }
    let mut desired = set.status.as_object().cloned().unwrap_or_default();
    set_counts(&mut desired, set, &active, now);
    let failure = state.failure(&set.kind.workloads.key(&set.entry.reference));
    let desired = status::with_failure(Value::Object(desired), failure, now);
    outcome.actions.extend(status::report(set.entry, &set.status, &desired));
}

fn set_counts(
    status: &mut Map<String, Value>,
    set: &ReplicatedWorkload<'_>,
    active: &[Replica<'_>],
    now: ClockReading,
) {
    let template_labels = set.spec.template.pointer("/metadata/labels").and_then(Value::as_object);
    let labelled = |pod: &&Replica<'_>| {
        let labels = &pod.entry.meta().labels;
        template_labels
            .is_none_or(|required| required.iter().all(|(k, v)| labels.get(k).map(String::as_str) == v.as_str()))
    };
    let available = |pod: &&Replica<'_>| pod.is_available(set.spec.min_ready_seconds, now);
    status.insert("replicas".into(), json!(active.len()));
    status.insert("fullyLabeledReplicas".into(), json!(active.iter().filter(labelled).count()));
    status.insert("readyReplicas".into(), json!(active.iter().filter(|pod| pod.info.ready).count()));
    status.insert("availableReplicas".into(), json!(active.iter().filter(available).count()));
    if set.kind.counts_terminating {
        let terminating = set.pods.iter().filter(|pod| pod.is_terminating()).count();
        status.insert("terminatingReplicas".into(), json!(terminating));
    }
    status.insert("observedGeneration".into(), json!(set.entry.meta().generation));
}
