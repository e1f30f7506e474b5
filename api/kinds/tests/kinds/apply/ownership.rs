//! Tests of field ownership and conflicts between managers of one object.

use serde_json::json;
use xebec_kinds::apply::Operation::{Apply, Update};
use xebec_kinds::apply::{ANCIENT_CHANGES, LAST_APPLIED, MAX_UPDATE_MANAGERS};
use xebec_model::{Subresource, value};

use super::{SharedObject, config_map, pod_template};

#[test]
fn applier_owns_the_leaf_fields_it_sets() {
    let mut shared = SharedObject::new("deploy");
    let config = json!({
        "metadata": { "labels": { "app": "shop" } },
        "spec": {
            "replicas": 2, "selector": { "matchLabels": { "app": "shop" } },
            "template": { "spec": { "containers": [{ "name": "app", "image": "shop:1", "args": ["a"], "ports": [{ "containerPort": 80 }] }] } },
        },
        "status": { "replicas": 9 },
    });
    let object = shared.apply("helm", config).unwrap();
    assert!(object.get("status").is_none(), "an apply to the main resource ignores status");
    let expected = json!({
        "f:metadata": { "f:labels": { "f:app": {} } },
        "f:spec": { "f:replicas": {}, "f:selector": {}, "f:template": { "f:spec": { "f:containers": {
            "k:{\"name\":\"app\"}": {
                ".": {}, "f:name": {}, "f:image": {}, "f:args": {},
                "f:ports": { "k:{\"containerPort\":80,\"protocol\":\"TCP\"}": { ".": {}, "f:containerPort": {} } },
            },
        } } } },
    });
    assert_eq!(shared.owned_fields("helm", Apply), expected);
    let entry = &shared.object["metadata"]["managedFields"][0];
    assert_eq!(
        (&entry["apiVersion"], &entry["fieldsType"], &entry["operation"]),
        (&json!("apps/v1"), &json!("FieldsV1"), &json!("Apply"))
    );
    assert_eq!(entry["time"], "2030-01-01T00:00:01Z");
}

/// The initial status that the server sets has no owner, so a later status apply does not conflict.
#[test]
fn creator_owns_no_status_fields() {
    let mut shared = SharedObject::new("sts");
    shared.update("maker", |object| {
        object["spec"] = json!({ "replicas": 1 });
        object["status"] = json!({ "replicas": 0 });
    });
    assert_eq!(shared.owned_fields("maker", Update), json!({ "f:spec": { "f:replicas": {} } }));
}

#[test]
fn changing_another_managers_field_conflicts_unless_forced() {
    let mut shared = SharedObject::new("cm");
    shared.apply("one", config_map(json!({ "a": "1", "b": "1" }))).unwrap();
    assert_eq!(shared.conflicts("two", config_map(json!({ "a": "2", "b": "2", "c": "2" }))), [".data.a", ".data.b"]);
    assert!(shared.object["data"].get("c").is_none(), "a rejected apply changes nothing");

    shared.apply("two", config_map(json!({ "a": "1" }))).unwrap();
    assert_eq!(
        shared.conflicts("two", config_map(json!({ "a": "2" }))),
        [".data.a"],
        "a shared field is owned by both managers"
    );
    shared.force("two", config_map(json!({ "a": "2" })));
    assert_eq!(shared.owned_fields("one", Apply), json!({ "f:data": { "f:b": {} } }));
    assert_eq!(shared.owned_fields("two", Apply), json!({ "f:data": { "f:a": {} } }));
    assert_eq!(shared.object["data"], json!({ "a": "2", "b": "1" }));
}

#[test]
fn conflict_messages_match_kubernetes() {
    let mut shared = SharedObject::new("cm");
    shared.update("edit", |object| object["data"] = json!({ "a": "1", "b": "1" }));
    let status = shared.apply("me", config_map(json!({ "a": "2" }))).unwrap_err();
    assert_eq!(status.message, "Apply failed with 1 conflict: conflict with \"edit\" using v1: .data.a");
    shared.force("other", config_map(json!({ "b": "3" })));
    let status = shared.apply("me", config_map(json!({ "a": "2", "b": "2" }))).unwrap_err();
    let expected = "Apply failed with 2 conflicts: conflicts with \"edit\" using v1:\n- .data.a\nconflicts with \"other\":\n- .data.b";
    assert_eq!(status.message, expected);
}

#[test]
fn omitted_fields_are_removed_unless_another_manager_owns_them() {
    let mut shared = SharedObject::new("deploy");
    shared
        .apply(
            "one",
            pod_template(json!([{ "name": "a", "image": "a:1", "tty": true }, { "name": "b", "image": "b:1" }])),
        )
        .unwrap();
    shared.apply("two", pod_template(json!([{ "name": "a", "image": "a:1" }]))).unwrap();
    shared.apply("one", json!({ "spec": { "paused": true } })).unwrap();
    assert_eq!(
        shared.object["spec"],
        json!({ "paused": true, "template": { "spec": { "containers": [{ "name": "a", "image": "a:1" }] } } })
    );
    shared.apply("two", json!({})).unwrap();
    assert_eq!(shared.object["spec"], json!({ "paused": true }), "parents that become empty are removed too");
    assert_eq!(shared.owned_fields("two", Apply), json!(null));
}

#[test]
fn unowned_fields_are_retained() {
    let mut shared = SharedObject::new("deploy");
    shared.apply("one", json!({ "spec": { "replicas": 1, "paused": true } })).unwrap();
    shared.object["spec"]["minReadySeconds"] = json!(5);
    shared.apply("one", json!({ "spec": { "replicas": 1 } })).unwrap();
    assert_eq!(shared.object["spec"], json!({ "replicas": 1, "minReadySeconds": 5 }));
}

#[test]
fn update_takes_ownership_of_changed_fields_only() {
    let mut shared = SharedObject::new("cm");
    shared.apply("one", config_map(json!({ "a": "1", "b": "1" }))).unwrap();
    shared.update("edit", |object| object["data"]["a"] = json!("2"));
    assert_eq!(shared.owned_fields("one", Apply), json!({ "f:data": { "f:b": {} } }));
    assert_eq!(shared.owned_fields("edit", Update), json!({ "f:data": { "f:a": {} } }));
    shared.update("edit", |object| drop(object["data"].as_object_mut().unwrap().remove("b")));
    assert_eq!(shared.owned_fields("one", Apply), json!(null), "a removed field has no owner");
    let before = shared.object.clone();
    shared.update("other", |_| {});
    assert_eq!(shared.object, before, "a no-op update adds no manager");
}

#[test]
fn list_ownership_follows_the_schema_list_type() {
    let mut shared = SharedObject::new("svc");
    shared
        .apply("one", json!({ "spec": { "ports": [{ "port": 53, "name": "tcp" }], "externalIPs": ["1.2.3.4"] } }))
        .unwrap();
    shared.apply("two", json!({ "spec": { "ports": [{ "port": 53, "protocol": "UDP", "name": "udp" }] } })).unwrap();
    let ports = shared.object["spec"]["ports"].as_array().unwrap();
    assert_eq!(ports.len(), 2, "the protocol, which defaults to TCP, is part of a port's key: {ports:?}");
    assert_eq!(shared.conflicts("two", json!({ "spec": { "externalIPs": ["5.6.7.8"] } })), [".spec.externalIPs"]);

    let mut shared = SharedObject::new("cm");
    shared.apply("one", json!({ "metadata": { "finalizers": ["x/a", "x/b"] } })).unwrap();
    shared.apply("two", json!({ "metadata": { "finalizers": ["x/b", "x/c"] } })).unwrap();
    assert_eq!(shared.object["metadata"]["finalizers"], json!(["x/a", "x/b", "x/c"]));
    shared.apply("one", json!({})).unwrap();
    assert_eq!(shared.object["metadata"]["finalizers"], json!(["x/b", "x/c"]));

    let mut shared = SharedObject::new("deploy");
    shared.apply("one", json!({ "spec": { "selector": { "matchLabels": { "a": "1" } } } })).unwrap();
    let wider = json!({ "spec": { "selector": { "matchLabels": { "a": "1", "b": "2" } } } });
    assert_eq!(shared.conflicts("two", wider), [".spec.selector"], "a selector is atomic");
}

#[test]
fn raw_extension_is_atomic() {
    let mut shared = SharedObject::new("controllerrevisions");
    shared.apply("one", json!({ "data": { "spec": { "a": 1, "b": 2 } }, "revision": 1 })).unwrap();
    assert_eq!(shared.owned_fields("one", Apply), json!({ "f:data": {}, "f:revision": {} }));
    assert_eq!(shared.conflicts("two", json!({ "data": { "spec": { "c": 3 } } })), [".data"]);
}

#[test]
fn applied_items_take_the_applied_order_and_other_items_keep_their_position() {
    let mut shared = SharedObject::new("deploy");
    let named = |names: &[&str]| pod_template(names.iter().map(|name| json!({ "name": name })).collect());
    shared.apply("one", named(&["b", "c"])).unwrap();
    shared.apply("two", named(&["a", "c", "d"])).unwrap();
    shared.apply("one", named(&["c", "b"])).unwrap();
    let names: Vec<_> =
        value::list(&shared.object, "/spec/template/spec/containers").iter().map(|c| c["name"].clone()).collect();
    assert_eq!(names, ["a", "c", "d", "b"]);
}

#[test]
fn list_with_duplicate_or_missing_keys_is_rejected() {
    let mut shared = SharedObject::new("deploy");
    let duplicate_key = shared.apply("one", pod_template(json!([{ "name": "a" }, { "name": "a" }]))).unwrap_err();
    assert!(
        duplicate_key.message.contains(".spec.template.spec.containers: duplicate entries for key [name=\"a\"]"),
        "{duplicate_key}"
    );
    let missing_key = shared.apply("one", pod_template(json!([{ "image": "a" }]))).unwrap_err();
    assert!(
        missing_key.message.contains(
            "(it; apps/v1, Kind=Deployment): .spec.template.spec.containers: element 0 omits the key \"name\""
        ),
        "{missing_key}"
    );
    let finalizers = shared.apply("one", json!({ "metadata": { "finalizers": ["x/a", "x/a"] } })).unwrap_err();
    assert_eq!((finalizers.code, shared.object.clone()), (400, json!({})));
}

#[test]
fn explicit_null_removes_a_field_and_conflicts_with_its_owner() {
    let mut shared = SharedObject::new("deploy");
    shared.apply("one", json!({ "spec": { "replicas": 3 } })).unwrap();
    assert_eq!(shared.conflicts("two", json!({ "spec": { "replicas": null } })), [".spec.replicas"]);
    shared.force("two", json!({ "spec": { "replicas": null, "paused": true } }));
    assert_eq!(shared.object["spec"], json!({ "paused": true }));
}

#[test]
fn status_is_applied_through_its_subresource() {
    let mut shared = SharedObject::new("deploy");
    shared.apply("one", json!({ "spec": { "replicas": 3 } })).unwrap();
    let status =
        json!({ "spec": { "replicas": 9 }, "status": { "replicas": 3 }, "metadata": { "ownerReferences": [] } });
    shared.apply_to_subresource("robot", Some(Subresource::Status), status, false).unwrap();
    assert_eq!((&shared.object["spec"]["replicas"], &shared.object["status"]["replicas"]), (&json!(3), &json!(3)));
    assert_eq!(shared.owned_fields("robot", Apply), json!({ "f:status": { "f:replicas": {} } }));
    let robot_entry = shared.managed().entries().iter().find(|entry| entry.manager.name == "robot").cloned().unwrap();
    assert_eq!(robot_entry.manager.subresource, "status");
    let status = shared
        .apply_to_subresource("other", Some(Subresource::Status), json!({ "status": { "replicas": 4 } }), false)
        .unwrap_err();
    assert!(
        status.message.ends_with("conflict with \"robot\" with subresource \"status\": .status.replicas"),
        "{status}"
    );
}

#[test]
fn repeated_apply_changes_nothing_including_timestamps() {
    let mut shared = SharedObject::new("deploy");
    let config = || pod_template(json!([{ "name": "a", "image": "a:1", "env": [{ "name": "X", "value": "1" }] }]));
    let before = shared.apply("one", config()).unwrap().clone();
    assert_eq!(*shared.apply("one", config()).unwrap(), before);
}

#[test]
fn clients_may_edit_and_reset_ownership() {
    let mut shared = SharedObject::new("cm");
    shared.apply("one", config_map(json!({ "a": "1" }))).unwrap();
    for reset in [json!([]), json!([{}])] {
        let mut copy = SharedObject { object: shared.object.clone(), ..SharedObject::new("cm") };
        copy.update("edit", |object| object["metadata"]["managedFields"] = reset);
        assert!(copy.object["metadata"].get("managedFields").is_none());
    }
    shared.update("edit", |object| drop(object["metadata"].as_object_mut().unwrap().remove("managedFields")));
    assert_eq!(
        shared.owned_fields("one", Apply),
        json!({ "f:data": { "f:a": {} } }),
        "a client that omits managedFields does not clear it"
    );
    shared.update("edit", |object| object["metadata"]["managedFields"][0]["manager"] = json!("renamed"));
    assert_eq!(shared.owned_fields("renamed", Apply), json!({ "f:data": { "f:a": {} } }));
}

#[test]
fn oldest_update_managers_are_merged() {
    let mut shared = SharedObject::new("cm");
    shared.apply("applier", config_map(json!({ "applied": "1" }))).unwrap();
    for n in 0..MAX_UPDATE_MANAGERS + 3 {
        shared.update(&format!("updater-{n}"), |object| object["data"][format!("key-{n:02}")] = json!("x"));
    }
    let managed = shared.managed();
    assert_eq!(managed.entries().len(), MAX_UPDATE_MANAGERS + 1);
    let ancient = shared.owned_fields(ANCIENT_CHANGES, Update);
    assert_eq!(ancient, json!({ "f:data": { "f:key-00": {}, "f:key-01": {}, "f:key-02": {}, "f:key-03": {} } }));
    assert_eq!(shared.owned_fields("applier", Apply), json!({ "f:data": { "f:applied": {} } }));
}

#[test]
fn client_side_apply_upgrades_to_server_side_without_conflicts() {
    let client_side_apply = |shared: &mut SharedObject| {
        shared.update("kubectl-client-side-apply", |object| {
            let last = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "it" }, "data": { "a": "1", "b": "1" } });
            object["metadata"]["annotations"] = json!({ LAST_APPLIED: last.to_string() });
            object["data"] = last["data"].clone();
        });
    };
    let mut shared = SharedObject::new("cm");
    client_side_apply(&mut shared);
    shared.apply("kubectl", config_map(json!({ "a": "2" }))).unwrap();
    assert_eq!(shared.object["data"]["a"], "2");
    let last = shared.object["metadata"]["annotations"][LAST_APPLIED].as_str().unwrap();
    assert!(last.contains("\"a\":\"2\""), "the annotation is updated: {last}");
    assert_eq!(shared.owned_fields("kubectl", Apply), json!({ "f:data": { "f:a": {} } }));

    let mut shared = SharedObject::new("cm");
    client_side_apply(&mut shared);
    shared.update("other-manager", |object| object["data"]["b"] = json!("3"));
    assert_eq!(
        shared.conflicts("kubectl", config_map(json!({ "a": "2", "b": "2" }))),
        [".data.b"],
        "a field changed by another manager conflicts"
    );
    assert_eq!(
        shared.conflicts("helm", config_map(json!({ "a": "2" }))),
        [".data.a"],
        "only kubectl is upgraded from the annotation"
    );
}
