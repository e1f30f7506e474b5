//! Another program unmounts what the agent mounted, or changes its cgroups.

use nix::mount::{MntFlags, umount2};
use xebec_node_plan::pod::observed::Observed;
use xebec_proto::v1::Reference;

use super::volumes::config_map;
use super::*;
use crate::mount_table::{MOUNTS, MountTable};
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

/// The mounts of the node's pods, and the pod's pin in /run/netns.
fn mounts(stage: &Stage, uid: &str) -> Vec<PathBuf> {
    let table = MountTable::read(Path::new(MOUNTS)).unwrap();
    let mut all =
        [stage.node.layout.pods(), stage.node.csi.directories().pods()].map(|place| table.below(&place)).concat();
    all.extend(Some(netns::path(&stage.node.layout.pod(uid).join("ns"))).filter(|pin| table.has(pin)));
    all.sort();
    all
}

fn unmount(paths: &[PathBuf]) {
    paths.iter().for_each(|path| umount2(path, MntFlags::MNT_DETACH).unwrap());
}

async fn end(machine: Machine, stage: Stage, uid: &str) {
    let pin = netns::path(&stage.node.layout.pod(uid).join("ns"));
    stage.remove(uid).await;
    stage.until_gone(uid).await;
    assert!(!pin.exists());
    machine.end(stage).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_unmounted_volumes_and_namespaces_are_restored_with_their_contents() {
    let Some(machine) = Machine::start("remount").await else { return };
    let mut stage = machine.stage().await;
    stage.references = vec![secret("b2xk")];
    stage.assign(&with_memory("remount")).await;
    let first = stage.until("remount", "it runs", Observed::any_running).await;
    let script = "cat /fast/file /dev/shm/file; readlink /proc/self/ns/net";
    let before = exec(&stage, "remount", &format!("echo a > /fast/file; echo b > /dev/shm/file; {script}")).await;
    let mounted = mounts(&stage, "remount");
    let pin =
        mounted.iter().find(|path| path.starts_with("/run/netns")).expect("the network namespace is in /run/netns");
    let inode = std::os::unix::fs::MetadataExt::ino(&pin.metadata().unwrap());
    assert!(before.0.ends_with(&format!("net:[{inode}]\n")), "{before:?}");

    unmount(&mounted);
    // As `ip netns delete` does. It is busy if the agent was quicker.
    std::fs::remove_file(pin).ok();
    stage.refer(secret("bmV3")).await;
    stage.until_warning("MountRestored").await;
    until_counted("all is mounted again", || mounts(&stage, "remount") == mounted).await;
    let rotated = exec(&stage, "remount", "until grep -q new /keys/door; do sleep 0.1; done").await;
    assert_eq!(rotated.1, Some(0), "the running container gets updates");

    let pid = first.container("main").running().unwrap().pid;
    kill(Pid::from_raw(pid.cast_signed()), Signal::SIGKILL).unwrap();
    stage
        .until("remount", "it is restarted", |now| now.container("main").restart_count() == 1 && now.any_running())
        .await;
    assert_eq!(exec(&stage, "remount", script).await, before);
    end(machine, stage, "remount").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn real_pod_is_adopted_although_its_mounts_went_while_no_agent_ran() {
    let Some(machine) = Machine::start("repin").await else { return };
    let mut stage = machine.stage().await;
    stage.references = vec![secret("b2xk")];
    stage.assign(&with_memory("repin")).await;
    let first = stage.until("repin", "it runs", Observed::any_running).await;
    let mounted = mounts(&stage, "repin");
    stage.close().await;
    let lost: Vec<PathBuf> = mounted.iter().filter(|path| !path.ends_with(".shm")).cloned().collect();
    unmount(&lost);

    let mut stage = machine.stage().await;
    stage.references = vec![secret("b2xk")];
    stage.assign(&with_memory("repin")).await;
    let reported = stage.until_warning("FailedMountRestore").await;
    assert!(reported.contains("delete the pod"), "{reported}");
    until_counted("all is mounted again", || mounts(&stage, "repin") == mounted).await;
    let adopted = stage.until("repin", "it runs", Observed::any_running).await;
    assert_eq!(adopted.container("main").running(), first.container("main").running());
    end(machine, stage, "repin").await;
}

/// Where a cgroup has the files of a controller, in either version.
fn directory(stage: &Stage, hierarchy: &str, cgroup: &str) -> PathBuf {
    let hierarchy = if stage.node.cgroups.is_unified() { "" } else { hierarchy };
    Path::new("/sys/fs/cgroup").join(hierarchy).join(cgroup.trim_start_matches('/'))
}

#[tokio::test(flavor = "multi_thread")]
async fn real_changed_limits_and_removed_cgroups_are_restored() {
    let Some(machine) = Machine::start("recgroup").await else { return };
    let mut stage = machine.stage().await;
    let mut container = shell("sleep 1000 & sleep 1000; true");
    container["resources"] = json!({"requests": {"cpu": "100m"}, "limits": {"cpu": "500m", "memory": "100M"}});
    stage.assign(&pod("limited", &json!({"containers": [container], "terminationGracePeriodSeconds": 0}))).await;
    let observed = stage.until("limited", "it runs", Observed::any_running).await;
    let cgroup = stage.node.cgroups.container("limited", &observed.container("main").running().unwrap().id);
    let (memory, all) =
        (directory(&stage, "memory", &cgroup), directory(&stage, "pids", &machine.cgroup).join("pids.max"));
    let read = |path: &Path| std::fs::read_to_string(path).unwrap_or_default();
    let members = || read(&memory.join("cgroup.procs"));
    until_counted("it has forked", || members().lines().count() == 3).await;
    let (limits, most) = (kernel_limits(&cgroup), read(&all));

    let quota = if stage.node.cgroups.is_unified() { "cpu.max" } else { "cpu.cfs_quota_us" };
    std::fs::write(directory(&stage, "cpu", &cgroup).join(quota), "90000").unwrap();
    let reported = stage.until_warning("CgroupRestored").await;
    assert!(reported.contains(quota) && !reported.contains("; "), "nothing else counts as changed: {reported}");
    assert_eq!(kernel_limits(&cgroup), limits);

    std::fs::write(&all, "max").unwrap();
    let elsewhere = directory(&stage, "memory", &machine.cgroup).join("elsewhere");
    std::fs::create_dir(&elsewhere).unwrap();
    let remove = || {
        members().lines().for_each(|pid| std::fs::write(elsewhere.join("cgroup.procs"), pid).unwrap());
        std::fs::remove_dir(&memory).is_ok()
    };
    until_counted("the cgroup is removed", remove).await;
    until_counted("all is restored", || {
        members().lines().count() == 3 && kernel_limits(&cgroup) == limits && read(&all) == most
    })
    .await;
    std::fs::remove_dir(elsewhere).unwrap();

    // A read-only file in the place of the limit makes its repair fail.
    let unlimited = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(unlimited.path(), "max").unwrap();
    let mut mount = std::process::Command::new("mount");
    assert!(mount.args(["--bind", "-o", "ro"]).arg(unlimited.path()).arg(&all).status().unwrap().success());
    until_counted("the failure lasts", || stage.pods.unrepaired_limits().is_some()).await;
    umount2(&all, MntFlags::MNT_DETACH).unwrap();
    until_counted("the failure is over", || stage.pods.unrepaired_limits().is_none()).await;
    end(machine, stage, "limited").await;
}
