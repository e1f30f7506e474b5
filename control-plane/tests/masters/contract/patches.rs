//! JSON patch, merge patch and strategic merge patch.

use serde_json::{Value, json};

use super::objects::{config_map, deployment};
use super::request::*;

/// Merge patches and JSON patches.
pub(super) fn merge_and_json() -> Vec<Case> {
    let patch_with = |kind, body| patch(kind, CONFIG_MAPS, "pa", body);
    vec![
        create(CONFIG_MAPS, json!({"metadata": {"name": "pa"}, "data": {"a": "1", "b": "2"}})).succeeds(),
        patch_with(MERGE, json!({"data": {"a": null, "c": "3"}})).succeeds().at("/data", json!({"b": "2", "c": "3"})),
        patch_with(MERGE, json!({"metadata": {"labels": {"x": "y"}}})).succeeds().at("/metadata/labels/x", "y"),
        patch_with(MERGE, json!({"metadata": {"name": "other"}})).fails(400, "BadRequest"),
        patch_with(MERGE, json!({"metadata": {"resourceVersion": "1"}})).fails(409, "Conflict"),
        patch_with(MERGE, json!({"data": {"k": 7}})).fails(400, "BadRequest"),
        patch_with(MERGE, json!([])).fails(400, "BadRequest"),
        patch_with(JSON_PATCH, json!([{"op": "add", "path": "/data/d", "value": "4"}])).succeeds().at("/data/d", "4"),
        patch_with(JSON_PATCH, json!([{"op": "remove", "path": "/data/d"}])).succeeds().at("/data/d", Value::Null),
        patch_with(JSON_PATCH, json!([{"op": "test", "path": "/data/b", "value": "9"}])).fails(422, "Invalid"),
        patch_with(JSON_PATCH, json!([{"op": "remove", "path": "/data/none"}])).fails(422, "Invalid"),
        patch_with(JSON_PATCH, json!({"op": "add"})).fails(400, "BadRequest"),
        patch_with(JSON_PATCH, json!([{"op": "explode", "path": "/data"}])).fails(422, "Invalid"),
        patch_with(JSON_PATCH, json!([{"op": "copy", "from": "/data/b", "path": "/data/e"}]))
            .succeeds()
            .at("/data/e", "2"),
        patch_with(JSON_PATCH, json!([{"op": "move", "from": "/data/e", "path": "/data/f"}]))
            .succeeds()
            .at("/data/f", "2"),
        patch(MERGE, CONFIG_MAPS, "absent", json!({})).fails(404, "NotFound"),
        patch_with(MERGE, json!({"data": {"z": "1"}})).with("dryRun", "All").succeeds().at("/data/z", "1"),
        get(CONFIG_MAPS, "pa").succeeds().at("/data/z", Value::Null),
        create(DEPLOYMENTS, deployment("pd")).succeeds(),
        patch(MERGE, DEPLOYMENTS, "pd", json!({"spec": {"replicas": 2}}))
            .subresource("scale")
            .succeeds()
            .at("/spec/replicas", 2),
        get(DEPLOYMENTS, "pd").succeeds().at("/spec/replicas", 2),
        patch(MERGE, DEPLOYMENTS, "pd", json!({"status": {"observedGeneration": 7}})).subresource("status").succeeds(),
        get(DEPLOYMENTS, "pd").succeeds().at("/spec/replicas", 2),
    ]
}

pub(super) fn strategic() -> Vec<Case> {
    [merge_by_key(), directives(), primitive_lists(), ports()].into_iter().flatten().collect()
}

fn merge_by_key() -> Vec<Case> {
    let containers = |body: Value| patch(STRATEGIC, DEPLOYMENTS, "sd", json!({"spec": {"template": {"spec": body}}}));
    const IMAGE: &str = "/spec/template/spec/containers/0/image";
    vec![
        create(DEPLOYMENTS, deployment("sd")).succeeds(),
        containers(json!({"containers": [{"name": "app", "image": "shop:2"}]})).succeeds().at(IMAGE, "shop:2"),
        containers(json!({"containers": [{"name": "side", "image": "side:1"}]}))
            .succeeds()
            .at("/spec/template/spec/containers/0/name", "side")
            .at("/spec/template/spec/containers/1/image", "shop:2"),
        containers(json!({"containers": [{"name": "side", "$patch": "delete"}]})).succeeds().at(IMAGE, "shop:2"),
        containers(json!({"containers": [{"image": "nameless:1"}]})).fails(400, "BadRequest"),
        patch(STRATEGIC, DEPLOYMENTS, "sd", json!({"spec": {"replicas": -3}})).fails(422, "Invalid"),
        patch(STRATEGIC, DEPLOYMENTS, "sd", json!({"spec": {"selector": {"matchLabels": {"new": "x"}}}}))
            .fails(422, "Invalid"),
    ]
}

/// Every strategic merge patch directive, on a Deployment and on plain lists.
fn directives() -> Vec<Case> {
    let patch_with = |body: Value| patch(STRATEGIC, DEPLOYMENTS, "sd", json!({ "spec": body }));
    let pod = |body: Value| patch_with(json!({"template": {"spec": body}}));
    const SELECTOR: &str = "/spec/template/spec/nodeSelector";
    let mut cases = element_order(&pod);
    cases.extend(retain_keys(&pod));
    cases.extend([
        patch_with(json!({"strategy": {"$retainKeys": ["type"], "type": "Recreate"}}))
            .succeeds()
            .at("/spec/strategy", json!({"type": "Recreate"})),
        pod(json!({"nodeSelector": {"a": "1", "b": "2"}})).succeeds(),
        pod(json!({"nodeSelector": {"$patch": "replace", "c": "3"}})).succeeds().at(SELECTOR, json!({"c": "3"})),
        pod(json!({"nodeSelector": {"$patch": "delete"}})).succeeds().at(SELECTOR, Value::Null),
        pod(json!({"nodeSelector": {"$patch": "explode"}})).fails(400, "BadRequest").message_contains("$patch"),
    ]);
    cases
}

/// Reordering lists with `$setElementOrder`, and replacing lists.
fn element_order(pod: &dyn Fn(Value) -> ApiRequest) -> Vec<Case> {
    let named = |case: Case, names: [&str; 3]| {
        let [first, second, third] = names;
        case.at("/spec/template/spec/containers/0/name", first)
            .at("/spec/template/spec/containers/1/name", second)
            .at("/spec/template/spec/containers/2/name", third)
    };
    let order = |names: &[&str]| -> Value { names.iter().map(|name| json!({ "name": name })).collect() };
    let containers = json!([{"name": "log", "image": "log:1"}, {"name": "side", "image": "side:1"}]);
    let added = json!({"$setElementOrder/containers": order(&["app", "log", "side"]), "containers": containers});
    let moved = json!({"$setElementOrder/containers": order(&["side", "app", "log"])});
    vec![
        named(pod(added).succeeds(), ["app", "log", "side"]),
        named(pod(moved).succeeds(), ["side", "app", "log"]),
        pod(json!({"$setElementOrder/containers": order(&["app"]), "containers": [{"name": "log", "image": "log:2"}]}))
            .fails(400, "BadRequest")
            .message_contains("$setElementOrder/containers"),
        pod(json!({"containers": [{"$patch": "replace"}, {"name": "app", "image": "shop:3"}]}))
            .succeeds()
            .at("/spec/template/spec/containers/0/name", "app")
            .at("/spec/template/spec/containers/1", Value::Null),
    ]
}

/// A volume has a single source, so setting another must drop the existing one with `$retainKeys`.
fn retain_keys(pod: &dyn Fn(Value) -> ApiRequest) -> Vec<Case> {
    const VOLUMES: &str = "/spec/template/spec/volumes";
    let secret = json!({"secretName": "s"});
    let expected = json!({"name": "v", "secret": {"secretName": "s", "defaultMode": 420}});
    vec![
        pod(json!({"volumes": [{"name": "v", "emptyDir": {}}]}))
            .succeeds()
            .at(VOLUMES, json!([{"name": "v", "emptyDir": {}}])),
        pod(json!({"volumes": [{"name": "v", "secret": secret}]})).fails(422, "Invalid"),
        pod(json!({"volumes": [{"$retainKeys": ["name", "secret"], "name": "v", "secret": secret}]}))
            .succeeds()
            .at(VOLUMES, json!([expected])),
        pod(json!({"volumes": [{"$retainKeys": ["name"], "name": "v", "secret": secret}]}))
            .fails(400, "BadRequest")
            .message_contains("$retainKeys"),
        pod(json!({"volumes": [{"name": "v", "$patch": "delete"}]}))
            .succeeds()
            .at("/spec/template/spec/volumes/0", Value::Null),
    ]
}

/// Lists of primitive values.
fn primitive_lists() -> Vec<Case> {
    const FINALIZERS: &str = "/metadata/finalizers";
    let patch_with = |body: Value| patch(STRATEGIC, CONFIG_MAPS, "words", json!({ "metadata": body }));
    let reordered = json!({
        "$deleteFromPrimitiveList/finalizers": ["a.example/x"],
        "$setElementOrder/finalizers": ["a.example/z", "a.example/y"],
    });
    vec![
        create(CONFIG_MAPS, config_map("words")).succeeds(),
        patch_with(json!({"finalizers": ["a.example/x", "a.example/y"]})).succeeds(),
        patch_with(json!({"finalizers": ["a.example/z"], "$setElementOrder/finalizers": ["a.example/x", "a.example/y", "a.example/z"]}))
            .succeeds()
            .at(FINALIZERS, json!(["a.example/x", "a.example/y", "a.example/z"])),
        patch_with(reordered).succeeds().at(FINALIZERS, json!(["a.example/z", "a.example/y"])),
        patch_with(json!({"$deleteFromPrimitiveList/finalizers": ["a.example/y", "a.example/z"]}))
            .succeeds()
            .at("/metadata/finalizers/0", Value::Null),
    ]
}

/// A known pitfall that clients depend on: ports are merged by number alone, regardless of protocol.
fn ports() -> Vec<Case> {
    let dns = |protocol: &str| json!({"name": protocol.to_lowercase(), "port": 53, "protocol": protocol});
    let patch_with = |ports: Value| patch(STRATEGIC, SERVICES, "dns", json!({"spec": {"ports": ports}}));
    let both = json!({"metadata": {"name": "dns"}, "spec": {"ports": [dns("TCP"), dns("UDP")]}});
    vec![
        create(SERVICES, both).succeeds(),
        patch_with(json!([{"port": 53, "targetPort": 5353}]))
            .succeeds()
            .at("/spec/ports/0/targetPort", 5353)
            .at("/spec/ports/1/protocol", "UDP")
            .at("/spec/ports/1/targetPort", 53),
        patch_with(json!([{"port": 80, "name": "web"}]))
            .succeeds()
            .at("/spec/ports/0/port", 80)
            .at("/spec/ports/0/protocol", "TCP"),
        patch_with(json!([{"port": 53, "$patch": "delete"}]))
            .succeeds()
            .at("/spec/ports/0/port", 80)
            .at("/spec/ports/1", Value::Null),
        patch_with(json!([dns("TCP"), dns("UDP")]))
            .succeeds()
            .at("/spec/ports/0/protocol", "UDP")
            .at("/spec/ports/0/name", "udp"),
        patch_with(json!([{"name": "nameless"}])).fails(400, "BadRequest").message_contains("merge key port"),
    ]
}
