//! Measures scheduling decisions per second, without the API server: the last part of `cargo xtask bench scheduler`.
//!
//! The cluster has 5,000 nodes in ten zones, with 30 pods on each. Pods are scheduled in batches, as on the leader.

// A benchmark reads the clock and prints its results.
#![allow(clippy::disallowed_methods, clippy::print_stdout, clippy::unwrap_used)]

use std::time::Instant;

use serde_json::{Value, json};
use xebec_model::Object;
use xebec_scheduler::{Candidate, Decision, Snapshot};

/// The same allocator as the masters use, because the memory layout of nodes affects ranking speed.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

const NODES: usize = 5000;
const PODS_PER_NODE: usize = 30;
const WORKLOADS: usize = 500;
const MEASURED: usize = 5000;
const BATCH: usize = 128;
/// The required pods per second, for every pod shape.
const REQUIRED_RATE: f64 = 10_000.0;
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

/// The existing nodes and pods, built once for all pod shapes.
struct BaseCluster {
    nodes: Vec<Object>,
    pods: Vec<Object>,
}

impl BaseCluster {
    fn build() -> BaseCluster {
        let placed = |number: usize| {
            let spec = json!({"nodeName": format!("node-{:04}", number % NODES)});
            pod(&format!("old-{number}"), &format!("old-{}", number / PODS_PER_NODE % WORKLOADS), &spec)
        };
        BaseCluster { nodes: (0..NODES).map(node).collect(), pods: (0..NODES * PODS_PER_NODE).map(placed).collect() }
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

/// Builds a workload's pod spec, given the label selector for its own pods.
type SpecBuilder = fn(Value) -> Value;

/// Returns the pods scheduled per second. The workloads use `specs` in rotation.
fn measure(base: &BaseCluster, shape: &str, workloads: usize, specs: &[SpecBuilder]) -> f64 {
    let mut snapshot = base.snapshot();
    let pod = |number: usize| {
        let workload = number % workloads;
        let app = format!("new-{workload}");
        let spec = specs[workload % specs.len()](json!({"matchLabels": {"app": app}}));
        pod(&format!("new-{number}"), &app, &spec)
    };
    let pods: Vec<Object> = (0..MEASURED).map(pod).collect();
    let candidates: Vec<Candidate<'_>> = pods.iter().map(|pod| Candidate::new(pod).unwrap()).collect();
    let start = Instant::now();
    let decisions: Vec<Decision> = candidates.chunks(BATCH).flat_map(|batch| snapshot.schedule(batch)).collect();
    let rate = MEASURED as f64 / start.elapsed().as_secs_f64();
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

fn affinity(selector: Value) -> Value {
    json!({"affinity": {"podAffinity": required(ZONE, &selector)}})
}

fn anti_affinity(selector: Value) -> Value {
    json!({"affinity": {"podAntiAffinity": required(HOST, &selector)}})
}

fn required(key: &str, selector: &Value) -> Value {
    json!({"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": key, "labelSelector": selector}]})
}

fn spread(selector: Value) -> Value {
    let spread_over = |key: &str| json!({"maxSkew": 1, "topologyKey": key, "whenUnsatisfiable": "DoNotSchedule", "labelSelector": selector});
    json!({"topologySpreadConstraints": [spread_over(ZONE), spread_over(HOST)]})
}

/// Requests slightly more CPU than any node has free, so that a pod must be preempted.
fn preempting(_: Value) -> Value {
    json!({"priority": 1000, "containers": containers("29100m")})
}

fn main() {
    println!("{NODES} nodes, {} pods on them", NODES * PODS_PER_NODE);
    let base = BaseCluster::build();
    let rates = [
        measure(&base, "basic", 1, &[basic]),
        measure(&base, "basic, 50 workloads", 50, &[basic]),
        measure(&base, "node affinity", 1, &[node_affinity]),
        measure(&base, "spread over zones and hosts", 1, &[spread]),
        measure(&base, "required affinity, zone", 1, &[affinity]),
        measure(&base, "required anti-affinity, host", 1, &[anti_affinity]),
        measure(&base, "preemption", 1, &[preempting]),
        measure(&base, "mixed, 50 workloads", 50, &[basic, node_affinity, spread, affinity, anti_affinity]),
    ];
    let slowest = rates.into_iter().fold(f64::INFINITY, f64::min);
    let mark = if slowest >= REQUIRED_RATE { '✓' } else { '✗' };
    println!("the slowest: {slowest:.0} pods/s (≥ {REQUIRED_RATE:.0} {mark})");
}
