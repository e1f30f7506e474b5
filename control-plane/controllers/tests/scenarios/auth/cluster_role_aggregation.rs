//! Aggregated ClusterRoles.

use serde_json::Value;

use super::*;
use crate::support::crash::assert_crash_consistent;

fn role(name: &str, overrides: Value) -> Value {
    let role = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "ClusterRole", "metadata": {"name": name}});
    with(role, overrides)
}

/// Returns a ClusterRole that may get `resource` and is selected for aggregation.
fn source_role(name: &str, resource: &str) -> Value {
    let rule = json!({"apiGroups": [""], "resources": [resource], "verbs": ["get"]});
    role(name, json!({"metadata": {"labels": {"part": "yes"}}, "rules": [rule]}))
}

fn roles() -> Vec<Value> {
    let selectors = json!([{"matchLabels": {"part": "yes"}}]);
    let aggregated = role("sum", json!({"aggregationRule": {"clusterRoleSelectors": selectors}}));
    vec![source_role("b", "services"), source_role("a", "pods"), role("other", json!({"rules": []})), aggregated]
}

fn aggregated_role_ref() -> ObjectRef {
    ObjectRef::cluster(Resource::CLUSTER_ROLES, "sum")
}

#[test]
fn aggregated_role_gets_the_rules_of_the_selected_roles() {
    check(
        &Cluster::of(roles()),
        Controller::ClusterRoleAggregation,
        &aggregated_role_ref(),
        expect![[r#"
            patch clusterroles.rbac.authorization.k8s.io/sum@5 {"rules":[{"apiGroups":[""],"resources":["pods"],"verbs":["get"]},{"apiGroups":[""],"resources":["services"],"verbs":["get"]}]}
        "#]],
    );
}

#[test]
fn aggregated_rules_are_updated_across_leader_changes() {
    let actions = assert_crash_consistent(&[Resource::CLUSTER_ROLES], &roles, &|cluster| {
        cluster.settle();
        cluster.remove(&reference(&source_role("a", "pods")));
        cluster.settle();
        assert_eq!(cluster.get(&aggregated_role_ref()).unwrap()["rules"], source_role("b", "services")["rules"]);
    });
    expect![[r#"
        patch clusterroles.rbac.authorization.k8s.io/sum
        patch clusterroles.rbac.authorization.k8s.io/sum
    "#]]
    .assert_eq(&actions);
}
