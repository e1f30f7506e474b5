//! Tests how controller actions are executed: their order, and the events that they produce.

use std::sync::atomic::{AtomicUsize, Ordering};

use xebec_controllers::{Action, Controller, EventType, ObjectEvent, ObjectRef, Resource};
use xebec_test_support::wait;

use super::*;

#[tokio::test]
async fn rejected_pod_creation_records_a_failed_create_event() {
    let master = Master::start(&["n1"]).await;
    let quota = target("resourcequotas", Some("default"), "none");
    master.fixture.create(&quota, json!({"spec": {"hard": {"pods": "0"}}})).await.unwrap();
    master.lead(1);
    deploy(&master, 1).await;
    let find_event =
        |m: &Master| m.objects("events").into_iter().find(|event| event["involvedObject"]["kind"] == "ReplicaSet");
    master.wait_until("an event is recorded", |m| find_event(m).is_some()).await;
    let event = find_event(&master).unwrap();
    assert_eq!((&event["type"], &event["reason"]), (&json!("Warning"), &json!("FailedCreate")));
    let message = event["message"].as_str().unwrap();
    assert!(message.starts_with("Error creating: ") && message.contains("exceeded quota: none"), "{message}");
}

fn config_map(name: &str) -> Action {
    let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": "default"}});
    Action::Create { resource: Resource::CONFIG_MAPS, namespace: "default".into(), object }
}

/// How many times `in_order` has reconciled a Deployment.
static WEB_RECONCILES: AtomicUsize = AtomicUsize::new(0);

/// A fake controller that returns two ordered pairs of ConfigMaps for a Deployment. In the second pair, the first
/// ConfigMap has an invalid name.
fn in_order(_: &ClusterState, key: &Key, _: ClockReading) -> Outcome {
    if key.controller != Controller::Deployment {
        return Outcome::default();
    }
    WEB_RECONCILES.fetch_add(1, Ordering::Relaxed);
    let valid = Action::InOrder(vec![config_map("first"), config_map("second")]);
    let invalid = Action::InOrder(vec![config_map("Not A Name"), config_map("never")]);
    Outcome::of(vec![valid, invalid])
}

#[tokio::test]
async fn ordered_actions_run_in_order_and_stop_at_the_first_failure() {
    let master = Master::start_with(&["n1"], in_order).await;
    master.lead(1);
    deploy(&master, 1).await;
    let revision =
        |name: &str| master.fixture.cache.get(kind("configmaps"), Some("default"), name).map(|stored| stored.revision);
    eventually(|| revision("second").is_some() && WEB_RECONCILES.load(Ordering::Relaxed) > 2).await;
    assert!(revision("first") < revision("second"));
    assert_eq!(revision("never"), None);
}

/// A fake controller that creates two ConfigMaps for a Deployment, each followed by an event. One of the ConfigMaps
/// already exists.
fn create_with_events(_: &ClusterState, key: &Key, _: ClockReading) -> Outcome {
    if key.controller != Controller::Deployment {
        return Outcome::default();
    }
    let create = |name: &str, reason: &'static str| {
        let (regarding, uid, message) = (key.object.clone(), "1".to_owned(), format!("created {name}"));
        let event = ObjectEvent { regarding, uid, kind: EventType::Normal, reason, message, component: "test" };
        Action::InOrder(vec![config_map(name)]).with_event(event)
    };
    Outcome::of(vec![create("there", "NotMade"), create("wanted", "Made")])
}

#[tokio::test]
async fn no_event_is_recorded_if_the_object_already_existed() {
    let master = Master::start_with(&["n1"], create_with_events).await;
    master.fixture.create(&target("configmaps", Some("default"), "there"), json!({})).await.unwrap();
    master.lead(1);
    deploy(&master, 1).await;
    let has_event = |m: &Master, reason: &str| m.objects("events").iter().any(|event| event["reason"] == reason);
    master.wait_until("an event is recorded", |m| has_event(m, "Made")).await;
    assert!(!has_event(&master, "NotMade"));
}

/// The CPU usage of the pod "busy" as last seen by a controller, in nanocores.
static SEEN_CPU_USAGE: AtomicUsize = AtomicUsize::new(0);

fn record_usage(state: &ClusterState, key: &Key, now: ClockReading) -> Outcome {
    let busy = state.usage(&ObjectRef::new(Resource::PODS, "default", "busy"));
    SEEN_CPU_USAGE.store(busy.map_or(0, |usage| usize::try_from(usage.cpu_nanocores).unwrap()), Ordering::Relaxed);
    reconcile(state, key, now)
}

#[tokio::test]
async fn controllers_see_pod_usage_only_while_an_autoscaler_exists() {
    let master = Master::start_with(&["n1"], record_usage).await;
    master.lead(1);
    deploy(&master, 1).await;
    master.wait_until("a pod is bound", |master| master.bound() == 1).await;
    assert_eq!(SEEN_CPU_USAGE.load(Ordering::Relaxed), 0, "usage is not collected without an autoscaler");
    let scaler = json!({"spec": {
        "maxReplicas": 3, "scaleTargetRef": {"apiVersion": "apps/v1", "kind": "Deployment", "name": "web"},
    }});
    master.fixture.create(&target("horizontalpodautoscalers", Some("default"), "web"), scaler).await.unwrap();
    master.scale(2).await;
    eventually(|| SEEN_CPU_USAGE.load(Ordering::Relaxed) == 7).await;
}

/// A controller that panics on one particular object.
fn panicking_controller(state: &ClusterState, key: &Key, now: ClockReading) -> Outcome {
    assert!(&*key.object.name != "cursed", "simulated controller bug");
    reconcile(state, key, now)
}

#[tokio::test]
async fn controller_panic_on_one_object_does_not_block_other_objects() {
    let master = Master::start_with(&["n1"], panicking_controller).await;
    master.lead(1);
    master.fixture.create(&target("deployments", Some("default"), "cursed"), web(3)).await.unwrap();
    deploy(&master, 2).await;
    master.wait_until("two pods are bound", |master| master.bound() == 2).await;
    master.scale(3).await;
    master.wait_until("a third pod is bound", |master| master.bound() == 3).await;
    assert_eq!(master.objects("replicasets").len(), 1, "the Deployment that causes the panic gets no ReplicaSet");
}

async fn eventually(condition: impl Fn() -> bool) {
    assert!(wait::becomes_true_async(Duration::from_secs(10), condition).await, "condition not met within 10 s");
}
