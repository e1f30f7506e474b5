//! Tests how the scheduler and the controllers together handle pods with PersistentVolumeClaims.

use xebec_apiserver::registry::{DeleteOptions, Target};
use xebec_model::Subresource;

use super::*;

pub(super) async fn patch(master: &Master, target: &Target, body: Value) {
    let patch = Patch { kind: PatchKind::Merge, body };
    master.fixture.registry.patch(&cx(), target, &patch, &WriteOptions::default()).await.unwrap();
}

async fn enable_local_path(master: &Master, node: &str) {
    let annotations = json!({"xebec.dev/local-path-directory": "/data/storage"});
    let labels = json!({"kubernetes.io/hostname": node});
    patch(master, &target("nodes", None, node), json!({"metadata": {"annotations": annotations, "labels": labels}}))
        .await;
}

async fn claim(master: &Master, name: &str, spec: Value) {
    let mut full_spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
    spec.as_object().unwrap().iter().for_each(|(field, value)| full_spec[field] = value.clone());
    let target = target("persistentvolumeclaims", Some("default"), name);
    master.fixture.create(&target, json!({"spec": full_spec})).await.unwrap();
}

async fn pod(master: &Master, name: &str, claim: &str) {
    let volumes = json!([{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]);
    let spec = json!({"containers": [{"name": "main", "image": "shop"}], "volumes": volumes});
    master.fixture.create(&target("pods", Some("default"), name), json!({"spec": spec})).await.unwrap();
}

pub(super) fn get(master: &Master, plural: &str, name: &str) -> Value {
    let objects = master.objects(plural);
    objects.into_iter().find(|object| object["metadata"]["name"] == name).unwrap_or_default()
}

/// Whether the pod's scheduling condition reports that no node is available for `reason`, and that preemption
/// would not help.
pub(super) fn is_unschedulable(master: &Master, pod: &str, nodes: usize, reason: &str) -> bool {
    let prefix = format!("0/{nodes} nodes are available:");
    let expected = format!("{prefix} {reason}. preemption: {prefix} {nodes} Preemption is not helpful for scheduling.");
    get(master, "pods", pod)["status"]["conditions"][0]["message"] == expected
}

#[tokio::test]
async fn local_path_volume_is_provisioned_on_the_node_of_its_pod() {
    let master = Master::start(&["n1", "n2", "n3"]).await;
    enable_local_path(&master, "n2").await;
    master.lead(1);
    master.fixture.create(&target("namespaces", None, "kube-system"), json!({})).await.unwrap();
    master.wait_until("a StorageClass exists", |m| !m.objects("storageclasses").is_empty()).await;
    claim(&master, "data", json!({})).await;
    pod(&master, "first", "data").await;
    master.wait_until("the pod is bound", |m| get(m, "pods", "first")["spec"]["nodeName"] == "n2").await;
    master
        .wait_until("the claim is bound", |m| get(m, "persistentvolumeclaims", "data")["status"]["phase"] == "Bound")
        .await;
    let volume = master.objects("persistentvolumes").remove(0);
    assert_eq!(volume["metadata"]["annotations"]["volume.kubernetes.io/selected-node"], "n2");
    assert_eq!(volume["spec"]["storageClassName"], "local-path");
    pod(&master, "second", "data").await;
    master
        .wait_until("the second pod is bound to the same node", |m| {
            get(m, "pods", "second")["spec"]["nodeName"] == "n2"
        })
        .await;
}

#[tokio::test]
async fn rejected_volume_choice_is_reported_in_an_event() {
    let master = Master::start(&["n1"]).await;
    let class = json!({"provisioner": "example.com/disk", "volumeBindingMode": "WaitForFirstConsumer"});
    master.fixture.create(&target("storageclasses", None, "late"), class).await.unwrap();
    super::scheduling::deny(&master, "UPDATE", "persistentvolumeclaims").await;
    claim(&master, "data", json!({"storageClassName": "late"})).await;
    pod(&master, "web", "data").await;
    master.lead(1);
    super::scheduling::wait_for_warning(&master, "web", "volume choice for claim data rejected: ").await;
}

#[tokio::test]
async fn pod_waits_for_its_claim_and_reports_why() {
    let master = Master::start(&["n1", "n2"]).await;
    master.lead(1);
    pod(&master, "web", "data").await;
    let missing = "persistentvolumeclaim \"data\" not found";
    master.wait_until("the pod reports the missing claim", |m| is_unschedulable(m, "web", 2, missing)).await;
    claim(&master, "data", json!({"storageClassName": ""})).await;
    let unbound = "pod has unbound immediate PersistentVolumeClaims";
    master.wait_until("the pod reports the unbound claim", |m| is_unschedulable(m, "web", 2, unbound)).await;
    let on_n2 = json!({"matchExpressions": [{"key": "zone", "operator": "In", "values": ["b"]}]});
    let volume = json!({"spec": {
        "accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "local": {"path": "/disk"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [on_n2]}},
    }});
    master.fixture.create(&target("persistentvolumes", None, "disk"), volume).await.unwrap();
    let affinity_mismatch = "2 node(s) didn't match PersistentVolume's node affinity";
    master
        .wait_until("the pod reports the node affinity mismatch", |m| is_unschedulable(m, "web", 2, affinity_mismatch))
        .await;
    patch(&master, &target("nodes", None, "n2"), json!({"metadata": {"labels": {"zone": "b"}}})).await;
    master.wait_until("the pod is bound", |m| get(m, "pods", "web")["spec"]["nodeName"] == "n2").await;
}

/// Creates a ReadWriteOncePod claim and a matching volume.
async fn create_single_pod_claim(master: &Master) {
    let volume = json!({"spec": {"accessModes": ["ReadWriteOncePod"], "capacity": {"storage": "1Gi"},
        "hostPath": {"path": "/disk"}}});
    master.fixture.create(&target("persistentvolumes", None, "disk"), volume).await.unwrap();
    claim(master, "data", json!({"storageClassName": "", "accessModes": ["ReadWriteOncePod"]})).await;
}

#[tokio::test]
async fn read_write_once_pod_claim_is_released_when_its_pod_finishes() {
    let master = Master::start(&["n1"]).await;
    create_single_pod_claim(&master).await;
    for name in ["one", "two"] {
        pod(&master, name, "data").await;
    }
    master.lead(1);
    master.wait_until("one pod is bound", |master| master.bound() == 1).await;
    let (first, second) =
        if get(&master, "pods", "one")["spec"]["nodeName"].is_null() { ("two", "one") } else { ("one", "two") };
    let in_use = "0/1 nodes are available: 1 node(s) unavailable due to PersistentVolumeClaim with ReadWriteOncePod \
        access mode already in-use by another pod. preemption: 0/1 nodes are available: 1 No preemption victims found \
        for incoming pod.";
    let message = |m: &Master| get(m, "pods", second)["status"]["conditions"][0]["message"].clone();
    master.wait_until("the other pod reports that the claim is in use", |m| message(m) == in_use).await;
    let first_status = target("pods", Some("default"), first).subresource(Subresource::Status);
    patch(&master, &first_status, json!({"status": {"phase": "Succeeded"}})).await;
    master.wait_until("the other pod is bound", |m| get(m, "pods", second)["spec"]["nodeName"] == "n1").await;
}

#[tokio::test]
async fn higher_priority_pod_preempts_the_user_of_a_read_write_once_pod_claim() {
    let master = Master::start(&["n1"]).await;
    create_single_pod_claim(&master).await;
    master.fixture.create(&target("priorityclasses", None, "high"), json!({"value": 1000})).await.unwrap();
    pod(&master, "low", "data").await;
    master.lead(1);
    master.wait_until("the low-priority pod is bound", |m| m.bound() == 1).await;
    let volumes = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]);
    master.run_pod("high", "1m", json!({"priorityClassName": "high", "volumes": volumes})).await;
    master
        .wait_until("the low-priority pod is terminating", |m| {
            m.pod("low")["metadata"]["deletionTimestamp"].is_string()
        })
        .await;
    let immediately = DeleteOptions { grace_period_seconds: Some(0), ..DeleteOptions::default() };
    master.fixture.registry.delete(&cx(), &target("pods", Some("default"), "low"), &immediately).await.unwrap();
    master.wait_until("the high-priority pod is bound", |m| m.pod("high")["spec"]["nodeName"] == "n1").await;
}
