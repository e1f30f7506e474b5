//! Binding, provisioning and reclaiming of PersistentVolumes, ephemeral volumes, and the default StorageClass.

use serde_json::Value;
use xebec_controllers::{Action, ObjectChange, apply_change};
use xebec_model::Object;

use super::*;
use crate::support::crash::assert_crash_consistent;

fn claim(overrides: Value) -> Value {
    let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim",
        "metadata": {"name": "data", "namespace": "default", "uid": "uid-of-claim"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}, "storageClassName": "disk"},
        "status": {"phase": "Pending"}});
    with(claim, overrides)
}

fn volume(name: &str, size: &str, overrides: Value) -> Value {
    let volume = json!({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": name},
        "spec": {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": size}, "storageClassName": "disk",
            "persistentVolumeReclaimPolicy": "Retain", "local": {"path": "/disk"}},
        "status": {"phase": "Available"}});
    with(volume, overrides)
}

fn class(name: &str, provisioner: &str, overrides: Value) -> Value {
    let class = json!({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": name},
        "provisioner": provisioner, "reclaimPolicy": "Delete", "volumeBindingMode": "Immediate"});
    with(class, overrides)
}

fn local_path_class() -> Value {
    class("disk", "xebec.dev/local-path", json!({"volumeBindingMode": "WaitForFirstConsumer"}))
}

fn local_path_node(name: &str) -> Value {
    with(node(name, "True"), json!({"metadata": {"annotations": {"xebec.dev/local-path-directory": "/data/storage"}}}))
}

fn selected_node(node: &str) -> Value {
    json!({"metadata": {"annotations": {"volume.kubernetes.io/selected-node": node}}})
}

fn claim_ref() -> ObjectRef {
    ObjectRef::new(Resource::CLAIMS, "default", "data")
}

fn volume_ref(name: &str) -> ObjectRef {
    ObjectRef::cluster(Resource::VOLUMES, name)
}

fn check_claim(objects: impl IntoIterator<Item = Value>, expected: Expect) {
    check(&Cluster::of(objects), Controller::VolumeBinding, &claim_ref(), expected);
}

fn check_volume(volume: Value, expected: Expect) {
    let name = reference(&volume);
    check(&Cluster::of([volume]), Controller::VolumeBinding, &name, expected);
}

fn phase(cluster: &Cluster, object: &ObjectRef) -> String {
    let object = cluster.get(object).expect("the object exists");
    object["status"]["phase"].as_str().unwrap_or_default().to_owned()
}

#[test]
fn claim_binds_the_smallest_matching_volume() {
    let other_class = json!({"spec": {"storageClassName": "tape"}});
    let read_only = json!({"spec": {"accessModes": ["ReadOnlyMany"]}});
    let objects = [
        claim(json!({})),
        volume("large", "5Gi", json!({})),
        volume("right", "2Gi", json!({})),
        volume("small", "500Mi", json!({})),
        volume("other", "1Gi", other_class),
        volume("read", "1Gi", read_only),
        volume("device", "1Gi", json!({"spec": {"volumeMode": "Block"}})),
        volume("taken", "1Gi", json!({"spec": {"claimRef": {"namespace": "shop", "name": "data", "uid": "u"}}})),
    ];
    let mut cluster = Cluster::of(objects);
    check(
        &cluster,
        Controller::VolumeBinding,
        &claim_ref(),
        expect![[r#"
            patch persistentvolumes/right@4 {"metadata":{"annotations":{"pv.kubernetes.io/bound-by-controller":"yes"}},"spec":{"claimRef":{"apiVersion":"v1","kind":"PersistentVolumeClaim","name":"data","namespace":"default","uid":"uid-of-claim"}}}
            and then patch persistentvolumeclaims/default/data@2 {"metadata":{"annotations":{"pv.kubernetes.io/bind-completed":"yes","pv.kubernetes.io/bound-by-controller":"yes"}},"spec":{"volumeName":"right"}}
        "#]],
    );
    cluster.settle();
    let phases = [claim_ref(), volume_ref("right"), volume_ref("large")].map(|object| phase(&cluster, &object));
    assert_eq!(phases, ["Bound", "Bound", "Available"]);
    let status = &cluster.get(&claim_ref()).unwrap()["status"];
    assert_eq!(status["capacity"]["storage"], "2Gi");
    assert_eq!(phase(&cluster, &volume_ref("taken")), "Released", "its claim does not exist");
}

#[test]
fn claim_status_reports_the_volume_attributes_class() {
    let gold = json!({"spec": {"volumeAttributesClassName": "gold"}});
    let objects = [claim(gold.clone()), volume("plain", "1Gi", json!({})), volume("golden", "2Gi", gold)];
    let mut cluster = Cluster::of(objects);
    cluster.settle();
    let claim = cluster.get(&claim_ref()).unwrap();
    assert_eq!((&claim["spec"]["volumeName"], &claim["status"]["phase"]), (&json!("golden"), &json!("Bound")));
    assert_eq!(claim["status"]["currentVolumeAttributesClassName"], "gold");
}

#[test]
fn claim_selector_filters_volumes() {
    let fast = json!({"spec": {"selector": {"matchLabels": {"speed": "high"}}}});
    let labelled = json!({"metadata": {"labels": {"speed": "high"}}});
    let objects = [claim(fast), volume("slow", "1Gi", json!({})), volume("fast", "9Gi", labelled)];
    let mut cluster = Cluster::of(objects);
    cluster.settle();
    assert_eq!(cluster.get(&claim_ref()).unwrap()["spec"]["volumeName"], "fast");
}

#[test]
fn interrupted_binding_resumes_with_the_same_volume() {
    let mut cluster = Cluster::of([claim(json!({})), volume("one", "1Gi", json!({})), volume("two", "1Gi", json!({}))]);
    let outcome = reconcile(&cluster.state, &Key::new(Controller::VolumeBinding, claim_ref()), at(0));
    let [Action::InOrder(steps)] = &outcome.actions[..] else { panic!("{outcome:?}") };
    cluster.apply_action(&steps[0]).unwrap();
    cluster.settle();
    assert_eq!(cluster.get(&claim_ref()).unwrap()["spec"]["volumeName"], "one");
    assert_eq!(phase(&cluster, &volume_ref("two")), "Available");
}

#[test]
fn volume_requested_by_name_must_match_the_claim() {
    let named = || claim(json!({"spec": {"volumeName": "mine"}}));
    check_claim(
        [named()],
        expect![[r#"
            emit event persistentvolumeclaims/default/data Normal FailedBinding: waiting for the requested volume "mine" to be created
            again in 1800s
        "#]],
    );
    check_claim(
        [named(), volume("mine", "1Mi", json!({}))],
        expect![[r#"
            emit event persistentvolumeclaims/default/data Warning VolumeMismatch: Cannot bind to requested volume "mine": requested PV is too small
            again in 1800s
        "#]],
    );
    let foreign_claim_ref = json!({"spec": {"claimRef": {"namespace": "shop", "name": "data", "uid": "u"}}});
    check_claim(
        [named(), volume("mine", "1Gi", foreign_claim_ref)],
        expect![[r#"
            emit event persistentvolumeclaims/default/data Warning FailedBinding: volume "mine" already bound to a different claim.
            again in 1800s
        "#]],
    );
    let reserved = json!({"spec": {"claimRef": {"namespace": "default", "name": "data"}}});
    check_claim(
        [named(), volume("mine", "1Gi", reserved)],
        expect![[r#"
            patch persistentvolumes/mine@3 {"spec":{"claimRef":{"apiVersion":"v1","kind":"PersistentVolumeClaim","name":"data","namespace":"default","uid":"uid-of-claim"}}}
            and then patch persistentvolumeclaims/default/data@2 {"metadata":{"annotations":{"pv.kubernetes.io/bind-completed":"yes"}}}
        "#]],
    );
}

#[test]
fn pending_claim_gets_an_event_with_the_reason() {
    check_claim(
        [claim(json!({}))],
        expect![[r#"
            emit event persistentvolumeclaims/default/data Warning ProvisioningFailed: storageclass.storage.k8s.io "disk" not found
            again in 1800s
        "#]],
    );
    let classless = || claim(json!({"spec": {"storageClassName": null}}));
    check_claim(
        [classless()],
        expect![[r#"
            emit event persistentvolumeclaims/default/data Normal FailedBinding: no persistent volumes available for this claim and no storage class is set
            again in 1800s
        "#]],
    );
    let default = json!({"metadata": {"annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}});
    check_claim(
        [classless(), class("usual", "example.com/disks", default)],
        expect![[r#"
            patch persistentvolumeclaims/default/data@2 {"spec":{"storageClassName":"usual"}}
        "#]],
    );
    check_claim(
        [claim(json!({})), class("disk", "kubernetes.io/no-provisioner", json!({}))],
        expect![[r#"
            emit event persistentvolumeclaims/default/data Normal FailedBinding: no persistent volumes available for this claim and storage class "disk" has no provisioner
            again in 1800s
        "#]],
    );
    let volumes = json!([{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]);
    check_claim(
        [claim(json!({})), local_path_class(), pod("web", "a", json!({"spec": {"volumes": volumes}}))],
        expect![[r#"
            emit event persistentvolumeclaims/default/data Normal WaitForPodScheduled: waiting for pod web to be scheduled
            again in 1800s
        "#]],
    );
    check_claim(
        [claim(json!({})), volume("free", "1Gi", json!({})), local_path_class()],
        expect![[r#"
            emit event persistentvolumeclaims/default/data Normal WaitForFirstConsumer: waiting for first consumer to be created before binding
            again in 1800s
        "#]],
    );
}

#[test]
fn claim_is_handed_to_an_external_provisioner_and_bound_afterwards() {
    let mut cluster = Cluster::of([claim(json!({})), class("disk", "example.com/disks", json!({}))]);
    check(
        &cluster,
        Controller::VolumeBinding,
        &claim_ref(),
        expect![[r#"
            patch persistentvolumeclaims/default/data@2 {"metadata":{"annotations":{"volume.beta.kubernetes.io/storage-provisioner":"example.com/disks","volume.kubernetes.io/storage-provisioner":"example.com/disks"}}}
        "#]],
    );
    cluster.settle();
    check(
        &cluster,
        Controller::VolumeBinding,
        &claim_ref(),
        expect![[r#"
            emit event persistentvolumeclaims/default/data Normal ExternalProvisioning: Waiting for a volume to be created either by the external provisioner 'example.com/disks' or manually by the system administrator. If volume creation is delayed, please verify that the provisioner is running and correctly registered.
            again in 1800s
        "#]],
    );
    let provisioned = json!({"metadata": {"annotations": {"pv.kubernetes.io/provisioned-by": "example.com/disks"}},
        "spec": {"claimRef": {"namespace": "default", "name": "data", "uid": "uid-of-claim"}}, "status": {"phase": "Pending"}});
    cluster.create(volume("made", "1Gi", provisioned)).unwrap();
    cluster.settle();
    assert_eq!([claim_ref(), volume_ref("made")].map(|object| phase(&cluster, &object)), ["Bound", "Bound"]);
}

#[test]
fn local_path_volume_is_provisioned_on_the_selected_node() {
    check_claim(
        [claim(selected_node("n1")), local_path_class(), local_path_node("n1")],
        expect![[r#"
            create persistentvolumes//pvc-uid-of-claim {"metadata":{"annotations":{"pv.kubernetes.io/provisioned-by":"xebec.dev/local-path","volume.kubernetes.io/selected-node":"n1","xebec.dev/used":"false"},"finalizers":["xebec.dev/local-path"]},"spec":{"accessModes":["ReadWriteOnce"],"capacity":{"storage":"1Gi"},"claimRef":{"apiVersion":"v1","kind":"PersistentVolumeClaim","name":"data","namespace":"default","uid":"uid-of-claim"},"local":{"path":"/data/storage/pvc-uid-of-claim"},"nodeAffinity":{"required":{"nodeSelectorTerms":[{"matchExpressions":[{"key":"kubernetes.io/hostname","operator":"In","values":["n1"]}]}]}},"persistentVolumeReclaimPolicy":"Delete","storageClassName":"disk"}}
            then emit event persistentvolumeclaims/default/data Normal ProvisioningSucceeded: Successfully provisioned volume pvc-uid-of-claim
        "#]],
    );
    check_claim(
        [claim(selected_node("n1")), local_path_class(), node("n1", "True")],
        expect![[r#"
            patch persistentvolumeclaims/default/data@2 {"metadata":{"annotations":{"volume.kubernetes.io/selected-node":null}}}
            then emit event persistentvolumeclaims/default/data Warning ProvisioningFailed: failed to provision volume with StorageClass "disk": node "n1" does not exist, or its agent has no local-path directory
        "#]],
    );
    check_claim(
        [claim(json!({"spec": {"accessModes": ["ReadWriteMany"]}})), local_path_class()],
        expect![[r#"
            emit event persistentvolumeclaims/default/data Warning ProvisioningFailed: failed to provision volume with StorageClass "disk": local-path volumes support ReadWriteOnce and ReadWriteOncePod, not ReadWriteMany
            again in 1800s
        "#]],
    );
}

#[test]
fn claim_of_a_pod_with_node_name_gets_a_volume_on_that_node() {
    let volumes = json!([{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]);
    let bare = || pod("bare", "a", json!({"spec": {"nodeName": "n1", "volumes": volumes}}));
    check_claim(
        [claim(json!({})), local_path_class(), local_path_node("n1"), bare()],
        expect![[r#"
            patch persistentvolumeclaims/default/data@2 {"metadata":{"annotations":{"volume.kubernetes.io/selected-node":"n1"}}}
        "#]],
    );
    let on = |node: &str| {
        let term = json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": [node]}]});
        json!({"spec": {"nodeAffinity": {"required": {"nodeSelectorTerms": [term]}}}})
    };
    let static_class =
        class("disk", "kubernetes.io/no-provisioner", json!({"volumeBindingMode": "WaitForFirstConsumer"}));
    let volumes = [volume("there", "1Gi", on("n2")), volume("here", "2Gi", on("n1"))];
    let mut cluster =
        Cluster::of([claim(json!({})), static_class, node("n1", "True"), bare()].into_iter().chain(volumes));
    cluster.settle();
    assert_eq!(cluster.get(&claim_ref()).unwrap()["spec"]["volumeName"], "here");
}

#[test]
fn local_path_volume_is_expanded_and_deleted_with_its_claim() {
    let mut cluster = Cluster::of([claim(selected_node("n1")), local_path_class(), local_path_node("n1")]);
    let name = volume_ref("pvc-uid-of-claim");
    cluster.settle();
    cluster.edit(&claim_ref(), json!({"spec": {"resources": {"requests": {"storage": "3Gi"}}}}));
    cluster.settle();
    assert_eq!(cluster.get(&name).unwrap()["spec"]["capacity"]["storage"], "3Gi");
    assert_eq!(cluster.get(&claim_ref()).unwrap()["status"]["capacity"]["storage"], "3Gi");
    cluster.delete(&claim_ref(), None, None);
    cluster.settle();
    assert!(cluster.get(&claim_ref()).is_none());
    let released = cluster.get(&name).expect("the node has not removed the directory yet");
    assert!(released["metadata"]["deletionTimestamp"].is_string());
    assert_eq!(released["metadata"]["finalizers"], json!(["xebec.dev/local-path"]));
    assert_eq!(released["status"]["phase"], "Released");
    cluster.remove(&ObjectRef::cluster(Resource::NODES, "n1"));
    cluster.settle();
    assert!(cluster.get(&name).is_none(), "there is no node to wait for");
}

#[test]
fn volume_of_a_deleted_claim_is_kept_while_it_has_the_annotation_of_its_class() {
    let class = with(local_path_class(), json!({"parameters": {"keepDeletedFor": "1m"}}));
    let mut cluster = Cluster::of([claim(selected_node("n1")), class, local_path_node("n1")]);
    let is_deleting = |cluster: &Cluster| {
        cluster.get(&volume_ref("pvc-uid-of-claim")).unwrap()["metadata"]["deletionTimestamp"].is_string()
    };
    cluster.settle();
    cluster.delete(&claim_ref(), None, None);
    cluster.settle();
    assert!(!is_deleting(&cluster));
    cluster.edit(
        &volume_ref("pvc-uid-of-claim"),
        json!({"metadata": {"annotations": {"xebec.dev/keep-deleted-for": null}}}),
    );
    cluster.settle();
    assert!(is_deleting(&cluster));
}

#[test]
fn crash_after_any_action_converges_to_the_same_state() {
    let objects = || vec![claim(selected_node("n1")), local_path_class(), local_path_node("n1")];
    let actions = assert_crash_consistent(&[Resource::CLAIMS, Resource::VOLUMES], &objects, &|cluster| {
        let name = volume_ref("pvc-uid-of-claim");
        cluster.settle();
        assert_eq!([claim_ref(), name.clone()].map(|object| phase(cluster, &object)), ["Bound", "Bound"]);
        cluster.delete(&claim_ref(), None, None);
        cluster.settle();
        assert_eq!(phase(cluster, &name), "Released");
        // The node has removed the directory.
        cluster.edit(&name, json!({"metadata": {"finalizers": null}}));
        cluster.settle();
        assert!(cluster.get(&claim_ref()).or(cluster.get(&name)).is_none());
    });
    expect![[r#"
        create persistentvolumes/pvc-uid-of-claim
        patch persistentvolumeclaims/default/data
        patch status persistentvolumeclaims/default/data
        patch status persistentvolumes/pvc-uid-of-claim
        patch persistentvolumeclaims/default/data
        patch persistentvolumes/pvc-uid-of-claim
        patch persistentvolumeclaims/default/data
        patch status persistentvolumes/pvc-uid-of-claim
        delete persistentvolumes/pvc-uid-of-claim
        patch persistentvolumes/pvc-uid-of-claim
    "#]]
    .assert_eq(&actions);
}

#[test]
fn retain_policy_removes_the_local_path_finalizer() {
    let mut cluster = Cluster::of([claim(selected_node("n1")), local_path_class(), local_path_node("n1")]);
    let name = volume_ref("pvc-uid-of-claim");
    cluster.settle();
    cluster.edit(&name, json!({"spec": {"persistentVolumeReclaimPolicy": "Retain"}}));
    cluster.delete(&claim_ref(), None, None);
    cluster.settle();
    assert_eq!(phase(&cluster, &name), "Released");
    cluster.delete(&name, None, None);
    cluster.settle();
    assert!(cluster.get(&name).is_none());
}

#[test]
fn a_volume_without_its_claim_is_reclaimed() {
    let released = |policy: &str, phase: &str| {
        let reference = json!({"namespace": "default", "name": "data", "uid": "u"});
        let spec = json!({"claimRef": reference, "persistentVolumeReclaimPolicy": policy});
        volume("left", "1Gi", json!({"spec": spec, "status": {"phase": phase}}))
    };
    check_volume(
        released("Retain", "Bound"),
        expect![[r#"
            patch status persistentvolumes/left@2 {"status":{"lastPhaseTransitionTime":"2030-01-01T00:00:00Z","message":null,"phase":"Released"}}
        "#]],
    );
    check_volume(
        released("Retain", "Released"),
        expect![[r#"
        nothing
    "#]],
    );
    check_volume(
        released("Recycle", "Released"),
        expect![[r#"
            patch status persistentvolumes/left@2 {"status":{"lastPhaseTransitionTime":"2030-01-01T00:00:00Z","message":"No recycler plugin found for the volume! The reclaim policy Recycle is not supported: use Delete or Retain","phase":"Failed"}}
            then emit event persistentvolumes/left Warning VolumeFailedRecycle: No recycler plugin found for the volume! The reclaim policy Recycle is not supported: use Delete or Retain
        "#]],
    );
    check_volume(
        released("Delete", "Released"),
        expect![[r#"
            patch status persistentvolumes/left@2 {"status":{"lastPhaseTransitionTime":"2030-01-01T00:00:00Z","message":"error getting deleter volume plugin for volume \"left\": no deletable volume plugin matched","phase":"Failed"}}
            then emit event persistentvolumes/left Warning VolumeFailedDelete: error getting deleter volume plugin for volume "left": no deletable volume plugin matched
        "#]],
    );
}

/// However the claim was corrupted, releasing the volume would remove a directory that pods still use.
#[test]
fn volume_of_an_undecodable_claim_is_not_released() {
    let mut cluster = Cluster::of([claim(selected_node("n1")), local_path_class(), local_path_node("n1")]);
    cluster.settle();
    let undecodable = Object::from_value(claim(json!({"spec": {"accessModes": 7}}))).unwrap();
    let change = ObjectChange { object: claim_ref(), current: Some(undecodable), revision: cluster.revision + 1 };
    assert!(apply_change(&mut cluster.state, change, at(0)).unreadable.is_some());
    check(
        &cluster,
        Controller::VolumeBinding,
        &volume_ref("pvc-uid-of-claim"),
        expect![[r#"
        nothing
    "#]],
    );
}

#[test]
fn claim_becomes_lost_when_its_volume_is_missing() {
    let bound = json!({"metadata": {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}},
        "spec": {"volumeName": "gone"}, "status": {"phase": "Bound"}});
    check_claim(
        [claim(bound)],
        expect![[r#"
            patch status persistentvolumeclaims/default/data@2 {"status":{"phase":"Lost"}}
            then emit event persistentvolumeclaims/default/data Warning ClaimLost: Bound claim has lost its PersistentVolume. Data on the volume is lost!
        "#]],
    );
}

#[test]
fn ephemeral_volume_gets_a_claim_owned_by_its_pod() {
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    let template = json!({"metadata": {"labels": {"app": "web"}}, "spec": spec});
    let volumes = json!({"spec": {"volumes": [{"name": "own", "ephemeral": {"volumeClaimTemplate": template}}]}});
    let web = with(pod("web", "web", volumes), json!({"metadata": {"uid": "uid-of-pod"}}));
    let name = reference(&web);
    let mut cluster = Cluster::of([web]);
    check(
        &cluster,
        Controller::EphemeralVolume,
        &name,
        expect![[r#"
            create persistentvolumeclaims/default/web-own {"metadata":{"labels":{"app":"web"}},"spec":{"accessModes":["ReadWriteOnce"],"resources":{"requests":{"storage":"1Gi"}}}}
        "#]],
    );
    cluster.settle();
    check(
        &cluster,
        Controller::EphemeralVolume,
        &name,
        expect![[r#"
        nothing
    "#]],
    );
    cluster
        .edit(&ObjectRef::new(Resource::CLAIMS, "default", "web-own"), json!({"metadata": {"ownerReferences": null}}));
    check(
        &cluster,
        Controller::EphemeralVolume,
        &name,
        expect![[r#"
            emit event pods/default/web Warning FailedBinding: ephemeral volume own: PVC default/web-own was not created for pod default/web (pod is not owner)
        "#]],
    );
}

#[test]
fn ephemeral_claim_is_deleted_with_its_pod_across_leader_changes() {
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    let volumes = json!([{"name": "own", "ephemeral": {"volumeClaimTemplate": {"spec": spec}}}]);
    let web = pod("web", "web", json!({"metadata": {"uid": "uid-of-pod"}, "spec": {"volumes": volumes}}));
    let actions = assert_crash_consistent(&[Resource::CLAIMS], &|| vec![web.clone()], &|cluster| {
        cluster.settle();
        assert_eq!(cluster.all(Resource::CLAIMS).len(), 1);
        cluster.remove(&reference(&web));
        cluster.settle();
        assert!(cluster.all(Resource::CLAIMS).is_empty());
    });
    expect![[r#"
        create persistentvolumeclaims/default/web-own
        patch persistentvolumeclaims/default/web-own
        delete persistentvolumeclaims/default/web-own
        patch persistentvolumeclaims/default/web-own
    "#]]
    .assert_eq(&actions);
}

#[test]
fn default_storage_class_is_created_once() {
    let mut cluster = Cluster::of([namespace("kube-system")]);
    check(
        &cluster,
        Controller::DefaultClass,
        &ObjectRef::cluster(Resource::NAMESPACES, "kube-system"),
        expect![[r#"
            create storageclasses.storage.k8s.io//local-path {"allowVolumeExpansion":true,"metadata":{"annotations":{"storageclass.kubernetes.io/is-default-class":"true"}},"parameters":{"keepDeletedFor":"24h"},"provisioner":"xebec.dev/local-path","reclaimPolicy":"Delete","volumeBindingMode":"WaitForFirstConsumer"}
            and then patch namespaces/kube-system@2 {"metadata":{"annotations":{"xebec.dev/default-storage-class":"local-path"}}}
        "#]],
    );
    cluster.settle();
    let class = ObjectRef::cluster(Resource::STORAGE_CLASSES, "local-path");
    assert!(cluster.get(&class).is_some());
    cluster.remove(&class);
    cluster.edit(&ObjectRef::cluster(Resource::NAMESPACES, "kube-system"), json!({"metadata": {"labels": {"a": "b"}}}));
    cluster.settle();
    assert!(cluster.get(&class).is_none(), "a deleted class is not recreated");
}

#[test]
fn leader_change_creates_no_default_class_twice() {
    let kinds = [Resource::STORAGE_CLASSES, Resource::INGRESS_CLASSES, Resource::NAMESPACES];
    let actions = assert_crash_consistent(&kinds, &|| vec![namespace("kube-system")], &Cluster::settle);
    expect![[r#"
        create storageclasses.storage.k8s.io/local-path
        patch namespaces/kube-system
        create ingressclasses.networking.k8s.io/xebec
        patch namespaces/kube-system
    "#]]
    .assert_eq(&actions);
}

#[test]
fn another_default_class_stays_the_default() {
    let default = json!({"metadata": {"annotations": {"storageclass.kubernetes.io/is-default-class": "true"}}});
    let mut cluster = Cluster::of([namespace("kube-system"), class("mine", "example.com/disks", default)]);
    cluster.settle();
    let class = cluster.get(&ObjectRef::cluster(Resource::STORAGE_CLASSES, "local-path")).unwrap();
    assert_eq!(class["metadata"]["annotations"]["storageclass.kubernetes.io/is-default-class"], "false");
}
