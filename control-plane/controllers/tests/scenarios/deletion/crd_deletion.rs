//! Deletion of a CustomResourceDefinition and its custom resources.

use serde_json::Value;

use super::*;
use crate::support::crash::assert_crash_consistent;

const GROUP: &str = "policy.networking.k8s.io";

/// Returns a definition that is being deleted, and one of its custom resources.
fn terminating_crd() -> Vec<Value> {
    let names = json!({"plural": "clusternetworkpolicies", "kind": "ClusterNetworkPolicy"});
    let schema = json!({"openAPIV3Schema": {"type": "object"}});
    let version = json!({"name": "v1alpha2", "served": true, "storage": true, "schema": schema});
    let definition = json!({
        "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
        "metadata": {"name": format!("clusternetworkpolicies.{GROUP}"), "deletionTimestamp": START,
            "finalizers": ["customresourcecleanup.apiextensions.k8s.io"]},
        "spec": {"group": GROUP, "scope": "Cluster", "names": names, "versions": [version]},
        "status": {"acceptedNames": names, "conditions": [{"type": "Established", "status": "True"}]},
    });
    let policy = json!({
        "apiVersion": format!("{GROUP}/v1alpha2"), "kind": "ClusterNetworkPolicy", "metadata": {"name": "p"},
        "spec": {"tier": "Admin", "priority": 1, "subject": {"namespaces": {}}},
    });
    vec![definition, policy]
}

#[test]
fn custom_resources_are_deleted_before_their_definition() {
    check(
        &Cluster::of(terminating_crd()),
        Controller::Definition,
        &reference(&terminating_crd()[0]),
        expect![[r#"
            delete clusternetworkpolicies.policy.networking.k8s.io/p Background
        "#]],
    );
}

#[test]
fn crd_deletion_completes_across_leader_changes() {
    let kinds = [Resource::DEFINITIONS, Resource::CLUSTER_POLICIES];
    let actions = assert_crash_consistent(&kinds, &terminating_crd, &|cluster| {
        cluster.settle();
        assert!(kinds.iter().all(|kind| cluster.all(*kind).is_empty()));
    });
    expect![[r#"
        delete clusternetworkpolicies.policy.networking.k8s.io/p
        patch customresourcedefinitions.apiextensions.k8s.io/clusternetworkpolicies.policy.networking.k8s.io
    "#]]
    .assert_eq(&actions);
}
