//! Devices and huge pages as containers see them.

use super::*;
use crate::devices::double::{PluginDouble, RESOURCE, Taking, until_there_are};

#[tokio::test(flavor = "multi_thread")]
async fn real_containers_use_their_devices() {
    let Some(machine) = Machine::start("devices").await else { return };
    let mut stage = machine.stage().await;
    let taking = Taking::begin(&stage.node.config, &stage.node.devices);
    let plugin = PluginDouble::new(machine.directory.path(), &["0"]);
    let running = plugin.start().await;
    until_there_are(&stage.node.devices, 1, 1).await;
    let mut container = shell("test -c /dev/gpu && echo 1 > /dev/gpu && echo uses $GPU");
    container["resources"] = json!({"limits": {RESOURCE: "1"}});
    let job = pod("job", &json!({"restartPolicy": "Never", "containers": [container]}));
    stage.assign(&job).await;
    stage.until("job", "it has ended", |observed| observed.container("main").exit().is_some()).await;
    assert_eq!(logs(&stage, "job", LogStream::default()).await, "uses 0\n");
    stage.remove("job").await;
    stage.until_gone("job").await;
    taking.end().await;
    drop(running);
    machine.end(stage).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_containers_have_volumes_in_huge_pages() {
    let Some(machine) = Machine::start("pages").await else { return };
    let mut stage = machine.stage().await;
    let mut container = shell("cat /proc/mounts");
    container["resources"] = json!({"requests": {"hugepages-2Mi": "2Mi"}, "limits": {"hugepages-2Mi": "2Mi"}});
    container["volumeMounts"] = json!([{"name": "huge", "mountPath": "/huge"}]);
    let volumes = json!([{"name": "huge", "emptyDir": {"medium": "HugePages-2Mi"}}]);
    let spec = json!({"restartPolicy": "Never", "containers": [container], "volumes": volumes});
    stage.assign(&pod("pages", &spec)).await;
    stage.until("pages", "it has ended", |observed| observed.container("main").exit().is_some()).await;
    let mounts = logs(&stage, "pages", LogStream::default()).await;
    assert!(mounts.contains(" /huge hugetlbfs ") && mounts.contains("pagesize=2M"), "{mounts}");
    stage.remove("pages").await;
    stage.until_gone("pages").await;
    machine.end(stage).await;
}

/// A file as a disk, until it is dropped.
struct LoopDevice(String);

impl LoopDevice {
    fn of(file: &Path) -> LoopDevice {
        let made = std::process::Command::new("losetup").args(["--find", "--show"]).arg(file).output().unwrap();
        assert!(made.status.success(), "{made:?}");
        LoopDevice(String::from_utf8(made.stdout).unwrap().trim().to_owned())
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
    let (disk, mut stage) = (LoopDevice::of(&file), machine.stage().await);
    let volume = json!({"metadata": {"name": "disk"}, "spec": {"volumeMode": "Block", "local": {"path": disk.0}}});
    let volume_json = volume.to_string().into_bytes().into();
    stage.volumes = vec![xebec_proto::v1::ClaimedVolume { claim: "data".into(), volume_json, ..Default::default() }];
    let mut container = shell("test -b /dev/data && echo ahoy | dd of=/dev/data conv=fsync");
    container["volumeDevices"] = json!([{"name": "data", "devicePath": "/dev/data"}]);
    let volumes = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]);
    stage.assign(&pod("raw", &json!({"restartPolicy": "Never", "containers": [container], "volumes": volumes}))).await;
    stage.until("raw", "it has ended", |observed| observed.container("main").exit().is_some()).await;
    assert!(
        std::fs::read(&file).unwrap().starts_with(b"ahoy\n"),
        "{}",
        logs(&stage, "raw", LogStream::default()).await
    );
    stage.remove("raw").await;
    stage.until_gone("raw").await;
    machine.end(stage).await;
}
