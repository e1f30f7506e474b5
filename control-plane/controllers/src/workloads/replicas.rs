//! Maintains the desired number of pods of one template.
//!
//! Adopts and releases pods by controller reference, creates missing pods, deletes excess ones (ranked by `order.rs`)
//! and updates the status. Terminating and terminated pods are not counted, so their replacements do not wait for them.
//!
//! # Why no pod is created twice
//!
//! There is no expectations cache as in Kubernetes. A key is not reconciled again until its writes are visible in the
//! cluster state, and the same pods always lead to the same new names (`names.rs`). So a late create from a deposed
//! leader fails with "already exists" instead of adding a pod. Deletions are conditional on UID and revision.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::adoption::{WorkloadKind, claim};
use super::{order, status, template};
use crate::action::{Action, EventType, ObjectEvent, Outcome};
use crate::key::Key;
use crate::names::ChildNames;
use crate::resource::{ObjectRef, Resource};
use crate::state::replica::Replica;
use crate::state::{ClusterState, Entry, Transition};
use crate::time::ClockReading;
use crate::workloads::spec_and_status::SpecAndStatus;

/// Maximum number of pods created or deleted per reconcile. The rest follow once these changes are observed.
const BURST: usize = 500;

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
}

impl<'a> ReplicatedWorkload<'a> {
    fn desired(&self) -> usize {
        self.spec.replicas.unwrap_or(1)
    }

    fn active(&self) -> Vec<Replica<'a>> {
        self.pods.iter().copied().filter(Replica::is_active).collect()
    }
}

impl ReplicatedKind {
    /// Adds the keys that a change affects.
    pub(crate) fn interest(&self, state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
        if change.object.resource == Resource::PODS {
            change.sides().for_each(|pod| self.workloads.enqueue_owners(state, pod, keys));
        } else if change.object.resource == self.workloads.resource && change.after.is_some() {
            keys.insert(self.workloads.key(change.object));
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
        let pods = claimed.owned.iter().copied().filter_map(Replica::read).collect();
        let set = ReplicatedWorkload { kind: self, entry, spec, status, pods };
        let scaling = if entry.is_deleting() { Vec::new() } else { scale(state, &set, &claimed.adopted) };
        let mut outcome = Outcome::of(claimed.actions.into_iter().chain(scaling).collect());
        report(state, &set, now, &mut outcome);
        outcome
    }
}

fn scale(state: &ClusterState, set: &ReplicatedWorkload<'_>, adopted: &BTreeSet<&ObjectRef>) -> Vec<Action> {
    let active = set.active();
    let missing = set.desired().saturating_sub(active.len());
    if missing > 0 {
        return create(state, set, missing.min(BURST));
    }
    let surplus = active.len() - set.desired();
    let to_delete = order::pods_to_delete(active, surplus.min(BURST));
    to_delete.iter().filter(|pod| !adopted.contains(&pod.entry.reference)).map(|pod| delete(set, pod)).collect()
}

fn create(state: &ClusterState, set: &ReplicatedWorkload<'_>, missing: usize) -> Vec<Action> {
    let owner = &set.entry.reference;
    let taken = |name: &str| state.is_pod_name_used(owner, name);
    let existing = set.pods.iter().map(|pod| &*pod.entry.reference.name);
    let meta = set.entry.meta();
    let names = ChildNames::after(&owner.name, &meta.uid, existing).of_generation(meta.generation);
    names.take(missing, &taken).into_iter().map(|name| create_one(set, &name)).collect()
}

fn create_one(set: &ReplicatedWorkload<'_>, name: &str) -> Action {
    let object = template::pod(&set.spec.template, set.entry, name);
    let namespace = set.entry.reference.namespace.to_string();
    let create = Action::Create { resource: Resource::PODS, namespace, object };
    create.with_event(event(set, "SuccessfulCreate", format!("Created pod: {name}")))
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
