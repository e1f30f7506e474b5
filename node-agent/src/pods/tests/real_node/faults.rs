//! Tests node failures: a full disk, and a killed shim.

use xebec_node_plan::pod::observed::Observed;

use super::super::images::{layer, zstd};
use super::*;
use crate::images::registry::fake::{Registry, ZSTD, digest};

#[tokio::test(flavor = "multi_thread")]
async fn real_full_disk_during_a_pull_does_not_affect_other_pods() {
    let Some(machine) = Machine::start_on("full", Some("24m")).await else { return };
    let registry = Registry::open().await;
    let address = registry.address;
    let mirrors = format!("mirrors: {{'*': {{}}, '{address}': {{endpoint: ['http://{address}']}}}}");
    std::fs::write(machine.directory.path().join("registries.yaml"), mirrors).unwrap();
    let mut fixture = machine.fixture().await;
    fixture.assign(&pod("before", &json!({"containers": [shell("sleep 1000")]}))).await;
    fixture.until("before", "it runs", |observed| observed.any_running()).await;

    let layers = [layer(), runtime::layer(24)].map(|layer| (ZSTD, zstd(&layer), digest(&layer)));
    registry.put_image("1", json!({"os": "linux", "config": {"Env": ["PATH=/bin"]}}), &layers);
    let large = |uid: &str| {
        let mut container = shell("sleep 1000");
        container["image"] = json!(format!("{address}/team/app:1"));
        pod(uid, &json!({"containers": [container]}))
    };
    fixture.assign(&large("large")).await;
    let reports_full_disk = |_: &_| {
        let state = fixture.status("large").container_statuses.unwrap().remove(0).state.unwrap();
        state.waiting.and_then(|waiting| waiting.message).unwrap_or_default().contains("no space left on device")
    };
    fixture.until("large", "it reports the full disk", reports_full_disk).await;
    assert_eq!(exec(&fixture, "before", "echo here").await, ("here\n".to_owned(), Some(0)));

    mount_disk(&Layout::new(machine.directory.path()).containerd(), "200m", MsFlags::MS_REMOUNT);
    fixture.assign(&large("later")).await;
    fixture.until("later", "it runs once there is disk space", |observed| observed.any_running()).await;
    fixture.set_assigned_pods(&[]).await;
    for uid in ["before", "large", "later"] {
        fixture.until_removed(uid).await;
    }
    machine.end(fixture).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_containers_of_a_killed_shim_are_restarted() {
    let Some(machine) = Machine::start("shim").await else { return };
    let mut fixture = machine.fixture().await;
    let mut other = shell("sleep 1000");
    other["name"] = json!("other");
    fixture.assign(&pod("shim", &json!({"containers": [shell("sleep 1000"), other]}))).await;
    let names = ["main", "other"];
    let both_run = |observed: &Observed| names.iter().all(|name| observed.container(name).running().is_some());
    let before = fixture.until("shim", "both run", both_run).await;
    let is_shim = |pid: &i32| {
        let command = std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
        String::from_utf8_lossy(&command).contains("containerd-shim")
    };
    let shims: Vec<i32> = machine.directory.processes().into_iter().filter(is_shim).collect();
    assert_eq!(shims.len(), 1, "the containers of a pod share one shim");
    kill(Pid::from_raw(shims[0]), Signal::SIGKILL).unwrap();
    let are_restarted = |observed: &Observed| {
        both_run(observed) && names.iter().all(|name| observed.container(name).restart_count() == 1)
    };
    let after = fixture.until("shim", "both are restarted", are_restarted).await;
    for name in names {
        assert_eq!(after.container(name).last.as_ref().unwrap().code, 137);
        let old = before.container(name).running().unwrap().pid;
        let command = std::fs::read(format!("/proc/{old}/cmdline")).unwrap_or_default();
        assert_eq!(command, b"", "the old process is gone");
    }
    assert_eq!(exec(&fixture, "shim", "echo here").await, ("here\n".to_owned(), Some(0)));
    fixture.remove("shim").await;
    fixture.until_removed("shim").await;
    machine.end(fixture).await;
}
