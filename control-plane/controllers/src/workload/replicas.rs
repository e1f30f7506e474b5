//! Keeps as many pods of one template as an object asks for.
//!
//! It adopts and releases pods by controller reference, creates what is missing, deletes what is too much (`order.rs`
//! says which first) and reports. Pods that are being deleted or have finished count as gone: their replacements do not wait
//! for them.
//!
//! # Why no pod is created twice
//! There are no expectations. A key is not looked at again before the world shows what it wrote; and whoever counts
//! from the same pods arrives at the same names (`names.rs`), so a deposed leader's late create fails with "already
//! exists" instead of adding a pod. Deletions carry uid and revision.

use std::collections::BTreeSet;

use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::owners::{Workloads, claim};
use super::pod::Replica;
use super::{order, status, template};
use crate::action::{Action, EventType, ObjectEvent, Outcome};
use crate::controller::Key;
use crate::names::ChildNames;
use crate::resource::{ObjectRef, Resource};
use crate::spec_and_status::SpecAndStatus;
use crate::time::Moment;
use crate::world::{Entry, Transition, World};

/// Pods created or deleted at once. The rest follows when these show in the world.
const BURST: usize = 500;

/// A kind whose objects ask for so many pods and nothing else.
pub(crate) struct Replicated {
    pub(crate) workloads: Workloads,
    /// Who tells what is done.
    pub(crate) component: &'static str,
    /// Whether its status has a field for pods on their way out.
    pub(crate) counts_terminating: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    replicas: Option<usize>,
    #[serde(default)]
    min_ready_seconds: u32,
    #[serde(default)]
    template: Value,
}

/// An object with the pods that are its own.
struct Set<'a> {
    kind: &'a Replicated,
    entry: &'a Entry,
    spec: Spec,
    status: Value,
    pods: Vec<Replica<'a>>,
}

impl<'a> Set<'a> {
    fn wanted(&self) -> usize {
        self.spec.replicas.unwrap_or(1)
    }

    fn active(&self) -> Vec<Replica<'a>> {
        self.pods.iter().copied().filter(Replica::is_active).collect()
    }
}

impl Replicated {
    /// Whom a change concerns.
    pub(crate) fn interest(&self, world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
        if change.object.resource == Resource::PODS {
            change.sides().for_each(|pod| self.workloads.of_owned(world, pod, keys));
        } else if change.object.resource == self.workloads.resource && change.after.is_some() {
            keys.insert(self.workloads.key(change.object));
        }
    }

    /// What to do about one of them.
    pub(crate) fn reconcile(&self, world: &World, object: &ObjectRef, now: Moment) -> Outcome {
        let Some(entry) = world.get(object) else { return Outcome::default() };
        let (Some(selector), Ok(SpecAndStatus { spec, status })) =
            (entry.facts.selector(), entry.object.decode::<SpecAndStatus<Spec>>())
        else {
            return Outcome::default();
        };
        let claimed = claim(world, entry, selector, Resource::PODS);
        let pods = claimed.owned.iter().copied().filter_map(Replica::read).collect();
        let set = Set { kind: self, entry, spec, status, pods };
        let scaling = if entry.is_deleting() { Vec::new() } else { scale(world, &set, &claimed.adopted) };
        let mut outcome = Outcome::of(claimed.actions.into_iter().chain(scaling).collect());
        report(world, &set, now, &mut outcome);
        outcome
    }
}

fn scale(world: &World, set: &Set<'_>, adopted: &BTreeSet<&ObjectRef>) -> Vec<Action> {
    let active = set.active();
    let missing = set.wanted().saturating_sub(active.len());
    if missing > 0 {
        return create(world, set, missing.min(BURST));
    }
    let surplus = active.len() - set.wanted();
    let doomed = order::first_to_go(active, surplus.min(BURST));
    doomed.iter().filter(|pod| !adopted.contains(&pod.entry.reference)).map(|pod| delete(set, pod)).collect()
}

fn create(world: &World, set: &Set<'_>, count: usize) -> Vec<Action> {
    let owner = &set.entry.reference;
    let taken = |name: &str| world.knows_pod(owner, name);
    let existing = set.pods.iter().map(|pod| &*pod.entry.reference.name);
    let meta = set.entry.meta();
    let names = ChildNames::after(&owner.name, &meta.uid, existing).of_generation(meta.generation);
    names.take(count, &taken).into_iter().map(|name| create_one(set, &name)).collect()
}

fn create_one(set: &Set<'_>, name: &str) -> Action {
    let object = template::pod(&set.spec.template, set.entry, name);
    let namespace = set.entry.reference.namespace.to_string();
    let create = Action::Create { resource: Resource::PODS, namespace, object };
    create.followed_by(event(set, "SuccessfulCreate", format!("Created pod: {name}")))
}

fn delete(set: &Set<'_>, pod: &Replica<'_>) -> Action {
    let delete = Action::Delete { target: pod.entry.exactly(), grace_seconds: None, propagation: None };
    delete.followed_by(event(set, "SuccessfulDelete", format!("Deleted pod: {}", pod.entry.reference.name)))
}

fn event(set: &Set<'_>, reason: &'static str, message: String) -> ObjectEvent {
    set.entry.event(set.kind.component, EventType::Normal, reason, message)
}

/// Adds the status patch, if there is anything new, and the wait until a ready pod has been so for long enough.
fn report(world: &World, set: &Set<'_>, now: Moment, outcome: &mut Outcome) {
    let active = set.active();
    for pod in &active {
        outcome.look_again(pod.until_available(set.spec.min_ready_seconds, now));
    }
    let mut wanted = set.status.as_object().cloned().unwrap_or_default();
    count(&mut wanted, set, &active, now);
    let failure = world.failure(&set.kind.workloads.key(&set.entry.reference));
    let wanted = status::with_failure(Value::Object(wanted), failure, now);
    outcome.actions.extend(status::report(set.entry, &set.status, &wanted));
}

fn count(status: &mut Map<String, Value>, set: &Set<'_>, active: &[Replica<'_>], now: Moment) {
    let template_labels = set.spec.template.pointer("/metadata/labels").and_then(Value::as_object);
    let labelled = |pod: &&Replica<'_>| {
        let labels = &pod.entry.meta().labels;
        template_labels.is_none_or(|all| all.iter().all(|(k, v)| labels.get(k).map(String::as_str) == v.as_str()))
    };
    let available = |pod: &&Replica<'_>| pod.is_available(set.spec.min_ready_seconds, now);
    status.insert("replicas".into(), json!(active.len()));
    status.insert("fullyLabeledReplicas".into(), json!(active.iter().filter(labelled).count()));
    status.insert("readyReplicas".into(), json!(active.iter().filter(|pod| pod.facts.ready).count()));
    status.insert("availableReplicas".into(), json!(active.iter().filter(available).count()));
    if set.kind.counts_terminating {
        let leaving = set.pods.iter().filter(|pod| pod.is_terminating()).count();
        status.insert("terminatingReplicas".into(), json!(leaving));
    }
    status.insert("observedGeneration".into(), json!(set.entry.meta().generation));
}
