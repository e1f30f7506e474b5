//! Tests pods with CSI volumes on the fake runtime.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};
use xebec_node_plan::desired::tokens::Tokens;
use xebec_node_plan::pod::event::PodEvent;
use xebec_node_plan::pod::observed::{Observed, Preparation};
use xebec_node_plan::storage::csi::held_volumes::VolumeId;
use xebec_node_plan::unix_millis::UnixMillis;
use xebec_proto::v1::{Attachment, ClaimedVolume};
use xebec_test_support::wait;

use super::fixture::{NodeFixture, deleted, pod};
use crate::containerd::fake::FakeRuntime;
use crate::pods::mounting::PodVolumeMounter;
use crate::steps::PodContext;
use crate::steps::volumes::mount;
use crate::volumes::csi::VolumeSelection;
use crate::volumes::csi::fake::{Behavior, FakeDriver};

const DRIVER: &str = "d.example.com";
const OTHER: &str = "e.example.com";

/// Returns a node whose claim `data` has a volume of the driver. `attach_required` is set in the CSIDriver objects.
async fn fixture(directory: &Path, runtime: &Arc<FakeRuntime>, attach_required: bool) -> NodeFixture {
    let mut fixture = NodeFixture::open(directory, "xebec-fake", runtime.clone()).await;
    fixture.volumes = vec![claimed("data", DRIVER, "h")];
    let expected = |name: &str| json!({"metadata": {"name": name}, "spec": {"attachRequired": attach_required}});
    fixture.set_csi_drivers(&[DRIVER, OTHER].map(expected)).await;
    fixture
}

fn claimed(claim: &str, driver: &str, handle: &str) -> ClaimedVolume {
    let spec = json!({"capacity": {"storage": "1Ki"}, "csi": {"driver": driver, "volumeHandle": handle}});
    let volume = json!({"metadata": {"name": format!("of-{claim}")}, "spec": spec});
    ClaimedVolume {
        claim: claim.into(),
        volume_json: volume.to_string().into_bytes().into(),
        ..ClaimedVolume::default()
    }
}

fn with_claims(uid: &str, claims: &[&str]) -> Pod {
    let container = json!({"name": "a", "image": "busybox", "volumeMounts": [{"name": "data", "mountPath": "/v"}]});
    let volume = |claim: &&str| json!({"name": claim, "persistentVolumeClaim": {"claimName": claim}});
    let volumes: Vec<Value> = claims.iter().map(volume).collect();
    pod(uid, &json!({"hostNetwork": true, "hostIPC": true, "containers": [container], "volumes": volumes}))
}

fn with_claim(uid: &str) -> Pod {
    with_claims(uid, &["data"])
}

fn without_claim(uid: &str) -> Pod {
    let container = json!({"name": "a", "image": "busybox"});
    pod(uid, &json!({"hostNetwork": true, "hostIPC": true, "containers": [container]}))
}

/// Returns the mount point of the pod's claim `data`.
fn mount_point(directory: &Path, uid: &str) -> PathBuf {
    directory.join("kubelet/pods").join(uid).join("volumes/kubernetes.io~csi/of-data/mount")
}

async fn wait_for_calls(driver: &FakeDriver, expect: &[&str]) {
    let has_calls = || driver.log() == expect;
    assert!(
        wait::becomes_true_async(Duration::from_secs(60), has_calls).await,
        "the driver received {:?}",
        driver.log()
    );
}

fn failure(observed: &Observed) -> &str {
    match &observed.volumes {
        Preparation::Failed(failure) => &failure.message,
        _ => "",
    }
}

#[tokio::test]
async fn volume_is_staged_once_and_published_per_pod_across_restarts() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let driver = FakeDriver::new(directory.path(), DRIVER);
    let running = driver.start();
    let mut before = fixture(directory.path(), &runtime, false).await;
    for uid in ["p", "q"] {
        before.assign(&with_claim(uid)).await;
        before.until(uid, "it runs", Observed::any_running).await;
    }
    let mut calls = vec!["stage h", "publish h p", "publish h q"];
    assert_eq!(driver.log(), calls);
    let link = std::fs::read_link(before.node.layout.pod("p").join("volumes/data")).unwrap();
    assert_eq!(link, mount_point(directory.path(), "p"));
    before.close().await;
    drop(running);

    let _running = driver.start();
    let mut after = fixture(directory.path(), &runtime, false).await;
    for uid in ["p", "q"] {
        after.assign(&with_claim(uid)).await;
        after.until(uid, "it runs", Observed::any_running).await;
    }
    after.set_assigned_pods(&["p", "q"]).await;
    after.remove("p").await;
    after.until_removed("p").await;
    calls.push("unpublish h p");
    assert_eq!(driver.log(), calls, "no call is repeated, and the volume stays staged for the other pod");
    after.remove("q").await;
    after.until_removed("q").await;
    calls.extend(["unpublish h q", "unstage h"]);
    wait_for_calls(&driver, &calls).await;
    after.close().await;
    assert_eq!(std::fs::read_dir(directory.path().join("kubelet/pods")).map_or(0, Iterator::count), 0);
}

#[tokio::test]
async fn driver_reports_volume_usage() {
    let directory = tempfile::tempdir().unwrap();
    let driver = FakeDriver::new(directory.path(), DRIVER);
    let _running = driver.start();
    let mut fixture = fixture(directory.path(), &Arc::new(FakeRuntime::new(&["busybox"])), false).await;
    fixture.assign(&with_claim("p")).await;
    fixture.until("p", "it runs", Observed::any_running).await;
    std::fs::write(mount_point(directory.path(), "p").join("file"), "").unwrap();
    let volume = VolumeId { driver: DRIVER.to_owned(), handle: "h".to_owned() };
    let usage = fixture.node.csi.usage("p", &volume).await.unwrap();
    assert_eq!([usage.capacity_bytes, usage.used_bytes, usage.available_bytes], [1024, 1, 1023]);
    assert_eq!(fixture.node.csi.usage("q", &volume).await, None);
    fixture.close().await;
}

#[tokio::test]
async fn pod_waits_for_its_driver_and_reports_why() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let driver = FakeDriver::new(directory.path(), DRIVER);
    let mut fixture = fixture(directory.path(), &runtime, false).await;
    fixture.assign(&with_claim("p")).await;
    let waiting = fixture.until("p", "its driver is not registered", |observed| !failure(observed).is_empty()).await;
    let expect = "MountVolume.SetUp failed for volume \"of-data\" : driver name d.example.com not found in the list of registered CSI drivers";
    assert_eq!(failure(&waiting), expect);
    driver.set_behavior(Behavior::Fail);
    let _running = driver.start();
    let refused = "rpc error: code = Internal desc = the disk is on fire";
    fixture.until("p", "the driver returns an error", |observed| failure(observed).ends_with(refused)).await;
    driver.set_behavior(Behavior::Succeed);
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
    let mut fixture = fixture(directory.path(), &runtime, false).await;
    let hanging = with_claim("p");
    fixture.assign(&hanging).await;
    wait_for_calls(&driver, &["stage h"]).await;
    fixture.assign(&without_claim("q")).await;
    fixture.until("q", "it runs", Observed::any_running).await;
    fixture.assign(&deleted(&hanging, 30)).await;
    fixture.until("p", "it has stopped", |observed| observed.reported_terminated).await;
    wait_for_calls(&driver, &["stage h", "unstage h"]).await;
    fixture.close().await;
}

#[tokio::test]
async fn pod_does_not_start_if_the_driver_claims_success_without_mounting() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let driver = FakeDriver::new(directory.path(), DRIVER);
    driver.set_behavior(Behavior::FalseSuccess);
    let _running = driver.start();
    let mut fixture = fixture(directory.path(), &runtime, false).await;
    fixture.assign(&with_claim("p")).await;
    fixture
        .until("p", "its volume is not mounted", |observed| failure(observed).contains("nothing is mounted there"))
        .await;
    driver.set_behavior(Behavior::Succeed);
    fixture.until("p", "it runs", Observed::any_running).await;
    fixture.close().await;
}

#[tokio::test]
async fn failed_unpublish_retains_the_volume_without_blocking_others() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let drivers = [DRIVER, OTHER].map(|name| FakeDriver::new(directory.path(), name));
    let _running = drivers.each_ref().map(FakeDriver::start);
    let mut fixture = fixture(directory.path(), &runtime, false).await;
    fixture.volumes.push(claimed("more", OTHER, "i"));
    fixture.assign(&with_claims("p", &["data", "more"])).await;
    fixture.until("p", "it runs", Observed::any_running).await;
    drivers[0].set_behavior(Behavior::FalseSuccess);
    fixture.remove("p").await;
    wait_for_calls(&drivers[1], &["stage i", "publish i p", "unpublish i p", "unstage i"]).await;
    let path = mount_point(directory.path(), "p");
    assert!(path.exists() && fixture.pods.view("p").is_some());
    drivers[0].set_behavior(Behavior::Succeed);
    fixture.until_removed("p").await;
    assert!(!path.exists());
    fixture.close().await;
}

#[tokio::test]
async fn read_write_once_pod_volume_passes_to_the_next_pod_after_the_first_is_deleted() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let driver = FakeDriver::new(directory.path(), DRIVER);
    let _running = driver.start();
    let mut fixture = fixture(directory.path(), &runtime, false).await;
    let spec = json!({"accessModes": ["ReadWriteOncePod"], "csi": {"driver": DRIVER, "volumeHandle": "h"}});
    let volume = json!({"metadata": {"name": "of-data"}, "spec": spec});
    fixture.volumes[0].volume_json = volume.to_string().into_bytes().into();
    fixture.assign(&with_claim("p")).await;
    fixture.until("p", "it runs", Observed::any_running).await;
    fixture.assign(&with_claim("q")).await;
    fixture.until("q", "it waits", |observed| failure(observed).ends_with("already in use by another pod")).await;
    fixture.remove("p").await;
    fixture.until("q", "it runs", Observed::any_running).await;
    fixture.close().await;
}

#[tokio::test]
async fn volume_is_mounted_only_once_attached_and_acknowledged_as_in_use() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let driver = FakeDriver::new(directory.path(), DRIVER);
    let _running = driver.start();
    let mut fixture = fixture(directory.path(), &runtime, true).await;
    fixture.assign(&with_claim("p")).await;
    fixture.until("p", "its CSI mounts are pending", |observed| observed.has_mounts).await;
    fixture.volumes[0].attachment = Some(Attachment { attached: true, ..Attachment::default() });
    fixture.assign(&with_claim("p")).await;
    let is_in_use = || !fixture.node.csi.in_use().is_empty();
    assert!(wait::becomes_true_async(Duration::from_secs(60), is_in_use).await, "the volume is reported as in use");
    assert!(driver.log().is_empty(), "the masters have not acknowledged the volume as in use");

    fixture.volumes[0].attachment = Some(Attachment::default());
    fixture.assign(&with_claim("p")).await;
    fixture.acknowledge_storage().await;
    fixture.assign(&without_claim("q")).await;
    fixture.until("q", "it runs", Observed::any_running).await;
    assert!(driver.log().is_empty(), "the volume was detached before the masters acknowledged it");

    fixture.volumes[0].attachment = Some(Attachment { attached: true, ..Attachment::default() });
    fixture.assign(&with_claim("p")).await;
    fixture.until("p", "it runs", Observed::any_running).await;
    fixture.remove("p").await;
    fixture.until_removed("p").await;
    wait_for_calls(&driver, &["stage h", "publish h p", "unpublish h p", "unstage h"]).await;
    fixture.close().await;
}

#[tokio::test]
async fn file_system_is_expanded_while_the_pod_runs() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let driver = FakeDriver::new(directory.path(), DRIVER);
    let _running = driver.start();
    let mut fixture = fixture(directory.path(), &runtime, false).await;
    fixture.assign(&with_claim("p")).await;
    fixture.until("p", "it runs", Observed::any_running).await;
    fixture.volumes[0].grows = true;
    fixture.assign(&with_claim("p")).await;
    wait_for_calls(&driver, &["stage h", "publish h p", "grow h to 1024"]).await;
    fixture.close().await;
}

async fn wait_for_volume_limit(fixture: &NodeFixture, volumes: i32) {
    let is_reported = || fixture.node.csi.volume_limit(DRIVER) == Some(volumes);
    assert!(
        wait::becomes_true_async(Duration::from_secs(60), is_reported).await,
        "the driver's volume limit is reported"
    );
}

#[tokio::test]
async fn volume_limit_is_refreshed_and_a_pod_over_it_is_eventually_rejected() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let driver = FakeDriver::new(directory.path(), DRIVER);
    driver.set_volume_limit(5);
    let _running = driver.start();
    let mut fixture = fixture(directory.path(), &runtime, true).await;
    wait_for_volume_limit(&fixture, 5).await;
    driver.set_volume_limit(3);
    let spec = json!({"attachRequired": true, "nodeAllocatableUpdatePeriodSeconds": 1});
    fixture.set_csi_drivers(&[json!({"metadata": {"name": DRIVER}, "spec": spec})]).await;
    wait_for_volume_limit(&fixture, 3).await;

    fixture.volumes[0].attachment = Some(Attachment { exhausted: true, ..Attachment::default() });
    fixture.assign(&with_claim("p")).await;
    fixture.until("p", "its CSI mounts are pending", |observed| observed.has_mounts).await;
    let desired = fixture.pods.view("p").unwrap().desired.borrow().clone();
    let pod = PodContext { node: fixture.node.clone(), desired, addresses: None };
    let mut mounting = PodVolumeMounter::new(&fixture.node.csi);
    for (seconds, is_rejected) in [(0, false), (60, false), (200, true)] {
        let outcome = mount(pod.clone(), Tokens::default(), VolumeSelection::Missing).await;
        let event =
            mounting.handle_outcome(&pod, Some(outcome), UnixMillis::default().after(Duration::from_secs(seconds)));
        assert_eq!(matches!(event, Some(PodEvent::Rejected(_))), is_rejected);
    }
    fixture.close().await;
}

#[tokio::test]
async fn an_unmounted_volume_is_published_again_and_no_container_starts_without_it() {
    let directory = tempfile::tempdir().unwrap();
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let driver = FakeDriver::new(directory.path(), DRIVER);
    let _running = driver.start();
    let mut fixture = fixture(directory.path(), &runtime, false).await;
    fixture.assign(&with_claim("p")).await;
    let first = fixture.until("p", "it runs", Observed::any_running).await;
    driver.set_behavior(Behavior::Fail);
    driver.set_mounted(&mount_point(directory.path(), "p").display().to_string(), false);
    runtime.exit(first.container("a").running().unwrap().pid, 1);
    assert!(fixture.until_warning("FailedMountRestore").await.contains("the disk is on fire"));
    assert_eq!(runtime.log(), ["create a 0"]);
    driver.set_behavior(Behavior::Succeed);
    fixture.until_warning("MountRestored").await;
    fixture.until("p", "it runs again", |now| now.container("a").restart_count() == 1).await;
    fixture.close().await;
}
