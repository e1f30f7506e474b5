//! Confinement, verification and replacement on a real file system.

use std::fs;
use std::os::unix::fs::{MetadataExt, symlink};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use xebec_node_plan::resources::eviction::policy::EvictionPolicy;
use xebec_proto::v1::VolumeDirectory;
use xebec_test_support::machine::Need;
use xebec_test_support::skip;

use super::survey::{Survey, mark_time};
use super::tool::{Access, Tool};
use super::{Storage, Tunnel, Workspace, restic};

fn workspace(root: &Path) -> Workspace {
    fs::create_dir(root.join("v")).expect("the root is writable");
    let volume = VolumeDirectory { name: "v".into(), ..VolumeDirectory::default() };
    Storage::new(root.to_owned(), EvictionPolicy::default()).try_lock(volume).expect("nothing else runs")
}

#[tokio::test]
async fn tool_follows_no_link_and_cannot_change_its_source() {
    if skip::unless(Need::Mounts) {
        return;
    }
    let root = tempfile::tempdir().unwrap();
    let workspace = workspace(root.path());
    let data = root.path().join("v");
    fs::write(root.path().join("secret"), "").unwrap();
    symlink(root.path(), data.join("link")).unwrap();
    let succeeds = async |script: &str, access: fn(_) -> Access| {
        let mut tool = Tool::new("sh");
        tool.command.args(["sh", "-c", script]);
        let tunnel = Tunnel { socket: UnixStream::pair().unwrap().0, percent: Arc::default() };
        tool.run(&workspace, access(data.clone()), tunnel).await.is_ok()
    };
    assert!(succeeds("readlink data/link", Access::Read).await);
    assert!(!succeeds("cat data/link/secret", Access::Read).await);
    assert!(!succeeds("touch data/new", Access::Read).await);
    assert!(succeeds("touch data/new", Access::Write).await);
    assert!(!succeeds("touch data/link/new", Access::Write).await);
}

#[test]
fn copy_replaces_data_only_if_asked_and_unchanged() {
    let root = tempfile::tempdir().unwrap();
    let workspace = workspace(root.path());
    let stage = |content: &str| {
        workspace.prepare_staging(0, true).unwrap();
        fs::write(workspace.staged().join("file"), content).unwrap();
        Survey::of(&workspace.staged()).unwrap().digest()
    };
    let read = |directory: &Path| fs::read_to_string(directory.join("file")).unwrap();
    workspace.verify_staged(&stage("old")).unwrap();
    assert_eq!(workspace.publish(false).unwrap(), None);

    let digest = stage("whole");
    stage("part");
    assert!(workspace.verify_staged(&digest).is_err() && workspace.publish(true).is_err());
    stage("new");
    assert!(workspace.publish(false).is_err());
    stage("new");
    let previous = workspace.publish(true).unwrap().unwrap();
    assert_eq!([read(&root.path().join("v")), read(&previous)], ["new", "old"]);
    workspace.discard_leftovers().unwrap();
    assert!(!previous.exists());
}

#[test]
fn only_files_written_during_a_pass_get_a_new_change_time() {
    let root = tempfile::tempdir().unwrap();
    fs::File::create(root.path().join("old")).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
    let time = mark_time(root.path()).unwrap();
    fs::write(root.path().join("written"), "").unwrap();
    let times = |name| {
        fs::metadata(root.path().join(name))
            .map(|file| ((file.ctime(), file.ctime_nsec()), file.modified().ok()))
            .unwrap()
    };
    let before = ["old", "written"].map(times);
    // Longer than a tick of the kernel's clock.
    std::thread::sleep(Duration::from_millis(30));
    assert!(restic::invalidate_since(root.path(), time).unwrap().changed_at >= time);
    assert_eq!(times("old"), before[0]);
    assert!(times("written").0 > before[1].0 && times("written").1 == before[1].1);
}

#[test]
fn copies_give_way_before_a_disk_counts_as_short() {
    crate::volumes::in_mount_namespace(|root| {
        nix::mount::mount(Some("none"), root, Some("tmpfs"), nix::mount::MsFlags::empty(), Some("size=1m")).unwrap();
        let storage = Storage::new(root.to_owned(), EvictionPolicy::default());
        let copy = storage.try_lock(VolumeDirectory { name: "v".into(), ..VolumeDirectory::default() }).unwrap();
        assert!(copy.prepare_staging(1 << 20, false).is_err());
        fs::write(copy.staged().join("file"), vec![1; 1 << 20]).unwrap();
        assert!(storage.space().unwrap().1 && !storage.stays_short().unwrap());
        drop(copy);
        assert!(!storage.stays_short().unwrap());
        fs::write(root.join("live"), vec![1; 1 << 20]).unwrap();
        assert!(storage.stays_short().unwrap());
    });
}
