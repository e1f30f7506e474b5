//! Contract cases for updates and deletes.

use serde_json::{Value, json};

use super::objects::{config_map, deployment, pod};
use super::request::*;

pub(super) fn updates() -> Vec<Case> {
    let changed = json!({"metadata": {"name": "u"}, "data": {"k": "w"}});
    let with = |key: &str, value: &str| {
        let mut object = changed.clone();
        object["metadata"][key] = json!(value);
        update(CONFIG_MAPS, "u", object)
    };
    let mut other_selector = deployment("ud");
    other_selector["spec"]["selector"] = json!({"matchLabels": {"app": "other"}});
    other_selector["spec"]["template"]["metadata"]["labels"] = json!({"app": "other"});
    let mut scaled = deployment("ud");
    scaled["spec"]["replicas"] = json!(3);
    scaled["spec"]["paused"] = json!(true);
    vec![
        create(CONFIG_MAPS, config_map("u")).succeeds(),
        update(CONFIG_MAPS, "u", changed.clone()).succeeds().at("/data/k", "w").at("/metadata/labels", Value::Null),
        with("resourceVersion", "1").fails(409, "Conflict").message_contains("the object has been modified"),
        with("uid", "another").fails(409, "Conflict").message_contains("Precondition failed: UID"),
        with("resourceVersion", "nonsense").fails(400, "BadRequest"),
        update(CONFIG_MAPS, "u", changed.clone()).with("dryRun", "All").succeeds(),
        create(DEPLOYMENTS, deployment("ud")).succeeds(),
        update(DEPLOYMENTS, "ud", scaled.clone()).succeeds().at("/metadata/generation", 2).at("/spec/replicas", 3),
        update(DEPLOYMENTS, "ud", other_selector).fails(422, "Invalid").field("spec.selector"),
        update(
            DEPLOYMENTS,
            "ud",
            json!({"metadata": {"name": "ud"}, "spec": scaled["spec"], "status": {"replicas": 9}}),
        )
        .succeeds()
        .at("/metadata/generation", 2),
        create(PODS, pod("up")).succeeds(),
        update(PODS, "up", {
            let mut pod = pod("up");
            pod["spec"]["containers"][0]["name"] = json!("renamed");
            pod
        })
        .fails(422, "Invalid"),
        create(CONFIG_MAPS, json!({"metadata": {"name": "fixed"}, "immutable": true, "data": {"k": "v"}})).succeeds(),
        update(CONFIG_MAPS, "fixed", json!({"metadata": {"name": "fixed"}, "immutable": true, "data": {"k": "w"}}))
            .fails(422, "Invalid"),
    ]
}

fn replication_controller(name: &str) -> Value {
    json!({"metadata": {"name": name}, "spec": {
        "replicas": 0, "selector": {"app": name},
        "template": {"metadata": {"labels": {"app": name}}, "spec": {"containers": [{"name": "app", "image": "shop:1"}]}},
    }})
}

pub(super) fn deletes() -> Vec<Case> {
    let delete_with = |name: &str, options: Value| delete(CONFIG_MAPS, name).body(options);
    let with_finalizer = json!({"metadata": {"name": "held", "finalizers": ["a.example/keep"]}});
    vec![
        delete(CONFIG_MAPS, "absent").fails(404, "NotFound"),
        create(CONFIG_MAPS, config_map("de")).succeeds(),
        delete_with("de", json!({"preconditions": {"uid": "another"}})).fails(409, "Conflict"),
        delete_with("de", json!({"preconditions": {"resourceVersion": "1"}})).fails(409, "Conflict"),
        delete_with("de", json!({"propagationPolicy": "Sideways"})).fails(422, "Invalid").field("propagationPolicy"),
        delete_with("de", json!({"propagationPolicy": "Orphan", "orphanDependents": true})).fails(422, "Invalid"),
        delete_with("de", json!({"dryRun": ["Some"]})).fails(422, "Invalid").field("dryRun"),
        delete_with("de", json!([])).fails(400, "BadRequest"),
        delete_with("de", json!({"dryRun": ["All"]})).succeeds(),
        get(CONFIG_MAPS, "de").succeeds(),
        delete(CONFIG_MAPS, "de")
            .succeeds()
            .at("/status", "Success")
            .at("/details/name", "de")
            .at("/details/kind", "configmaps"),
        get(CONFIG_MAPS, "de").fails(404, "NotFound"),
        create(CONFIG_MAPS, with_finalizer).succeeds(),
        delete(CONFIG_MAPS, "held").succeeds().at("/kind", "ConfigMap").at("/metadata/deletionGracePeriodSeconds", 0),
        get(CONFIG_MAPS, "held").succeeds(),
        create(CONFIG_MAPS, config_map("held")).fails(409, "AlreadyExists"),
        patch(MERGE, CONFIG_MAPS, "held", json!({"metadata": {"finalizers": ["b.example/more"]}}))
            .fails(422, "Invalid"),
        patch(MERGE, CONFIG_MAPS, "held", json!({"metadata": {"finalizers": null}})).succeeds(),
        get(CONFIG_MAPS, "held").fails(404, "NotFound"),
        create(PODS, pod("dp")).succeeds(),
        delete(PODS, "dp")
            .body(json!({"gracePeriodSeconds": 0}))
            .succeeds()
            .at("/kind", "Pod")
            .at("/metadata/name", "dp"),
        get(PODS, "dp").fails(404, "NotFound"),
        delete(PODS, "p").subresource("status").fails(405, "MethodNotAllowed"),
        create(core("replicationcontrollers"), replication_controller("rc")).succeeds(),
        delete(core("replicationcontrollers"), "rc").succeeds().at("/metadata/finalizers", json!(["orphan"])),
        create(core("replicationcontrollers"), replication_controller("rc-b")).succeeds(),
        delete(core("replicationcontrollers"), "rc-b")
            .body(json!({"propagationPolicy": "Background"}))
            .succeeds()
            .at("/status", "Success"),
    ]
}
