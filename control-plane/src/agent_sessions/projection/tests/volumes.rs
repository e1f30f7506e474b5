//! Tests of the volume updates sent to nodes.

use super::*;

fn volume(size: &str) -> Value {
    let csi =
        json!({"driver": "d", "volumeHandle": "h", "nodeStageSecretRef": {"namespace": "storage", "name": "key"}});
    json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "pvc-1"},
        "spec": {"capacity": {"storage": size}, "csi": csi, "claimRef": {"namespace": "shop", "name": "disk"}}})
}

#[test]
fn pod_is_resent_when_its_volume_secret_or_attachment_changes() {
    let mut scenario = scenario();
    let volumes = json!([{"name": "v", "persistentVolumeClaim": {"claimName": "disk"}}]);
    for (name, node) in [("a", "n1"), ("b", "n2")] {
        scenario.put_at(0, with(pod(name, node, name), "/spec/volumes", volumes.clone()));
    }
    scenario.put_at(0, volume("1Gi"));
    scenario.store.0.insert("disk".into(), 3);
    let both = expect![[r#"
        n1: assigned "a"@1 [] with disk asked for n1
        n2: assigned "b"@2 [] with disk asked for n2
    "#]];
    let grown = scenario.put_at(0, volume("2Gi"));
    both.assert_eq(&lines(&grown));
    assert_eq!(scenario.put_at(0, with(volume("2Gi"), "/status", json!({"phase": "Bound"}))), []);
    let secret =
        |name: &str| json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"namespace": "storage", "name": name}});
    assert_eq!(scenario.put_at(0, secret("key")), grown);
    assert_eq!(scenario.put_at(0, secret("other")), []);
    let attachment = json!({"apiVersion": "storage.k8s.io/v1", "kind": "VolumeAttachment", "metadata": {"name": "csi-1"},
        "spec": {"attacher": "d", "nodeName": "n2", "source": {"persistentVolumeName": "pvc-1"}},
        "status": {"attached": true}});
    assert_eq!(scenario.put_at(0, attachment), grown[1..]);
}

#[test]
fn csi_drivers_are_sent_to_all_nodes() {
    let mut scenario = scenario();
    let driver = json!({"apiVersion": "storage.k8s.io/v1", "kind": "CSIDriver", "metadata": {"name": "d"}, "spec": {}});
    scenario.put(
        driver,
        expect![[r#"
            all: 1 storage drivers
        "#]],
    );
    scenario.delete(
        Resource::CSI_DRIVERS,
        "d",
        expect![[r#"
            all: 0 storage drivers
        "#]],
    );
}

#[test]
fn pod_is_resent_when_its_claim_is_bound() {
    let mut scenario = scenario();
    let volumes = json!([{"name": "v", "persistentVolumeClaim": {"claimName": "disk"}}]);
    scenario.put_at(0, with(pod("a", "n1", "u1"), "/spec/volumes", volumes));
    scenario.put_at(0, pod("b", "n1", "u2"));
    let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": {"name": "disk", "namespace": "shop"}, "spec": {}});
    scenario.put(claim.clone(), expect![""]);
    scenario.store.0.insert("disk".into(), 3);
    scenario.put(
        claim,
        expect![[r#"
            n1: assigned "a"@1 [] with disk asked for n1
        "#]],
    );
}

#[test]
fn a_deleted_volumes_directory_is_removed_by_its_node_once_it_is_released() {
    let mut scenario = scenario();
    let volume = |phase: &str, deleted: Value| {
        let annotations = json!({"pv.kubernetes.io/provisioned-by": "xebec.dev/local-path",
            "volume.kubernetes.io/selected-node": "n1"});
        json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "pvc-1", "annotations": annotations,
                "deletionTimestamp": deleted, "finalizers": ["xebec.dev/local-path"]},
            "spec": {"persistentVolumeReclaimPolicy": "Delete"}, "status": {"phase": phase}})
    };
    let deleted = json!("2030-01-01T00:00:00Z");
    scenario.put(volume("Released", Value::Null), expect![""]);
    scenario.put(volume("Bound", deleted.clone()), expect![""]);
    scenario.put(
        volume("Released", deleted.clone()),
        expect![[r#"
            n1: remove volume pvc-1
        "#]],
    );
    scenario.put(volume("Released", deleted), expect![""]);
    let removals_in_sync = |scenario: &mut Scenario, node: &str| {
        let removals = |message: &Message| matches!(message, Message::RemoveVolume(_));
        scenario.projection.sync(node, &scenario.store).iter().filter(|message| removals(message)).count()
    };
    assert_eq!(
        (removals_in_sync(&mut scenario, "n1"), removals_in_sync(&mut scenario, "n2")),
        (1, 0),
        "a full sync repeats the removal"
    );
    scenario.delete(Resource::VOLUMES, "pvc-1", expect![""]);
    assert_eq!(removals_in_sync(&mut scenario, "n1"), 0);
}

#[test]
fn pod_with_a_claim_is_sent_again_when_its_node_registers() {
    let mut scenario = scenario();
    let volumes = json!([{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]);
    scenario.put_at(0, with(pod("db", "n1", "u1"), "/spec/volumes", volumes));
    scenario.put_at(0, pod("web", "n1", "u2"));
    let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}});
    let sent = lines(&scenario.put_at(0, node));
    assert!(sent.contains("assigned \"db\"") && !sent.contains("web"), "{sent}");
}
