//! Checks that the leader decodes each change only once, although the cache, node delivery, the scheduler and
//! controllers all process it.

use xebec_model::devices::DELETE_PROTECTION;
use xebec_model::storage::BIND_COMPLETED;
use xebec_proto::v1::PodAssigned;

use super::*;

impl TestCluster {
    /// Creates a ReplicaSet `web` with one replica.
    async fn replica_set(&self, spec: Value) -> Target {
        let set = target("replicasets", Some("default"), "web");
        let template = json!({"metadata": {"labels": {"app": "web"}}, "spec": spec});
        let spec = json!({"selector": {"matchLabels": {"app": "web"}}, "template": template});
        self.fixture.create(&set, json!({"spec": spec})).await.unwrap();
        set
    }

    async fn report(&self, object: &Target, status: Value) {
        let part = object.clone().subresource(Subresource::Status);
        self.fixture.registry.merge(&cx(), &part, json!({"status": status}), "test").await.unwrap();
    }

    fn check_decoded_once(&self, object: &Target) {
        let stored = self.fixture.cache.get(object.kind, object.namespace.as_deref(), &object.name).unwrap();
        assert_eq!(stored.object.decode_count(), 1, "{}", object.kind.plural);
    }
}

#[tokio::test]
async fn a_change_is_decoded_once_on_the_leader() {
    let cluster = cluster().await;
    let mut agent = cluster.agent("n1").await;
    agent.send(condition("True")).await;
    agent.sync().await;
    let _leading = cluster.lead();

    let (service, slice) =
        (target("services", Some("default"), "web"), target("endpointslices", Some("default"), "other"));
    let spec = json!({"selector": {"app": "web"}, "ports": [{"port": 80}]});
    cluster.fixture.create(&service, json!({"spec": spec})).await.unwrap();
    let endpoints = json!({"metadata": {"labels": {"kubernetes.io/service-name": "other"}}, "addressType": "IPv4",
        "endpoints": [{"addresses": ["192.0.2.7"]}]});
    cluster.fixture.create(&slice, endpoints).await.unwrap();
    let spec = json!({"containers": [{"name": "c", "image": "i"}]});
    let set = cluster.replica_set(spec.clone()).await;
    let pod = agent.assigned().await;
    let ready = json!([{"type": "Ready", "status": "True"}]);
    agent.send(status_of(&pod, json!({"phase": "Running", "podIP": "10.42.1.2", "conditions": ready}))).await;

    assert!(conditions::is_true(&agent.assigned().await, "Ready"), "node delivery has processed the change");
    cluster.until(&set, |set| set.unwrap()["status"]["readyReplicas"] == 1).await;
    cluster.fixture.create(&pods("later"), json!({"spec": spec})).await.unwrap();
    assert_eq!(agent.assigned().await["metadata"]["name"], "later", "the scheduler has processed the change");
    let pod = pods(pod["metadata"]["name"].as_str().unwrap());
    [pod, service, slice].iter().for_each(|object| cluster.check_decoded_once(object));
}

/// Creates a CSI volume attached to n1, and its claim `data`, in a state that controllers will not change.
async fn attached_volume(cluster: &TestCluster) -> [Target; 3] {
    let (claim, volume) =
        (target("persistentvolumeclaims", Some("default"), "data"), target("persistentvolumes", None, "disk"));
    let (modes, size) = (json!(["ReadWriteOnce"]), json!({"storage": "1Gi"}));
    let spec = json!({"accessModes": modes, "resources": {"requests": size}, "volumeName": "disk"});
    let bound = json!({"metadata": {"annotations": {BIND_COMPLETED: "yes"}}, "spec": spec});
    let uid = cluster.fixture.create(&claim, bound).await.unwrap().object.meta().uid.clone();
    let spec = json!({"accessModes": modes, "capacity": size, "csi": {"driver": "d.example.com", "volumeHandle": "h"},
        "claimRef": {"namespace": "default", "name": "data", "uid": uid}});
    let stored = cluster.fixture.create(&volume, json!({"spec": spec})).await.unwrap();
    cluster.report(&claim, json!({"phase": "Bound", "accessModes": modes, "capacity": size})).await;
    cluster.report(&volume, json!({"phase": "Bound"})).await;

    let name = stored.object.volume().unwrap().csi.as_ref().unwrap().attachment("n1");
    let attachment = target("volumeattachments", None, &name);
    let spec = json!({"attacher": "d.example.com", "nodeName": "n1", "source": {"persistentVolumeName": "disk"}});
    cluster.fixture.create(&attachment, json!({"spec": spec})).await.unwrap();
    cluster.report(&attachment, json!({"attached": true})).await;
    [volume, claim, attachment]
}

#[tokio::test]
async fn changes_of_volumes_and_claims_are_decoded_once() {
    let cluster = cluster().await;
    let mut agent = cluster.agent("n1").await;
    agent.send(condition("True")).await;
    agent.sync().await;
    cluster.until(&target("nodes", None, "n1"), |node| node.is_some()).await;
    let storage = attached_volume(&cluster).await;
    let devices = target("resourceclaims", Some("default"), "gpu");
    let request = json!({"name": "gpu", "exactly": {"deviceClassName": "gpu"}});
    let claim = json!({"metadata": {"finalizers": [DELETE_PROTECTION]}, "spec": {"devices": {"requests": [request]}}});
    cluster.fixture.create(&devices, claim).await.unwrap();

    let with_volume = json!({"containers": [{"name": "c", "image": "i"}],
        "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data"}}]});
    let mut spec = with_volume.clone();
    spec["nodeName"] = json!("n1");
    spec["resourceClaims"] = json!([{"name": "gpu", "resourceClaimName": "gpu"}]);
    let pod = cluster.fixture.create(&pods("first"), json!({"spec": spec})).await.unwrap();
    let result = json!({"request": "gpu", "driver": "d.example.com", "pool": "n1", "device": "a"});
    let user = json!({"resource": "pods", "name": "first", "uid": pod.object.meta().uid});
    cluster.report(&devices, json!({"allocation": {"devices": {"results": [result]}}, "reservedFor": [user]})).await;

    let is_attached =
        |pod: &PodAssigned| pod.volumes[0].attachment.as_ref().is_some_and(|attachment| attachment.attached);
    let has_all = |pod: &PodAssigned| is_attached(pod) && pod.device_claims[0].reserved;
    while !matches!(agent.next_update().await, Down::PodAssigned(pod) if has_all(&pod)) {}
    // Controllers create the next pod, and the scheduler binds it.
    let _leading = cluster.lead();
    cluster.replica_set(with_volume).await;
    let is_next = |pod: &PodAssigned| name(&pod.pod_json).starts_with("web-") && is_attached(pod);
    while !matches!(agent.next_update().await, Down::PodAssigned(pod) if is_next(&pod)) {}
    storage.iter().chain([&devices]).for_each(|object| cluster.check_decoded_once(object));
}
