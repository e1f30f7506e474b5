//! How many pods a second the scheduler decides, without an API around it: the last part of `cargo xtask bench scheduler`.
//!
//! 5,000 nodes in ten zones, with 30 pods on each. Pods come in batches, as the leader hands them out.

// It measures, and speaks to people.
#![allow(clippy::disallowed_methods, clippy::print_stdout, clippy::unwrap_used)]

use std::time::Instant;

use serde_json::{Value, json};
use xebec_api::Object;
use xebec_scheduler::{Candidate, Decision, Snapshot};

/// That of masters: where nodes lie in memory decides how quickly they are ranked.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

const NODES: usize = 5000;
const PODS_A_NODE: usize = 30;
const WORKLOADS: usize = 500;
const MEASURED: usize = 5000;
const BATCH: usize = 128;
/// Pods a second, whatever they ask for.
const REQUIRED: f64 = 10_000.0;
const HOST: &str = "kubernetes.io/hostname";
const ZONE: &str = "topology.kubernetes.io/zone";

fn node(number: usize) -> Object {
    let name = format!("node-{number:04}");
    Object::from_value(json!({
        "apiVersion": "v1", "kind": "Node",
        "metadata": {"name": name, "labels": {
            HOST: name, ZONE: format!("zone-{}", number % 10), "disk": if (number / 10).is_multiple_of(2) { "ssd" } else { "hdd" },
        }},
        "status": {
            "allocatable": {"cpu": "32", "memory": "128Gi", "pods": "110"},
            "conditions": [{"type": "Ready", "status": "True"}],
        },
    }))
    .unwrap()
}

fn pod(name: &str, app: &str, spec: &Value) -> Object {
    let mut pod = json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": name, "namespace": "default", "uid": name, "labels": {"app": app}}, "spec": spec,
    });
    if pod["spec"]["containers"].is_null() {
        pod["spec"]["containers"] = containers("100m");
    }
    Object::from_value(pod).unwrap()
}

fn containers(cpu: &str) -> Value {
    json!([{"name": "main", "resources": {"requests": {"cpu": cpu, "memory": "100Mi"}}}])
}

/// What is there already, made once for all shapes.
struct Present {
    nodes: Vec<Object>,
    pods: Vec<Object>,
}

impl Present {
    fn make() -> Present {
        let placed = |number: usize| {
            let spec = json!({"nodeName": format!("node-{:04}", number % NODES)});
            pod(&format!("old-{number}"), &format!("old-{}", number / PODS_A_NODE % WORKLOADS), &spec)
        };
        Present { nodes: (0..NODES).map(node).collect(), pods: (0..NODES * PODS_A_NODE).map(placed).collect() }
    }

    fn snapshot(&self) -> Snapshot {
        let mut snapshot = Snapshot::new();
        for node in &self.nodes {
            snapshot.apply_node(&node.meta().name, &node.meta().labels, node.node().unwrap());
        }
        for pod in &self.pods {
            snapshot.apply_pod(pod.meta(), pod.pod().unwrap());
        }
        snapshot
    }
}

/// What the pods of a workload ask for, told how to select them.
type Spec = fn(Value) -> Value;

/// Gives the pods a second. Each workload has the next of `specs`.
fn measure(present: &Present, shape: &str, workloads: usize, specs: &[Spec]) -> f64 {
    let mut snapshot = present.snapshot();
    let pod = |number: usize| {
        let workload = number % workloads;
        let app = format!("new-{workload}");
        let spec = specs[workload % specs.len()](json!({"matchLabels": {"app": app}}));
        pod(&format!("new-{number}"), &app, &spec)
    };
    let pods: Vec<Object> = (0..MEASURED).map(pod).collect();
    let candidates: Vec<Candidate<'_>> = pods.iter().map(|pod| Candidate::new(pod).unwrap()).collect();
    let begin = Instant::now();
    let decisions: Vec<Decision> = candidates.chunks(BATCH).flat_map(|batch| snapshot.schedule(batch)).collect();
    let rate = MEASURED as f64 / begin.elapsed().as_secs_f64();
    let has_node = |decision: &&Decision| matches!(decision, Decision::Bind { .. } | Decision::Preempt { .. });
    let placed = decisions.iter().filter(has_node).count();
    println!("{shape:<28} {rate:>9.0} pods/s   {placed} of {MEASURED} placed");
    rate
}

fn basic(_: Value) -> Value {
    json!({})
}

fn node_affinity(_: Value) -> Value {
    let terms = json!([{"matchExpressions": [{"key": "disk", "operator": "In", "values": ["ssd"]}]}]);
    let required = json!({"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms}});
    json!({"affinity": {"nodeAffinity": required}})
}

fn affinity(own: Value) -> Value {
    json!({"affinity": {"podAffinity": required(ZONE, &own)}})
}

fn anti_affinity(own: Value) -> Value {
    json!({"affinity": {"podAntiAffinity": required(HOST, &own)}})
}

fn required(key: &str, own: &Value) -> Value {
    json!({"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": key, "labelSelector": own}]})
}

fn spread(own: Value) -> Value {
    let over = |key: &str| json!({"maxSkew": 1, "topologyKey": key, "whenUnsatisfiable": "DoNotSchedule", "labelSelector": own});
    json!({"topologySpreadConstraints": [over(ZONE), over(HOST)]})
}

/// A little more than is free on any node, so that a pod must go.
fn preempting(_: Value) -> Value {
    json!({"priority": 1000, "containers": containers("29100m")})
}

fn main() {
    println!("{NODES} nodes, {} pods on them", NODES * PODS_A_NODE);
    let present = Present::make();
    let rates = [
        measure(&present, "basic", 1, &[basic]),
        measure(&present, "basic, 50 workloads", 50, &[basic]),
        measure(&present, "node affinity", 1, &[node_affinity]),
        measure(&present, "spread over zones and hosts", 1, &[spread]),
        measure(&present, "required affinity, zone", 1, &[affinity]),
        measure(&present, "required anti-affinity, host", 1, &[anti_affinity]),
        measure(&present, "preemption", 1, &[preempting]),
        measure(&present, "mixed, 50 workloads", 50, &[basic, node_affinity, spread, affinity, anti_affinity]),
    ];
    let slowest = rates.into_iter().fold(f64::INFINITY, f64::min);
    let mark = if slowest >= REQUIRED { '✓' } else { '✗' };
    println!("the slowest: {slowest:.0} pods/s (≥ {REQUIRED:.0} {mark})");
}
