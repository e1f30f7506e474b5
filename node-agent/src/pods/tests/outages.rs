//! Tests that a node protects data and work after an outage, whatever the masters send.

use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;
use std::sync::Arc;

use k8s_openapi::api::core::v1::Pod;
use serde_json::{Value, json};
use xebec_node_plan::pod::observed::{Observed, Preparation};
use xebec_proto::v1::ClaimedVolume;
use xebec_test_support::machine::Need;
use xebec_test_support::skip;

use super::fixture::{NodeFixture, deleted, pod};
use crate::containerd::ContainerOwner;
use crate::containerd::fake::FakeRuntime;
use crate::pods::SavedPod;

/// Opens a node whose claim `data` is bound to `volume`.
async fn open(directory: &Path, volume: &Value) -> (NodeFixture, Arc<FakeRuntime>) {
    let runtime = Arc::new(FakeRuntime::new(&["busybox"]));
    let mut fixture = NodeFixture::open(directory, "xebec-fake", runtime.clone()).await;
    bind(&mut fixture, volume);
    (fixture, runtime)
}

fn bind(fixture: &mut NodeFixture, volume: &Value) {
    let volume_json = volume.to_string().into_bytes().into();
    fixture.volumes = vec![ClaimedVolume { claim: "data".into(), volume_json, ..ClaimedVolume::default() }];
}

fn local_path(directory: &Path, mode: &str, used: &str) -> Value {
    let annotations = json!({"pv.kubernetes.io/provisioned-by": "xebec.dev/local-path", "xebec.dev/used": used});
    let spec = json!({"accessModes": [mode], "local": {"path": directory.join("storage/pv")}});
    json!({"metadata": {"name": "pv", "annotations": annotations}, "spec": spec})
}

fn user(uid: &str, read_only: bool) -> Pod {
    let mount = json!({"name": "v", "mountPath": "/v", "readOnly": read_only});
    let spec = json!({
        "hostNetwork": true, "hostIPC": true, "terminationGracePeriodSeconds": 600,
        "securityContext": {"fsGroup": nix::unistd::getgid().as_raw()},
        "containers": [{"name": "c", "image": "busybox", "volumeMounts": [mount]}],
        "volumes": [{"name": "v", "persistentVolumeClaim": {"claimName": "data", "readOnly": read_only}}],
    });
    pod(uid, &spec)
}

/// Returns the PID of the pod's container.
async fn start(fixture: &mut NodeFixture, pod: &Pod) -> u32 {
    fixture.assign(pod).await;
    let observed = fixture.until(pod.metadata.uid.as_ref().unwrap(), "it runs", Observed::any_running).await;
    observed.container("c").running().unwrap().pid
}

async fn close(fixture: NodeFixture, uids: &[&str]) {
    for uid in uids {
        fixture.remove(uid).await;
        fixture.until_removed(uid).await;
    }
    fixture.close().await;
}

#[tokio::test]
async fn pod_removed_during_an_outage_keeps_its_grace_period_and_its_volume() {
    for has_finalizer in [false, true] {
        let directory = tempfile::tempdir().unwrap();
        let (mut fixture, runtime) =
            open(directory.path(), &local_path(directory.path(), "ReadWriteOnce", "false")).await;
        runtime.ignore_sigterm();
        let pid = start(&mut fixture, &user("old", false)).await;

        fixture.node.uplink.sync_progress().begin();
        fixture.assign(&user("new", false)).await;
        let early = fixture.until("new", "it has been planned", |observed| observed.first_seen.is_some()).await;
        assert_eq!(early.volumes, Preparation::Absent, "the successor arrives before the news of its predecessor");
        if has_finalizer {
            fixture.assign(&deleted(&user("old", false), 0)).await;
            fixture.remove("old").await;
        }
        fixture.set_assigned_pods(&["new"]).await;
        assert!(fixture.until_warning("FailedMount").await.contains("pod old"));
        let stop = |observed: &Observed| observed.container("c").running()?.stop.clone();
        let old = fixture.until("old", "it is stopping", |observed| stop(observed).is_some()).await;
        assert_eq!(stop(&old).unwrap().deadline.since(old.leaving_since.unwrap()).as_secs(), 600);

        runtime.exit(pid, 0);
        fixture.until("new", "it runs", Observed::any_running).await;
        // Force that reaches a connected node does not wait for the grace period.
        close(fixture, &["new"]).await;
    }
}

#[tokio::test]
async fn access_modes_hold_for_local_volumes() {
    let directory = tempfile::tempdir().unwrap();
    let (mut fixture, runtime) =
        open(directory.path(), &local_path(directory.path(), "ReadWriteOncePod", "false")).await;
    start(&mut fixture, &user("first", false)).await;
    fixture.assign(&user("second", true)).await;
    assert!(fixture.until_warning("FailedMount").await.contains("ReadWriteOncePod"));
    fixture.remove("first").await;
    fixture.until("second", "it runs", Observed::any_running).await;

    bind(&mut fixture, &local_path(directory.path(), "ReadOnlyMany", "true"));
    start(&mut fixture, &user("third", false)).await;
    let spec = runtime.spec(&ContainerOwner { pod_uid: "third".into(), container: "c".into(), attempt: 0 });
    assert!(spec.mounts.iter().find(|mount| mount.destination == "/v").unwrap().read_only);
    close(fixture, &["second", "third"]).await;
}

#[tokio::test]
async fn fs_group_is_applied_only_for_a_writer_that_is_alone() {
    let directory = tempfile::tempdir().unwrap();
    let (mut fixture, _) = open(directory.path(), &local_path(directory.path(), "ReadWriteOnce", "true")).await;
    let data = directory.path().join("storage/pv/pg");
    std::fs::create_dir_all(&data).unwrap();
    for (uid, read_only, mode) in [("reader", true, 0o700), ("writer", false, 0o770), ("second", false, 0o700)] {
        std::fs::set_permissions(&data, std::fs::Permissions::from_mode(0o700)).unwrap();
        start(&mut fixture, &user(uid, read_only)).await;
        assert_eq!(data.metadata().unwrap().mode() & 0o777, mode, "{uid}");
    }
    let root = data.parent().unwrap();
    std::fs::remove_dir(&data).unwrap();
    std::fs::set_permissions(root, std::fs::Permissions::from_mode(0o700)).unwrap();
    start(&mut fixture, &user("blank", false)).await;
    assert_eq!(root.metadata().unwrap().mode() & 0o777, 0o770, "a blank volume has no owner to lock out");
    close(fixture, &["reader", "writer", "second", "blank"]).await;
}

#[tokio::test]
async fn reinstalled_node_creates_no_empty_directory_for_a_used_volume() {
    let directory = tempfile::tempdir().unwrap();
    let (mut fixture, _) = open(directory.path(), &local_path(directory.path(), "ReadWriteOnce", "true")).await;
    fixture.assign(&user("p", false)).await;
    assert!(fixture.until_warning("FailedMount").await.contains("existed before and is missing"));
    assert!(!directory.path().join("storage/pv").exists());
    close(fixture, &["p"]).await;
}

#[tokio::test]
async fn local_disk_is_formatted_only_for_its_first_use_and_keeps_its_data() {
    if skip::unless(Need::LoopDevices) {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let image = directory.path().join("image");
    std::fs::File::create(&image).unwrap().set_len(16 << 20).unwrap();
    let losetup = |arguments: &[&str]| std::process::Command::new("losetup").args(arguments).output().unwrap().stdout;
    let device = String::from_utf8(losetup(&["--find", "--show", image.to_str().unwrap()])).unwrap();
    // The kernel detaches the device when this is closed.
    let _open = std::fs::File::open(device.trim()).unwrap();
    losetup(&["--detach", device.trim()]);
    let disk = |used| json!({"metadata": {"name": "pv", "uid": "1", "annotations": {"xebec.dev/used": used}}, "spec": {"local": {"path": device.trim()}}});
    let rows = |uid: &str| directory.path().join("pods").join(uid).join("volumes/v/rows");

    let (mut fixture, _) = open(directory.path(), &disk("true")).await;
    fixture.assign(&user("a", false)).await;
    assert!(fixture.until_warning("FailedMount").await.contains("held data before"));
    bind(&mut fixture, &disk("false"));
    std::fs::write(device.trim(), [1]).unwrap();
    fixture.assign(&user("a", false)).await;
    let is_refused = |observed: &Observed| matches!(&observed.volumes, Preparation::Failed(failure) if failure.message.contains("not blank"));
    fixture.until("a", "the disk is refused", is_refused).await;
    std::fs::write(device.trim(), [0]).unwrap();
    start(&mut fixture, &user("a", false)).await;
    std::fs::write(rows("a"), "1").unwrap();
    fixture.remove("a").await;
    fixture.until_removed("a").await;
    for uid in ["b", "c"] {
        start(&mut fixture, &user(uid, uid == "b")).await;
        assert_eq!(std::fs::read_to_string(rows(uid)).unwrap(), "1");
    }
    close(fixture, &["b", "c"]).await;
}

#[tokio::test]
async fn container_that_only_the_runtime_remembers_does_not_run_again() {
    let containers = json!([{"name": "c", "image": "busybox"}]);
    let job =
        pod("p", &json!({"hostNetwork": true, "hostIPC": true, "restartPolicy": "Never", "containers": containers}));
    let outdated = SavedPod { pod: job.clone(), observed: Observed::default(), status: None };
    for record in [String::new(), serde_json::to_string(&outdated).unwrap()] {
        let directory = tempfile::tempdir().unwrap();
        let (mut fixture, runtime) = open(directory.path(), &json!({})).await;
        start(&mut fixture, &job).await;
        fixture.close().await;
        std::fs::write(directory.path().join("pods/p/pod.json"), record).unwrap();

        let mut fixture = NodeFixture::open(directory.path(), "xebec-fake", runtime).await;
        fixture.assign(&job).await;
        fixture.until("p", "it has a container", |observed| observed.container("c").starts > 0).await;
        assert_eq!(fixture.status("p").phase.as_deref(), Some("Failed"));
        close(fixture, &["p"]).await;
    }
}
