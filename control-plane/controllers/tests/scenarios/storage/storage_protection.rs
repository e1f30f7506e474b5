//! Deletion of claims, volumes and VolumeAttributesClasses that are in use.

use super::*;
use crate::support::crash::assert_crash_consistent;

fn terminating_object(kind: &str, namespace: &str, finalizer: &str, overrides: serde_json::Value) -> serde_json::Value {
    let metadata = json!({"name": "data", "namespace": namespace, "deletionTimestamp": START,
        "finalizers": ["example.com/backup", finalizer]});
    with(json!({"apiVersion": "v1", "kind": kind, "metadata": metadata}), overrides)
}

#[test]
fn claim_is_protected_while_a_scheduled_pod_uses_it() {
    let uses = |node: &str| {
        let volume = json!({"name": "v", "persistentVolumeClaim": {"claimName": "data"}});
        json!({"spec": {"nodeName": node, "volumes": [volume]}})
    };
    let claim = terminating_object("PersistentVolumeClaim", "default", "kubernetes.io/pvc-protection", json!({}));
    let name = reference(&claim);
    let mut cluster = Cluster::of([claim, pod("waits", "a", uses("")), pod("runs", "a", uses("n1"))]);
    check(
        &cluster,
        Controller::StorageProtection,
        &name,
        expect![[r#"
        nothing
    "#]],
    );
    cluster.due.clear();
    cluster.remove(&ObjectRef::new(Resource::PODS, "default", "runs"));
    assert!(cluster.due.iter().any(|key| key.object == name), "deleting the pod queues the claim");
    check(
        &cluster,
        Controller::StorageProtection,
        &name,
        expect![[r#"
        patch persistentvolumeclaims/default/data@2 {"metadata":{"finalizers":["example.com/backup"]}}
    "#]],
    );
}

#[test]
fn volume_is_protected_while_bound() {
    let volume = |phase: &str| {
        terminating_object("PersistentVolume", "", "kubernetes.io/pv-protection", json!({"status": {"phase": phase}}))
    };
    let name = reference(&volume(""));
    check(
        &Cluster::of([volume("Bound")]),
        Controller::StorageProtection,
        &name,
        expect![[r#"
        nothing
    "#]],
    );
    check(
        &Cluster::of([volume("Released")]),
        Controller::StorageProtection,
        &name,
        expect![[r#"
        patch persistentvolumes/data@2 {"metadata":{"finalizers":["example.com/backup"]}}
    "#]],
    );
}

#[test]
fn attributes_class_is_protected_while_in_use() {
    let class = json!({"apiVersion": "storage.k8s.io/v1", "kind": "VolumeAttributesClass", "driverName": "d",
        "metadata": {"name": "gold", "deletionTimestamp": START, "finalizers": ["kubernetes.io/vac-protection"]}});
    let name = reference(&class);
    // The claim now requests another class, which has not been applied to its volume yet.
    let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": {"name": "data", "namespace": "default"}, "spec": {"volumeAttributesClassName": "tin"},
        "status": {"currentVolumeAttributesClassName": "gold"}});
    let mut cluster = Cluster::of([class, claim.clone()]);
    cluster.settle();
    assert!(cluster.get(&name).is_some());
    cluster.edit(&reference(&claim), json!({"status": {"currentVolumeAttributesClassName": "tin"}}));
    cluster.settle();
    assert!(cluster.get(&name).is_none());
}

#[test]
fn missing_protection_finalizer_is_added() {
    let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": {"name": "data", "namespace": "default"}});
    check(
        &Cluster::of([claim.clone()]),
        Controller::StorageProtection,
        &reference(&claim),
        expect![[r#"
        patch persistentvolumeclaims/default/data@2 {"metadata":{"finalizers":["kubernetes.io/pvc-protection"]}}
    "#]],
    );
}

#[test]
fn claim_stays_protected_across_leader_changes() {
    let metadata = json!({"name": "data", "namespace": "default"});
    let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata});
    let name = reference(&claim);
    let volume = json!({"name": "v", "persistentVolumeClaim": {"claimName": "data"}});
    let scheduled_pod = pod("runs", "a", json!({"spec": {"nodeName": "n1", "volumes": [volume]}}));
    let actions =
        assert_crash_consistent(&[Resource::CLAIMS], &|| vec![claim.clone(), scheduled_pod.clone()], &|cluster| {
            cluster.settle();
            cluster.delete(&name, None, None);
            cluster.settle();
            assert!(cluster.get(&name).is_some());
            cluster.remove(&reference(&scheduled_pod));
            cluster.settle();
            assert!(cluster.get(&name).is_none());
        });
    expect![[r#"
        patch persistentvolumeclaims/default/data
        patch persistentvolumeclaims/default/data
    "#]]
    .assert_eq(&actions);
}
