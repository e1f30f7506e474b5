//! StatefulSets and DaemonSets from their first pod on, in a closed loop: as a story, as the same story with a leader that dies after
//! each of its actions, and as chance has it.

// A test may fail where it stands.
#![allow(clippy::unwrap_used)]

mod support;

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};
use support::{Cluster, at, node, reference, settings, with};
use xebec_api::Object;
use xebec_controllers::{Action, Controller, Key, ObjectChange, ObjectRef, Resource, World, take_in};

/// The node that a pod was made for.
const FOR_NODE: &str = "/spec/affinity/nodeAffinity/requiredDuringSchedulingIgnoredDuringExecution/nodeSelectorTerms/0/matchFields/0/values/0";
const NODES: [&str; 3] = ["n1", "n2", "n3"];

/// A workload in a cluster whose leader can die.
struct Stage {
    cluster: Cluster,
    workload: ObjectRef,
    /// Actions carried out.
    acted: usize,
    /// The leader dies after so many.
    dies_after: Option<usize>,
}

impl Stage {
    fn new(workload: Value) -> Self {
        let name = reference(&workload);
        let cluster = Cluster::of(NODES.map(|name| node(name, "True")).into_iter().chain([workload]));
        Self { cluster, workload: name, acted: 0, dies_after: None }
    }

    fn change(&mut self, patch: Value) {
        self.cluster.edit(&self.workload.clone(), patch);
    }

    /// Lets everybody work until nothing is left to do.
    fn settle(&mut self) {
        for _ in 0..500 {
            self.lead();
            let has_moved = serve(&mut self.cluster, |_| true);
            let next = self.cluster.timers.values().min().copied();
            match next {
                _ if has_moved || !self.cluster.due.is_empty() => {}
                Some(next) => self.cluster.now = next.saturating_sub(1).max(self.cluster.now),
                None => return,
            }
            self.pass();
        }
        panic!("it does not come to rest: {:?} {:?}", self.cluster.due, self.cluster.timers);
    }

    /// A second passes.
    fn pass(&mut self) {
        self.cluster.now += 1;
        let now = self.cluster.now;
        let timers = self.cluster.timers.iter().filter(|(_, at)| **at <= now);
        self.cluster.due.extend(timers.map(|(key, _)| key.clone()));
    }

    /// The leader decides and acts until nothing is due.
    fn lead(&mut self) {
        while let Some(key) = self.cluster.due.pop_first() {
            // Nobody hears these nodes, and they are well all the same. Nobody has volumes for the claims either.
            use Controller::{NodeLease, NodeLifecycle, VolumeBinding};
            if matches!(key.controller, NodeLifecycle | NodeLease | VolumeBinding) {
                continue;
            }
            let actions = self.cluster.look(&key).actions;
            if key.object == self.workload {
                self.judge(&actions);
            }
            self.act(&key, &actions);
        }
    }

    fn act(&mut self, key: &Key, actions: &[Action]) {
        for action in actions.iter().flat_map(singles) {
            if self.dies_after == Some(self.acted) {
                self.dies_after = None;
                return self.elect();
            }
            self.cluster.act(action).unwrap_or_else(|why| panic!("{key}: {action:?}: {why}"));
            self.acted += 1;
        }
    }

    /// A new leader knows what is stored, and nothing else.
    fn elect(&mut self) {
        let cluster = &mut self.cluster;
        (cluster.world, cluster.due, cluster.timers) = (World::new(settings()), BTreeSet::new(), BTreeMap::new());
        let change = |(name, (object, revision)): (&ObjectRef, &(Value, u64))| {
            let current = Some(Object::from_value(object.clone()).unwrap());
            ObjectChange { object: name.clone(), current, revision: *revision }
        };
        let mut stored: Vec<ObjectChange> = cluster.objects.iter().map(change).collect();
        stored.sort_by_key(|change| change.revision);
        for change in stored {
            cluster.due.extend(take_in(&mut cluster.world, change, at(cluster.now)).keys);
        }
    }

    fn spec(&self) -> &Value {
        &self.cluster.get(&self.workload).unwrap()["spec"]
    }

    /// The places that should have a pod, and for each pod which it has: of a StatefulSet its name, of a DaemonSet its node.
    fn places(&self) -> BTreeSet<String> {
        if self.workload.resource == Resource::STATEFUL_SETS {
            let (start, replicas) = (self.spec()["ordinals"]["start"].as_i64(), self.spec()["replicas"].as_i64());
            return (0..replicas.unwrap()).map(|index| format!("db-{}", start.unwrap_or(0) + index)).collect();
        }
        let nodes = self.cluster.all(Resource::NODES);
        let open = nodes.iter().filter(|node| node["spec"]["taints"].as_array().is_none_or(Vec::is_empty));
        open.map(|node| node["metadata"]["name"].as_str().unwrap().to_owned()).collect()
    }

    fn place(&self, pod: &Value) -> String {
        let name = if self.workload.resource == Resource::STATEFUL_SETS { "/metadata/name" } else { FOR_NODE };
        pod.pointer(name).unwrap().as_str().unwrap().to_owned()
    }

    /// Places with a pod that works, but for pods that are among these.
    fn served(&self, without: &BTreeSet<&ObjectRef>) -> BTreeSet<String> {
        let pods = self.cluster.all(Resource::PODS).into_iter().filter(|pod| works(pod));
        let served: BTreeSet<String> =
            pods.filter(|pod| !without.contains(&reference(pod))).map(|pod| self.place(pod)).collect();
        served.intersection(&self.places()).cloned().collect()
    }

    /// No decision takes away more than may be away, or gives a place more pods than it may have: those that end count too.
    fn judge(&self, actions: &[Action]) {
        let pods =
            self.cluster.all(Resource::PODS).into_iter().chain(actions.iter().flat_map(singles).filter_map(made));
        let mut places: Vec<String> =
            pods.filter(|pod| pod["status"]["phase"] != "Failed").map(|pod| self.place(pod)).collect();
        places.sort();
        let surges = self.spec()["updateStrategy"]["rollingUpdate"]["maxSurge"].as_u64().is_some_and(|surge| surge > 0);
        let most = 1 + usize::from(surges);
        assert!(places.chunk_by(String::eq).all(|same| same.len() <= most), "{places:?} by {actions:?}");
        let doomed: BTreeSet<&ObjectRef> = actions.iter().flat_map(singles).filter_map(deleted).collect();
        let (before, after) = (self.served(&BTreeSet::new()), self.served(&doomed));
        let rolling = &self.spec()["updateStrategy"]["rollingUpdate"];
        let most = usize::try_from(rolling["maxUnavailable"].as_u64().unwrap_or(1)).unwrap();
        let away = self.places().len() - after.len();
        assert!(before == after || away <= most, "{away} of {:?} away: {actions:?}", self.places());
    }

    /// What there is, without what differs from one life to another.
    fn picture(&self) -> Vec<String> {
        let kinds = [Resource::PODS, Resource::CLAIMS, Resource::CONTROLLER_REVISIONS, self.workload.resource];
        let objects = kinds.into_iter().flat_map(|resource| self.cluster.all(resource));
        let picture = |object: &Value| {
            let owners = object["metadata"]["ownerReferences"].as_array().cloned().unwrap_or_default();
            let owners: Vec<&Value> = owners.iter().map(|owner| &owner["name"]).collect();
            // A leader who has seen a pod go gives the next another name.
            let (name, status) = match object["kind"] == "Pod" {
                true => (self.place(object), String::new()),
                false => (object["metadata"]["name"].to_string(), object["status"].to_string()),
            };
            let (meta, image) = (&object["metadata"], &object["spec"]["containers"][0]["image"]);
            format!("{name} {} {image} {} {owners:?} {status}", meta["labels"], object["revision"])
        };
        let mut pictures: Vec<String> = objects.map(picture).collect();
        pictures.sort();
        pictures
    }

    /// Everything asked for is there, works, and is of the newest template.
    fn is_whole(&self) -> bool {
        let image = &self.spec()["template"]["spec"]["containers"][0]["image"];
        let pods = self.cluster.all(Resource::PODS);
        let is_new = |pod: &&Value| works(pod) && pod["spec"]["containers"][0]["image"] == *image;
        pods.iter().all(is_new) && self.served(&BTreeSet::new()) == self.places()
    }
}

/// What is carried out at once.
fn singles(action: &Action) -> Vec<&Action> {
    match action {
        Action::Emit(_) => Vec::new(),
        Action::Followed { action, .. } => singles(action),
        Action::InOrder(steps) => steps.iter().flat_map(singles).collect(),
        other => vec![other],
    }
}

fn deleted(action: &Action) -> Option<&ObjectRef> {
    match action {
        Action::Delete { target, .. } => Some(&target.object),
        _ => None,
    }
}

fn made(action: &Action) -> Option<&Value> {
    match action {
        Action::Create { resource: Resource::PODS, object, .. } => Some(object),
        _ => None,
    }
}

fn works(pod: &Value) -> bool {
    pod["status"]["conditions"][0]["status"] == "True" && pod["metadata"]["deletionTimestamp"].is_null()
}

fn ready(status: &str) -> Value {
    json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": status}]}})
}

/// What scheduler and nodes do in a moment: a pod is bound, starts if it can, or stops. Says whether there was anything.
fn serve(cluster: &mut Cluster, can_start: impl Fn(&str) -> bool) -> bool {
    let pods: Vec<Value> = cluster.all(Resource::PODS).into_iter().cloned().collect();
    let mut has_moved = false;
    for pod in pods {
        let name = reference(&pod);
        if !pod["metadata"]["deletionTimestamp"].is_null() {
            cluster.remove(&name);
        } else if pod["spec"]["nodeName"].is_null() {
            let node = pod.pointer(FOR_NODE).cloned().unwrap_or_else(|| json!("n1"));
            cluster.edit(&name, json!({"spec": {"nodeName": node}}));
        } else if !works(&pod) && pod["status"]["phase"] != "Failed" && can_start(&name.name) {
            cluster.edit(&name, ready("True"));
        } else {
            continue;
        }
        has_moved = true;
    }
    has_moved
}

fn image(image: &str) -> Value {
    json!({"spec": {"template": {"spec": {"containers": [{"name": "main", "image": image}]}}}})
}

fn workload(kind: &str, name: &str, more: Value) -> Value {
    let set = json!({
        "apiVersion": "apps/v1", "kind": kind,
        "metadata": {"name": name, "namespace": "default", "uid": format!("uid-of-{name}")},
        "spec": {
            "selector": {"matchLabels": {"app": name}}, "revisionHistoryLimit": 1,
            "template": {"metadata": {"labels": {"app": name}}},
        },
    });
    with(with(set, image("shop:1")), more)
}

fn database(policy: &str, max_unavailable: i64) -> Value {
    let more = json!({"spec": {
        "replicas": 3, "serviceName": "db", "podManagementPolicy": policy,
        "updateStrategy": {"type": "RollingUpdate", "rollingUpdate": {"partition": 0, "maxUnavailable": max_unavailable}},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": {"accessModes": ["ReadWriteOnce"]}}],
        "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Retain", "whenScaled": "Delete"},
    }});
    workload("StatefulSet", "db", more)
}

fn logger(max_unavailable: i64, max_surge: i64) -> Value {
    let rolling = json!({"maxUnavailable": max_unavailable, "maxSurge": max_surge});
    workload(
        "DaemonSet",
        "log",
        json!({"spec": {"updateStrategy": {"type": "RollingUpdate", "rollingUpdate": rolling}}}),
    )
}

/// Plays a story to its end; then again and again, each time with a leader that dies one action later.
fn check(workload: &Value, chapters: &[Value]) {
    let play = |dies_after: Option<usize>| {
        let mut stage = Stage { dies_after, ..Stage::new(workload.clone()) };
        stage.settle();
        for chapter in chapters {
            stage.change(chapter.clone());
            stage.settle();
            let strategy = &stage.spec()["updateStrategy"];
            let keeps_old = strategy["type"] == "OnDelete" || strategy["rollingUpdate"]["partition"].as_u64() > Some(0);
            assert_eq!(stage.is_whole(), !keeps_old, "dies after {dies_after:?}, {chapter}: {:#?}", stage.picture());
        }
        stage
    };
    let (whole, expected) = (play(None).acted, play(None).picture());
    assert!(whole > 10, "{whole} actions are no story");
    for dies_after in 0..whole {
        assert_eq!(play(Some(dies_after)).picture(), expected, "the leader dies after {dies_after} of {whole} actions");
    }
}

#[test]
fn a_database_lives_through_the_death_of_any_leader() {
    check(&database("OrderedReady", 1), &[image("shop:2"), json!({"spec": {"replicas": 1}}), image("shop:1")]);
}

#[test]
fn a_database_in_parallel_lives_through_the_death_of_any_leader() {
    check(&database("Parallel", 2), &[image("shop:2"), json!({"spec": {"replicas": 1}})]);
}

#[test]
fn a_database_that_is_renewed_in_part_lives_through_the_death_of_any_leader() {
    let strategy = |strategy: Value| json!({"spec": {"updateStrategy": strategy}});
    let chapters = [
        json!({"spec": {"ordinals": {"start": 1}}}),
        with(image("shop:2"), strategy(json!({"type": "OnDelete"}))),
        strategy(json!({"type": "RollingUpdate", "rollingUpdate": {"partition": 2}})),
        strategy(json!({"rollingUpdate": {"partition": 0}})),
    ];
    check(&database("OrderedReady", 1), &chapters);
}

#[test]
fn a_daemon_lives_through_the_death_of_any_leader() {
    check(&logger(2, 0), &[image("shop:2"), image("shop:1")]);
}

#[test]
fn a_surging_daemon_lives_through_the_death_of_any_leader() {
    check(&logger(0, 1), &[image("shop:2")]);
}

#[test]
fn claims_outlive_their_pods_and_go_with_those_that_are_not_asked_for_any_more() {
    let mut stage = Stage::new(database("OrderedReady", 1));
    stage.settle();
    let uid = |stage: &Stage, claim: &str| {
        let claim = stage.cluster.get(&ObjectRef::new(Resource::CLAIMS, "default", claim))?;
        Some(claim["metadata"]["uid"].clone())
    };
    let before = ["data-db-0", "data-db-2"].map(|claim| uid(&stage, claim).unwrap());
    stage.change(image("shop:2"));
    stage.settle();
    assert_eq!(["data-db-0", "data-db-2"].map(|claim| uid(&stage, claim).unwrap()), before, "they keep their data");
    stage.change(json!({"spec": {"replicas": 2}}));
    stage.settle();
    assert_eq!(uid(&stage, "data-db-0").as_ref(), Some(&before[0]));
    assert_eq!(uid(&stage, "data-db-2"), None);
}

/// What may happen to a workload.
#[derive(Clone, Debug)]
enum Chance {
    Replicas(i64),
    Image(u8),
    /// A pod fails, becomes unready, or is deleted by somebody.
    Fails(usize),
    Sickens(usize),
    Deleted(usize),
    /// A node gets a taint that nobody accepts, or loses it.
    Taint(usize, bool),
    Election,
    /// Some time passes, in which one pod in so many cannot start.
    Time(usize),
}

fn chance() -> impl Strategy<Value = Chance> {
    prop_oneof![
        (0..5_i64).prop_map(Chance::Replicas),
        (1..4_u8).prop_map(Chance::Image),
        (0..5_usize).prop_map(Chance::Fails),
        (0..5_usize).prop_map(Chance::Sickens),
        (0..5_usize).prop_map(Chance::Deleted),
        (0..NODES.len(), any::<bool>()).prop_map(|(node, is_tainted)| Chance::Taint(node, is_tainted)),
        Just(Chance::Election),
        (2..5_usize).prop_map(Chance::Time),
    ]
}

fn happen(stage: &mut Stage, chance: &Chance) {
    let pod = |index: usize| stage.cluster.all(Resource::PODS).get(index).map(|pod| reference(pod));
    match *chance {
        Chance::Replicas(replicas) => stage.change(json!({"spec": {"replicas": replicas}})),
        Chance::Image(number) => stage.change(image(&format!("shop:{number}"))),
        Chance::Fails(index) => {
            let failed = with(ready("False"), json!({"status": {"phase": "Failed"}}));
            pod(index).into_iter().for_each(|pod| stage.cluster.edit(&pod, failed.clone()));
        }
        Chance::Sickens(index) => {
            let working = pod(index).filter(|pod| stage.cluster.get(pod).is_some_and(works));
            working.into_iter().for_each(|pod| stage.cluster.edit(&pod, ready("False")));
        }
        Chance::Deleted(index) => pod(index).into_iter().for_each(|pod| stage.cluster.delete(&pod, None, None)),
        Chance::Taint(node, is_tainted) => {
            let taints = if is_tainted { json!([{"key": "broken", "effect": "NoExecute"}]) } else { json!(null) };
            let node = ObjectRef::cluster(Resource::NODES, NODES[node]);
            stage.cluster.edit(&node, json!({"spec": {"taints": taints}}));
        }
        Chance::Election => stage.elect(),
        Chance::Time(unlucky) => {
            for moment in 0..6 {
                stage.lead();
                let can_start =
                    |name: &str| !(name.bytes().map(usize::from).sum::<usize>() + moment).is_multiple_of(unlucky);
                serve(&mut stage.cluster, can_start);
                stage.pass();
            }
        }
    }
    stage.lead();
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 24, max_shrink_iters: 100, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default()
    })]

    /// No decision on the way takes away more than may be away (see `judge`), and in the end everything is there and new.
    #[test]
    fn whatever_happens_enough_pods_stay_and_all_come_back(
        chances in prop::collection::vec(chance(), 1..16),
        which in 0..5_usize,
    ) {
        let workloads = [
            database("OrderedReady", 1), database("Parallel", 1), database("Parallel", 2), logger(2, 0), logger(0, 2),
        ];
        let mut stage = Stage::new(workloads[which].clone());
        stage.settle();
        chances.iter().for_each(|chance| happen(&mut stage, chance));
        stage.settle();
        prop_assert!(stage.is_whole(), "{:#?}", stage.picture());
    }
}
