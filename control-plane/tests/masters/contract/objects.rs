//! Creating and reading single objects, and rejecting invalid ones.

use serde_json::{Value, json};

use super::request::*;

pub(super) fn config_map(name: &str) -> Value {
    json!({"metadata": {"name": name, "labels": {"app": name}}, "data": {"k": "v"}})
}

pub(super) fn pod(name: &str) -> Value {
    json!({"metadata": {"name": name}, "spec": {"containers": [{"name": "app", "image": "shop:1"}]}})
}

pub(super) fn deployment(name: &str) -> Value {
    json!({"metadata": {"name": name}, "spec": {
        "replicas": 0, "selector": {"matchLabels": {"app": name}},
        "template": {"metadata": {"labels": {"app": name}}, "spec": {"containers": [{"name": "app", "image": "shop:1"}]}},
    }})
}

/// Creating and reading objects, and server-side defaults.
pub(super) fn cases() -> Vec<Case> {
    vec![
        create(CONFIG_MAPS, config_map("a"))
            .succeeds()
            .at("/kind", "ConfigMap")
            .at("/apiVersion", "v1")
            .at("/metadata/name", "a")
            .at("/metadata/namespace", "{ns}"),
        create(CONFIG_MAPS, config_map("a"))
            .fails(409, "AlreadyExists")
            .message_contains("configmaps \"a\" already exists"),
        get(CONFIG_MAPS, "a").succeeds().at("/data/k", "v").at("/metadata/labels/app", "a"),
        get(CONFIG_MAPS, "absent")
            .fails(404, "NotFound")
            .message_contains("configmaps \"absent\" not found")
            .at("/details", json!({"name": "absent", "kind": "configmaps"})),
        get(DEPLOYMENTS, "absent")
            .fails(404, "NotFound")
            .message_contains("deployments.apps \"absent\" not found")
            .at("/details", json!({"name": "absent", "group": "apps", "kind": "deployments"})),
        create(CONFIG_MAPS, json!({"metadata": {"generateName": "gen-"}}))
            .succeeds()
            .at("/metadata/generateName", "gen-"),
        create(CONFIG_MAPS, json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "typed"}}))
            .succeeds()
            .at("/kind", "ConfigMap"),
        create(CONFIG_MAPS, json!({"metadata": {"name": "nulls"}, "data": null})).succeeds().at("/data", Value::Null),
        create(SECRETS, json!({"metadata": {"name": "s"}, "stringData": {"k": "v"}}))
            .succeeds()
            .at("/type", "Opaque")
            .at("/data/k", "dg==")
            .at("/stringData", Value::Null),
        create(PODS, pod("p"))
            .succeeds()
            .at("/status/phase", "Pending")
            .at("/status/qosClass", "BestEffort")
            .at("/spec/restartPolicy", "Always")
            .at("/spec/dnsPolicy", "ClusterFirst")
            .at("/spec/securityContext", json!({}))
            .at("/spec/containers/0/imagePullPolicy", "IfNotPresent"),
        get(PODS, "p").subresource("status").succeeds().at("/status/phase", "Pending"),
        create(DEPLOYMENTS, deployment("d"))
            .succeeds()
            .at("/metadata/generation", 1)
            .at("/spec/strategy/type", "RollingUpdate")
            .at("/spec/revisionHistoryLimit", 10)
            .at("/spec/progressDeadlineSeconds", 600),
        get(DEPLOYMENTS, "d").subresource("scale").succeeds().at("/kind", "Scale").at("/spec/replicas", 0),
        create(SERVICES, json!({"metadata": {"name": "svc"}, "spec": {"ports": [{"port": 80}]}}))
            .succeeds()
            .at("/spec/type", "ClusterIP")
            .at("/spec/ports/0/protocol", "TCP")
            .at("/spec/ports/0/targetPort", 80)
            .at("/spec/sessionAffinity", "None"),
        get(NAMESPACES, "default").succeeds().at("/status/phase", "Active"),
        create(CONFIG_MAPS, config_map("dry")).with("dryRun", "All").succeeds().at("/metadata/name", "dry"),
        get(CONFIG_MAPS, "dry").fails(404, "NotFound"),
    ]
}

/// Invalid requests and the errors that they return.
pub(super) fn rejections() -> Vec<Case> {
    let mut cases = invalid_names();
    cases.extend(invalid_type_or_metadata());
    cases.extend(invalid_fields());
    cases.extend(unknown_resources());
    cases
}

fn invalid_names() -> Vec<Case> {
    let long = "a".repeat(254);
    let bad = ["Upper", "under_score", "-dash", "dash-", "a..b", "sp ace", "slash/ed", "pünkt", long.as_str()];
    let named =
        bad.map(|name| create(CONFIG_MAPS, config_map_named(name)).fails(422, "Invalid").field("metadata.name"));
    named
        .into_iter()
        .chain([
            create(CONFIG_MAPS, json!({"metadata": {}}))
                .fails(422, "Invalid")
                .message_contains("name or generateName is required"),
            create(SERVICES, json!({"metadata": {"name": "1st"}, "spec": {"ports": [{"port": 80}]}}))
                .fails(422, "Invalid")
                .field("metadata.name"),
            create(NAMESPACES, json!({"metadata": {"name": "with.dot"}})).fails(422, "Invalid").field("metadata.name"),
            create(CONFIG_MAPS, json!({"metadata": {"name": "l", "labels": {"-bad": "x"}}}))
                .fails(422, "Invalid")
                .field("metadata.labels"),
            create(CONFIG_MAPS, json!({"metadata": {"name": "l", "labels": {"ok": "no spaces here"}}}))
                .fails(422, "Invalid")
                .field("metadata.labels"),
            create(CONFIG_MAPS, json!({"metadata": {"name": "l", "annotations": {"a b": "x"}}}))
                .fails(422, "Invalid")
                .field("metadata.annotations"),
        ])
        .collect()
}

fn config_map_named(name: &str) -> Value {
    json!({"metadata": {"name": name}})
}

fn invalid_type_or_metadata() -> Vec<Case> {
    let meta = |name: &str| json!({"name": name});
    vec![
        create(CONFIG_MAPS, json!({"kind": "Secret", "metadata": meta("x")})).fails(400, "BadRequest"),
        create(CONFIG_MAPS, json!({"apiVersion": "v2", "metadata": meta("x")})).fails(400, "BadRequest"),
        create(DEPLOYMENTS, json!({"apiVersion": "extensions/v1beta1", "metadata": meta("x")}))
            .fails(400, "BadRequest"),
        create(CONFIG_MAPS, json!({"metadata": {"name": "x", "namespace": "elsewhere"}})).fails(400, "BadRequest"),
        create(CONFIG_MAPS, json!([])).fails(400, "BadRequest"),
        create(CONFIG_MAPS, json!("text")).fails(400, "BadRequest"),
        create(CONFIG_MAPS, json!({"metadata": "text"})).fails(400, "BadRequest"),
        create(CONFIG_MAPS, json!({"metadata": {"name": 7}})).fails(400, "BadRequest"),
        create(CONFIG_MAPS, config_map("lost")).namespace("nowhere").fails(404, "NotFound").message_contains("nowhere"),
        update(CONFIG_MAPS, "a", config_map("b")).fails(400, "BadRequest"),
        update(CONFIG_MAPS, "absent", config_map("absent")).fails(404, "NotFound"),
    ]
}

fn invalid_fields() -> Vec<Case> {
    let with = |pointer: &str, value: Value| {
        let mut object = deployment("bad");
        *object.pointer_mut(pointer).unwrap_or_else(|| panic!("{pointer} does not exist")) = value;
        create(DEPLOYMENTS, object)
    };
    let container = |value: Value| {
        let mut object = pod("bad");
        object["spec"]["containers"][0].as_object_mut().unwrap().extend(value.as_object().unwrap().clone());
        create(PODS, object)
    };
    vec![
        with("/spec/replicas", json!(-1)).fails(422, "Invalid").field("spec.replicas"),
        with("/spec/replicas", json!("one")).fails(400, "BadRequest"),
        with("/spec/selector", json!({})).fails(422, "Invalid").field("spec.selector"),
        with("/spec/selector/matchLabels", json!({"app": "other"})).fails(422, "Invalid"),
        with("/spec/template/spec/containers", json!([])).fails(422, "Invalid"),
        container(json!({"image": ""})).fails(422, "Invalid").field("spec.containers[0].image"),
        container(json!({"name": "Bad Name"})).fails(422, "Invalid").field("spec.containers[0].name"),
        container(json!({"ports": [{"containerPort": 70_000}]}))
            .fails(422, "Invalid")
            .field("spec.containers[0].ports[0].containerPort"),
        container(json!({"resources": {"requests": {"cpu": "much"}}}))
            .fails(422, "Invalid")
            .field("spec.containers[0].resources.requests[cpu]"),
        container(json!({"resources": {"requests": {"cpu": "2"}, "limits": {"cpu": "1"}}})).fails(422, "Invalid"),
        container(json!({"env": [{"name": ""}]})).fails(422, "Invalid"),
        container(json!({"volumeMounts": [{"name": "none", "mountPath": "/x"}]})).fails(422, "Invalid"),
        container(json!({"immage": "x"}))
            .with("fieldValidation", "Strict")
            .fails(400, "BadRequest")
            .message_contains("immage"),
        create(SERVICES, json!({"metadata": {"name": "bad"}, "spec": {"ports": [{"port": 0}]}}))
            .fails(422, "Invalid")
            .field("spec.ports[0].port"),
        create(SERVICES, json!({"metadata": {"name": "bad"}, "spec": {"type": "Magic", "ports": [{"port": 1}]}}))
            .fails(422, "Invalid")
            .field("spec.type"),
        create(CONFIG_MAPS, json!({"metadata": {"name": "bad"}, "data": {"bad key": "x"}})).fails(422, "Invalid"),
        create(CONFIG_MAPS, json!({"metadata": {"name": "bad"}, "data": {"k": 7}})).fails(400, "BadRequest"),
        create(SECRETS, json!({"metadata": {"name": "bad"}, "data": {"k": "no base64!"}})).fails(400, "BadRequest"),
    ]
}

fn unknown_resources() -> Vec<Case> {
    vec![
        get(CONFIG_MAPS, "a").subresource("scale").fails(404, "NotFound"),
        get(PODS, "p").subresource("nonsense").fails(404, "NotFound"),
        get(core("widgets"), "x").fails(404, "NotFound"),
        list(core("widgets")).fails(404, "NotFound"),
        list(Resource { group: "nowhere.example", ..core("widgets") }).fails(404, "NotFound"),
        get(Resource { version: "v9", ..CONFIG_MAPS }, "a").fails(404, "NotFound"),
    ]
}
