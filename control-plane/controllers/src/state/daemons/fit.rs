//! Decides which nodes run a DaemonSet's pod: those that the scheduler would accept if they were empty.

use k8s_openapi::api::core::v1::{Pod, Taint};
use serde_json::{Value, json};
use xebec_model::fit::{NOT_READY, PodRequirements, Requirement, RequirementOperator, UNREACHABLE};
use xebec_model::pod::decode_spec;

use crate::state::{Entry, Transition};

/// Whether a node is eligible for a DaemonSet's pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum NodeFit {
    /// The node should run a pod.
    ShouldRun,
    /// An existing pod may keep running, but no new pod is created.
    KeepExisting,
    /// The node must not run a pod.
    MustNotRun,
    /// The node does not exist.
    NodeMissing,
}

/// Taints (key and effect) that every daemon pod tolerates regardless of its template, because daemons maintain the
/// node.
const TOLERATED_TAINTS: [(&str, &str); 6] = [
    (NOT_READY, "NoExecute"),
    (UNREACHABLE, "NoExecute"),
    ("node.kubernetes.io/disk-pressure", "NoSchedule"),
    ("node.kubernetes.io/memory-pressure", "NoSchedule"),
    ("node.kubernetes.io/pid-pressure", "NoSchedule"),
    ("node.kubernetes.io/unschedulable", "NoSchedule"),
];
/// Tolerated by host-network pods, which do not need the pod network and may be what provides it.
const NETWORK_UNAVAILABLE_TAINT: (&str, &str) = ("node.kubernetes.io/network-unavailable", "NoSchedule");

/// Adds the default daemon tolerations to a pod spec.
pub fn add_daemon_tolerations(spec: &mut Value) {
    let network = (spec["hostNetwork"] == true).then_some(NETWORK_UNAVAILABLE_TAINT);
    let mut tolerations = spec["tolerations"].as_array().cloned().unwrap_or_default();
    for (key, effect) in TOLERATED_TAINTS.into_iter().chain(network) {
        let toleration = json!({"key": key, "operator": "Exists", "effect": effect});
        if !tolerations.contains(&toleration) {
            tolerations.push(toleration);
        }
    }
    spec["tolerations"] = json!(tolerations);
}

/// Returns the scheduling requirements of daemon pods with this pod spec.
pub(crate) fn demand_of(mut spec: Value) -> Option<PodRequirements> {
    add_daemon_tolerations(&mut spec);
    let spec = decode_spec(&spec).ok()?;
    Some(PodRequirements::from_pod(&Pod { spec: Some(spec), ..Pod::default() }))
}

/// Returns the scheduling requirements of an existing DaemonSet's pods.
pub(crate) fn demand_of_set(set: &Entry) -> Option<PodRequirements> {
    demand_of(set.object.to_value().pointer_mut("/spec/template/spec")?.take())
}

/// Whether the node should run a pod with these requirements.
pub(crate) fn runs_on(demand: &PodRequirements, node: &Entry) -> bool {
    evaluate(demand, node) == NodeFit::ShouldRun
}

/// Evaluates a node. An untolerated `NoSchedule` taint blocks new pods but leaves existing ones running.
pub(crate) fn evaluate(demand: &PodRequirements, node: &Entry) -> NodeFit {
    let name = &*node.reference.name;
    let name_matches = demand.node_name.as_deref().is_none_or(|only| only == name);
    let has_untolerated_taint = |effect: &str| {
        let mut taints = taints(node).iter().filter(|taint| taint.effect == effect);
        taints.any(|taint| !demand.tolerates(&taint.key, taint.value.as_deref().unwrap_or_default(), effect))
    };
    if !name_matches || !demand.selects(&node.meta().labels, name) || has_untolerated_taint("NoExecute") {
        NodeFit::MustNotRun
    } else if has_untolerated_taint("NoSchedule") {
        NodeFit::KeepExisting
    } else {
        NodeFit::ShouldRun
    }
}

/// Whether a node change can affect its eligibility. Most changes are only status updates.
pub(crate) fn may_affect_fit(change: &Transition<'_>) -> bool {
    let (Some(before), Some(after)) = (change.before, change.after) else { return true };
    before.meta().labels != after.meta().labels || taints(before) != taints(after)
}

/// Returns the node that a pod is bound to or pinned to by its affinity. A pod with neither is not a daemon pod.
pub(crate) fn node_of(pod: &Entry) -> Option<&str> {
    let pod = pod.facts.pod()?;
    let terms = pod.demand.affinity.iter().flatten();
    let is_name = |field: &&Requirement| field.key == "metadata.name" && field.operator == RequirementOperator::In;
    let mut names = terms.flat_map(|term| &term.fields).filter(is_name).flat_map(|field| &field.values);
    pod.node.as_deref().or_else(|| names.next().map(String::as_str))
}

fn taints(node: &Entry) -> &[Taint] {
    node.facts.node().map(|info| info.taints.as_slice()).unwrap_or_default()
}
