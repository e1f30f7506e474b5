//! Deletion of a CustomResourceDefinition and its custom resources.

use serde_json::Value;
use xebec_controllers::ClusterState;
use xebec_kinds::{Catalogue, Kind};
use xebec_model::KindDescriptor;
use xebec_model::catalogue::{BuiltinKinds, KindCatalogue};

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

/// The type annotations are those of programs written against either release.
#[test]
fn new_state_has_the_definition_in_both_forms_of_its_catalogue() {
    let state = Cluster::of(terminating_crd()).state;
    let descriptor: Option<&KindDescriptor> = state.catalogue().resource(GROUP, "clusternetworkpolicies");
    assert_eq!(descriptor.unwrap().kind, "ClusterNetworkPolicy");
    let descriptors: &dyn KindCatalogue = state.catalogue();
    assert_eq!(descriptors.resource(GROUP, "clusternetworkpolicies"), descriptor);
    let kinds: &Catalogue = state.catalogue();
    let kind: Option<&Kind> = kinds.resource(GROUP, "clusternetworkpolicies");
    assert_eq!(kind.map(|kind| kind.descriptor), descriptor);
    assert_eq!(state.catalogue().stored_custom().next(), kind);
}

#[test]
fn callers_catalogue_decides_whether_a_definition_is_known() {
    let is_known = |catalogue: Box<dyn KindCatalogue>| {
        let mut cluster = Cluster::new();
        cluster.state = ClusterState::with_catalogue(crate::support::settings(), catalogue);
        cluster.create(terminating_crd().remove(0)).unwrap();
        cluster.state.catalogue().resource(GROUP, "clusternetworkpolicies").is_some()
    };
    assert!(is_known(Box::<Catalogue>::default()));
    assert!(!is_known(Box::new(BuiltinKinds)));
}
