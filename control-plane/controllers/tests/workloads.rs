//! StatefulSets and DaemonSets in a closed loop, from their first pod: as fixed scenarios, as the same scenarios with a
//! leader crash after each action, and under random events.

// Tests may panic on unexpected errors.
#![allow(clippy::unwrap_used)]

mod support;

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};
use support::{Cluster, at, node, reference, settings, with};
use xebec_controllers::{Action, ClusterState, Controller, Key, ObjectChange, ObjectRef, Resource, apply_change};
use xebec_model::Object;

/// JSON pointer to the node that a daemon pod is pinned to.
const PINNED_NODE_POINTER: &str = "/spec/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms/0/matchFields/0/values/0";
const NODES: [&str; 3] = ["n1", "n2", "n3"];

/// A workload in a cluster whose leader can crash.
struct Fixture {
    cluster: Cluster,
    workload: ObjectRef,
    /// The number of actions applied so far.
    applied: usize,
    /// The leader crashes after this many actions.
    crash_after: Option<usize>,
}

impl Fixture {
    fn new(workload: Value) -> Self {
        let name = reference(&workload);
        let cluster = Cluster::of(NODES.map(|name| node(name, "True")).into_iter().chain([workload]));
        Self { cluster, workload: name, applied: 0, crash_after: None }
    }

    fn change(&mut self, patch: Value) {
        self.cluster.edit(&self.workload.clone(), patch);
    }

    /// Runs the controllers and the simulated nodes until nothing is left to do.
    fn settle(&mut self) {
        for _ in 0..500 {
            self.reconcile_all();
            let changed = simulate_nodes(&mut self.cluster, |_| true);
            let next = self.cluster.timers.values().min().copied();
            match next {
                _ if changed || !self.cluster.due.is_empty() => {}
                Some(next) => self.cluster.now = next.saturating_sub(1).max(self.cluster.now),
                None => return,
            }
            self.tick();
        }
        panic!("the cluster did not converge: {:?} {:?}", self.cluster.due, self.cluster.timers);
    }

    /// Advances time by one second.
    fn tick(&mut self) {
        self.cluster.now += 1;
        let now = self.cluster.now;
        let timers = self.cluster.timers.iter().filter(|(_, at)| **at <= now);
        self.cluster.due.extend(timers.map(|(key, _)| key.clone()));
    }

    /// Reconciles and applies actions until no key is due.
    fn reconcile_all(&mut self) {
        while let Some(key) = self.cluster.due.pop_first() {
            // These nodes send no heartbeats but must stay healthy, and there are no volumes for the claims.
            use Controller::{NodeLease, NodeLifecycle, VolumeBinding};
            if matches!(key.controller, NodeLifecycle | NodeLease | VolumeBinding) {
                continue;
            }
            let actions = self.cluster.reconcile_key(&key).actions;
            if key.object == self.workload {
                self.check_invariants(&actions);
            }
            self.act(&key, &actions);
        }
    }

    fn act(&mut self, key: &Key, actions: &[Action]) {
        for action in actions.iter().flat_map(writes) {
            if self.crash_after == Some(self.applied) {
                self.crash_after = None;
                return self.elect();
            }
            self.cluster.apply_action(action).unwrap_or_else(|error| panic!("{key}: {action:?}: {error}"));
            self.applied += 1;
        }
    }

    /// Starts a new leader, which knows only the stored objects.
    fn elect(&mut self) {
        let cluster = &mut self.cluster;
        (cluster.state, cluster.due, cluster.timers) = (
            ClusterState::with_catalogue(settings(), Box::new(xebec_kinds::Catalogue::default())),
            BTreeSet::new(),
            BTreeMap::new(),
        );
        let change = |(name, (object, revision)): (&ObjectRef, &(Value, u64))| {
            let current = Some(Object::from_value(object.clone()).unwrap());
            ObjectChange { object: name.clone(), current, revision: *revision }
        };
        let mut stored: Vec<ObjectChange> = cluster.objects.iter().map(change).collect();
        stored.sort_by_key(|change| change.revision);
        for change in stored {
            cluster.due.extend(apply_change(&mut cluster.state, change, at(cluster.now)).keys);
        }
    }

    fn spec(&self) -> &Value {
        &self.cluster.get(&self.workload).unwrap()["spec"]
    }

    /// Returns the slots that should have a pod: pod names for a StatefulSet, node names for a DaemonSet.
    fn slots(&self) -> BTreeSet<String> {
        if self.workload.resource == Resource::STATEFUL_SETS {
            let (start, replicas) = (self.spec()["ordinals"]["start"].as_i64(), self.spec()["replicas"].as_i64());
            return (0..replicas.unwrap()).map(|index| format!("db-{}", start.unwrap_or(0) + index)).collect();
        }
        let nodes = self.cluster.all(Resource::NODES);
        let untainted = nodes.iter().filter(|node| node["spec"]["taints"].as_array().is_none_or(Vec::is_empty));
        untainted.map(|node| node["metadata"]["name"].as_str().unwrap().to_owned()).collect()
    }

    fn slot(&self, pod: &Value) -> String {
        let name =
            if self.workload.resource == Resource::STATEFUL_SETS { "/metadata/name" } else { PINNED_NODE_POINTER };
        pod.pointer(name).unwrap().as_str().unwrap().to_owned()
    }

    /// Returns the slots that have a ready pod, ignoring the pods in `excluded`.
    fn ready_slots(&self, excluded: &BTreeSet<&ObjectRef>) -> BTreeSet<String> {
        let pods = self.cluster.all(Resource::PODS).into_iter().filter(|pod| is_ready(pod));
        let ready_slots: BTreeSet<String> =
            pods.filter(|pod| !excluded.contains(&reference(pod))).map(|pod| self.slot(pod)).collect();
        ready_slots.intersection(&self.slots()).cloned().collect()
    }

    /// Asserts that the actions respect `maxUnavailable` and put no more pods into a slot than allowed, counting
    /// terminating pods.
    fn check_invariants(&self, actions: &[Action]) {
        let pods =
            self.cluster.all(Resource::PODS).into_iter().chain(actions.iter().flat_map(writes).filter_map(created_pod));
        let mut slots: Vec<String> =
            pods.filter(|pod| pod["status"]["phase"] != "Failed").map(|pod| self.slot(pod)).collect();
        slots.sort();
        let surges = self.spec()["updateStrategy"]["rollingUpdate"]["maxSurge"].as_u64().is_some_and(|surge| surge > 0);
        let limit = 1 + usize::from(surges);
        assert!(slots.chunk_by(String::eq).all(|same| same.len() <= limit), "{slots:?} by {actions:?}");
        let to_delete: BTreeSet<&ObjectRef> = actions.iter().flat_map(writes).filter_map(deleted).collect();
        let (before, after) = (self.ready_slots(&BTreeSet::new()), self.ready_slots(&to_delete));
        let rolling = &self.spec()["updateStrategy"]["rollingUpdate"];
        let limit = usize::try_from(rolling["maxUnavailable"].as_u64().unwrap_or(1)).unwrap();
        let unavailable = self.slots().len() - after.len();
        assert!(
            before == after || unavailable <= limit,
            "{unavailable} of {:?} unavailable: {actions:?}",
            self.slots()
        );
    }

    /// Summarizes the objects, omitting what differs between runs.
    fn summary(&self) -> Vec<String> {
        let kinds = [Resource::PODS, Resource::CLAIMS, Resource::CONTROLLER_REVISIONS, self.workload.resource];
        let objects = kinds.into_iter().flat_map(|resource| self.cluster.all(resource));
        let summary = |object: &Value| {
            let owners = object["metadata"]["ownerReferences"].as_array().cloned().unwrap_or_default();
            let owners: Vec<&Value> = owners.iter().map(|owner| &owner["name"]).collect();
            // A leader that observed a pod's deletion gives its replacement a different name.
            let (name, status) = match object["kind"] == "Pod" {
                true => (self.slot(object), String::new()),
                false => (object["metadata"]["name"].to_string(), object["status"].to_string()),
            };
            let (meta, image) = (&object["metadata"], &object["spec"]["containers"][0]["image"]);
            format!("{name} {} {image} {} {owners:?} {status}", meta["labels"], object["revision"])
        };
        let mut summaries: Vec<String> = objects.map(summary).collect();
        summaries.sort();
        summaries
    }

    /// Whether all desired pods exist, are ready and have the latest template.
    fn is_fully_updated(&self) -> bool {
        let image = &self.spec()["template"]["spec"]["containers"][0]["image"];
        let pods = self.cluster.all(Resource::PODS);
        let is_new = |pod: &&Value| is_ready(pod) && pod["spec"]["containers"][0]["image"] == *image;
        pods.iter().all(is_new) && self.ready_slots(&BTreeSet::new()) == self.slots()
    }
}

/// Flattens an action into its individual writes.
fn writes(action: &Action) -> Vec<&Action> {
    match action {
        Action::Emit(_) => Vec::new(),
        Action::Followed { action, .. } => writes(action),
        Action::InOrder(steps) => steps.iter().flat_map(writes).collect(),
        other => vec![other],
    }
}

fn deleted(action: &Action) -> Option<&ObjectRef> {
    match action {
        Action::Delete { target, .. } => Some(&target.object),
        _ => None,
    }
}

fn created_pod(action: &Action) -> Option<&Value> {
    match action {
        Action::Create { resource: Resource::PODS, object, .. } => Some(object),
        _ => None,
    }
}

fn is_ready(pod: &Value) -> bool {
    pod["status"]["conditions"][0]["status"] == "True" && pod["metadata"]["deletionTimestamp"].is_null()
}

fn ready(status: &str) -> Value {
    json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": status}]}})
}

/// Simulates one step of the scheduler and the nodes: binds, starts or removes each pod. Returns whether anything
/// changed.
fn simulate_nodes(cluster: &mut Cluster, can_start: impl Fn(&str) -> bool) -> bool {
    let pods: Vec<Value> = cluster.all(Resource::PODS).into_iter().cloned().collect();
    let mut changed = false;
    for pod in pods {
        let name = reference(&pod);
        if !pod["metadata"]["deletionTimestamp"].is_null() {
            cluster.remove(&name);
        } else if pod["spec"]["nodeName"].is_null() {
            let node = pod.pointer(PINNED_NODE_POINTER).cloned().unwrap_or_else(|| json!("n1"));
            cluster.edit(&name, json!({"spec": {"nodeName": node}}));
        } else if !is_ready(&pod) && pod["status"]["phase"] != "Failed" && can_start(&name.name) {
            cluster.edit(&name, ready("True"));
        } else {
            continue;
        }
        changed = true;
    }
    changed
}

fn image(image: &str) -> Value {
    json!({"spec": {"template": {"spec": {"containers": [{"name": "main", "image": image}]}}}})
}

fn workload(kind: &str, name: &str, overrides: Value) -> Value {
    let set = json!({
        "apiVersion": "apps/v1", "kind": kind,
        "metadata": {"name": name, "namespace": "default", "uid": format!("uid-of-{name}")},
        "spec": {
            "selector": {"matchLabels": {"app": name}}, "revisionHistoryLimit": 1,
            "template": {"metadata": {"labels": {"app": name}}},
        },
    });
    with(with(set, image("shop:1")), overrides)
}

fn stateful_set(policy: &str, max_unavailable: i64) -> Value {
    let overrides = json!({"spec": {
        "replicas": 3, "serviceName": "db", "podManagementPolicy": policy,
        "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 0, "maxUnavailable": max_unavailable}},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"]}}],
        "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain", "whenScaled": "Delete"},
    }});
    workload("StatefulSet", "db", overrides)
}

fn daemon_set(max_unavailable: i64, max_surge: i64) -> Value {
    let rolling = json!({"maxUnavailable": max_unavailable, "maxSurge": max_surge});
    workload(
        "DaemonSet",
        "log",
        json!({"spec": {"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": rolling}}}),
    )
}

/// Runs a scenario to its end, then repeats it with a leader crash after each of its actions.
fn check(workload: &Value, updates: &[Value]) {
    let run = |crash_after: Option<usize>| {
        let mut fixture = Fixture { crash_after, ..Fixture::new(workload.clone()) };
        fixture.settle();
        for update in updates {
            fixture.change(update.clone());
            fixture.settle();
            let strategy = &fixture.spec()["updateStrategy"];
            let keeps_old = strategy["type"] == "OnDelete" || strategy["rollingUpdate"]["partition"].as_u64() > Some(0);
            assert_eq!(
                fixture.is_fully_updated(),
                !keeps_old,
                "crash after {crash_after:?}, {update}: {:#?}",
                fixture.summary()
            );
        }
        fixture
    };
    let (total, expected) = (run(None).applied, run(None).summary());
    assert!(total > 10, "the scenario has only {total} actions");
    for crash_after in 0..total {
        assert_eq!(
            run(Some(crash_after)).summary(),
            expected,
            "the leader crashes after {crash_after} of {total} actions"
        );
    }
}

#[test]
fn ordered_stateful_set_survives_a_leader_crash_after_any_action() {
    check(&stateful_set("OrderedReady", 1), &[image("shop:2"), json!({"spec": {"replicas": 1}}), image("shop:1")]);
}

#[test]
fn parallel_stateful_set_survives_a_leader_crash_after_any_action() {
    check(&stateful_set("Parallel", 2), &[image("shop:2"), json!({"spec": {"replicas": 1}})]);
}

#[test]
fn partitioned_stateful_set_update_survives_a_leader_crash_after_any_action() {
    let strategy = |strategy: Value| json!({"spec": {"updateStrategy": strategy}});
    let updates = [
        json!({"spec": {"ordinals": {"start": 1}}}),
        with(image("shop:2"), strategy(json!({"type": "OnDelete"}))),
        strategy(json!({"type": "RollingUpdate", "rollingUpdate": {"partition": 2}})),
        strategy(json!({"rollingUpdate": {"partition": 0}})),
    ];
    check(&stateful_set("OrderedReady", 1), &updates);
}

#[test]
fn daemon_set_survives_a_leader_crash_after_any_action() {
    check(&daemon_set(2, 0), &[image("shop:2"), image("shop:1")]);
}

#[test]
fn surging_daemon_set_survives_a_leader_crash_after_any_action() {
    check(&daemon_set(0, 1), &[image("shop:2")]);
}

#[test]
fn claims_survive_updates_and_are_deleted_on_scale_down() {
    let mut fixture = Fixture::new(stateful_set("OrderedReady", 1));
    fixture.settle();
    let uid = |fixture: &Fixture, claim: &str| {
        let claim = fixture.cluster.get(&ObjectRef::new(Resource::CLAIMS, "default", claim))?;
        Some(claim["metadata"]["uid"].clone())
    };
    let before = ["data-db-0", "data-db-2"].map(|claim| uid(&fixture, claim).unwrap());
    fixture.change(image("shop:2"));
    fixture.settle();
    assert_eq!(
        ["data-db-0", "data-db-2"].map(|claim| uid(&fixture, claim).unwrap()),
        before,
        "the claims survive the update"
    );
    fixture.change(json!({"spec": {"replicas": 2}}));
    fixture.settle();
    assert_eq!(uid(&fixture, "data-db-0").as_ref(), Some(&before[0]));
    assert_eq!(uid(&fixture, "data-db-2"), None);
}

/// A random event.
#[derive(Clone, Debug)]
enum RandomEvent {
    Replicas(i64),
    Image(u8),
    /// A pod fails, becomes unready or is deleted.
    Fails(usize),
    BecomesUnready(usize),
    Deleted(usize),
    /// A node gains or loses a taint that no pod tolerates.
    Taint(usize, bool),
    Election,
    /// Time passes, during which one in this many pods cannot start.
    Time(usize),
}

fn random_event() -> impl Strategy<Value = RandomEvent> {
    prop_oneof![
        (0..5_i64).prop_map(RandomEvent::Replicas),
        (1..4_u8).prop_map(RandomEvent::Image),
        (0..5_usize).prop_map(RandomEvent::Fails),
        (0..5_usize).prop_map(RandomEvent::BecomesUnready),
        (0..5_usize).prop_map(RandomEvent::Deleted),
        (0..NODES.len(), any::<bool>()).prop_map(|(node, is_tainted)| RandomEvent::Taint(node, is_tainted)),
        Just(RandomEvent::Election),
        (2..5_usize).prop_map(RandomEvent::Time),
    ]
}

fn apply_event(fixture: &mut Fixture, event: &RandomEvent) {
    let pod = |index: usize| fixture.cluster.all(Resource::PODS).get(index).map(|pod| reference(pod));
    match *event {
        RandomEvent::Replicas(replicas) => fixture.change(json!({"spec": {"replicas": replicas}})),
        RandomEvent::Image(number) => fixture.change(image(&format!("shop:{number}"))),
        RandomEvent::Fails(index) => {
            let failed = with(ready("False"), json!({"status": {"phase": "Failed"}}));
            pod(index).into_iter().for_each(|pod| fixture.cluster.edit(&pod, failed.clone()));
        }
        RandomEvent::BecomesUnready(index) => {
            let working = pod(index).filter(|pod| fixture.cluster.get(pod).is_some_and(is_ready));
            working.into_iter().for_each(|pod| fixture.cluster.edit(&pod, ready("False")));
        }
        RandomEvent::Deleted(index) => pod(index).into_iter().for_each(|pod| fixture.cluster.delete(&pod, None, None)),
        RandomEvent::Taint(node, is_tainted) => {
            let taints = if is_tainted { json!([{"key": "broken", "effect": "NoExecute"}]) } else { json!(null) };
            let node = ObjectRef::cluster(Resource::NODES, NODES[node]);
            fixture.cluster.edit(&node, json!({"spec": {"taints": taints}}));
        }
        RandomEvent::Election => fixture.elect(),
        RandomEvent::Time(failure_period) => {
            for second in 0..6 {
                fixture.reconcile_all();
                let can_start = |name: &str| {
                    !(name.bytes().map(usize::from).sum::<usize>() + second).is_multiple_of(failure_period)
                };
                simulate_nodes(&mut fixture.cluster, can_start);
                fixture.tick();
            }
        }
    }
    fixture.reconcile_all();
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 24, max_shrink_iters: 100, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default()
    })]

    /// No reconcile exceeds `maxUnavailable` (see `judge`), and in the end all pods are ready and updated.
    #[test]
    fn random_events_never_exceed_max_unavailable_and_the_workload_recovers(
        events in prop::collection::vec(random_event(), 1..16),
        which in 0..5_usize,
    ) {
        let workloads = [
            stateful_set("OrderedReady", 1), stateful_set("Parallel", 1), stateful_set("Parallel", 2), daemon_set(2, 0), daemon_set(0, 2),
        ];
        let mut fixture = Fixture::new(workloads[which].clone());
        fixture.settle();
        events.iter().for_each(|event| apply_event(&mut fixture, event));
        fixture.settle();
        prop_assert!(fixture.is_fully_updated(), "{:#?}", fixture.summary());
    }
}
