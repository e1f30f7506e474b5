//! Tests pods with ResourceClaims (DRA) on the fake runtime.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use serde_json::json;
use xebec_node_host::clock::now;
use xebec_node_plan::pod::observed::{Observed, Preparation};
use xebec_proto::pod_resources::{CdiDevice, ClaimedDevice, DynamicResource};
use xebec_proto::v1::DeviceClaim;

use super::fixture::{NodeFixture, deleted, pod};
use crate::agent::subsystems;
use crate::containerd::Runtime;
use crate::containerd::fake::FakeRuntime;
use crate::resources::device_claims::fake::{Behavior, FakeDriver};

const DRIVER: &str = "d.example.com";

/// A node whose pods may use the claim `shared`.
async fn fixture(directory: &Path, runtime: &Arc<FakeRuntime>) -> NodeFixture {
    let mut fixture = NodeFixture::open(directory, "xebec-fake", runtime.clone()).await;
    fixture.device_claims = vec![DeviceClaim {
        name: "shared".to_owned(),
        uid: "c1".to_owned(),
        allocated: true,
        drivers: vec![DRIVER.to_owned()],
        reserved: true,
        ..DeviceClaim::default()
    }];
    fixture
}

fn with_claim(uid: &str) -> Pod {
    let container = json!({"name": "a", "image": "busybox", "resources": {"claims": [{"name": "gpu"}]}});
    let claims = json!([{"name": "gpu", "resourceClaimName": "shared"}]);
    pod(uid, &json!({"hostNetwork": true, "hostIPC": true, "containers": [container], "resourceClaims": claims}))
}

fn without_claim(uid: &str) -> Pod {
    pod(uid, &json!({"hostNetwork": true, "hostIPC": true, "containers": [{"name": "a", "image": "busybox"}]}))
}

/// Returns the CDI devices of each of a pod's containers.
async fn cdi_devices(runtime: &FakeRuntime, uid: &str) -> Vec<BTreeSet<String>> {
    let containers = runtime.list().await.unwrap().into_iter();
    let pod_containers =
        containers.filter(|container| container.owner.as_ref().is_some_and(|owner| owner.pod_uid == uid));
    pod_containers.map(|container| container.hardware.claimed).collect()
}

fn failure(observed: &Observed) -> &str {
    match &observed.sandbox {
        Preparation::Failed(failure) => &failure.message,
        _ => "",
    }
}

#[tokio::test]
async fn claim_is_prepared_once_and_unprepared_after_the_last_pod_across_restarts() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let driver = FakeDriver::new(directory.path(), DRIVER);
    let running = driver.start();
    let mut before = fixture(directory.path(), &runtime).await;
    for uid in ["p", "q"] {
        before.assign(&with_claim(uid)).await;
        before.until(uid, "it runs", Observed::any_running).await;
        assert_eq!(cdi_devices(&runtime, uid).await, [BTreeSet::from(["example.com/device=shared".to_owned()])]);
    }
    before.close().await;
    drop(running);

    let _running = driver.start();
    let mut after = fixture(directory.path(), &runtime).await;
    let first = after.until("p", "it still runs", Observed::any_running).await;
    runtime.exit(first.container("a").running().unwrap().pid, 1);
    after.until("p", "it is restarted", |observed| observed.container("a").restart_count() == 1).await;
    assert!(
        cdi_devices(&runtime, "p").await.iter().all(|devices| devices.len() == 1),
        "the devices are restored before any master has sent the pod"
    );
    after.assign(&deleted(&with_claim("p"), 30)).await;
    after.until("p", "it has stopped", |observed| observed.reported_terminated).await;
    assert_eq!(driver.log(), ["prepare shop/shared"], "the other pod still uses the claim");
    after.remove("q").await;
    after.until_removed("q").await;
    assert_eq!(driver.log(), ["prepare shop/shared", "unprepare shop/shared"]);
    after.close().await;
}

#[tokio::test]
async fn recreated_claim_waits_until_the_old_one_is_unprepared() {
    let directory = tempfile::tempdir().unwrap();
    let driver = FakeDriver::new(directory.path(), DRIVER);
    let _running = driver.start();
    let mut fixture = fixture(directory.path(), &Arc::new(FakeRuntime::new(&["busybox"]))).await;
    fixture.assign(&with_claim("p")).await;
    fixture.until("p", "it runs", Observed::any_running).await;
    fixture.device_claims[0].uid = "c2".to_owned();
    fixture.assign(&with_claim("q")).await;
    let expected = "old ResourceClaim with same name shared and different UID c1 still exists";
    fixture.until("q", "it waits", |observed| failure(observed).contains(expected)).await;
    fixture.remove("p").await;
    fixture.until("q", "it runs", Observed::any_running).await;
    assert_eq!(driver.log(), ["prepare shop/shared", "unprepare shop/shared", "prepare shop/shared"]);
    fixture.close().await;
}

#[tokio::test]
async fn claims_of_pods_with_lost_state_are_unprepared() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let driver = FakeDriver::new(directory.path(), DRIVER);
    let _running = driver.start();
    let mut before = fixture(directory.path(), &runtime).await;
    before.assign(&with_claim("p")).await;
    before.until("p", "it runs", Observed::any_running).await;
    let record = before.node.layout.pod("p");
    before.close().await;
    std::fs::remove_dir_all(record).unwrap();
    let after = fixture(directory.path(), &runtime).await;
    after.set_assigned_pods(&[]).await;
    driver.wait_for_calls(&["prepare shop/shared", "unprepare shop/shared"]).await;
    after.close().await;
}

#[tokio::test]
async fn pod_waits_for_its_claim_and_driver_and_reports_why() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let driver = FakeDriver::new(directory.path(), DRIVER);
    let mut fixture = fixture(directory.path(), &runtime).await;
    fixture.device_claims[0].allocated = false;
    fixture.assign(&with_claim("p")).await;
    let waiting = fixture.until("p", "its claim is not allocated", |observed| !failure(observed).is_empty()).await;
    assert_eq!(failure(&waiting), "Failed to prepare dynamic resources: ResourceClaim shared: not allocated");
    fixture.device_claims[0].allocated = true;
    fixture.assign(&with_claim("p")).await;
    let unregistered = "DRA driver d.example.com is not registered";
    fixture.until("p", "its driver is not registered", |observed| failure(observed).ends_with(unregistered)).await;
    driver.set_behavior(Behavior::Fail);
    let _running = driver.start_v1beta1();
    let refused = "NodePrepareResources failed for ResourceClaim shared: the device is on fire";
    fixture.until("p", "the driver returns an error", |observed| failure(observed).ends_with(refused)).await;
    driver.set_behavior(Behavior::SkipClaim);
    fixture.images.send_modify(|generation| *generation += 1);
    let skipped = "NodePrepareResources skipped ResourceClaim shared";
    fixture.until("p", "the driver omits the claim", |observed| failure(observed).ends_with(skipped)).await;
    assert!(runtime.log().is_empty(), "no container is created before the devices are prepared");
    driver.set_behavior(Behavior::Succeed);
    fixture.images.send_modify(|generation| *generation += 1);
    fixture.until("p", "it runs", Observed::any_running).await;
    fixture.close().await;
}

#[tokio::test]
async fn hung_driver_blocks_only_its_own_pods_and_not_their_deletion() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let driver = FakeDriver::new(directory.path(), DRIVER);
    driver.set_behavior(Behavior::Hang);
    let _running = driver.start();
    let mut fixture = fixture(directory.path(), &runtime).await;
    fixture.assign(&with_claim("p")).await;
    driver.wait_for_calls(&["prepare shop/shared"]).await;
    fixture.assign(&without_claim("q")).await;
    fixture.until("q", "it runs", Observed::any_running).await;
    fixture.assign(&deleted(&with_claim("p"), 30)).await;
    fixture.until("p", "it has stopped", |observed| observed.reported_terminated).await;
    driver.wait_for_calls(&["prepare shop/shared", "unprepare shop/shared"]).await;
    fixture.close().await;
}

#[tokio::test]
async fn restarted_agent_detects_a_removed_driver() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let driver = FakeDriver::new(directory.path(), DRIVER);
    let running = driver.start();
    let mut before = fixture(directory.path(), &runtime).await;
    before.assign(&with_claim("p")).await;
    before.until("p", "it runs", Observed::any_running).await;
    assert!(before.node.device_claims.unregistered_drivers(now()).is_empty());
    before.close().await;
    drop(running);
    let after = fixture(directory.path(), &runtime).await;
    let removed_after =
        |later: u64| after.node.device_claims.unregistered_drivers(now().after(Duration::from_secs(later)));
    assert!(removed_after(0).is_empty(), "the driver may still register");
    assert_eq!(removed_after(60), [DRIVER]);
    after.close().await;
}

#[tokio::test]
async fn pod_resources_api_lists_claimed_devices() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let driver = FakeDriver::new(directory.path(), DRIVER);
    let _running = driver.start();
    let mut fixture = fixture(directory.path(), &runtime).await;
    fixture.assign(&with_claim("p")).await;
    fixture.until("p", "it runs", Observed::any_running).await;
    let device = ClaimedDevice {
        cdi_devices: vec![CdiDevice { name: "example.com/device=shared".to_owned() }],
        driver: DRIVER.to_owned(),
        pool: "n1".to_owned(),
        name: "of-shared".to_owned(),
    };
    let (claim, namespace) = ("shared".to_owned(), "shop".to_owned());
    let listed = subsystems::pod_resources_lister(&fixture.node, fixture.pods.clone()).describe_all();
    assert_eq!(
        listed[0].containers[0].dynamic_resources,
        [DynamicResource { claim, namespace, devices: vec![device] }]
    );
    fixture.close().await;
}
