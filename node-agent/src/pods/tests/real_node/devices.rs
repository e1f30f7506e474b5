//! Tests devices and huge pages from inside containers.

use super::*;
use crate::resources::devices::fake::{FakePlugin, RESOURCE, RegistrationTask, wait_for_amounts};

#[tokio::test(flavor = "multi_thread")]
async fn real_containers_use_their_devices() {
    let Some(machine) = Machine::start("devices").await else { return };
    let mut fixture = machine.fixture().await;
    let registration = RegistrationTask::start(&fixture.node.config, &fixture.node.devices);
    let plugin = FakePlugin::new(machine.directory.path(), &["0"]);
    let running = plugin.start().await;
    wait_for_amounts(&fixture.node.devices, 1, 1).await;
    let mut container = shell("test -c /dev/gpu && echo 1 > /dev/gpu && echo uses $GPU");
    container["resources"] = json!({"limits": {RESOURCE: "1"}});
    let job = pod("job", &json!({"restartPolicy": "Never", "containers": [container]}));
    fixture.assign(&job).await;
    fixture.until("job", "it has exited", |observed| observed.container("main").exit().is_some()).await;
    assert_eq!(logs(&fixture, "job", LogStream::default()).await, "uses 0\n");
    fixture.remove("job").await;
    fixture.until_removed("job").await;
    registration.shutdown().await;
    drop(running);
    machine.end(fixture).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_containers_have_volumes_in_huge_pages() {
    let Some(machine) = Machine::start("pages").await else { return };
    let mut fixture = machine.fixture().await;
    let mut container = shell("cat /proc/mounts");
    container["resources"] = json!({"requests": {"hugepages-2Mi": "2Mi"}, "limits": {"hugepages-2Mi": "2Mi"}});
    container["volumeMounts"] = json!([{"name": "huge", "mountPath": "/huge"}]);
    let volumes = json!([{"name": "huge", "emptyDir": {"medium": "HugePages-2Mi"}}]);
    let spec = json!({"restartPolicy": "Never", "containers": [container], "volumes": volumes});
    fixture.assign(&pod("pages", &spec)).await;
    fixture.until("pages", "it has exited", |observed| observed.container("main").exit().is_some()).await;
    let mounts = logs(&fixture, "pages", LogStream::default()).await;
    assert!(mounts.contains(" /huge hugetlbfs ") && mounts.contains("pagesize=2M"), "{mounts}");
    fixture.remove("pages").await;
    fixture.until_removed("pages").await;
    machine.end(fixture).await;
}

/// A loop device backed by a file, detached on drop.
struct LoopDevice(String);

impl LoopDevice {
    fn attach(file: &Path) -> LoopDevice {
        let output = std::process::Command::new("losetup").args(["--find", "--show"]).arg(file).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        LoopDevice(String::from_utf8(output.stdout).unwrap().trim().to_owned())
    }
}

impl Drop for LoopDevice {
    fn drop(&mut self) {
        std::process::Command::new("losetup").args(["--detach", &self.0]).status().ok();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn real_containers_have_claims_as_block_devices() {
    let Some(machine) = Machine::start("block").await else { return };
    let file = machine.directory.path().join("disk");
    std::fs::write(&file, [0; 4096]).unwrap();
    let (disk, mut fixture) = (LoopDevice::attach(&file), machine.fixture().await);
    let volume = json!({"metadata": {"name": "disk"}, "spec": {"volumeMode": "Block", "local": {"path": disk.0}}});
    let volume_json = volume.to_string().into_bytes().into();
    fixture.volumes = vec![xebec_proto::v1::ClaimedVolume { claim: "data".into(), volume_json, ..Default::default() }];
    let mut container = shell("test -b /dev/data && echo ahoy | dd of=/dev/data conv=fsync");
    container["volumeDevices"] = json!([{"name": "data", "devicePath": "/dev/data"}]);
    let volumes = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]);
    fixture
        .assign(&pod("raw", &json!({"restartPolicy": "Never", "containers": [container], "volumes": volumes})))
        .await;
    fixture.until("raw", "it has exited", |observed| observed.container("main").exit().is_some()).await;
    assert!(
        std::fs::read(&file).unwrap().starts_with(b"ahoy\n"),
        "{}",
        logs(&fixture, "raw", LogStream::default()).await
    );
    fixture.remove("raw").await;
    fixture.until_removed("raw").await;
    machine.end(fixture).await;
}
