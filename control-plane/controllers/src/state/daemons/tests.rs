//! Tests that node groups stay few and that incremental updates match a full rebuild.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};
use xebec_model::Object;

use super::*;
use crate::state::{ObjectChange, Settings};

fn at(second: i64) -> ClockReading {
    ClockReading { wall: Timestamp::from_second(second).unwrap(), uptime: Duration::ZERO }
}

fn empty_state() -> ClusterState {
    let cluster_cidr = "10.42.0.0/16".parse().unwrap();
    ClusterState::with_catalogue(
        Settings { cluster_cidr, node_monitor_grace: Duration::ZERO, serving_ca: String::new() },
        Box::new(xebec_kinds::Catalogue::default()),
    )
}

fn put(state: &mut ClusterState, resource: Resource, name: &str, object: Option<Value>) {
    let namespace = if resource == Resource::NODES { "" } else { "shop" };
    let current = object.map(|mut object| {
        (object["metadata"]["name"], object["metadata"]["uid"]) = (json!(name), json!(name));
        Object::from_value(object).unwrap()
    });
    state.apply(ObjectChange { object: ObjectRef::new(resource, namespace, name), current, revision: 1 }, at(0));
}

fn set(disk: u8) -> Value {
    let template = json!({"spec": {"containers": [], "nodeSelector": {"disk": disk.to_string()}}});
    json!({"apiVersion": "apps/v1", "kind": "DaemonSet",
        "spec": {"selector": {"matchLabels": {"app": "0"}}, "template": template}})
}

fn node(disk: u8) -> Value {
    json!({"apiVersion": "v1", "kind": "Node", "metadata": {"labels": {"disk": disk.to_string()}}})
}

fn pod(node: usize, app: u8, ready_since: Option<i64>) -> Value {
    let owner = json!({"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "log", "uid": "log", "controller": true});
    let ready = |second| json!({"type": "Ready", "status": "True", "lastTransitionTime": at(second).rfc3339()});
    json!({"apiVersion": "v1", "kind": "Pod",
        "metadata": {"labels": {"app": app.to_string()}, "ownerReferences": [owner]},
        "spec": {"containers": [], "nodeName": format!("n{node}")},
        "status": {"phase": "Running", "conditions": Vec::from_iter(ready_since.map(ready))}})
}

#[test]
fn thousands_of_nodes_form_a_few_groups() {
    let mut state = empty_state();
    put(&mut state, Resource::DAEMON_SETS, "log", Some(set(0)));
    for number in 0..2_000 {
        put(&mut state, Resource::NODES, &format!("n{number}"), Some(node(0)));
        put(&mut state, Resource::PODS, &format!("p{number}"), Some(pod(number, 0, Some(number as i64))));
    }
    put(&mut state, Resource::PODS, "p7", Some(pod(7, 0, None)));
    put(&mut state, Resource::PODS, "p8", None);
    let groups = state.daemons.0["log"].groups(Duration::from_secs(10), at(2_000));
    let groups: Vec<(&str, usize)> = groups.iter().map(|group| (group.first.name, group.size)).collect();
    // The pod of n1990 has been ready for ten seconds exactly.
    assert_eq!(groups, [("n8", 1), ("n7", 1), ("n0", 1_989), ("n1991", 9)]);
}

fn change() -> impl Strategy<Value = (Resource, String, Option<Value>)> {
    let some = |object: BoxedStrategy<Value>| prop::option::weighted(0.8, object);
    let pods = (0..4_usize, 0..2_u8, prop::option::of(0..3_i64)).prop_map(|(node, app, since)| pod(node, app, since));
    prop_oneof![
        1 => (Just(Resource::DAEMON_SETS), "log", some((0..2_u8).prop_map(set).boxed())),
        2 => (Just(Resource::NODES), "n[0-3]", some((0..2_u8).prop_map(node).boxed())),
        4 => (Just(Resource::PODS), "p[0-5]", some(pods.boxed())),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn incremental_groups_match_a_full_rebuild(changes in prop::collection::vec(change(), 0..40)) {
        let mut state = empty_state();
        changes.into_iter().for_each(|(resource, name, object)| put(&mut state, resource, &name, object));
        let set = state.by_uid("log");
        prop_assert_eq!(state.daemons.0.len(), usize::from(set.is_some()));
        if let Some((set, incremental)) = set.zip(state.daemons.0.get("log")) {
            let rebuilt = DaemonNodes::new(&state, set, fit::demand_of_set(set).unwrap(), incremental.selector.clone());
            prop_assert_eq!((&incremental.groups, &incremental.unselected), (&rebuilt.groups, &rebuilt.unselected));
            prop_assert_eq!(&incremental.versions, &rebuilt.versions);
        }
    }
}
