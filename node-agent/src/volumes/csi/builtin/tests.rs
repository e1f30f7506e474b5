//! Tests of the built-in drivers, with fake commands that log their invocations.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::symlink;

use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};
use serde_json::json;
use xebec_model::storage::builtin_drivers::{FC, ISCSI, SOURCE};
use xebec_node_client::Uplink;
use xebec_node_plan::desired::Desired;
use xebec_node_plan::desired::claimed_volume::ClaimedVolume;
use xebec_node_plan::desired::redacted::RedactedMap;
use xebec_node_plan::desired::references::References;
use xebec_node_plan::storage::csi::held_volumes::{RequestedPath, VolumeId};
use xebec_test_support::machine::Need;
use xebec_test_support::{skip, wait};

use super::*;
use crate::linux::mount_table::MOUNTINFO;
use crate::linux::system::boot_id;
use crate::stats::VolumeMeter;
use crate::volumes::csi::Csi;

/// The commands that end a session.
const LOGOUT_COMMANDS: &str = "iscsiadm -m node -T iqn.a --logout\niscsiadm -m node -T iqn.a -o delete\n";

fn paths(node: &Path) -> Arc<NodePaths> {
    let program = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/volumes/csi/builtin/testdata/program");
    let flex = node.join("flex/example.com~cifs");
    std::fs::create_dir_all(&flex).unwrap();
    let names = ["iscsiadm", "blkid", "mkfs.ext4", "mount"].map(|name| node.join(name));
    names.into_iter().chain([flex.join("cifs")]).for_each(|path| symlink(&program, path).unwrap());
    Arc::new(NodePaths {
        flex: node.join("flex"),
        bin_dir: node.to_owned(),
        disks: node.join("disks"),
        sys: node.join("sys"),
        records: vec![node.join("elsewhere"), node.join("records")],
        sessions: node.join("begun"),
    })
}

fn string_map<const N: usize>(pairs: [(&str, &str); N]) -> BTreeMap<String, String> {
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
}

fn log(directory: &Path) -> String {
    std::fs::read_to_string(directory.join("log")).unwrap_or_default()
}

fn iscsi_volume() -> DriverVolume {
    let source = r#"{"targetPortal": "192.0.2.1", "iqn": "iqn.a", "lun": 0, "chapAuthSession": true}"#;
    let secret = string_map([("node.session.auth.username", "ann"), ("node.session.auth.password", "ahoy")]);
    DriverVolume {
        handle: "iqn.a/0".to_owned(),
        context: string_map([(SOURCE, source)]),
        publish_secrets: RedactedMap(secret),
        ..DriverVolume::default()
    }
}

#[tokio::test]
async fn iscsi_disk_is_formatted_once_and_logout_follows_last_unstage() {
    let node = tempfile::tempdir().unwrap();
    let driver = BuiltinDriver::find(ISCSI, &paths(node.path())).unwrap();
    let (volume, staged) = (iscsi_volume(), node.path().join("staged"));
    driver.stage(&volume, &staged).await.unwrap();
    let expected = [
        "iscsiadm -m session",
        "iscsiadm -m node -T iqn.a -p 192.0.2.1:3260 -I default -o new",
        "iscsiadm -m node -T iqn.a -p 192.0.2.1:3260 -I default --login",
        "iscsiadm -m node -T iqn.a --rescan",
        "blkid -p -s TYPE -s PTTYPE -o export HERE/sdb",
        "mkfs.ext4 -F -m0 HERE/sdb",
        "mount -t ext4 -o rw HERE/sdb HERE/staged",
    ];
    assert_eq!(log(node.path()).lines().collect::<Vec<_>>(), expected);
    let record = std::fs::read_to_string(node.path().join("records/iqn.a/192.0.2.1,3260")).unwrap();
    assert!(record.contains("node.session.auth.password = ahoy\n"), "{record}");

    driver.stage(&volume, &staged).await.unwrap();
    assert_eq!(log(node.path()).matches("mkfs").count(), 1);
    driver.unstage("iqn.a/0", &staged, &["iqn.a/0".to_owned(), "iqn.a/1".to_owned()]).await.unwrap();
    assert!(!log(node.path()).contains("--logout"), "another disk is in use");
    driver.unstage("iqn.a/0", &staged, &["iqn.a/0".to_owned(), "iqn.b/0".to_owned()]).await.unwrap();
    assert!(log(node.path()).ends_with(LOGOUT_COMMANDS), "{}", log(node.path()));
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_unstage_of_last_disks_logs_out() {
    let node = tempfile::tempdir().unwrap();
    let config = AgentConfig { data_dir: node.path().join("agent"), ..AgentConfig::default() };
    let mut csi = Csi::open(&config, Path::new(MOUNTINFO), Uplink::new()).unwrap();
    Arc::get_mut(&mut csi).unwrap().builtin_paths = paths(node.path());
    let target = xebec_node_plan::storage::csi::builtin::iscsi::target(&iscsi_volume()).unwrap();
    iscsi::connect(&csi.builtin_paths, &target).await.unwrap();
    for lun in 0..2 {
        let id = VolumeId { driver: ISCSI.to_owned(), handle: format!("iqn.a/{lun}") };
        let staged =
            Some(RequestedPath { path: node.path().join(format!("staged-{lun}")), boot: boot_id(), done: None });
        csi.volume_state().change(|state| state.update(&id, |volume| volume.staged = staged)).unwrap();
    }
    csi.retain_pods(&BTreeSet::new());
    assert!(
        wait::becomes_true_async(Duration::from_secs(60), || csi.volume_state().value().idle().is_empty()).await,
        "idle volumes are released"
    );
    assert!(log(node.path()).ends_with(LOGOUT_COMMANDS), "{}", log(node.path()));
}

#[tokio::test]
async fn builtin_volume_usage_comes_from_file_system() {
    let directory = tempfile::tempdir().unwrap();
    let node = directory.path().canonicalize().unwrap();
    let (mounts, target) = (node.join("mounts"), node.join("target"));
    std::fs::create_dir(&target).unwrap();
    std::fs::write(&mounts, "").unwrap();
    let config = AgentConfig { data_dir: node.join("agent"), ..AgentConfig::default() };
    let csi = Csi::open(&config, &mounts, Uplink::new()).unwrap();
    let id = VolumeId { driver: ISCSI.to_owned(), handle: "iqn.a/0".to_owned() };
    let published = Some(RequestedPath { path: target.clone(), boot: boot_id(), done: Some(true) });
    let pods = BTreeMap::from([("u1".to_owned(), published)]);
    csi.volume_state().change(|state| state.update(&id, |volume| volume.pods = pods)).unwrap();

    let source = json!({"iscsi": {"targetPortal": "192.0.2.1", "iqn": "iqn.a", "lun": 0}});
    let volume = serde_json::from_value(json!({"metadata": {"name": "disk"}, "spec": source})).unwrap();
    let mut references = References::default();
    references.put_claimed("data", ClaimedVolume { volume, ..ClaimedVolume::default() });
    let pod = serde_json::from_value(json!({"metadata": {"uid": "u1"}})).unwrap();
    let desired = Desired { pod, removed: false, references };
    let meter = VolumeMeter::default();
    assert_eq!(meter.csi_volume_usage(&csi, &desired, "data").await, None, "the disk is not mounted yet");
    std::fs::write(&mounts, format!("1 1 8:16 / {} rw - ext4 /dev/sdb rw\n", target.display())).unwrap();
    let usage = meter.csi_volume_usage(&csi, &desired, "data").await.unwrap();
    assert!(usage.capacity_bytes > 0 && usage.used_bytes <= usage.capacity_bytes, "{usage:?}");
}

#[tokio::test]
async fn uninstall_logs_out_of_all_targets() {
    let node = tempfile::tempdir().unwrap();
    let paths = paths(node.path());
    let target = xebec_node_plan::storage::csi::builtin::iscsi::target(&iscsi_volume()).unwrap();
    iscsi::connect(&paths, &target).await.unwrap();
    logout_targets(&paths, &["iqn.a/0".to_owned(), "iqn.a/1".to_owned()]).await;
    assert!(log(node.path()).ends_with(LOGOUT_COMMANDS), "{}", log(node.path()));
    assert!(!paths.sessions.exists());
}

#[tokio::test]
async fn read_only_follows_source_and_pod_not_access_modes() {
    let disk = DriverVolume { access_mode: "ReadOnlyMany".to_owned(), ..iscsi_volume() };
    let read_only_volume = DriverVolume { read_only: true, ..disk.clone() };
    let source = r#"{"targetPortal": "192.0.2.1", "iqn": "iqn.a", "lun": 0, "readOnly": true}"#;
    let protected = DriverVolume { context: string_map([(SOURCE, source)]), ..disk.clone() };
    for (volume, access) in [(disk, "rw"), (read_only_volume, "ro"), (protected, "ro")] {
        let node = tempfile::tempdir().unwrap();
        std::fs::write(node.path().join("formatted"), "").unwrap();
        let driver = BuiltinDriver::find(ISCSI, &paths(node.path())).unwrap();
        driver.stage(&volume, &node.path().join("staged")).await.unwrap();
        let mounted = format!("mount -t ext4 -o {access} HERE/sdb HERE/staged\n");
        assert!(log(node.path()).ends_with(&mounted), "{}", log(node.path()));
        assert_eq!(
            driver.supports_fs_group(&volume).await.unwrap(),
            access == "rw",
            "{access}: fsGroup applies only to writable disks"
        );
    }
}

#[test]
fn read_only_pod_does_not_block_writer() {
    if skip::unless(Need::Mounts) {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let node = directory.path().canonicalize().unwrap();
    std::thread::spawn(move || read_and_write(&node)).join().unwrap();
}

/// Runs in a new mount namespace, with the machine's real commands.
fn read_and_write(node: &Path) {
    unshare(CloneFlags::CLONE_NEWNS).unwrap();
    let private = MsFlags::MS_PRIVATE | MsFlags::MS_REC;
    mount(None::<&str>, "/", None::<&str>, private, None::<&str>).unwrap();
    let staged = node.join("staged");
    std::fs::create_dir(&staged).unwrap();
    mount(Some("tmpfs"), &staged, Some("tmpfs"), MsFlags::MS_RDONLY, None::<&str>).unwrap();
    let paths = NodePaths { bin_dir: PathBuf::new(), ..NodePaths::clone(&paths(node)) };
    let driver = BuiltinDriver::find(ISCSI, &Arc::new(paths)).unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let targets = [("reader", true), ("writer", false)].map(|(pod, read_only)| {
        let (volume, target) = (DriverVolume { read_only, ..iscsi_volume() }, node.join(pod));
        runtime.block_on(driver.publish(&volume, Some(&staged), &target)).unwrap();
        target
    });
    assert_eq!(targets.map(|target| std::fs::write(target.join("file"), "x").is_ok()), [false, true]);
}

#[tokio::test]
async fn external_session_is_left_unchanged() {
    let node = tempfile::tempdir().unwrap();
    let paths = paths(node.path());
    std::fs::write(node.path().join("sessions"), "tcp: [1] 192.0.2.1:3260,1 iqn.a (non-flash)\n").unwrap();
    let target = xebec_node_plan::storage::csi::builtin::iscsi::target(&iscsi_volume()).unwrap();
    iscsi::connect(&paths, &target).await.unwrap();
    iscsi::logout(&paths, "iqn.a").await.unwrap();
    assert_eq!(log(node.path()), "iscsiadm -m session\niscsiadm -m node -T iqn.a --rescan\n");
}

#[tokio::test]
async fn multipath_device_is_preferred() {
    let node = tempfile::tempdir().unwrap();
    let paths = paths(node.path());
    let (links, sys) = (node.path().join("disks/by-path"), node.path().join("sys/class"));
    for directory in
        [&links, &sys.join("block/sdb/holders/dm-3/dm"), &sys.join("fc_host/host1"), &sys.join("scsi_host/host1")]
    {
        std::fs::create_dir_all(directory).unwrap();
    }
    std::fs::write(sys.join("block/sdb/holders/dm-3/dm/uuid"), "mpath-3600").unwrap();
    for (device, port) in [("sda", "50a"), ("sdb", "50b")] {
        std::fs::write(node.path().join(device), "").unwrap();
        symlink(node.path().join(device), links.join(format!("pci-0000:41:00.0-fc-0x{port}-lun-0"))).unwrap();
    }
    let volume = DriverVolume { handle: "50a,50b/0".to_owned(), ..DriverVolume::default() };
    let driver = BuiltinDriver::find(FC, &paths).unwrap();
    driver.stage(&volume, &node.path().join("staged")).await.unwrap();
    assert!(log(node.path()).ends_with("mount -t ext4 -o rw HERE/dm-3 HERE/staged\n"), "{}", log(node.path()));
}

#[tokio::test]
async fn flex_driver_mounts_and_unmounts() {
    let node = tempfile::tempdir().unwrap();
    let driver = BuiltinDriver::find(FLEX, &paths(node.path())).unwrap();
    let volume = DriverVolume { handle: "example.com/cifs:photos".to_owned(), ..DriverVolume::default() };
    let target = node.path().join("target");
    driver.publish(&volume, None, &target).await.unwrap();
    assert!(!driver.supports_fs_group(&volume).await.unwrap());
    std::fs::write(target.join("photo"), "x").unwrap();
    driver.unpublish(&volume.handle, &target).await.unwrap();
    let log = log(&node.path().join("flex/example.com~cifs"));
    let calls: Vec<&str> = log.lines().filter_map(|line| line.split(' ').nth(1)).collect();
    assert_eq!(calls, ["init", "mount", "init", "unmount"]);
    let unknown = DriverVolume { handle: "example.com/other:photos".to_owned(), ..DriverVolume::default() };
    assert!(driver.publish(&unknown, None, &target).await.is_err());
}

#[tokio::test]
async fn wwid_of_local_disk_is_rejected() {
    let node = tempfile::tempdir().unwrap();
    let paths = paths(node.path());
    let links = node.path().join("disks/by-id");
    let (local, remote) = (node.path().join("sys/pci/host0/sda"), node.path().join("sys/pci/host1/rport-1:0-0/sdb"));
    let block = node.path().join("sys/class/block");
    [&links, &local, &remote, &block].into_iter().for_each(|path| std::fs::create_dir_all(path).unwrap());
    for (name, real, wwid) in [("sda", &local, "3600a"), ("sdb", &remote, "3600b")] {
        std::fs::write(node.path().join(name), "").unwrap();
        symlink(node.path().join(name), links.join(format!("scsi-{wwid}"))).unwrap();
        symlink(real, block.join(name)).unwrap();
    }
    let driver = BuiltinDriver::find(FC, &paths).unwrap();
    let volume_with_wwid = |wwid: &str| DriverVolume { handle: wwid.to_owned(), ..DriverVolume::default() };
    assert!(driver.stage(&volume_with_wwid("3600a"), &node.path().join("staged")).await.is_err());
    driver.stage(&volume_with_wwid("3600b"), &node.path().join("staged")).await.unwrap();
    assert!(log(node.path()).ends_with("mount -t ext4 -o rw HERE/sdb HERE/staged\n"), "{}", log(node.path()));
}
