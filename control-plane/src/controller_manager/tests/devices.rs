//! Tests how the scheduler and the controllers together handle pods with ResourceClaims.

use xebec_apiserver::registry::DeleteOptions;
use xebec_model::Subresource;
use xebec_model::devices::DELETE_PROTECTION;
use xebec_model::storage::SELECTED_NODE;

use super::claims::{get, is_unschedulable, patch};
use super::*;

const DRIVER: &str = "gpu.example.com";

/// Creates a DeviceClass and a ResourceClaimTemplate for one device of that class.
async fn create_class_and_template(master: &Master) {
    let class = json!({"spec": {"selectors": [{"cel": {"expression": format!("device.driver == '{DRIVER}'")}}]}});
    master.fixture.create(&target("deviceclasses", None, "gpu"), class).await.unwrap();
    let request = json!({"name": "gpu", "exactly": {"deviceClassName": "gpu"}});
    let template = json!({"spec": {"spec": {"devices": {"requests": [request]}}}});
    master.fixture.create(&target("resourceclaimtemplates", Some("default"), "gpu"), template).await.unwrap();
}

/// Publishes a ResourceSlice with one device on `node`.
async fn publish_device(master: &Master, node: &str) {
    let pool = json!({"name": node, "generation": 1, "resourceSliceCount": 1});
    let spec = json!({"driver": DRIVER, "nodeName": node, "pool": pool, "devices": [{"name": "gpu-0"}]});
    master.fixture.create(&target("resourceslices", None, node), json!({ "spec": spec })).await.unwrap();
}

async fn pod(master: &Master, name: &str) {
    let claims = json!([{"name": "gpu", "resourceClaimTemplateName": "gpu"}]);
    let spec = json!({"containers": [{"name": "main", "image": "shop"}], "resourceClaims": claims});
    master.fixture.create(&target("pods", Some("default"), name), json!({ "spec": spec })).await.unwrap();
}

#[tokio::test]
async fn device_is_allocated_to_one_pod_and_reused_when_it_finishes() {
    let master = Master::start(&["n1", "n2"]).await;
    create_class_and_template(&master).await;
    master.lead(1);
    pod(&master, "first").await;
    let no_device = "2 cannot allocate all claims";
    master
        .wait_until("the pod reports that no device is available", |m| is_unschedulable(m, "first", 2, no_device))
        .await;
    publish_device(&master, "n2").await;
    master.wait_until("the pod is bound", |m| get(m, "pods", "first")["spec"]["nodeName"] == "n2").await;

    let claim = master.objects("resourceclaims").remove(0);
    assert_eq!(claim["metadata"]["finalizers"], json!([DELETE_PROTECTION]));
    assert_eq!(claim["status"]["allocation"]["devices"]["results"][0]["device"], "gpu-0");
    assert_eq!(claim["status"]["reservedFor"][0]["name"], "first");

    pod(&master, "second").await;
    master
        .wait_until("the second pod reports that no device is available", |m| {
            is_unschedulable(m, "second", 2, no_device)
        })
        .await;
    let first_status = target("pods", Some("default"), "first").subresource(Subresource::Status);
    patch(&master, &first_status, json!({"status": {"phase": "Succeeded"}})).await;
    master.wait_until("the second pod is bound", |m| get(m, "pods", "second")["spec"]["nodeName"] == "n2").await;
    master.wait_until("the first claim is deleted", |m| m.objects("resourceclaims").len() == 1).await;
}

#[tokio::test]
async fn deleting_a_pod_releases_its_pending_allocation_of_a_shared_claim() {
    let master = Master::start(&["n1"]).await;
    create_class_and_template(&master).await;
    publish_device(&master, "n1").await;
    let request = json!({"name": "gpu", "exactly": {"deviceClassName": "gpu"}});
    let claim = json!({"spec": {"devices": {"requests": [request]}}});
    master.fixture.create(&target("resourceclaims", Some("default"), "shared"), claim).await.unwrap();
    // No provisioner serves this class: the first pod waits for a volume, so its device allocation stays pending.
    let class = json!({"provisioner": "slow.example.com", "volumeBindingMode": "WaitForFirstConsumer"});
    master.fixture.create(&target("storageclasses", None, "slow"), class).await.unwrap();
    let size = json!({"requests": {"storage": "1Gi"}});
    let volume = json!({"accessModes": ["ReadWriteOnce"], "resources": size, "storageClassName": "slow"});
    let data = target("persistentvolumeclaims", Some("default"), "data");
    master.fixture.create(&data, json!({ "spec": volume })).await.unwrap();
    let claims = json!([{"name": "gpu", "resourceClaimName": "shared"}]);
    let spec = json!({"containers": [{"name": "main", "image": "shop"}], "resourceClaims": claims});
    let mut with_volume = spec.clone();
    with_volume["volumes"] = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]);
    let first = target("pods", Some("default"), "first");
    master.fixture.create(&first, json!({ "spec": with_volume })).await.unwrap();
    master.lead(1);
    let node = |m: &Master| get(m, "persistentvolumeclaims", "data")["metadata"]["annotations"][SELECTED_NODE].clone();
    master.wait_until("a node is selected for the volume", |m| node(m) == "n1").await;

    master.fixture.create(&target("pods", Some("default"), "second"), json!({ "spec": spec })).await.unwrap();
    let taken = "resource claim default/shared is in the process of being allocated";
    master
        .wait_until("the second pod reports the pending allocation", |m| is_unschedulable(m, "second", 1, taken))
        .await;
    let immediately = DeleteOptions { grace_period_seconds: Some(0), ..DeleteOptions::default() };
    master.fixture.registry.delete(&cx(), &first, &immediately).await.unwrap();
    master.wait_until("the second pod is bound", |m| get(m, "pods", "second")["spec"]["nodeName"] == "n1").await;
}
