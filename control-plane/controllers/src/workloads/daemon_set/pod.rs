//! Builds the actions that create and delete a DaemonSet's pod on a node.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::COMPONENT;
use super::node::consecutive_failures;
use super::set::DaemonSetContext;
use crate::action::{Action, EventType, ObjectEvent};
use crate::names::child_for;
use crate::resource::Resource;
use crate::state::replica::{REVISION_HASH_LABEL, Replica};
use crate::state::{DaemonNode, Phase};
use crate::workloads::template;

/// Annotation: the number of consecutive pod failures on the node before this pod.
const FAILURES_ANNOTATION: &str = "daemonset.xebec.dev/failures";
/// The template generation, for clients of early DaemonSet API versions: the DaemonSet's annotation and the pod's
/// label.
const TEMPLATE_GENERATION_KEYS: [&str; 2] = ["deprecated.daemonset.template.generation", "pod-template-generation"];

/// A pod creation or deletion on one node.
pub(super) enum PodStep<'a> {
    Create(DaemonNode<'a>),
    Delete(DaemonNode<'a>, Replica<'a>),
}

/// Converts steps to actions.
pub(super) fn to_actions(set: &DaemonSetContext<'_>, steps: Vec<PodStep<'_>>) -> Vec<Action> {
    let mut names = BTreeSet::new();
    let action = |step: PodStep<'_>| match step {
        PodStep::Create(node) => create(set, node, &mut names),
        PodStep::Delete(node, pod) => Some(delete(set, node, pod)),
    };
    steps.into_iter().filter_map(action).collect()
}

pub(super) fn failures_before(pod: Replica<'_>) -> u32 {
    pod.entry.meta().annotations.get(FAILURES_ANNOTATION).and_then(|count| count.parse().ok()).unwrap_or(0)
}

fn create(set: &DaemonSetContext<'_>, node: DaemonNode<'_>, names: &mut BTreeSet<String>) -> Option<Action> {
    let (owner, uid) = (&set.entry.reference, &set.entry.meta().uid);
    let is_taken = |name: &str| names.contains(name) || set.state.is_pod_name_used(owner, name);
    let hash = set.revisions.latest()?.hash();
    // A replacement gets a different name, so that log collectors keyed by pod name do not confuse it with its
    // predecessor.
    let name_seed = format!("{}/{hash}/{}", node.name, consecutive_failures(set, node));
    let name = child_for(&owner.name, uid, &name_seed, &is_taken);
    let object = pod(set, node, &name, hash);
    let create = Action::Create { resource: Resource::PODS, namespace: owner.namespace.to_string(), object };
    let event = set.entry.event(COMPONENT, EventType::Normal, "SuccessfulCreate", format!("Created pod: {name}"));
    names.insert(name);
    Some(create.with_event(event))
}

fn pod(set: &DaemonSetContext<'_>, node: DaemonNode<'_>, name: &str, hash: &str) -> Value {
    let mut pod = template::pod(&set.template, set.entry, name);
    let labels = &mut pod["metadata"]["labels"];
    labels[REVISION_HASH_LABEL] = json!(hash);
    if let Some(generation) = set.entry.meta().annotations.get(TEMPLATE_GENERATION_KEYS[0]) {
        labels[TEMPLATE_GENERATION_KEYS[1]] = json!(generation);
    }
    let failures = consecutive_failures(set, node);
    if failures > 0 {
        pod["metadata"]["annotations"][FAILURES_ANNOTATION] = json!(failures.to_string());
    }
    pin_to_node(&mut pod["spec"], node.name);
    pod
}

/// Pins the pod to this node. Replaces the template's required node affinity, which the node is already known to
/// satisfy.
fn pin_to_node(spec: &mut Value, node: &str) {
    let name = json!({"key": "metadata.name", "operator": "In", "values": [node]});
    spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] =
        json!({"nodeSelectorTerms": [{"matchFields": [name]}]});
}

fn delete(set: &DaemonSetContext<'_>, node: DaemonNode<'_>, pod: Replica<'_>) -> Action {
    let delete = Action::Delete { target: pod.entry.exact_target(), grace_seconds: None, propagation: None };
    delete.with_event(deleted_event(set, node, pod))
}

fn deleted_event(set: &DaemonSetContext<'_>, node: DaemonNode<'_>, pod: Replica<'_>) -> ObjectEvent {
    let name = &pod.entry.reference.name;
    let event = |reason, message: String| set.entry.event(COMPONENT, EventType::Normal, reason, message);
    let terminated_message = |phase: &str| {
        format!("Found {phase} daemon pod {}/{name} on node {}, deleted it", pod.entry.reference.namespace, node.name)
    };
    match pod.info.phase {
        Phase::Failed => {
            ObjectEvent { kind: EventType::Warning, ..event("FailedDaemonPod", terminated_message("failed")) }
        }
        Phase::Succeeded => event("SucceededDaemonPod", terminated_message("succeeded")),
        _ => event("SuccessfulDelete", format!("Deleted pod: {name}")),
    }
}
