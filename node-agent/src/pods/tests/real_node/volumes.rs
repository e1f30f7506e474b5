//! Tests volumes from inside containers.

use serde_json::json;
use xebec_proto::v1::{ClaimedVolume, Reference};
use xebec_test_support::wait;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn real_volumes_honor_fs_group_and_sub_path() {
    let Some(machine) = Machine::start("volumes").await else { return };
    let mut fixture = machine.fixture().await;
    let mut container = shell("sleep 1000");
    container["securityContext"] = json!({"runAsUser": 1001});
    container["volumeMounts"] = json!([
        {"name": "fast", "mountPath": "/map/fast"},
        {"name": "scratch", "mountPath": "/data", "subPath": "deep/er"},
        {"name": "fast", "mountPath": "/fast"},
        {"name": "map", "mountPath": "/etc/app.conf", "subPath": "app.conf"},
        {"name": "map", "mountPath": "/map"},
    ]);
    let spec = json!({
        "securityContext": {"fsGroup": 4711},
        "containers": [container],
        "volumes": [
            {"name": "scratch", "emptyDir": {}},
            {"name": "fast", "emptyDir": {"medium": "Memory"}},
            {"name": "map", "configMap": {"name": "app", "defaultMode": 0o400}},
        ],
    });
    fixture.assign(&pod("volumes", &spec)).await;
    fixture.send_reference(config_map("app", &json!({"app.conf": "x=1\n"}))).await;
    fixture.until("volumes", "it runs", |observed| observed.any_running()).await;
    let script =
        "echo a > /data/f && echo b > /fast/f && cat /etc/app.conf /map/app.conf /map/fast/f && echo y > /map/new";
    let (text, code) = exec(&fixture, "volumes", script).await;
    assert!(text.contains("x=1\nx=1\nb\n") && text.contains("Read-only file system"), "{text}");
    assert_ne!(code, Some(0));
    fixture.remove("volumes").await;
    fixture.until_removed("volumes").await;
    machine.end(fixture).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_image_declared_volume_is_writable_with_a_read_only_root() {
    let Some(machine) = Machine::start("declared").await else { return };
    let mut fixture = machine.fixture().await;
    let mut container = shell("sleep 1000");
    container["securityContext"] = json!({"readOnlyRootFilesystem": true});
    fixture.assign(&pod("declared", &json!({"containers": [container]}))).await;
    fixture.until("declared", "it runs", |observed| observed.any_running()).await;
    let script = "cat /data/seed && echo more > /data/new && cat /data/new && echo z > /etc/new";
    let (text, _) = exec(&fixture, "declared", script).await;
    assert!(text.contains("seed\nmore\n") && text.contains("Read-only file system"), "{text}");
    fixture.remove("declared").await;
    fixture.until_removed("declared").await;
    machine.end(fixture).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_image_volume_is_read_only() {
    let Some(machine) = Machine::start("mounted").await else { return };
    let mut fixture = machine.fixture().await;
    let mut container = shell("sleep 1000");
    container["volumeMounts"] = json!([
        {"name": "model", "mountPath": "/model"}, {"name": "model", "mountPath": "/part", "subPath": "data"}]);
    let volumes = json!([{"name": "model", "image": {"reference": IMAGE, "pullPolicy": "Never"}}]);
    fixture.assign(&pod("mounted", &json!({"containers": [container], "volumes": volumes}))).await;
    fixture.until("mounted", "it runs", |observed| observed.any_running()).await;
    let script = "cat /model/data/seed /part/seed; echo x > /model/new; /model/bin/busybox true";
    let (text, _) = exec(&fixture, "mounted", script).await;
    assert!(text.contains("seed\nseed\n") && text.contains("Read-only file system"), "{text}");
    assert!(text.contains("Permission denied"), "the volume is mounted noexec: {text}");

    container["volumeMounts"] = json!([{"name": "model", "mountPath": "/part", "subPath": "nothing"}]);
    fixture.assign(&pod("lacking", &json!({"containers": [container], "volumes": volumes}))).await;
    let has_sub_path_error = |_: &_| {
        let state = fixture.status("lacking").container_statuses.unwrap().remove(0).state.unwrap();
        let message = state.waiting.and_then(|waiting| waiting.message).unwrap_or_default();
        message.contains("path \"nothing\" is not within it")
    };
    fixture.until("lacking", "it reports the missing subPath", has_sub_path_error).await;
    for uid in ["mounted", "lacking"] {
        fixture.remove(uid).await;
        fixture.until_removed(uid).await;
    }
    machine.end(fixture).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_claim_data_outlives_its_pod_and_is_removed_with_its_volume() {
    let Some(machine) = Machine::start("claims").await else { return };
    let mut fixture = machine.fixture().await;
    fixture.volumes = vec![local_path_volume("disk", "pvc-1")];
    let claimed = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "disk"}}]);
    let mut writer = shell("mkdir /data/sub && echo kept > /data/sub/file && sleep 1000");
    writer["securityContext"] = json!({"runAsUser": 1001});
    writer["volumeMounts"] = json!([{"name": "data", "mountPath": "/data"}]);
    let spec = json!({"securityContext": {"fsGroup": 4711}, "containers": [writer], "volumes": claimed});
    fixture.assign(&pod("writer", &spec)).await;
    fixture.until("writer", "it runs", |observed| observed.any_running()).await;
    let (text, _) = exec(&fixture, "writer", "until cat /data/sub/file; do sleep 0.1; done").await;
    assert!(text.contains("kept\n"), "{text}");
    fixture.remove("writer").await;
    fixture.until_removed("writer").await;

    let mut reader = shell("sleep 1000");
    reader["securityContext"] = json!({"runAsUser": 1002});
    reader["volumeMounts"] = json!([{"name": "data", "mountPath": "/data", "subPath": "sub", "readOnly": true}]);
    let spec = json!({"securityContext": {"fsGroup": 4712}, "containers": [reader], "volumes": claimed});
    fixture.assign(&pod("reader", &spec)).await;
    fixture.until("reader", "it runs", |observed| observed.any_running()).await;
    let (text, _) = exec(&fixture, "reader", "ls -ln /data/file; cat /data/file; echo new > /data/new").await;
    assert!(text.contains("4712") && text.contains("kept\n") && text.contains("Read-only file system"), "{text}");
    fixture.remove("reader").await;
    fixture.until_removed("reader").await;

    let volumes_dir = fixture.node.layout.local_volumes();
    assert!(volumes_dir.join("pvc-1/sub/file").exists());
    std::fs::create_dir(volumes_dir.join("pvc-2")).unwrap();
    fixture.remove_volume("pvc-1").await;
    assert!(
        wait::becomes_true_async(Duration::from_secs(30), || !volumes_dir.join("pvc-1").exists()).await,
        "the directory is removed"
    );
    assert!(volumes_dir.join("pvc-2").exists(), "another volume's directory remains");
    machine.end(fixture).await;
}

/// Returns a claim's local-path volume, which is a directory that the node manages.
fn local_path_volume(claim: &str, volume: &str) -> ClaimedVolume {
    let annotations = json!({"pv.kubernetes.io/provisioned-by": "xebec.dev/local-path"});
    let object = json!({"metadata": {"name": volume, "annotations": annotations}, "spec": {"local": {"path": format!("/elsewhere/storage/{volume}")}}});
    ClaimedVolume {
        claim: claim.into(),
        volume_json: object.to_string().into_bytes().into(),
        ..ClaimedVolume::default()
    }
}

pub(super) fn config_map(name: &str, data: &serde_json::Value) -> Reference {
    let object = json!({"metadata": {"name": name, "namespace": "shop"}, "data": data});
    Reference {
        kind: "ConfigMap".into(),
        namespace: "shop".into(),
        name: name.into(),
        revision: 1,
        json: object.to_string().into_bytes().into(),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn real_image_declared_volume_supports_overlay_mounts_and_counts_as_ephemeral_storage() {
    let Some(machine) = Machine::start("dind").await else { return };
    let mut fixture = machine.fixture().await;
    let mut container = shell("sleep 1000");
    container["securityContext"] = json!({"privileged": true});
    fixture.assign(&pod("dind", &json!({"containers": [container], "terminationGracePeriodSeconds": 0}))).await;
    fixture.until("dind", "it runs", |observed| observed.any_running()).await;
    let script = "cd /data; mkdir upper work merged; head -c 2000000 /dev/zero > large; \
        mount -t overlay -o lowerdir=/bin,upperdir=upper,workdir=work overlay merged && cat seed";
    assert_eq!(exec(&fixture, "dind", script).await, ("seed\n".to_owned(), Some(0)));
    let used = crate::agent::subsystems::disk_meter(&fixture.node).measure(&fixture.pods.view("dind").unwrap()).await;
    assert!(used.total().bytes >= 2_000_000);
    fixture.remove("dind").await;
    fixture.until_removed("dind").await;
    machine.end(fixture).await;
}
