//! A DaemonSet's pod for one node: made, and deleted.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::COMPONENT;
use super::node::failures;
use super::set::Set;
use crate::action::{Action, EventType, ObjectEvent};
use crate::names::child_for;
use crate::resource::Resource;
use crate::workload::pod::Replica;
use crate::workload::revisions::OF_POD;
use crate::workload::template;
use crate::world::{DaemonNode, Phase};

/// How many pods of the set failed on the node before this one, without one in between that lived.
const FAILURES: &str = "daemonset.xebec.dev/failures";
/// How often the template has changed, for clients of the kind's first versions: on the set, and on its pods.
const GENERATION: [&str; 2] = ["deprecated.daemonset.template.generation", "pod-template-generation"];

/// Something to do on a node.
pub(super) enum Step<'a> {
    Create(DaemonNode<'a>),
    Delete(DaemonNode<'a>, Replica<'a>),
}

/// The actions for these steps.
pub(super) fn carry_out(set: &Set<'_>, steps: Vec<Step<'_>>) -> Vec<Action> {
    let mut names = BTreeSet::new();
    let action = |step: Step<'_>| match step {
        Step::Create(node) => create(set, node, &mut names),
        Step::Delete(node, pod) => Some(delete(set, node, pod)),
    };
    steps.into_iter().filter_map(action).collect()
}

pub(super) fn failures_before(pod: Replica<'_>) -> u32 {
    pod.entry.meta().annotations.get(FAILURES).and_then(|count| count.parse().ok()).unwrap_or(0)
}

fn create(set: &Set<'_>, node: DaemonNode<'_>, names: &mut BTreeSet<String>) -> Option<Action> {
    let (owner, uid) = (&set.entry.reference, &set.entry.meta().uid);
    let is_taken = |name: &str| names.contains(name) || set.world.knows_pod(owner, name);
    let hash = set.revisions.latest()?.hash();
    // Who keeps logs by name does not mix the pod with one that it replaces.
    let purpose = format!("{}/{hash}/{}", node.name, failures(set, node));
    let name = child_for(&owner.name, uid, &purpose, &is_taken);
    let object = pod(set, node, &name, hash);
    let create = Action::Create { resource: Resource::PODS, namespace: owner.namespace.to_string(), object };
    let event = set.entry.event(COMPONENT, EventType::Normal, "SuccessfulCreate", format!("Created pod: {name}"));
    names.insert(name);
    Some(create.followed_by(event))
}

fn pod(set: &Set<'_>, node: DaemonNode<'_>, name: &str, hash: &str) -> Value {
    let mut pod = template::pod(&set.template, set.entry, name);
    let labels = &mut pod["metadata"]["labels"];
    labels[OF_POD] = json!(hash);
    if let Some(generation) = set.entry.meta().annotations.get(GENERATION[0]) {
        labels[GENERATION[1]] = json!(generation);
    }
    let failures = failures(set, node);
    if failures > 0 {
        pod["metadata"]["annotations"][FAILURES] = json!(failures.to_string());
    }
    bind(&mut pod["spec"], node.name);
    pod
}

/// Has the scheduler put the pod on this node or on none. What else the template asks of nodes this one has already shown to have.
fn bind(spec: &mut Value, node: &str) {
    let name = json!({"key": "metadata.name", "operator": "In", "values": [node]});
    spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] =
        json!({"nodeSelectorTerms": [{"matchFields": [name]}]});
}

fn delete(set: &Set<'_>, node: DaemonNode<'_>, pod: Replica<'_>) -> Action {
    let delete = Action::Delete { target: pod.entry.exactly(), grace_seconds: None, propagation: None };
    delete.followed_by(deleted(set, node, pod))
}

fn deleted(set: &Set<'_>, node: DaemonNode<'_>, pod: Replica<'_>) -> ObjectEvent {
    let name = &pod.entry.reference.name;
    let event = |reason, message: String| set.entry.event(COMPONENT, EventType::Normal, reason, message);
    let ended = |word: &str| {
        format!("Found {word} daemon pod {}/{name} on node {}, deleted it", pod.entry.reference.namespace, node.name)
    };
    match pod.facts.phase {
        Phase::Failed => ObjectEvent { kind: EventType::Warning, ..event("FailedDaemonPod", ended("failed")) },
        Phase::Succeeded => event("SucceededDaemonPod", ended("succeeded")),
        _ => event("SuccessfulDelete", format!("Deleted pod: {name}")),
    }
}
