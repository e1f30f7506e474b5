//! Exposes logs in `/var/log`, in the standard Kubernetes layout that log collectors expect:
//!
//! ```text
//! pods/<namespace>_<pod>_<uid>/<container>/<attempt>.log
//! containers/<pod>_<namespace>_<container>-<id>.log         a symlink to it
//! ```
//!
//! The logs are stored in the data directory. Collectors mostly run in pods that mount only the node's `/var/log`, so
//! symlinks that point outside it would be dangling for them. The log root is therefore bind-mounted at `pods/.xebec`,
//! and `pods/<…>` are symlinks into that.

use std::fs;
use std::io;
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};

use nix::errno::Errno;
use nix::mount::{MntFlags, MsFlags, mount, umount2};

use super::store::LogKey;

pub(crate) const VAR_LOG: &str = "/var/log";
/// The name of the mount point, next to the symlinks into it.
const MOUNT_NAME: &str = ".xebec";
/// File names are limited to 255 bytes, including `.log`.
const MAX_NAME_LEN: usize = 251;

/// The symlinks to this node's logs.
#[derive(Clone)]
pub(super) struct VarLog {
    root: PathBuf,
}

impl VarLog {
    /// Mounts `logs` under `root`, unless it is still mounted from an earlier start.
    pub(super) fn open(root: &Path, logs: &Path) -> io::Result<VarLog> {
        let var_log = VarLog { root: root.to_owned() };
        let point = var_log.mount_point();
        fs::create_dir_all(&point)?;
        fs::create_dir_all(var_log.containers())?;
        if identity(&point)? != identity(logs)? {
            // The logs of another data directory may be mounted there.
            unmount(&point)?;
            mount(Some(logs), &point, None::<&str>, MsFlags::MS_BIND, None::<&str>)?;
            let flags = MsFlags::MS_REMOUNT | MsFlags::MS_BIND | MsFlags::MS_RDONLY;
            mount(None::<&str>, &point, None::<&str>, flags, None::<&str>)?;
        }
        Ok(var_log)
    }

    /// Creates the symlinks for a newly started log. `id` is the container ID.
    pub(super) fn link_log(&self, key: &LogKey, id: &str) -> io::Result<()> {
        link(&Path::new(MOUNT_NAME).join(&key.pod), &self.pods().join(&key.pod))?;
        // Kubernetes names contain no underscores.
        let mut parts = key.pod.split('_');
        let (namespace, pod) = (parts.next().unwrap_or_default(), parts.next().unwrap_or_default());
        let name = format!("{pod}_{namespace}_{}-{id}", key.container);
        let name: String = name.chars().take(MAX_NAME_LEN).collect();
        link(&self.pods().join(key.path()), &self.containers().join(format!("{name}.log")))
    }

    /// Removes the symlinks to deleted logs.
    pub(super) fn remove_dead_links(&self) {
        let links =
            |directory: PathBuf| fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
        // The container links resolve through the pod links.
        for path in [self.pods(), self.containers()].into_iter().flat_map(links) {
            if self.is_dangling(&path)
                && let Err(error) = fs::remove_file(&path)
            {
                tracing::debug!(path = %path.display(), %error, "failed to remove the symlink to an old log");
            }
        }
    }

    fn is_dangling(&self, path: &Path) -> bool {
        let is_managed = |target: PathBuf| target.starts_with(MOUNT_NAME) || target.starts_with(self.pods());
        fs::read_link(path).is_ok_and(is_managed) && !path.exists()
    }

    fn pods(&self) -> PathBuf {
        self.root.join("pods")
    }

    fn containers(&self) -> PathBuf {
        self.root.join("containers")
    }

    fn mount_point(&self) -> PathBuf {
        self.pods().join(MOUNT_NAME)
    }
}

/// Removes the mount and the symlinks under `root`. Other files there are left alone.
pub(crate) fn remove_var_log_links(root: &Path) -> io::Result<()> {
    let var_log = VarLog { root: root.to_owned() };
    unmount(&var_log.mount_point())?;
    var_log.remove_dead_links();
    for directory in [var_log.mount_point(), var_log.pods(), var_log.containers()] {
        // The directory may contain other files.
        fs::remove_dir(directory).ok();
    }
    Ok(())
}

/// Returns the device and inode, which identify a directory wherever it is mounted.
fn identity(directory: &Path) -> io::Result<(u64, u64)> {
    directory.metadata().map(|found| (found.dev(), found.ino()))
}

fn unmount(point: &Path) -> io::Result<()> {
    match umount2(point, MntFlags::MNT_DETACH) {
        // Nothing is mounted there.
        Ok(()) | Err(Errno::EINVAL | Errno::ENOENT) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

/// Creates a symlink. An existing one already has the right target, because the names contain IDs.
fn link(target: &Path, link_path: &Path) -> io::Result<()> {
    match symlink(target, link_path) {
        Err(error) if error.kind() != io::ErrorKind::AlreadyExists => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Pod;
    use nix::sched::{CloneFlags, unshare};
    use serde_json::json;
    use xebec_test_support::machine::Need;
    use xebec_test_support::skip;

    use super::super::LogStore;
    use super::*;

    const POD: &str = "shop_web-1_u1";

    fn key() -> LogKey {
        LogKey { pod: POD.to_owned(), container: "app".to_owned(), attempt: 2 }
    }

    fn write(logs: &Path) {
        let log = logs.join(key().path());
        fs::create_dir_all(log.parent().unwrap()).unwrap();
        fs::write(log, "line").unwrap();
    }

    fn names(directory: &Path) -> Vec<String> {
        let entries = fs::read_dir(directory).unwrap().flatten();
        let mut names: Vec<String> = entries.map(|entry| entry.file_name().into_string().unwrap()).collect();
        names.sort();
        names
    }

    #[test]
    fn links_point_to_logs_and_are_removed_with_them() {
        let root = tempfile::tempdir().unwrap();
        let var_log = VarLog { root: root.path().to_owned() };
        write(&var_log.mount_point());
        fs::create_dir(var_log.containers()).unwrap();
        symlink("/nonexistent", var_log.containers().join("other.log")).unwrap();
        for _ in 0..2 {
            var_log.link_log(&key(), "f00").unwrap();
            var_log.remove_dead_links();
        }
        assert_eq!(fs::read(root.path().join("pods/shop_web-1_u1/app/2.log")).unwrap(), b"line");
        assert_eq!(fs::read(root.path().join("containers/web-1_shop_app-f00.log")).unwrap(), b"line");
        fs::remove_file(var_log.mount_point().join(key().path())).unwrap();
        var_log.remove_dead_links();
        assert_eq!(names(&var_log.containers()), ["other.log"], "foreign links are left alone");
        assert_eq!(names(&var_log.pods()), [MOUNT_NAME, POD], "the pod may have other logs");
        fs::remove_dir_all(var_log.mount_point().join(POD)).unwrap();
        var_log.remove_dead_links();
        assert_eq!(names(&var_log.pods()), [MOUNT_NAME]);
    }

    #[test]
    fn long_names_are_truncated() {
        let root = tempfile::tempdir().unwrap();
        let var_log = VarLog { root: root.path().to_owned() };
        fs::create_dir_all(var_log.mount_point()).unwrap();
        fs::create_dir(var_log.containers()).unwrap();
        let key = LogKey { pod: format!("ns_{}_u1", "p".repeat(200)), ..key() };
        var_log.link_log(&key, &"f".repeat(64)).unwrap();
        let names = names(&var_log.containers());
        assert!(names[0].len() == 255 && names[0].ends_with("ff.log"), "{names:?}");
    }

    #[test]
    fn logs_are_mounted_once_and_read_only() {
        if skip::unless(Need::Mounts) {
            return;
        }
        std::thread::spawn(mount_and_unmount).join().unwrap();
    }

    /// Runs in its own mount namespace.
    fn mount_and_unmount() {
        unshare(CloneFlags::CLONE_NEWNS).unwrap();
        let private = MsFlags::MS_PRIVATE | MsFlags::MS_REC;
        mount(None::<&str>, "/", None::<&str>, private, None::<&str>).unwrap();
        let dir = tempfile::tempdir().unwrap();
        let (root, logs) = (dir.path().join("log"), dir.path().join("data/logs"));
        let metadata = json!({ "namespace": "shop", "name": "web-1", "uid": "u1" });
        let pod: Pod = serde_json::from_value(json!({ "metadata": metadata })).unwrap();
        for _ in 0..2 {
            write(&logs);
            LogStore::new(logs.clone(), Some(&root));
            let store = LogStore::new(logs.clone(), Some(&root));
            let mounts = fs::read_to_string("/proc/thread-self/mountinfo").unwrap();
            assert_eq!(mounts.matches("/pods/.xebec ").count(), 1, "{mounts}");
            store.publish(&key(), "f00");
            assert_eq!(fs::read(root.join("containers/web-1_shop_app-f00.log")).unwrap(), b"line");
            assert!(fs::write(root.join("pods/shop_web-1_u1/app/3.log"), "x").is_err());
            store.remove_pod(&pod).unwrap();
            assert_eq!((names(&root.join("pods")).len(), names(&root.join("containers")).len()), (1, 0));
            // The next round replaces the mounted data directory with a new one.
            fs::remove_dir_all(&logs).unwrap();
        }
        remove_var_log_links(&root).unwrap();
        remove_var_log_links(&root).unwrap();
        assert!(names(&root).is_empty());
    }
}
