//! Builders and helpers for small test clusters.

use serde_json::{Value, json};
use xebec_model::Object;
use xebec_scheduler::{Candidate, Decision, Snapshot};

/// Merges `overlay` into `value` recursively.
pub(crate) fn merge(value: &mut Value, overlay: Value) {
    match overlay {
        Value::Object(overlay) if value.is_object() => {
            overlay.into_iter().for_each(|(key, overlay)| merge(&mut value[key], overlay))
        }
        overlay => *value = overlay,
    }
}

/// Returns a ready node with 4 cores and room for 110 pods.
pub(crate) fn node(name: &str, labels: Value, overrides: Value) -> Object {
    let mut node = json!({
        "apiVersion": "v1", "kind": "Node",
        "metadata": {"name": name, "labels": {"kubernetes.io/hostname": name}},
        "status": {
            "allocatable": {"cpu": "4", "memory": "8Gi", "pods": "110"},
            "conditions": [{"type": "Ready", "status": "True"}],
        },
    });
    merge(&mut node["metadata"]["labels"], labels);
    merge(&mut node, overrides);
    Object::from_value(node).unwrap()
}

/// Returns a pod with the label `app`, bound to the node `on` unless that is empty. Its UID is its name.
pub(crate) fn pod(name: &str, app: &str, on: &str, spec: Value) -> Object {
    let mut pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": name, "namespace": "shop", "uid": name, "labels": {"app": app}},
        "spec": {"containers": [{"name": "main"}]},
    });
    if !on.is_empty() {
        pod["spec"]["nodeName"] = json!(on);
    }
    merge(&mut pod["spec"], spec);
    Object::from_value(pod).unwrap()
}

/// Returns a copy of an object with `overrides` merged into it.
pub(crate) fn with(object: &Object, overrides: Value) -> Object {
    let mut value = object.to_value();
    merge(&mut value, overrides);
    Object::from_value(value).unwrap()
}

pub(crate) fn snapshot(nodes: &[Object], pods: &[Object]) -> Snapshot {
    let mut snapshot = Snapshot::new();
    for node in nodes {
        snapshot.apply_node(&node.meta().name, &node.meta().labels, node.node().unwrap());
    }
    for pod in pods {
        snapshot.apply_pod(pod.meta(), pod.pod().unwrap());
    }
    snapshot
}

pub(crate) fn schedule(snapshot: &mut Snapshot, pod: &Object) -> Decision {
    snapshot.schedule(&[Candidate::new(pod).unwrap()]).remove(0)
}

/// Returns the node that a pod was bound to.
pub(crate) fn bound(decision: &Decision) -> String {
    if let Decision::Bind { node } = decision {
        node.to_string()
    } else {
        panic!("the pod was not bound: {decision:?}")
    }
}

/// Returns the failure message of a pod that fits no node; empty otherwise.
pub(crate) fn failure_message(decision: &Decision) -> String {
    match decision {
        Decision::Unfit { why, .. } | Decision::Preempt { why, .. } => why.to_string(),
        Decision::Bind { .. } | Decision::Wait => String::new(),
    }
}

/// Returns the nodes that would accept a pod, trying each separately.
pub(crate) fn feasible_nodes(nodes: &[Object], pods: &[Object], pod: &Object) -> Vec<String> {
    let names = nodes.iter().map(|node| node.meta().name.clone());
    let accepts = |name: &String| {
        let pinned = with(pod, json!({"spec": {"nodeName": name}}));
        matches!(schedule(&mut snapshot(nodes, pods), &pinned), Decision::Bind { .. })
    };
    names.filter(accepts).collect()
}
