//! Tests of the volumes that are sent to nodes, and of the nodes' volume reports.

use xebec_apiserver::registry::Patch;
use xebec_kinds::patch::PatchKind;
use xebec_proto::v1::{NodeStorage, PodAssigned, VolumeGrown, VolumeRemoved};

use super::*;

fn volumes(name: &str) -> Target {
    target("persistentvolumes", None, name)
}

impl TestCluster {
    async fn patch(&self, target: &Target, body: Value) {
        let patch = Patch { kind: PatchKind::Merge, body };
        self.fixture.registry.patch(&cx(), target, &patch, &WriteOptions::default()).await.unwrap();
    }

    /// Creates a local-path volume on n1.
    async fn local_path_volume(&self, name: &str) {
        let annotations = json!({"pv.kubernetes.io/provisioned-by": "xebec.dev/local-path",
            "volume.kubernetes.io/selected-node": "n1"});
        let on_n1 = json!({"matchFields": [{"key": "metadata.name", "operator": "In", "values": ["n1"]}]});
        let spec = json!({"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"},
            "persistentVolumeReclaimPolicy": "Delete", "local": {"path": format!("/data/{name}")},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [on_n1]}}});
        self.fixture
            .create(&volumes(name), json!({"metadata": {"annotations": annotations}, "spec": spec}))
            .await
            .unwrap();
    }
}

#[tokio::test]
async fn deleted_volume_is_finalized_after_its_node_removes_the_directory() {
    let (cluster, volume) = (cluster().await, volumes("pvc-1"));
    cluster.local_path_volume("pvc-1").await;
    let mut agent = cluster.agent("n1").await;
    agent.sync().await;
    cluster.patch(&volume, json!({"metadata": {"finalizers": ["xebec.dev/local-path"]}})).await;
    cluster.patch(&volume.clone().subresource(Subresource::Status), json!({"status": {"phase": "Released"}})).await;
    cluster.fixture.registry.delete(&cx(), &volume, &DeleteOptions::default()).await.unwrap();
    let Down::RemoveVolume(removal) = agent.next_update().await else { panic!("expected RemoveVolume") };
    assert_eq!(removal.name, "pvc-1");
    assert!(cluster.stored(&volume).is_some(), "the directory has not been removed yet");
    agent.send(Up::VolumeRemoved(VolumeRemoved { name: removal.name })).await;
    cluster.until(&volume, |volume| volume.is_none()).await;
}

#[tokio::test]
async fn pod_is_resent_with_its_volume_once_the_claim_is_bound() {
    let (cluster, claim) = (cluster().await, target("persistentvolumeclaims", Some("default"), "data"));
    cluster.local_path_volume("pvc-1").await;
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    cluster.fixture.create(&claim, json!({"spec": spec})).await.unwrap();
    let mut agents = [cluster.agent("n1").await, cluster.agent("n2").await];
    for (agent, node) in agents.iter_mut().zip(["n1", "n2"]) {
        agent.sync().await;
        cluster.until(&target("nodes", None, node), |node| node.is_some()).await;
        let containers = json!([{"name": "c", "image": "i"}]);
        let volumes = json!([{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]);
        let pod = json!({"spec": {"nodeName": node, "containers": containers, "volumes": volumes}});
        cluster.fixture.create(&pods(&format!("on-{node}")), pod).await.unwrap();
        let Down::PodAssigned(assigned) = agent.next_update().await else { panic!("no pod") };
        assert!(assigned.volumes.is_empty(), "the claim is not bound yet");
    }
    let uid = cluster.stored(&claim).unwrap()["metadata"]["uid"].clone();
    let reference = json!({"namespace": "default", "name": "data", "uid": uid});
    cluster.patch(&volumes("pvc-1"), json!({"spec": {"claimRef": reference}})).await;
    let annotations = json!({"pv.kubernetes.io/bind-completed": "yes"});
    cluster.patch(&claim, json!({"metadata": {"annotations": annotations}, "spec": {"volumeName": "pvc-1"}})).await;
    for (agent, expected_error) in agents.iter_mut().zip(["", "no matching NodeSelectorTerms"]) {
        let Down::PodAssigned(assigned) = agent.next_update().await else { panic!("the pod was not resent") };
        let volume = &assigned.volumes[0];
        assert_eq!((volume.claim.as_str(), name(&volume.volume_json).as_str()), ("data", "pvc-1"));
        assert!(volume.refusal.ends_with(expected_error) && volume.refusal.is_empty() == expected_error.is_empty());
    }
}

#[tokio::test]
async fn storage_report_is_written_before_it_is_acknowledged() {
    let (cluster, node) = (cluster().await, target("nodes", None, "n1"));
    let drivers = target("csinodes", None, "n1");
    let mut agent = cluster.agent("n1").await;
    agent.sync().await;
    for (generation, id, in_use) in [(1, "a", vec!["kubernetes.io/csi/d^h".to_owned()]), (2, "b", Vec::new())] {
        let reported = json!([{"name": "d.example.com", "nodeID": id, "topologyKeys": ["d.example.com/rack"]}]);
        let storage = NodeStorage {
            drivers_json: reported.to_string().into(),
            topology: [("d.example.com/rack".to_owned(), id.to_owned())].into(),
            volumes_in_use: in_use.clone(),
            generation,
        };
        agent.send(Up::Storage(storage)).await;
        let Down::StorageNoted(noted) = agent.next_update().await else {
            panic!("the storage report was not acknowledged")
        };
        assert_eq!(noted.generation, generation);
        let stored = cluster.stored(&node).unwrap();
        assert_eq!(stored["status"]["volumesInUse"], if in_use.is_empty() { Value::Null } else { json!(in_use) });
        let is_listed =
            |listed: Option<&Value>| listed.is_some_and(|entry| entry["spec"]["drivers"][0]["nodeID"] == id);
        cluster.until(&drivers, is_listed).await;
        let rack = &cluster.stored(&node).unwrap()["metadata"]["labels"]["d.example.com/rack"];
        assert_eq!(rack, "a", "a driver cannot change an existing topology label");
    }
}

#[tokio::test]
async fn csi_volume_is_sent_with_its_secrets_and_attachment() {
    let (cluster, claim) = (cluster().await, target("persistentvolumeclaims", Some("default"), "data"));
    let mut agent = cluster.agent("n1").await;
    agent.sync().await;
    cluster.until(&target("nodes", None, "n1"), |node| node.is_some()).await;
    let secret = json!({"stringData": {"k": "v"}});
    cluster.fixture.create(&target("secrets", Some("default"), "key"), secret).await.unwrap();
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    cluster.fixture.create(&claim, json!({"spec": spec})).await.unwrap();
    let uid = cluster.stored(&claim).unwrap()["metadata"]["uid"].clone();
    let csi = json!({"driver": "d.example.com", "volumeHandle": "h",
        "nodeStageSecretRef": {"namespace": "default", "name": "key"}});
    let spec = json!({"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "csi": csi,
        "claimRef": {"namespace": "default", "name": "data", "uid": uid}});
    cluster.fixture.create(&volumes("pvc-1"), json!({"spec": spec})).await.unwrap();
    let annotations = json!({"pv.kubernetes.io/bind-completed": "yes"});
    cluster.patch(&claim, json!({"metadata": {"annotations": annotations}, "spec": {"volumeName": "pvc-1"}})).await;
    let mounted = json!([{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]);
    let containers = json!([{"name": "c", "image": "i"}]);
    let pod = json!({"spec": {"nodeName": "n1", "containers": containers, "volumes": mounted}});
    cluster.fixture.create(&pods("p"), pod).await.unwrap();
    let Down::PodAssigned(mut assigned) = agent.next_update().await else { panic!("no pod") };
    let volume = assigned.volumes.remove(0);
    assert_eq!((volume.secrets[0].name.as_str(), volume.attachment), ("key", None));
    let stored = cluster.fixture.cache.get(volumes("pvc-1").kind, None, "pvc-1").unwrap();
    let name = stored.object.volume().unwrap().csi.as_ref().unwrap().attachment("n1");
    let attachment = target("volumeattachments", None, &name);
    let spec = json!({"attacher": "d.example.com", "nodeName": "n1", "source": {"persistentVolumeName": "pvc-1"}});
    cluster.fixture.create(&attachment, json!({"spec": spec})).await.unwrap();
    let status = attachment.clone().subresource(Subresource::Status);
    let full = json!({"attached": false, "attachError": {"message": "the node is full", "errorCode": 8}});
    cluster.patch(&status, json!({"status": full})).await;
    let is_full = |assigned: &PodAssigned| assigned.volumes[0].attachment.as_ref().is_some_and(|entry| entry.exhausted);
    while !matches!(agent.next_update().await, Down::PodAssigned(assigned) if is_full(&assigned)) {}
    cluster.patch(&status, json!({"status": {"attached": true}})).await;
    let is_attached =
        |assigned: &PodAssigned| assigned.volumes[0].attachment.as_ref().is_some_and(|entry| entry.attached);
    while !matches!(agent.next_update().await, Down::PodAssigned(assigned) if is_attached(&assigned)) {}
    cluster.patch(&attachment, json!({"metadata": {"annotations": {"xebec.dev/unneeded": "true"}}})).await;
    while !matches!(agent.next_update().await, Down::PodAssigned(assigned) if !is_attached(&assigned)) {}
}

#[tokio::test]
async fn claim_capacity_is_updated_after_file_system_expansion() {
    let (cluster, claim) = (cluster().await, target("persistentvolumeclaims", Some("default"), "data"));
    let mut agent = cluster.agent("n1").await;
    agent.sync().await;
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    cluster.fixture.create(&claim, json!({"spec": spec})).await.unwrap();
    let uid = cluster.stored(&claim).unwrap()["metadata"]["uid"].clone();
    let spec = json!({"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "2Gi"},
        "csi": {"driver": "d.example.com", "volumeHandle": "h"},
        "claimRef": {"namespace": "default", "name": "data", "uid": uid}});
    cluster.fixture.create(&volumes("pvc-1"), json!({"spec": spec})).await.unwrap();
    let pending = json!([{"type": "FileSystemResizePending", "status": "True"}, {"type": "Other", "status": "True"}]);
    let status = json!({"phase": "Bound", "capacity": {"storage": "1Gi"}, "conditions": pending,
        "allocatedResourceStatuses": {"storage": "NodeResizePending"}});
    cluster.patch(&claim.clone().subresource(Subresource::Status), json!({"status": status})).await;
    for capacity_bytes in [1 << 30, 2 << 30] {
        agent.send(Up::VolumeGrown(VolumeGrown { name: "pvc-1".to_owned(), capacity_bytes })).await;
    }
    let has_grown = |claim: Option<&Value>| claim.is_some_and(|claim| claim["status"]["capacity"]["storage"] == "2Gi");
    cluster.until(&claim, has_grown).await;
    let status = cluster.stored(&claim).unwrap()["status"].clone();
    assert!(status["allocatedResourceStatuses"]["storage"].is_null());
    let remaining: Vec<&Value> =
        status["conditions"].as_array().unwrap().iter().map(|condition| &condition["type"]).collect();
    assert_eq!(remaining, ["Other"]);
}
