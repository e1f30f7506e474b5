//! Property test of a Deployment under random events: the controllers never exceed `maxUnavailable`, and settle within
//! `maxSurge`.

// Tests may panic on unexpected errors.
#![allow(clippy::unwrap_used)]

mod support;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};
use support::{Cluster, at, deployment, namespace, node, reference};
use xebec_controllers::{ObjectRef, Resource};

const READY: &str = "/status/conditions/0/status";

/// A random event.
#[derive(Clone, Debug)]
enum RandomEvent {
    Image(u8),
    /// Applied only once the Deployment is healthy: during a rollout, proportional scaling preserves each template's
    /// share, whether or not its pods work.
    Replicas(usize),
    /// A running pod becomes unready, fails or is deleted.
    BecomesUnready(usize),
    Fails(usize),
    Deleted(usize),
    Election,
    Time(usize),
}

fn random_event() -> impl Strategy<Value = RandomEvent> {
    prop_oneof![
        (1..4_u8).prop_map(RandomEvent::Image),
        (1..7_usize).prop_map(RandomEvent::Replicas),
        (0..7_usize).prop_map(RandomEvent::BecomesUnready),
        (0..7_usize).prop_map(RandomEvent::Fails),
        (0..7_usize).prop_map(RandomEvent::Deleted),
        Just(RandomEvent::Election),
        (1..4_usize).prop_map(RandomEvent::Time),
    ]
}

fn web() -> ObjectRef {
    ObjectRef::new(Resource::DEPLOYMENTS, "default", "web")
}

fn spec(cluster: &Cluster) -> &Value {
    &cluster.get(&web()).unwrap()["spec"]
}

fn replicas(cluster: &Cluster) -> usize {
    usize::try_from(spec(cluster)["replicas"].as_u64().unwrap()).unwrap()
}

fn is_ready(pod: &Value) -> bool {
    pod.pointer(READY).is_some_and(|status| status == "True")
}

/// Returns the pods that have not failed and are not being deleted.
fn active(cluster: &Cluster) -> Vec<&Value> {
    let is_active = |pod: &&Value| pod["metadata"]["deletionTimestamp"].is_null() && pod["status"]["phase"] != "Failed";
    cluster.all(Resource::PODS).into_iter().filter(is_active).collect()
}

fn ready(cluster: &Cluster) -> usize {
    active(cluster).into_iter().filter(|pod| is_ready(pod)).count()
}

/// Reconciles until no key is due. At most a quarter of the replicas may be unavailable at any time. The surge limit of
/// a quarter is checked only at the end, because one ReplicaSet may create its pods before another deletes its own.
fn reconcile_all(cluster: &mut Cluster) {
    while let Some(key) = cluster.due.pop_first() {
        let before = ready(cluster);
        let actions = cluster.reconcile_key(&key).actions;
        cluster.apply_actions(&key, &actions);
        let (ready_after, desired) = (ready(cluster), replicas(cluster));
        assert!(
            ready_after >= before.min(desired - desired / 4),
            "only {ready_after} of {desired} pods are ready after {key}: {actions:?}"
        );
    }
    let (active_count, desired) = (active(cluster).len(), replicas(cluster));
    assert!(active_count <= desired + desired.div_ceil(4), "{active_count} pods exist for {desired} replicas");
}

/// Simulates the scheduler and the nodes: binds, starts or removes each pod.
fn simulate_nodes(cluster: &mut Cluster) {
    let pods: Vec<Value> = cluster.all(Resource::PODS).into_iter().cloned().collect();
    for pod in pods {
        let name = reference(&pod);
        if !pod["metadata"]["deletionTimestamp"].is_null() {
            cluster.remove(&name);
        } else if pod["spec"]["nodeName"].is_null() {
            cluster.edit(&name, json!({"spec": {"nodeName": "n1"}}));
        } else if pod["status"]["phase"].is_null() {
            cluster.edit(&name, running_status("True"));
        }
    }
}

fn running_status(ready: &str) -> Value {
    json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": ready}]}})
}

fn pass(cluster: &mut Cluster, seconds: usize) {
    for _ in 0..seconds {
        cluster.advance_time(1, |cluster| {
            let key = cluster.state.record_heartbeat("n1", at(cluster.now).uptime);
            cluster.due.extend(key);
            simulate_nodes(cluster);
            reconcile_all(cluster);
        });
    }
}

/// Makes pods ready until the desired number run the latest template.
fn recover(cluster: &mut Cluster) {
    for _ in 0..60 {
        let (image, desired) = (&spec(cluster)["template"]["spec"]["containers"][0]["image"], replicas(cluster));
        let is_updated_and_ready = |pod: &&Value| is_ready(pod) && pod["spec"]["containers"][0]["image"] == *image;
        let pods = active(cluster);
        if pods.len() == desired && pods.iter().all(is_updated_and_ready) {
            return;
        }
        let unready = pods.into_iter().filter(|pod| pod.pointer(READY).is_some_and(|status| status == "False"));
        let unready: Vec<ObjectRef> = unready.map(reference).collect();
        unready.iter().for_each(|pod| cluster.edit(pod, running_status("True")));
        reconcile_all(cluster);
        pass(cluster, 1);
    }
    panic!("the Deployment did not become ready: {:#?}", cluster.all(Resource::PODS));
}

fn apply_event(cluster: &mut Cluster, event: &RandomEvent) {
    let running = active(cluster).into_iter().filter(|pod| pod["status"]["phase"] == "Running");
    let running: Vec<ObjectRef> = running.map(reference).collect();
    let pod = |index: usize| running.get(index).into_iter();
    match *event {
        RandomEvent::Image(number) => {
            let containers = json!([{"name": "main", "image": format!("shop:{number}")}]);
            cluster.edit(&web(), json!({"spec": {"template": {"spec": {"containers": containers}}}}));
        }
        RandomEvent::Replicas(replicas) => {
            recover(cluster);
            cluster.edit(&web(), json!({"spec": {"replicas": replicas}}));
        }
        RandomEvent::BecomesUnready(index) => pod(index).for_each(|pod| cluster.edit(pod, running_status("False"))),
        RandomEvent::Fails(index) => {
            let failed = json!({"status": {"phase": "Failed", "conditions": null}});
            pod(index).for_each(|pod| cluster.edit(pod, failed.clone()));
        }
        RandomEvent::Deleted(index) => pod(index).for_each(|pod| cluster.delete(pod, None, None)),
        RandomEvent::Election => cluster.elect_new_leader(),
        RandomEvent::Time(seconds) => pass(cluster, seconds),
    }
    reconcile_all(cluster);
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 32, max_shrink_iters: 100, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default()
    })]

    #[test]
    fn random_events_never_exceed_max_unavailable(events in prop::collection::vec(random_event(), 1..16)) {
        let mut cluster = Cluster::of([namespace("default"), node("n1", "True"), deployment("web", 4, "shop:1")]);
        recover(&mut cluster);
        events.iter().for_each(|event| apply_event(&mut cluster, event));
        recover(&mut cluster);
    }
}
