//! Groups are few, and are what a look at everything would find.

use proptest::prelude::*;
use proptest::test_runner::RngSeed;
use serde_json::{Value, json};
use xebec_api::Object;

use super::*;
use crate::world::{ObjectChange, Settings};

fn at(second: i64) -> Moment {
    Moment { wall: Timestamp::from_second(second).unwrap(), uptime: Duration::ZERO }
}

fn world() -> World {
    let cluster_cidr = "10.42.0.0/16".parse().unwrap();
    World::new(Settings { cluster_cidr, node_monitor_grace: Duration::ZERO, serving_ca: String::new() })
}

fn put(world: &mut World, resource: Resource, name: &str, object: Option<Value>) {
    let namespace = if resource == Resource::NODES { "" } else { "shop" };
    let current = object.map(|mut object| {
        (object["metadata"]["name"], object["metadata"]["uid"]) = (json!(name), json!(name));
        Object::from_value(object).unwrap()
    });
    world.apply(ObjectChange { object: ObjectRef::new(resource, namespace, name), current, revision: 1 }, at(0));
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
    let ready = |second| json!({"type": "Ready", "status": "True", "lastTransitionTime": at(second).stamp()});
    json!({"apiVersion": "v1", "kind": "Pod",
        "metadata": {"labels": {"app": app.to_string()}, "ownerReferences": [owner]},
        "spec": {"containers": [], "nodeName": format!("n{node}")},
        "status": {"phase": "Running", "conditions": Vec::from_iter(ready_since.map(ready))}})
}

#[test]
fn thousands_of_nodes_are_a_few_groups() {
    let mut world = world();
    put(&mut world, Resource::DAEMON_SETS, "log", Some(set(0)));
    for number in 0..2_000 {
        put(&mut world, Resource::NODES, &format!("n{number}"), Some(node(0)));
        put(&mut world, Resource::PODS, &format!("p{number}"), Some(pod(number, 0, Some(number as i64))));
    }
    put(&mut world, Resource::PODS, "p7", Some(pod(7, 0, None)));
    put(&mut world, Resource::PODS, "p8", None);
    let groups = world.daemons.0["log"].groups(Duration::from_secs(10), at(2_000));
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
    fn groups_that_follow_changes_are_those_that_are_made_anew(changes in prop::collection::vec(change(), 0..40)) {
        let mut world = world();
        changes.into_iter().for_each(|(resource, name, object)| put(&mut world, resource, &name, object));
        let set = world.by_uid("log");
        prop_assert_eq!(world.daemons.0.len(), usize::from(set.is_some()));
        if let Some((set, kept)) = set.zip(world.daemons.0.get("log")) {
            let anew = DaemonNodes::new(&world, set, fit::demand_of_set(set).unwrap(), kept.selector.clone());
            prop_assert_eq!((&kept.groups, &kept.unselected), (&anew.groups, &anew.unselected));
            prop_assert_eq!(&kept.versions, &anew.versions);
        }
    }
}
