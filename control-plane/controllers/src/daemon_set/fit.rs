//! Which nodes run a DaemonSet's pod: those that the scheduler would put it on if they were empty.

use k8s_openapi::api::core::v1::{Pod, Taint};
use serde_json::{Value, json};
use xebec_api::fit::{Demand, Requirement, RequirementOperator};
use xebec_api::node::{NOT_READY, UNREACHABLE};
use xebec_api::pod::decode_spec;

use crate::world::{Entry, Transition};

/// What a node is to a DaemonSet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fit {
    /// It should run a pod.
    Runs,
    /// A pod that is there may stay, but none is made.
    Keeps,
    /// No pod belongs there.
    Refuses,
    /// There is no such node.
    Gone,
}

/// Taints that daemons accept whatever they say themselves, since they are there to look after the node: key and effect.
const ACCEPTED: [(&str, &str); 6] = [
    (NOT_READY, "NoExecute"),
    (UNREACHABLE, "NoExecute"),
    ("node.kubernetes.io/disk-pressure", "NoSchedule"),
    ("node.kubernetes.io/memory-pressure", "NoSchedule"),
    ("node.kubernetes.io/pid-pressure", "NoSchedule"),
    ("node.kubernetes.io/unschedulable", "NoSchedule"),
];
/// Accepted by those that do without the pods' network, and perhaps are it.
const NO_NETWORK: (&str, &str) = ("node.kubernetes.io/network-unavailable", "NoSchedule");

/// Adds the tolerations of daemons to those of a pod's spec.
pub fn tolerate(spec: &mut Value) {
    let network = (spec["hostNetwork"] == true).then_some(NO_NETWORK);
    let mut tolerations = spec["tolerations"].as_array().cloned().unwrap_or_default();
    for (key, effect) in ACCEPTED.into_iter().chain(network) {
        let toleration = json!({"key": key, "operator": "Exists", "effect": effect});
        if !tolerations.contains(&toleration) {
            tolerations.push(toleration);
        }
    }
    spec["tolerations"] = json!(tolerations);
}

/// What the pods of a DaemonSet, whose template has this spec, ask of their nodes.
pub(crate) fn demand_of(mut spec: Value) -> Option<Demand> {
    tolerate(&mut spec);
    let spec = decode_spec(&spec).ok()?;
    Some(Demand::from_pod(&Pod { spec: Some(spec), ..Pod::default() }))
}

/// The same of a DaemonSet that is there.
pub(crate) fn demand_of_set(set: &Entry) -> Option<Demand> {
    demand_of(set.object.to_value().pointer_mut("/spec/template/spec")?.take())
}

/// Whether the node should run a pod that asks for this.
pub(crate) fn runs_on(demand: &Demand, node: &Entry) -> bool {
    of(demand, node) == Fit::Runs
}

/// A taint that only keeps new pods away leaves those that are there.
pub(crate) fn of(demand: &Demand, node: &Entry) -> Fit {
    let name = &*node.reference.name;
    let is_meant = demand.node_name.as_deref().is_none_or(|only| only == name);
    let repels = |effect: &str| {
        let mut taints = taints(node).iter().filter(|taint| taint.effect == effect);
        taints.any(|taint| !demand.tolerates(&taint.key, taint.value.as_deref().unwrap_or_default(), effect))
    };
    if !is_meant || !demand.selects(&node.meta().labels, name) || repels("NoExecute") {
        Fit::Refuses
    } else if repels("NoSchedule") {
        Fit::Keeps
    } else {
        Fit::Runs
    }
}

/// Whether a change of a node can make it fit or not. Most only say how it is.
pub(crate) fn may_differ(change: &Transition<'_>) -> bool {
    let (Some(before), Some(after)) = (change.before, change.after) else { return true };
    before.meta().labels != after.meta().labels || taints(before) != taints(after)
}

/// The node that a pod is bound to, or made for. One that is for none is nobody's daemon.
pub(crate) fn node_of(pod: &Entry) -> Option<&str> {
    let pod = pod.facts.pod()?;
    let terms = pod.demand.affinity.iter().flatten();
    let is_name = |field: &&Requirement| field.key == "metadata.name" && field.operator == RequirementOperator::In;
    let mut names = terms.flat_map(|term| &term.fields).filter(is_name).flat_map(|field| &field.values);
    pod.node.as_deref().or_else(|| names.next().map(String::as_str))
}

fn taints(node: &Entry) -> &[Taint] {
    node.facts.node().map(|facts| facts.taints.as_slice()).unwrap_or_default()
}
