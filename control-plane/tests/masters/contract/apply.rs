//! Server-side apply: field ownership and conflicts.

use serde_json::{Value, json};

use super::request::*;

/// Builds an apply request for one field manager, adding the required `apiVersion` and `kind`.
fn apply(resource: Resource, name: &str, manager: &str, config: Value) -> ApiRequest {
    let kind = xebec_kinds::find(resource.group, resource.version, resource.plural).unwrap();
    let mut config = config;
    config["apiVersion"] = json!(kind.api_version());
    config["kind"] = json!(kind.kind);
    patch(APPLY, resource, name, config).with("fieldManager", manager)
}

/// The `managedFields` representation of these ConfigMap keys.
fn fields(names: &[&str]) -> Value {
    let fields = names.iter().map(|name| (format!("f:{name}"), json!({}))).collect::<serde_json::Map<_, _>>();
    json!({ "f:data": fields })
}

/// Map values: creation, shared ownership, conflicts and giving up ownership.
pub(super) fn values() -> Vec<Case> {
    let apply_as = |manager: &str, data: Value| apply(CONFIG_MAPS, "owned", manager, json!({ "data": data }));
    vec![
        apply_as("one", json!({"a": "1", "b": "1"}))
            .succeeds()
            .owns("one", fields(&["a", "b"]))
            .at("/metadata/managedFields/0/operation", "Apply")
            .at("/metadata/managedFields/0/fieldsType", "FieldsV1"),
        apply_as("two", json!({"a": "2", "c": "2"}))
            .fails(409, "Conflict")
            .message_contains("Apply failed with 1 conflict: conflict with \"one\": .data.a")
            .at("/details/causes/0/reason", "FieldManagerConflict")
            .field(".data.a"),
        apply_as("two", json!({"a": "2", "b": "2"}))
            .fails(409, "Conflict")
            .message_contains("2 conflicts")
            .field(".data.b"),
        get(CONFIG_MAPS, "owned").succeeds().at("/data", json!({"a": "1", "b": "1"})).owns("two", Value::Null),
        apply_as("two", json!({"a": "1", "c": "2"}))
            .succeeds()
            .owns("one", fields(&["a", "b"]))
            .owns("two", fields(&["a", "c"])),
        apply_as("one", json!({"b": "1"})).succeeds().at("/data/a", "1").owns("one", fields(&["b"])),
        apply_as("two", json!({"c": "2"}))
            .succeeds()
            .at("/data", json!({"b": "1", "c": "2"}))
            .owns("two", fields(&["c"])),
    ]
}

/// Taking over another manager's values with `force` or with a patch.
pub(super) fn forced() -> Vec<Case> {
    let apply_as = |manager: &str| apply(CONFIG_MAPS, "owned", manager, json!({"data": {"b": "2"}}));
    vec![
        apply_as("two").with("force", "false").fails(409, "Conflict").field(".data.b"),
        apply_as("two").with("force", "true").with("dryRun", "All").succeeds().at("/data", json!({"b": "2"})),
        get(CONFIG_MAPS, "owned").succeeds().owns("one", fields(&["b"])),
        apply_as("two")
            .with("force", "true")
            .succeeds()
            .at("/data", json!({"b": "2"}))
            .owns("one", Value::Null)
            .owns("two", fields(&["b"])),
        patch(MERGE, CONFIG_MAPS, "owned", json!({"data": {"b": "3", "d": "3"}}))
            .with("fieldManager", "editor")
            .succeeds()
            .owns("two", Value::Null)
            .owns("editor", fields(&["b", "d"])),
        apply_as("two").fails(409, "Conflict").message_contains("conflict with \"editor\" using v1: .data.b"),
        apply_as("").fails(422, "Invalid").field("fieldManager"),
        patch(MERGE, CONFIG_MAPS, "owned", json!({})).with("force", "true").fails(422, "Invalid").field("force"),
        patch(APPLY, CONFIG_MAPS, "owned", json!({})).with("fieldManager", "two").fails(400, "BadRequest"),
    ]
}

/// Two managers of one list whose items are keyed by port and protocol.
pub(super) fn lists() -> Vec<Case> {
    let apply_as = |manager: &str, ports: Value| apply(SERVICES, "shared", manager, json!({"spec": {"ports": ports}}));
    let port = |protocol: &str, target: u16| json!({"name": protocol.to_lowercase(), "port": 53, "protocol": protocol, "targetPort": target});
    let owned = |protocol: &str| {
        let key = format!("k:{{\"port\":53,\"protocol\":\"{protocol}\"}}");
        let item = json!({".": {}, "f:name": {}, "f:port": {}, "f:protocol": {}, "f:targetPort": {}});
        json!({"f:spec": {"f:ports": {key: item}}})
    };
    vec![
        apply_as("tcp", json!([port("TCP", 53)])).succeeds().owns("tcp", owned("TCP")),
        apply_as("udp", json!([port("UDP", 53)]))
            .succeeds()
            .at("/spec/ports/0/protocol", "TCP")
            .at("/spec/ports/1/protocol", "UDP")
            .owns("tcp", owned("TCP"))
            .owns("udp", owned("UDP")),
        apply_as("udp", json!([port("UDP", 53), port("TCP", 54)]))
            .fails(409, "Conflict")
            .field(".spec.ports[port=53,protocol=\"TCP\"].targetPort"),
        apply_as("udp", json!([port("UDP", 53), {"port": 53, "name": "other"}]))
            .fails(409, "Conflict")
            .field(".spec.ports[port=53,protocol=\"TCP\"].name"),
        apply_as("udp", json!([port("UDP", 53), port("UDP", 54)])).fails(400, "BadRequest"),
        apply_as("tcp", json!([]))
            .succeeds()
            .at("/spec/ports/0/protocol", "UDP")
            .at("/spec/ports/1", Value::Null)
            .owns("udp", owned("UDP")),
    ]
}

/// Fields written through a subresource have separate ownership.
pub(super) fn subresources() -> Vec<Case> {
    let labels = json!({"app": "apart"});
    let template =
        json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "app", "image": "shop:1"}]}});
    let spec = json!({"replicas": 0, "selector": {"matchLabels": labels}, "template": template});
    let apply_main = || apply(DEPLOYMENTS, "apart", "me", json!({"spec": spec, "status": {"collisionCount": 7}}));
    let status = json!({"spec": {"replicas": 9}, "status": {"collisionCount": 1}});
    let scale = |replicas: u32| {
        let scale = json!({"apiVersion": "autoscaling/v1", "kind": "Scale", "spec": {"replicas": replicas}});
        patch(APPLY, DEPLOYMENTS, "apart", scale).subresource("scale").with("fieldManager", "scaler")
    };
    let robot_fields = json!({"f:status": {"f:collisionCount": {}}});
    vec![
        apply_main()
            .succeeds()
            .at("/spec/template/spec/containers/0/image", "shop:1")
            .at("/status/collisionCount", Value::Null),
        apply(DEPLOYMENTS, "apart", "robot", status)
            .subresource("status")
            .succeeds()
            .at("/spec/replicas", 0)
            .at("/status/collisionCount", 1)
            .owns("robot", robot_fields.clone()),
        apply_main().succeeds().at("/status/collisionCount", 1).owns("robot", robot_fields),
        scale(1).fails(409, "Conflict").field(".spec.replicas"),
        scale(0).succeeds().at("/kind", "Scale"),
        get(DEPLOYMENTS, "apart").succeeds().owns("scaler", json!({"f:spec": {"f:replicas": {}}})),
    ]
}

/// Migration from client-side apply, kubectl's default, to server-side apply.
pub(super) fn from_client_side_apply() -> Vec<Case> {
    const LAST_APPLIED: &str = "kubectl.kubernetes.io/last-applied-configuration";
    let data = json!({"a": "1", "b": "1"});
    let last = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "moved"}, "data": data});
    let object = json!({"metadata": {"name": "moved", "annotations": {LAST_APPLIED: last.to_string()}}, "data": data});
    let apply_as = |manager: &str, data: Value| apply(CONFIG_MAPS, "moved", manager, json!({ "data": data }));
    vec![
        create(CONFIG_MAPS, object).with("fieldManager", "kubectl-client-side-apply").succeeds(),
        apply_as("other", json!({"a": "2"}))
            .fails(409, "Conflict")
            .message_contains("kubectl-client-side-apply")
            .field(".data.a"),
        apply_as("kubectl", json!({"a": "2", "b": "1"}))
            .succeeds()
            .at("/data/a", "2")
            .owns("kubectl", fields(&["a", "b"])),
        patch(MERGE, CONFIG_MAPS, "moved", json!({"data": {"b": "3"}})).with("fieldManager", "editor").succeeds(),
        apply_as("kubectl", json!({"a": "2", "b": "4"}))
            .fails(409, "Conflict")
            .message_contains("\"editor\"")
            .field(".data.b"),
    ]
}
