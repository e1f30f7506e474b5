//! Admission policies and custom resource validation rules: CEL expressions that apply to both REST and gRPC.

use serde_json::{Value, json};

use super::objects::config_map;
use super::request::*;

const fn admission_resource(version: &'static str, plural: &'static str) -> Resource {
    Resource { group: "admissionregistration.k8s.io", version, plural, namespaced: false }
}

const POLICIES: Resource = admission_resource("v1", "validatingadmissionpolicies");
const BINDINGS: Resource = admission_resource("v1", "validatingadmissionpolicybindings");
const MUTATING_POLICIES: Resource = admission_resource("v1beta1", "mutatingadmissionpolicies");
const MUTATING_BINDINGS: Resource = admission_resource("v1beta1", "mutatingadmissionpolicybindings");

/// Policies for ConfigMaps in the test namespace, from taking effect to being removed.
pub(super) fn cases() -> Vec<Case> {
    let named = |name: &str, data: Value| json!({"metadata": {"name": name}, "data": data});
    vec![
        create(POLICIES, policy("broken", json!({"validations": [{"expression": "object.data.size( > 1"}]})))
            .fails(422, "Invalid")
            .field("spec.validations[0].expression")
            .message_contains("compilation failed: ERROR: <input>:1:"),
        create(MUTATING_POLICIES, policy("broken", json!({"mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": "true"}}]})))
            .fails(422, "Invalid")
            .field("spec.mutations[0].jsonPatch.expression"),
        create(POLICIES, policy("few", json!({"validations": [{"expression": "!has(object.data) || size(object.data) < 3", "message": "too much data"}]})))
            .succeeds(),
        create(CONFIG_MAPS, named("p0", json!({"a": "1", "b": "2", "c": "3"}))).succeeds(),
        create(BINDINGS, binding("few", json!({"validationActions": ["Deny"]}))).succeeds(),
        create(CONFIG_MAPS, named("p1", json!({"a": "1", "b": "2", "c": "3"})))
            .fails(422, "Invalid")
            .message_contains("denied request: too much data"),
        create(CONFIG_MAPS, named("p1", json!({"a": "1"}))).succeeds(),
        patch(MERGE, CONFIG_MAPS, "p1", json!({"data": {"b": "2", "c": "3"}})).fails(422, "Invalid").message_contains("too much data"),
        create(MUTATING_POLICIES, policy("label", json!({"mutations": [{"patchType": "ApplyConfiguration", "applyConfiguration": {
            "expression": "Object{metadata: Object.metadata{labels: Object.metadata.labels{touched: request.operation}}}"}}]})))
            .succeeds(),
        create(MUTATING_BINDINGS, binding("label", json!({}))).succeeds(),
        create(CONFIG_MAPS, config_map("p2")).succeeds().at("/metadata/labels/touched", "CREATE"),
        patch(MERGE, CONFIG_MAPS, "p2", json!({"data": {"k": "w"}})).succeeds().at("/metadata/labels/touched", "UPDATE"),
        delete(MUTATING_BINDINGS, "{ns}-label").succeeds(),
        delete(BINDINGS, "{ns}-few").succeeds(),
        patch(MERGE, CONFIG_MAPS, "p1", json!({"data": {"b": "2", "c": "3"}})).succeeds(),
    ]
}

/// A policy that matches ConfigMaps.
fn policy(name: &str, spec: Value) -> Value {
    let mut spec = spec;
    spec["matchConstraints"] = json!({"resourceRules": [
        {"operations": ["CREATE", "UPDATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["configmaps"]},
    ]});
    json!({"metadata": {"name": format!("{{ns}}-{name}")}, "spec": spec})
}

/// Binds the policy to the test namespace.
fn binding(name: &str, spec: Value) -> Value {
    let mut spec = spec;
    spec["policyName"] = json!(format!("{{ns}}-{name}"));
    spec["matchResources"] = json!({"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "{ns}"}}});
    json!({"metadata": {"name": format!("{{ns}}-{name}")}, "spec": spec})
}
