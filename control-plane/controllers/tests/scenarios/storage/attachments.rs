//! Attaching CSI volumes to nodes and detaching them.

use serde_json::Value;

use super::*;
use crate::support::crash::assert_crash_consistent;

const N1_ATTACHMENT_NAME: &str = "csi-bf00c1a8390d248b3d2cf999edcf90407ea15c756d80e7f004a227d25e1a3492";

/// Returns a cluster with a bound volume, its claim and two nodes.
fn cluster(mode: &str, others: impl IntoIterator<Item = Value>) -> Cluster {
    let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": {"name": "data", "namespace": "default", "uid": "uid-of-claim",
            "annotations": {"pv.kubernetes.io/bind-completed": "yes"}},
        "spec": {"accessModes": [mode], "volumeName": "disk"}, "status": {"phase": "Bound"}});
    let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "disk"},
        "spec": {"accessModes": [mode], "capacity": {"storage": "1Gi"},
            "csi": {"driver": "d.example.com", "volumeHandle": "h"},
            "claimRef": {"namespace": "default", "name": "data", "uid": "uid-of-claim"}},
        "status": {"phase": "Bound"}});
    let objects = [claim, volume, node("n1", "True"), node("n2", "True")];
    Cluster::of(objects.into_iter().chain(others))
}

fn consumer_pod(name: &str, node: &str) -> Value {
    let volume = json!({"name": "v", "persistentVolumeClaim": {"claimName": "data"}});
    pod(name, "web", json!({"spec": {"nodeName": node, "volumes": [volume]}}))
}

fn disk() -> ObjectRef {
    ObjectRef::cluster(Resource::VOLUMES, "disk")
}

fn n1() -> ObjectRef {
    ObjectRef::cluster(Resource::NODES, "n1")
}

fn attachment() -> ObjectRef {
    ObjectRef::cluster(Resource::ATTACHMENTS, N1_ATTACHMENT_NAME)
}

fn planned(cluster: &Cluster) -> String {
    cluster.describe_reconcile(Controller::VolumeAttachment, &disk())
}

fn reconcile(cluster: &mut Cluster) {
    let key = Key::new(Controller::VolumeAttachment, disk());
    let actions = cluster.reconcile_key(&key).actions;
    cluster.apply_actions(&key, &actions);
}

/// Simulates the CSI attacher, and the node that then reports the volume in use.
fn attach(cluster: &mut Cluster) {
    cluster.edit(&attachment(), json!({"status": {"attached": true}}));
    cluster.edit(&n1(), json!({"status": {"volumesInUse": ["kubernetes.io/csi/d.example.com^h"]}}));
}

fn is_to_be_detached(cluster: &Cluster) -> bool {
    planned(cluster).starts_with(&format!("delete {}@", attachment()))
}

/// Returns the annotation that signals to nodes that the attachment is no longer needed.
fn unneeded_annotation(cluster: &Cluster) -> Value {
    cluster.get(&attachment()).unwrap()["metadata"]["annotations"]["xebec.dev/unneeded"].clone()
}

/// Whether the last changes queued the volume's key. Clears the queue.
fn is_due(cluster: &mut Cluster) -> bool {
    let key = Key::new(Controller::VolumeAttachment, disk());
    std::mem::take(&mut cluster.due).contains(&key)
}

#[test]
fn volume_stays_attached_until_its_node_releases_it() {
    let mut cluster = cluster("ReadWriteOnce", [consumer_pod("web", "n1")]);
    check(
        &cluster,
        Controller::VolumeAttachment,
        &disk(),
        expect![[r#"
            create volumeattachments.storage.k8s.io//csi-bf00c1a8390d248b3d2cf999edcf90407ea15c756d80e7f004a227d25e1a3492 {"metadata":{},"spec":{"attacher":"d.example.com","nodeName":"n1","source":{"persistentVolumeName":"disk"}}}
        "#]],
    );
    reconcile(&mut cluster);
    attach(&mut cluster);
    assert_eq!(planned(&cluster), "nothing\n");

    is_due(&mut cluster);
    cluster.remove(&ObjectRef::new(Resource::PODS, "default", "web"));
    assert!(is_due(&mut cluster), "deleting the pod queues the volume");
    reconcile(&mut cluster);
    assert_eq!(
        (unneeded_annotation(&cluster), planned(&cluster)),
        (json!("true"), "nothing\n".to_owned()),
        "the node still reports the volume in use"
    );
    is_due(&mut cluster);
    cluster.edit(&n1(), json!({"status": {"volumesInUse": null}}));
    assert!(is_due(&mut cluster), "the node's release queues the volume");
    assert!(is_to_be_detached(&cluster));
}

#[test]
fn node_status_lists_attached_volumes() {
    let key = Key::new(Controller::VolumeAttachment, n1());
    let reported = |cluster: &mut Cluster| {
        let actions = cluster.reconcile_key(&key).actions;
        cluster.apply_actions(&key, &actions);
        assert_eq!(
            cluster.describe_reconcile(Controller::VolumeAttachment, &n1()),
            "nothing\n",
            "the status is patched only once"
        );
        cluster.get(&n1()).unwrap()["status"]["volumesAttached"].clone()
    };
    let mut cluster = cluster("ReadWriteOnce", [consumer_pod("web", "n1")]);
    reconcile(&mut cluster);
    assert_eq!(reported(&mut cluster), Value::Null, "the attacher has not attached the volume yet");
    cluster.due.clear();
    attach(&mut cluster);
    assert!(cluster.due.contains(&key));
    assert_eq!(reported(&mut cluster), json!([{"name": "kubernetes.io/csi/d.example.com^h", "devicePath": ""}]));
    cluster.due.clear();
    cluster.remove(&attachment());
    assert!(cluster.due.contains(&key));
    assert_eq!(reported(&mut cluster), Value::Null);
}

#[test]
fn attachment_is_reused_by_the_next_pod_on_the_node() {
    let mut cluster = cluster("ReadWriteOnce", [consumer_pod("web", "n1")]);
    reconcile(&mut cluster);
    cluster.edit(&attachment(), json!({"status": {"attached": true}}));
    cluster.remove(&ObjectRef::new(Resource::PODS, "default", "web"));
    reconcile(&mut cluster);
    assert_eq!(unneeded_annotation(&cluster), "true", "the node must not start using the volume");
    assert!(is_to_be_detached(&cluster));
    cluster.create(consumer_pod("next", "n1")).unwrap();
    reconcile(&mut cluster);
    assert_eq!((unneeded_annotation(&cluster), planned(&cluster)), (Value::Null, "nothing\n".to_owned()));
}

#[test]
fn driver_without_attach_required_gets_no_attachment() {
    let driver = json!({"apiVersion": "storage.k8s.io/v1", "kind": "CSIDriver", "metadata": {"name": "d.example.com"},
        "spec": {"attachRequired": false}});
    assert_eq!(planned(&cluster("ReadWriteOnce", [driver, consumer_pod("web", "n1")])), "nothing\n");
}

#[test]
fn iscsi_volume_is_attached_to_one_node_at_a_time() {
    let mut cluster = cluster("ReadWriteOnce", [consumer_pod("first", "n1"), consumer_pod("second", "n2")]);
    let target = json!({"targetPortal": "192.0.2.1", "iqn": "iqn.2001-04.com.example:a", "lun": 0});
    cluster.edit(&disk(), json!({"spec": {"csi": null, "iscsi": target}}));
    reconcile(&mut cluster);
    reconcile(&mut cluster);
    let attached = cluster.all(Resource::ATTACHMENTS);
    let reported: Vec<_> = attached
        .iter()
        .map(|attachment| (&attachment["spec"]["nodeName"], &attachment["status"]["attached"]))
        .collect();
    assert_eq!(reported, [(&json!("n1"), &json!(true))]);
    assert!(planned(&cluster).contains("Multi-Attach error"), "{}", planned(&cluster));
}

#[test]
fn only_shared_access_modes_allow_multi_attach() {
    let mut exclusive = cluster("ReadWriteOnce", [consumer_pod("first", "n1"), consumer_pod("second", "n2")]);
    reconcile(&mut exclusive);
    attach(&mut exclusive);
    check(
        &exclusive,
        Controller::VolumeAttachment,
        &disk(),
        expect![[r#"
            emit event pods/default/second Warning FailedAttachVolume: Multi-Attach error for volume "disk" Volume is already used by pod(s) first
        "#]],
    );
    exclusive.remove(&ObjectRef::new(Resource::PODS, "default", "first"));
    reconcile(&mut exclusive);
    check(
        &exclusive,
        Controller::VolumeAttachment,
        &disk(),
        expect![[r#"
            emit event pods/default/second Warning FailedAttachVolume: Multi-Attach error for volume "disk" Volume is already exclusively attached to one node and can't be attached to another
        "#]],
    );
    let mut shared = cluster("ReadWriteMany", [consumer_pod("first", "n1"), consumer_pod("second", "n2")]);
    reconcile(&mut shared);
    assert_eq!(shared.all(Resource::ATTACHMENTS).len(), 2);
}

#[test]
fn attach_timeouts_and_errors_are_reported_on_pods() {
    let mut cluster = cluster("ReadWriteOnce", [consumer_pod("web", "n1")]);
    reconcile(&mut cluster);
    assert_eq!(planned(&cluster), "again in 120s\n");
    cluster.now = 120;
    check(
        &cluster,
        Controller::VolumeAttachment,
        &disk(),
        expect![[r#"
            emit event pods/default/web Warning FailedAttachVolume: AttachVolume.Attach failed for volume "disk" : timed out waiting for external-attacher of d.example.com CSI driver to attach volume h
            again in 120s
        "#]],
    );
    cluster.edit(&attachment(), json!({"status": {"attached": false, "attachError": {"message": "no such disk"}}}));
    check(
        &cluster,
        Controller::VolumeAttachment,
        &disk(),
        expect![[r#"
            emit event pods/default/web Warning FailedAttachVolume: AttachVolume.Attach failed for volume "disk" : no such disk
        "#]],
    );
}

#[test]
fn volume_is_force_detached_from_an_unreachable_node() {
    let mut cluster = cluster("ReadWriteOnce", [consumer_pod("web", "n1")]);
    reconcile(&mut cluster);
    attach(&mut cluster);
    cluster.edit(
        &n1(),
        json!({"status": {"conditions": [{"type": "Ready", "status": "Unknown", "lastTransitionTime": START}]}}),
    );
    cluster.remove(&ObjectRef::new(Resource::PODS, "default", "web"));
    (0..2).for_each(|_| reconcile(&mut cluster));
    cluster.now = 359;
    assert_eq!(planned(&cluster), "again in 1s\n");
    cluster.now = 360;
    assert!(is_to_be_detached(&cluster));

    cluster.now = 1;
    cluster.edit(
        &n1(),
        json!({"spec": {"taints": [{"key": "node.kubernetes.io/out-of-service", "effect": "NoExecute"}]}}),
    );
    assert!(is_to_be_detached(&cluster), "the node is out of service");

    cluster.edit(&n1(), node("n1", "True"));
    cluster.edit(&n1(), json!({"spec": {"taints": null}}));
    reconcile(&mut cluster);
    assert_eq!(
        (unneeded_annotation(&cluster), planned(&cluster)),
        (json!("true"), "nothing\n".to_owned()),
        "a ready node reports when it releases the volume"
    );
}

#[test]
fn detach_from_a_deleted_node_waits_for_the_grace_period() {
    let mut cluster = cluster("ReadWriteOnce", [consumer_pod("web", "n1")]);
    reconcile(&mut cluster);
    attach(&mut cluster);
    cluster.remove(&n1());
    cluster.remove(&ObjectRef::new(Resource::PODS, "default", "web"));
    (0..2).for_each(|_| reconcile(&mut cluster));
    assert_eq!(planned(&cluster), "again in 360s\n");
    cluster.now = 360;
    assert!(is_to_be_detached(&cluster));
}

#[test]
fn leader_change_does_not_detach_a_volume_in_use() {
    let existing = cluster("ReadWriteOnce", [consumer_pod("web", "n1")]).objects;
    let objects = || existing.values().map(|(object, _)| object.clone()).collect::<Vec<Value>>();
    let actions = assert_crash_consistent(&[Resource::ATTACHMENTS], &objects, &|cluster| {
        cluster.settle();
        attach(cluster);
        cluster.settle();
        cluster.remove(&ObjectRef::new(Resource::PODS, "default", "web"));
        cluster.settle();
        assert!(cluster.get(&attachment()).is_some(), "the node has not released the volume");
        cluster.edit(&n1(), json!({"status": {"volumesInUse": null}}));
        cluster.settle();
        assert!(cluster.get(&attachment()).is_none());
    });
    expect![[r#"
        create volumeattachments.storage.k8s.io/csi-bf00c1a8390d248b3d2cf999edcf90407ea15c756d80e7f004a227d25e1a3492
        patch volumeattachments.storage.k8s.io/csi-bf00c1a8390d248b3d2cf999edcf90407ea15c756d80e7f004a227d25e1a3492
        delete volumeattachments.storage.k8s.io/csi-bf00c1a8390d248b3d2cf999edcf90407ea15c756d80e7f004a227d25e1a3492
    "#]]
    .assert_eq(&actions);
}
