//! Simulated rollouts on three nodes: a rollout completes whichever strategy change interrupts it, and never removes
//! more ready pods than its budget allows.

use serde_json::Value;

use super::*;

const NODES: [&str; 3] = ["n1", "n2", "n3"];
/// Pods of this image never become ready.
const BROKEN: &str = "broken";
/// Pods of this image become ready only while no other pod is on their node, as with a host port.
const EXCLUSIVE: &str = "exclusive";

struct Rollout {
    cluster: Cluster,
    workload: ObjectRef,
    strategy_field: &'static str,
}

impl Rollout {
    /// Starts a workload with three ready pods of the image `first`.
    fn start(kind: &str, spec: &Value) -> Self {
        let mut object = with(deployment("web", 3, "first"), json!({"kind": kind, "spec": spec}));
        let strategy_field = if kind == "Deployment" { "strategy" } else { "updateStrategy" };
        object["spec"].as_object_mut().unwrap().remove("strategy");
        let workload = reference(&object);
        let objects = NODES.map(|name| node(name, "True")).into_iter().chain([namespace("default"), object]);
        let mut rollout = Self { cluster: Cluster::of(objects), workload, strategy_field };
        rollout.pass(12);
        assert_eq!(rollout.pods(), ["first ready"; 3]);
        rollout
    }

    fn edit(&mut self, spec: &Value) {
        self.cluster.edit(&self.workload, json!({"spec": spec}));
        self.cluster.settle();
    }

    fn set_image(&mut self, image: &str) {
        self.edit(&json!({"template": {"spec": {"containers": [{"name": "main", "image": image}]}}}));
    }

    /// Replaces the strategy in one write.
    fn set_strategy(&mut self, strategy: &Value) {
        let mut object = self.cluster.get(&self.workload).unwrap().clone();
        object["spec"][self.strategy_field] = strategy.clone();
        self.cluster.put(self.workload.clone(), object);
        self.cluster.settle();
    }

    fn pass(&mut self, seconds: u64) {
        self.cluster.advance_time(seconds, |cluster| {
            for name in NODES {
                cluster.state.record_heartbeat(name, at(cluster.now).uptime);
            }
            let pods: Vec<Value> = cluster.all(Resource::PODS).into_iter().cloned().collect();
            pods.iter().for_each(|pod| advance(cluster, pod));
        });
    }

    /// Returns the image and readiness of each pod that is not being deleted, sorted.
    fn pods(&self) -> Vec<String> {
        let pods = self.cluster.all(Resource::PODS).into_iter().filter(|pod| !is_deleting(pod));
        let describe = |pod: &Value| format!("{} {}", image(pod), if is_ready(pod) { "ready" } else { "unready" });
        let mut pods: Vec<String> = pods.map(describe).collect();
        pods.sort();
        pods
    }
}

fn image(pod: &Value) -> &str {
    pod["spec"]["containers"][0]["image"].as_str().unwrap()
}

fn is_ready(pod: &Value) -> bool {
    pod["status"]["conditions"][0]["status"] == "True"
}

fn is_deleting(pod: &Value) -> bool {
    !pod["metadata"]["deletionTimestamp"].is_null()
}

/// Simulates one step of the scheduler and the node for a pod.
fn advance(cluster: &mut Cluster, pod: &Value) {
    let (name, node) = (reference(pod), &pod["spec"]["nodeName"]);
    if is_deleting(pod) {
        return cluster.remove(&name);
    }
    if node.is_null() {
        let terms = &pod["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
        let node = terms["nodeSelectorTerms"][0]["matchFields"][0]["values"][0].as_str().unwrap_or("n1");
        return cluster.edit(&name, json!({"spec": {"nodeName": node}}));
    }
    let is_alone = cluster.all(Resource::PODS).iter().filter(|other| other["spec"]["nodeName"] == *node).count() == 1;
    if !is_ready(pod) && image(pod) != BROKEN && (image(pod) != EXCLUSIVE || is_alone) {
        let ready = json!({"type": "Ready", "status": "True", "lastTransitionTime": at(cluster.now).rfc3339()});
        cluster.edit(&name, json!({"status": {"phase": "Running", "conditions": [ready]}}));
    }
}

fn rolling(parameters: Value) -> Value {
    with(json!({"type": "RollingUpdate"}), Value::from_iter([("rollingUpdate", parameters)]))
}

fn surging() -> Value {
    rolling(json!({"maxSurge": 1, "maxUnavailable": 0}))
}

fn replacing(at_once: u8) -> Value {
    rolling(json!({"maxSurge": 0, "maxUnavailable": at_once}))
}

fn on_delete() -> Value {
    json!({"type": "OnDelete"})
}

fn parallel() -> Value {
    json!({"podManagementPolicy": "Parallel"})
}

/// Returns the test cases: kind, additional spec fields and strategies.
fn workloads() -> [(&'static str, Value, Vec<Value>); 4] {
    let stateful_set_strategies = || {
        let rolling = [json!({}), json!({"maxUnavailable": 2}), json!({"partition": 2})].map(rolling);
        rolling.into_iter().chain([on_delete()]).collect()
    };
    [
        ("Deployment", json!({}), vec![surging(), replacing(1), replacing(3), json!({"type": "Recreate"})]),
        ("DaemonSet", json!({}), vec![surging(), replacing(1), replacing(3), on_delete()]),
        ("StatefulSet", json!({}), stateful_set_strategies()),
        ("StatefulSet", parallel(), stateful_set_strategies()),
    ]
}

/// Whether a strategy replaces all pods without user action.
fn finishes(strategy: &Value) -> bool {
    *strategy != on_delete() && strategy["rollingUpdate"]["partition"].is_null()
}

fn changes(strategies: &[Value]) -> impl Iterator<Item = (&Value, &Value)> {
    strategies.iter().flat_map(move |from| strategies.iter().filter(move |to| *to != from).map(move |to| (from, to)))
}

#[test]
fn a_rollout_finishes_after_any_change_of_strategy() {
    for (kind, spec, strategies) in workloads() {
        for ((from, to), seconds) in changes(&strategies).flat_map(|change| [(change, 1), (change, 4)]) {
            let mut rollout = Rollout::start(kind, &spec);
            rollout.set_strategy(from);
            rollout.set_image("second");
            rollout.pass(seconds);
            rollout.set_strategy(to);
            rollout.pass(20);
            let (pods, case) = (rollout.pods(), format!("{kind} {spec}: {from} to {to} after {seconds} s"));
            assert!(pods.len() == 3 && pods.iter().all(|pod| pod.ends_with(" ready")), "{case}: {pods:?}");
            assert!(!finishes(to) || pods == ["second ready"; 3], "{case}: {pods:?}");
        }
    }
}

#[test]
fn a_stuck_rollout_finishes_with_a_working_template_after_any_change_of_strategy() {
    // As in Kubernetes, an ordered StatefulSet waits until a user deletes its broken pod.
    let self_healing = workloads().into_iter().filter(|(kind, spec, _)| *kind != "StatefulSet" || *spec == parallel());
    for (kind, spec, strategies) in self_healing {
        let changes = changes(&strategies).filter(|(_, to)| finishes(to));
        for ((from, to), image) in changes.flat_map(|change| [(change, "first"), (change, "second")]) {
            let mut rollout = Rollout::start(kind, &spec);
            rollout.set_strategy(from);
            rollout.set_image(BROKEN);
            rollout.pass(6);
            rollout.set_strategy(to);
            rollout.pass(6);
            rollout.set_image(image);
            rollout.pass(20);
            assert_eq!(rollout.pods(), vec![format!("{image} ready"); 3], "{kind} {spec}: {from} to {to}");
        }
    }
}

#[test]
fn daemon_set_with_stuck_surge_recovers_when_surge_is_disabled() {
    let leftover = with(surging(), on_delete());
    for (strategy, expected) in
        [(replacing(1), "exclusive ready"), (on_delete(), "first ready"), (leftover, "first ready")]
    {
        let mut rollout = Rollout::start("DaemonSet", &json!({}));
        rollout.set_strategy(&surging());
        rollout.set_image(EXCLUSIVE);
        rollout.pass(6);
        assert_eq!(rollout.pods(), ["exclusive unready", "first ready", "first ready", "first ready"]);
        rollout.set_strategy(&strategy);
        rollout.pass(20);
        assert_eq!(rollout.pods(), [expected; 3], "{strategy}");
    }
}

#[test]
fn rollout_continues_when_min_ready_seconds_is_lowered() {
    for (kind, spec, _) in workloads() {
        let mut rollout = Rollout::start(kind, &spec);
        rollout.edit(&json!({"minReadySeconds": 5}));
        rollout.pass(6);
        rollout.edit(&json!({"minReadySeconds": 3600}));
        rollout.set_image("second");
        rollout.pass(6);
        rollout.edit(&json!({"minReadySeconds": 0}));
        rollout.pass(20);
        assert_eq!(rollout.pods(), ["second ready"; 3], "{kind} {spec}");
    }
}

#[test]
fn ready_pods_count_against_the_budget_before_they_are_available() {
    for (kind, spec) in [("StatefulSet", parallel()), ("DaemonSet", json!({})), ("Deployment", json!({}))] {
        let mut rollout = Rollout::start(kind, &with(spec, json!({"minReadySeconds": 300})));
        rollout.set_strategy(&replacing(1));
        rollout.set_image("second");
        rollout.pass(10);
        assert_eq!(rollout.pods(), ["first ready", "first ready", "second ready"], "{kind}");
    }
}

#[test]
fn a_deployment_removes_unready_old_pods_before_ready_ones() {
    let mut rollout = Rollout::start("Deployment", &json!({"minReadySeconds": 300}));
    rollout.set_strategy(&surging());
    rollout.set_image(BROKEN);
    rollout.pass(4);
    rollout.set_image("second");
    rollout.pass(4);
    assert_eq!(rollout.pods(), ["first ready", "first ready", "first ready", "second ready"]);
}
