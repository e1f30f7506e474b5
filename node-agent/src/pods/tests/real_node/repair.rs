//! Tests the repair of mounts and cgroups that another process has removed or changed.

use nix::mount::{MntFlags, umount2};
use xebec_node_plan::pod::observed::Observed;
use xebec_proto::v1::Reference;

use super::volumes::config_map;
use super::*;
use crate::linux::mount_table::{MOUNTINFO, MountTable};
use crate::sandbox::netns;

fn secret(base64: &str) -> Reference {
    Reference { kind: "Secret".into(), ..config_map("keys", &json!({"door": base64})) }
}

fn with_memory(uid: &str) -> k8s_openapi::api::core::v1::Pod {
    let mut container = shell("sleep 1000");
    container["volumeMounts"] = json!([{"name": "fast", "mountPath": "/fast"}, {"name": "keys", "mountPath": "/keys"}]);
    let volumes =
        json!([{"name": "fast", "emptyDir": {"medium": "Memory"}}, {"name": "keys", "secret": {"secretName": "keys"}}]);
    pod(uid, &json!({"containers": [container], "volumes": volumes, "terminationGracePeriodSeconds": 0}))
}

/// Returns the mounts of the node's pods, and the pod's pin in /run/netns.
fn mounts(fixture: &NodeFixture, uid: &str) -> Vec<PathBuf> {
    let table = MountTable::read(Path::new(MOUNTINFO)).unwrap();
    let mut all =
        [fixture.node.layout.pods(), fixture.node.csi.directories().pods()].map(|dir| table.below(&dir)).concat();
    all.extend(Some(netns::path(&fixture.node.layout.pod(uid).join("ns"))).filter(|pin| table.is_mount_point(pin)));
    all.sort();
    all
}

fn unmount(paths: &[PathBuf]) {
    paths.iter().for_each(|path| umount2(path, MntFlags::MNT_DETACH).unwrap());
}

async fn end(machine: Machine, fixture: NodeFixture, uid: &str) {
    let pin = netns::path(&fixture.node.layout.pod(uid).join("ns"));
    fixture.remove(uid).await;
    fixture.until_removed(uid).await;
    assert!(!pin.exists());
    machine.end(fixture).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_unmounted_volumes_and_namespaces_are_restored_with_their_contents() {
    let Some(machine) = Machine::start("remount").await else { return };
    let mut fixture = machine.fixture().await;
    fixture.references = vec![secret("b2xk")];
    fixture.assign(&with_memory("remount")).await;
    let first = fixture.until("remount", "it runs", Observed::any_running).await;
    let script = "cat /fast/file /dev/shm/file; readlink /proc/self/ns/net";
    let before = exec(&fixture, "remount", &format!("echo a > /fast/file; echo b > /dev/shm/file; {script}")).await;
    let mounted = mounts(&fixture, "remount");
    let pin =
        mounted.iter().find(|path| path.starts_with("/run/netns")).expect("the network namespace is in /run/netns");
    let inode = std::os::unix::fs::MetadataExt::ino(&pin.metadata().unwrap());
    assert!(before.0.ends_with(&format!("net:[{inode}]\n")), "{before:?}");

    unmount(&mounted);
    // As `ip netns delete` does. The file is busy if the agent has already remounted it.
    std::fs::remove_file(pin).ok();
    fixture.send_reference(secret("bmV3")).await;
    fixture.until_warning("MountRestored").await;
    wait_for_counter("everything is mounted again", || mounts(&fixture, "remount") == mounted).await;
    let rotated = exec(&fixture, "remount", "until grep -q new /keys/door; do sleep 0.1; done").await;
    assert_eq!(rotated.1, Some(0), "the running container gets updates");

    let pid = first.container("main").running().unwrap().pid;
    kill(Pid::from_raw(pid.cast_signed()), Signal::SIGKILL).unwrap();
    fixture
        .until("remount", "it is restarted", |now| now.container("main").restart_count() == 1 && now.any_running())
        .await;
    assert_eq!(exec(&fixture, "remount", script).await, before);
    end(machine, fixture, "remount").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_pod_is_adopted_although_it_was_unmounted_while_no_agent_ran() {
    let Some(machine) = Machine::start("repin").await else { return };
    let mut fixture = machine.fixture().await;
    fixture.references = vec![secret("b2xk")];
    fixture.assign(&with_memory("repin")).await;
    let first = fixture.until("repin", "it runs", Observed::any_running).await;
    let mounted = mounts(&fixture, "repin");
    fixture.close().await;
    let unmounted: Vec<PathBuf> = mounted.iter().filter(|path| !path.ends_with(".shm")).cloned().collect();
    unmount(&unmounted);

    let mut fixture = machine.fixture().await;
    fixture.references = vec![secret("b2xk")];
    fixture.assign(&with_memory("repin")).await;
    let reported = fixture.until_warning("FailedMountRestore").await;
    assert!(reported.contains("delete the pod"), "{reported}");
    wait_for_counter("everything is mounted again", || mounts(&fixture, "repin") == mounted).await;
    let adopted = fixture.until("repin", "it runs", Observed::any_running).await;
    assert_eq!(adopted.container("main").running(), first.container("main").running());
    end(machine, fixture, "repin").await;
}

/// Returns the directory with a controller's files for a cgroup, in v1 or v2.
fn directory(fixture: &NodeFixture, hierarchy: &str, cgroup: &str) -> PathBuf {
    let hierarchy = if fixture.node.cgroups.is_unified() { "" } else { hierarchy };
    Path::new("/sys/fs/cgroup").join(hierarchy).join(cgroup.trim_start_matches('/'))
}

#[tokio::test(flavor = "multi_thread")]
async fn real_changed_limits_and_removed_cgroups_are_restored() {
    let Some(machine) = Machine::start("recgroup").await else { return };
    let mut fixture = machine.fixture().await;
    let mut container = shell("sleep 1000 & sleep 1000; true");
    container["resources"] = json!({"requests": {"cpu": "100m"}, "limits": {"cpu": "500m", "memory": "100M"}});
    fixture.assign(&pod("limited", &json!({"containers": [container], "terminationGracePeriodSeconds": 0}))).await;
    let observed = fixture.until("limited", "it runs", Observed::any_running).await;
    let cgroup = fixture.node.cgroups.container("limited", &observed.container("main").running().unwrap().id);
    let (memory, all) =
        (directory(&fixture, "memory", &cgroup), directory(&fixture, "pids", &machine.cgroup).join("pids.max"));
    let read = |path: &Path| std::fs::read_to_string(path).unwrap_or_default();
    let members = || read(&memory.join("cgroup.procs"));
    wait_for_counter("it has forked", || members().lines().count() == 3).await;
    let (limits, pid_limit) = (kernel_limits(&cgroup), read(&all));

    let quota = if fixture.node.cgroups.is_unified() { "cpu.max" } else { "cpu.cfs_quota_us" };
    std::fs::write(directory(&fixture, "cpu", &cgroup).join(quota), "90000").unwrap();
    let reported = fixture.until_warning("CgroupRestored").await;
    assert!(reported.contains(quota) && !reported.contains("; "), "nothing else counts as changed: {reported}");
    assert_eq!(kernel_limits(&cgroup), limits);

    std::fs::write(&all, "max").unwrap();
    let elsewhere = directory(&fixture, "memory", &machine.cgroup).join("elsewhere");
    std::fs::create_dir(&elsewhere).unwrap();
    let remove = || {
        members().lines().for_each(|pid| std::fs::write(elsewhere.join("cgroup.procs"), pid).unwrap());
        std::fs::remove_dir(&memory).is_ok()
    };
    wait_for_counter("the cgroup is removed", remove).await;
    wait_for_counter("everything is restored", || {
        members().lines().count() == 3 && kernel_limits(&cgroup) == limits && read(&all) == pid_limit
    })
    .await;
    std::fs::remove_dir(elsewhere).unwrap();

    // A read-only file mounted over the limit makes its repair fail.
    let unlimited = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(unlimited.path(), "max").unwrap();
    let mut mount = std::process::Command::new("mount");
    assert!(mount.args(["--bind", "-o", "ro"]).arg(unlimited.path()).arg(&all).status().unwrap().success());
    wait_for_counter("the failure is reported as persistent", || fixture.pods.unrepaired_limits().is_some()).await;
    umount2(&all, MntFlags::MNT_DETACH).unwrap();
    wait_for_counter("the failure is cleared", || fixture.pods.unrepaired_limits().is_none()).await;
    end(machine, fixture, "limited").await;
}
