//! Pods that claim devices, on the fake runtime.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use serde_json::json;
use xebec_node_plan::pod::observed::{Observed, Preparation};
use xebec_proto::pod_resources::{CdiDevice, ClaimedDevice, DynamicResource};
use xebec_proto::v1::DeviceClaim;

use super::stage::{Stage, deleted, pod};
use crate::containerd::Runtime;
use crate::containerd::fake::FakeRuntime;
use crate::device_claims::double::{DriverDouble, Mood};
use crate::node::now;
use crate::pod_resources::Lister;

const DRIVER: &str = "d.example.com";

/// A node whose pods may use the claim `shared`.
async fn stage(directory: &Path, runtime: &Arc<FakeRuntime>) -> Stage {
    let mut stage = Stage::open(directory, "xebec-fake", runtime.clone()).await;
    stage.device_claims = vec![DeviceClaim {
        name: "shared".to_owned(),
        uid: "c1".to_owned(),
        allocated: true,
        drivers: vec![DRIVER.to_owned()],
        reserved: true,
        ..DeviceClaim::default()
    }];
    stage
}

fn with_claim(uid: &str) -> Pod {
    let container = json!({"name": "a", "image": "busybox", "resources": {"claims": [{"name": "gpu"}]}});
    let claims = json!([{"name": "gpu", "resourceClaimName": "shared"}]);
    pod(uid, &json!({"hostNetwork": true, "hostIPC": true, "containers": [container], "resourceClaims": claims}))
}

fn without_claim(uid: &str) -> Pod {
    pod(uid, &json!({"hostNetwork": true, "hostIPC": true, "containers": [{"name": "a", "image": "busybox"}]}))
}

/// What the containers of a pod were given to use their devices.
async fn given(runtime: &FakeRuntime, uid: &str) -> Vec<BTreeSet<String>> {
    let containers = runtime.list().await.unwrap().into_iter();
    let own = containers.filter(|container| container.owner.as_ref().is_some_and(|owner| owner.pod_uid == uid));
    own.map(|container| container.hardware.claimed).collect()
}

fn failure(observed: &Observed) -> &str {
    match &observed.sandbox {
        Preparation::Failed(failure) => &failure.message,
        _ => "",
    }
}

#[tokio::test]
async fn devices_are_ready_before_the_first_pod_and_taken_back_after_the_last_whoever_is_restarted() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let driver = DriverDouble::new(directory.path(), DRIVER);
    let running = driver.start();
    let mut before = stage(directory.path(), &runtime).await;
    for uid in ["p", "q"] {
        before.assign(&with_claim(uid)).await;
        before.until(uid, "it runs", Observed::any_running).await;
        assert_eq!(given(&runtime, uid).await, [BTreeSet::from(["example.com/device=shared".to_owned()])]);
    }
    before.close().await;
    drop(running);

    let _running = driver.start();
    let mut after = stage(directory.path(), &runtime).await;
    let first = after.until("p", "it still runs", Observed::any_running).await;
    runtime.exit(first.container("a").running().unwrap().pid, 1);
    after.until("p", "it is restarted", |observed| observed.container("a").restart_count() == 1).await;
    assert!(given(&runtime, "p").await.iter().all(|given| given.len() == 1), "no master has spoken yet");
    after.assign(&deleted(&with_claim("p"), 30)).await;
    after.until("p", "it has stopped", |observed| observed.reported_terminated).await;
    assert_eq!(driver.log(), ["prepare shop/shared"], "the other pod uses the claim");
    after.remove("q").await;
    after.until_gone("q").await;
    assert_eq!(driver.log(), ["prepare shop/shared", "unprepare shop/shared"]);
    after.close().await;
}

#[tokio::test]
async fn a_claim_that_is_made_anew_waits_until_the_devices_of_the_old_one_are_taken_back() {
    let directory = tempfile::tempdir().unwrap();
    let driver = DriverDouble::new(directory.path(), DRIVER);
    let _running = driver.start();
    let mut stage = stage(directory.path(), &Arc::new(FakeRuntime::new(&["busybox"]))).await;
    stage.assign(&with_claim("p")).await;
    stage.until("p", "it runs", Observed::any_running).await;
    stage.device_claims[0].uid = "c2".to_owned();
    stage.assign(&with_claim("q")).await;
    let told = "old ResourceClaim with same name shared and different UID c1 still exists";
    stage.until("q", "it waits", |observed| failure(observed).contains(told)).await;
    stage.remove("p").await;
    stage.until("q", "it runs", Observed::any_running).await;
    assert_eq!(driver.log(), ["prepare shop/shared", "unprepare shop/shared", "prepare shop/shared"]);
    stage.close().await;
}

#[tokio::test]
async fn what_vanished_pods_had_is_taken_back() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let driver = DriverDouble::new(directory.path(), DRIVER);
    let _running = driver.start();
    let mut before = stage(directory.path(), &runtime).await;
    before.assign(&with_claim("p")).await;
    before.until("p", "it runs", Observed::any_running).await;
    let record = before.node.layout.pod("p");
    before.close().await;
    std::fs::remove_dir_all(record).unwrap();
    let after = stage(directory.path(), &runtime).await;
    after.synced(&[]).await;
    driver.until_asked(&["prepare shop/shared", "unprepare shop/shared"]).await;
    after.close().await;
}

#[tokio::test]
async fn a_pod_waits_for_its_claim_and_for_the_driver_and_is_told_so() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let driver = DriverDouble::new(directory.path(), DRIVER);
    let mut stage = stage(directory.path(), &runtime).await;
    stage.device_claims[0].allocated = false;
    stage.assign(&with_claim("p")).await;
    let lacking = stage.until("p", "its claim has no devices", |observed| !failure(observed).is_empty()).await;
    assert_eq!(failure(&lacking), "Failed to prepare dynamic resources: ResourceClaim shared: not allocated");
    stage.device_claims[0].allocated = true;
    stage.assign(&with_claim("p")).await;
    let unregistered = "DRA driver d.example.com is not registered";
    stage.until("p", "it lacks the driver", |observed| failure(observed).ends_with(unregistered)).await;
    driver.set_mood(Mood::Refusing);
    let _running = driver.start_older();
    let refused = "NodePrepareResources failed for ResourceClaim shared: the device is on fire";
    stage.until("p", "the driver refuses", |observed| failure(observed).ends_with(refused)).await;
    driver.set_mood(Mood::Forgetful);
    stage.images.send_modify(|generation| *generation += 1);
    let skipped = "NodePrepareResources skipped ResourceClaim shared";
    stage.until("p", "the driver says nothing", |observed| failure(observed).ends_with(skipped)).await;
    assert!(runtime.log().is_empty(), "no container is made before");
    driver.set_mood(Mood::Willing);
    stage.images.send_modify(|generation| *generation += 1);
    stage.until("p", "it runs", Observed::any_running).await;
    stage.close().await;
}

#[tokio::test]
async fn a_driver_that_hangs_holds_up_its_own_pods_only_and_not_their_end() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let driver = DriverDouble::new(directory.path(), DRIVER);
    driver.set_mood(Mood::Hanging);
    let _running = driver.start();
    let mut stage = stage(directory.path(), &runtime).await;
    stage.assign(&with_claim("p")).await;
    driver.until_asked(&["prepare shop/shared"]).await;
    stage.assign(&without_claim("q")).await;
    stage.until("q", "it runs", Observed::any_running).await;
    stage.assign(&deleted(&with_claim("p"), 30)).await;
    stage.until("p", "it has stopped", |observed| observed.reported_terminated).await;
    driver.until_asked(&["prepare shop/shared", "unprepare shop/shared"]).await;
    stage.close().await;
}

#[tokio::test]
async fn the_next_agent_notices_that_a_driver_has_gone() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let driver = DriverDouble::new(directory.path(), DRIVER);
    let running = driver.start();
    let mut before = stage(directory.path(), &runtime).await;
    before.assign(&with_claim("p")).await;
    before.until("p", "it runs", Observed::any_running).await;
    assert!(before.node.device_claims.gone_drivers(now()).is_empty());
    before.close().await;
    drop(running);
    let after = stage(directory.path(), &runtime).await;
    let gone = |later: u64| after.node.device_claims.gone_drivers(now().after(Duration::from_secs(later)));
    assert!(gone(0).is_empty(), "it may still come");
    assert_eq!(gone(60), [DRIVER]);
    after.close().await;
}

#[tokio::test]
async fn monitoring_hears_which_container_has_which_device() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let driver = DriverDouble::new(directory.path(), DRIVER);
    let _running = driver.start();
    let mut stage = stage(directory.path(), &runtime).await;
    stage.assign(&with_claim("p")).await;
    stage.until("p", "it runs", Observed::any_running).await;
    let device = ClaimedDevice {
        cdi_devices: vec![CdiDevice { name: "example.com/device=shared".to_owned() }],
        driver: DRIVER.to_owned(),
        pool: "n1".to_owned(),
        name: "of-shared".to_owned(),
    };
    let (claim, namespace) = ("shared".to_owned(), "shop".to_owned());
    let listed = Lister { node: stage.node.clone(), pods: stage.pods.clone() }.describe_all();
    assert_eq!(
        listed[0].containers[0].dynamic_resources,
        [DynamicResource { claim, namespace, devices: vec![device] }]
    );
    stage.close().await;
}
