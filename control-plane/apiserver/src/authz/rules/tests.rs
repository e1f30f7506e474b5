//! Table tests of RBAC: a fixed set of bindings, and requests with their expected decisions.

use serde_json::{Value, json};

use super::super::testing::with_attributes;
use super::*;

fn decode<T: serde::de::DeserializeOwned>(values: &[Value]) -> Vec<T> {
    values.iter().map(|value| serde_json::from_value(value.clone()).unwrap()).collect()
}

fn cluster_role(name: &str, rules: Value) -> Value {
    json!({"metadata": {"name": name}, "rules": rules})
}

fn bind(namespace: Option<&str>, kind: &str, role: &str, subjects: Value) -> Value {
    let group = "rbac.authorization.k8s.io";
    json!({
        "metadata": {"name": "b", "namespace": namespace},
        "roleRef": {"apiGroup": group, "kind": kind, "name": role},
        "subjects": subjects,
    })
}

fn grants() -> Grants {
    let reader = json!([{"apiGroups": [""], "resources": ["pods", "pods/log"], "verbs": ["get", "list"]}]);
    let named_deployment =
        json!([{"apiGroups": ["apps"], "resources": ["deployments"], "verbs": ["*"], "resourceNames": ["till"]}]);
    let all_rules = json!([
        {"apiGroups": ["*"], "resources": ["*"], "verbs": ["*"]},
        {"nonResourceURLs": ["*"], "verbs": ["*"]}
    ]);
    let scaler = json!([{"apiGroups": ["apps"], "resources": ["*/scale"], "verbs": ["patch"]}]);
    let paths = json!([{"nonResourceURLs": ["/api", "/api/*"], "verbs": ["get"]}]);
    let local = json!({
        "metadata": {"name": "reader", "namespace": "shop"},
        "rules": [{"apiGroups": [""], "resources": ["configmaps"], "verbs": ["get"]}]
    });
    let roles = Roles::new(
        decode(&[local]),
        decode(&[
            cluster_role("reader", reader),
            cluster_role("one", named_deployment),
            cluster_role("all", all_rules),
            cluster_role("scaler", scaler),
            cluster_role("paths", paths),
        ]),
    );
    Grants::new(
        &roles,
        decode(&[
            bind(Some("shop"), "ClusterRole", "reader", json!([{"kind": "User", "name": "jane"}])),
            bind(Some("shop"), "Role", "reader", json!([{"kind": "ServiceAccount", "name": "till"}])),
            bind(Some("shop"), "ClusterRole", "one", json!([{"kind": "Group", "name": "dev"}])),
            bind(Some("shop"), "ClusterRole", "absent", json!([{"kind": "User", "name": "jane"}])),
            bind(Some("bank"), "Role", "reader", json!([{"kind": "User", "name": "jane"}])),
        ]),
        decode(&[
            bind(None, "ClusterRole", "all", json!([{"kind": "Group", "name": "ops"}])),
            bind(None, "ClusterRole", "scaler", json!([{"kind": "User", "name": "auto"}])),
            bind(None, "ClusterRole", "paths", json!([{"kind": "Group", "name": "system:authenticated"}])),
            bind(None, "Role", "reader", json!([{"kind": "User", "name": "auto"}])),
        ]),
    )
}

fn check(request: &str, expect: bool) {
    let allowed = with_attributes(request, |attrs| grants().allow(attrs));
    assert_eq!(allowed, expect, "{request}");
}

#[test]
fn requests_are_denied_by_default() {
    check("joe get core/pods shop", false);
    check("joe list core/namespaces", false);
    check("joe get /metrics", false);
}

#[test]
fn a_role_binding_grants_in_its_namespace_only() {
    check("jane get core/pods shop till-0", true);
    check("jane list core/pods shop", true);
    check("jane get core/pods/log shop till-0", true);
    check("jane get core/pods/exec shop till-0", false);
    check("jane delete core/pods shop till-0", false);
    check("jane get apps/pods shop", false);
    check("jane list core/pods -", false);
    check("jane list core/pods bank", false);
    check("jane get core/configmaps bank", false);
}

#[test]
fn service_accounts_default_to_the_namespace_of_the_binding() {
    check("system:serviceaccount:shop:till get core/configmaps shop c", true);
    check("system:serviceaccount:bank:till get core/configmaps shop c", false);
}

#[test]
fn resource_names_match_only_named_requests() {
    check("x+dev update apps/deployments shop till", true);
    check("x+dev update apps/deployments shop other", false);
    check("x+dev list apps/deployments shop", false);
}

#[test]
fn wildcards_match_all_and_subresource_wildcard_only_that_subresource() {
    check("x+ops delete apps/deployments/status any thing", true);
    check("x+ops get /metrics", true);
    check("auto patch apps/deployments/scale shop till", true);
    check("auto patch apps/deployments shop till", false);
    check("auto patch core/pods/scale shop till", false);
}

#[test]
fn a_cluster_role_binding_cannot_refer_to_a_role() {
    check("auto get core/configmaps shop c", false);
}

#[test]
fn paths_match_exactly_or_by_wildcard_prefix() {
    check("joe get /api", true);
    check("joe get /api/v1", true);
    check("joe get /apis", false);
    check("joe post /api", false);
}

#[test]
fn resource_field_may_include_subresource() {
    let is_allowed = |resource: &str| {
        with_attributes("auto patch apps/- shop till", |attrs| grants().allow(&Attributes { resource, ..*attrs }))
    };
    assert_eq!(["deployments/scale", "deployments/status", "deployments"].map(is_allowed), [true, false, false]);
}
