//! Golden tests for pod placement. Each file in `testdata` describes a cluster, the pods to schedule, and the results.
//!
//! Each line is a node, a pod or a change:
//!
//! ```text
//! node n1 cpu=2 memory=4Gi pods=10 zone=a taint=dedicated:shop:NoSchedule not-ready cordoned
//! pod web cpu=500m app=web select=zone:a tolerate=dedicated port=80 on=n1 times=3
//! gone web-1
//! ```
//!
//! The result follows each pod. `UPDATE_EXPECT=1` regenerates the results.

// Tests may panic on unexpected errors, and read their test data from disk.
#![allow(clippy::unwrap_used, clippy::disallowed_methods)]

use std::collections::BTreeMap;
use std::fmt::Write;

use expect_test::expect_file;
use serde_json::{Value, json};
use xebec_model::Object;
use xebec_scheduler::{Candidate, Decision, Snapshot};

fn check(name: &str) {
    let path = format!("{}/tests/testdata/{name}.txt", env!("CARGO_MANIFEST_DIR"));
    let script = std::fs::read_to_string(&path).unwrap();
    expect_file![path].assert_eq(&run_script(&script));
}

fn run_script(script: &str) -> String {
    let mut snapshot = Snapshot::new();
    let mut out = String::new();
    for line in script.lines().filter(|line| !line.starts_with("  ")) {
        writeln!(out, "{line}").unwrap();
        let mut words = line.split_whitespace();
        let (verb, name) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        let rest: Vec<&str> = words.collect();
        match verb {
            "node" => {
                apply_node(&mut snapshot, name, &node(name, &rest));
            }
            "gone" => {
                snapshot.remove_pod(name);
            }
            "pod" => schedule_pods(&mut snapshot, name, &rest, &mut out),
            _ => {}
        }
    }
    out
}

/// Returns the pod as an object with this name, which is also its UID.
fn stored(name: &str, pod: &Value) -> Object {
    let mut pod = pod.clone();
    (pod["apiVersion"], pod["kind"]) = (json!("v1"), json!("Pod"));
    (pod["metadata"]["name"], pod["metadata"]["uid"]) = (json!(name), json!(name));
    Object::from_value(pod).unwrap()
}

fn schedule_pods(snapshot: &mut Snapshot, name: &str, words: &[&str], out: &mut String) {
    let times: usize = words.iter().find_map(|word| word.strip_prefix("times=")).map_or(1, |n| n.parse().unwrap());
    let names: Vec<String> =
        (1..=times).map(|n| if times == 1 { name.to_owned() } else { format!("{name}-{n}") }).collect();
    let pod = pod(name, words);
    let waiting: Vec<Object> = names.iter().map(|name| stored(name, &pod)).collect();
    let batch: Vec<Candidate<'_>> = waiting.iter().map(|pod| Candidate::new(pod).unwrap()).collect();
    for (name, decision) in names.iter().zip(snapshot.schedule(&batch)) {
        match decision {
            Decision::Bind { node } => writeln!(out, "  {name} -> {node}").unwrap(),
            Decision::Unfit { why: unfit, .. } => {
                // Preemption messages have their own tests.
                let unfit = unfit.to_string();
                writeln!(out, "  {name}: {}", unfit.split(" preemption:").next().unwrap()).unwrap();
            }
            other => panic!("all pods have the same priority, so none can preempt: {other:?}"),
        }
    }
}

fn apply_node(snapshot: &mut Snapshot, name: &str, node: &Object) {
    snapshot.apply_node(name, &node.meta().labels, node.node().unwrap());
}

fn apply_pod(snapshot: &mut Snapshot, name: &str, pod: &Value) {
    let pod = stored(name, pod);
    snapshot.apply_pod(pod.meta(), pod.pod().unwrap());
}

fn node(name: &str, words: &[&str]) -> Object {
    let mut allocatable = json!({"cpu": "2", "memory": "4Gi", "pods": "10"});
    let mut labels = BTreeMap::new();
    let (mut taints, mut ready, mut cordoned) = (Vec::new(), "True", false);
    for word in words {
        match word.split_once('=') {
            None if *word == "not-ready" => ready = "False",
            None => cordoned = *word == "cordoned",
            Some(("taint", taint)) => {
                let parts: Vec<&str> = taint.split(':').collect();
                taints.push(json!({"key": parts[0], "value": parts[1], "effect": parts[2]}));
            }
            Some((key @ ("cpu" | "memory" | "pods" | "ephemeral-storage" | "gpu"), amount)) => {
                allocatable[if key == "gpu" { "example.org/gpu" } else { key }] = json!(amount);
            }
            Some((key, value)) => {
                labels.insert(key, value);
            }
        }
    }
    Object::from_value(json!({
        "apiVersion": "v1", "kind": "Node", "metadata": {"name": name, "labels": labels},
        "spec": {"taints": taints, "unschedulable": cordoned},
        "status": {"allocatable": allocatable, "conditions": [{"type": "Ready", "status": ready}]},
    }))
    .unwrap()
}

fn pod(name: &str, words: &[&str]) -> Value {
    let mut requests = json!({});
    let mut spec = json!({});
    let mut labels = json!({"app": name});
    let mut ports = Vec::new();
    for word in words {
        let (key, value) = word.split_once('=').unwrap();
        match key {
            "times" => {}
            "on" => spec["nodeName"] = json!(value),
            "select" => {
                let (key, value) = value.split_once(':').unwrap();
                spec["nodeSelector"] = json!({key: value});
            }
            "affine" => spec["affinity"] = affinity(value),
            "tolerate" => spec["tolerations"] = json!([{"key": value, "operator": "Exists"}]),
            "port" => ports.push(json!({"containerPort": 80, "hostPort": value.parse::<i32>().unwrap()})),
            "gpu" => requests["example.org/gpu"] = json!(value),
            "cpu" | "memory" | "ephemeral-storage" => requests[key] = json!(value),
            label => labels[label] = json!(value),
        }
    }
    spec["containers"] = json!([{"name": "main", "ports": ports, "resources": {"requests": requests}}]);
    json!({"metadata": {"name": name, "namespace": "default", "labels": labels}, "spec": spec})
}

/// `key:Operator:value,value`
fn affinity(text: &str) -> Value {
    let parts: Vec<&str> = text.split(':').collect();
    let values: Vec<&str> = parts.get(2).map(|values| values.split(',').collect()).unwrap_or_default();
    let requirement = json!({"key": parts[0], "operator": parts[1], "values": values});
    json!({"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {
        "nodeSelectorTerms": [{"matchExpressions": [requirement]}],
    }}})
}

#[test]
fn resource_requests() {
    check("resources");
}

#[test]
fn node_filters() {
    check("rules");
}

#[test]
fn pod_spreading() {
    check("spreading");
}

#[test]
fn node_affinity() {
    check("affinity");
}

#[test]
fn a_bound_pod_counts_once_and_a_finished_one_not_at_all() {
    let mut snapshot = Snapshot::new();
    apply_node(&mut snapshot, "n1", &node("n1", &["pods=1"]));
    let mut bound = pod("a", &["on=n1"]);
    apply_pod(&mut snapshot, "a", &bound);
    apply_pod(&mut snapshot, "a", &bound);
    assert_eq!(snapshot.nodes().next().unwrap().requested.pods, 1);
    bound["status"] = json!({"phase": "Succeeded"});
    apply_pod(&mut snapshot, "a", &bound);
    assert_eq!(snapshot.nodes().next().unwrap().requested.pods, 0);
}

#[test]
fn pod_usage_is_retained_while_its_node_object_is_missing() {
    let mut snapshot = Snapshot::new();
    apply_pod(&mut snapshot, "a", &pod("a", &["on=n1", "cpu=1500m"]));
    assert_eq!(snapshot.nodes().count(), 0);
    apply_node(&mut snapshot, "n1", &node("n1", &[]));
    assert_eq!(snapshot.nodes().next().unwrap().requested.milli_cpu, 1500);
    snapshot.remove_node("n1");
    assert_eq!(snapshot.nodes().count(), 0);
    apply_node(&mut snapshot, "n1", &node("n1", &[]));
    assert_eq!(snapshot.nodes().next().unwrap().requested.milli_cpu, 1500);
}

#[test]
fn a_thousand_nodes_fill_evenly() {
    let mut snapshot = Snapshot::new();
    for n in 0..1000 {
        let name = format!("n{n:04}");
        apply_node(&mut snapshot, &name, &node(&name, &["pods=110", "cpu=16", "memory=64Gi"]));
    }
    let pod = pod("web", &["cpu=100m"]);
    let waiting: Vec<Object> = (0..10_000).map(|n| stored(&n.to_string(), &pod)).collect();
    let batch: Vec<Candidate<'_>> = waiting.iter().map(|pod| Candidate::new(pod).unwrap()).collect();
    let decisions = snapshot.schedule(&batch);
    assert!(decisions.iter().all(|decision| matches!(decision, Decision::Bind { .. })));
    assert!(snapshot.nodes().all(|node| node.requested.pods == 10));
}

/// Replaces six pods that are all on `n2`, two at a time as a rolling update does, and returns how many new ones `n1` gets. Old pods
/// remain terminating until the end.
fn new_pods_on_the_empty_node(zones: [&str; 2], request: &str, new_hash: &str) -> usize {
    let mut snapshot = Snapshot::new();
    for (name, zone) in ["n1", "n2"].into_iter().zip(zones) {
        apply_node(&mut snapshot, name, &node(name, &["pods=110", &format!("topology.kubernetes.io/zone={zone}")]));
    }
    let replica = |hash: &str| {
        let mut replica = pod("web", &[request]);
        replica["metadata"]["labels"]["pod-template-hash"] = json!(hash);
        replica
    };
    let mut old = replica("old");
    old["spec"]["nodeName"] = json!("n2");
    (0..6).for_each(|n| apply_pod(&mut snapshot, &format!("old-{n}"), &old));
    old["metadata"]["deletionTimestamp"] = json!("2030-01-01T00:00:00Z");
    let mut on_n1 = 0;
    for n in 0..6 {
        // An unchanged hash means that the pods were deleted and their ReplicaSet replaces them.
        let terminating = if new_hash == "old" { 0..6 } else { 0..n / 2 * 2 };
        terminating.for_each(|n| apply_pod(&mut snapshot, &format!("old-{n}"), &old));
        let new = stored(&format!("new-{n}"), &replica(new_hash));
        let decisions = snapshot.schedule(&[Candidate::new(&new).unwrap()]);
        on_n1 += usize::from(matches!(&decisions[0], Decision::Bind { node } if &**node == "n1"));
    }
    on_n1
}

#[test]
fn replacements_are_spread_regardless_of_the_pods_that_they_replace() {
    for zones in [["a", "a"], ["a", "b"]] {
        for (request, hash) in [("times=1", "new"), ("cpu=100m", "new"), ("cpu=100m", "old")] {
            assert_eq!(new_pods_on_the_empty_node(zones, request, hash), 3, "{zones:?} {request} {hash}");
        }
    }
}
