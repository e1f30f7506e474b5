//! Creates the directories that CSI drivers expect, and removes them after volumes are unmounted.

use std::fs::DirBuilder;
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use xebec_model::storage::builtin_drivers::ISCSI;
use xebec_node_host::saved::Saved;
use xebec_node_plan::storage::csi::directories::KubeletDirectories;
use xebec_node_plan::storage::csi::held_volumes::HeldVolumes;

use super::builtin::{self, NodePaths};
use super::{Csi, CsiError, STATE_FILE};
use crate::config::AgentConfig;
use crate::linux::mount_table::{MOUNTINFO, MountTable};
use crate::linux::system::boot_id;
use crate::volumes::make_private;

impl Csi {
    /// Creates the driver directories on a shared mount, so that mounts made in driver pods propagate to the node.
    /// Blocking.
    pub fn prepare(&self) -> Result<(), CsiError> {
        for path in [self.directories.registry(), self.directories.plugins(), self.directories.pods()] {
            create_dir(&path)?;
        }
        let root = self.directories.root();
        let canonical = root.canonicalize().map_err(failed("find", root))?;
        let is_shared = read_mount_table(&self.mounts)?.is_shared(&canonical);
        self.volume_state().change(|state| {
            state.root = Some(root.to_owned());
            if !is_shared {
                state.shared = Some(self.boot_id.clone());
            }
        })?;
        if is_shared { Ok(()) } else { share(&canonical).map_err(failed("share", root)) }
    }

    /// Whether a path is a mount point.
    pub(super) fn is_mount(&self, path: &Path) -> Result<bool, CsiError> {
        Ok(read_mount_table(&self.mounts)?.is_mount_point(&resolve_parent(path)))
    }
}

/// Bind-mounts a directory onto itself, so that it can be made shared regardless of the underlying mount.
fn share(path: &Path) -> io::Result<()> {
    let bind = MsFlags::MS_BIND | MsFlags::MS_REC;
    mount(Some(path), path, None::<&str>, bind, None::<&str>)?;
    mount(None::<&str>, path, None::<&str>, MsFlags::MS_SHARED | MsFlags::MS_REC, None::<&str>)?;
    Ok(())
}

pub(super) fn read_mount_table(file: &Path) -> Result<MountTable, CsiError> {
    MountTable::read(file).map_err(failed("read", file))
}

/// Returns a path as it appears in the mount table. Only the parent is resolved, because the mounted file system may
/// hang.
pub(super) fn resolve_parent(path: &Path) -> PathBuf {
    let parent = path.parent().and_then(|parent| parent.canonicalize().ok());
    parent.zip(path.file_name()).map_or_else(|| path.to_owned(), |(parent, name)| parent.join(name))
}

/// Creates a directory. A mount point whose driver has died cannot be accessed, but still counts as existing.
pub(super) fn create_dir(path: &Path) -> Result<(), CsiError> {
    match DirBuilder::new().recursive(true).mode(0o750).create(path) {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(failed("create", path)(error)),
        _ => Ok(()),
    }
}

/// Removes an unmounted mount point and its ancestors that become empty. Files written there while nothing was mounted
/// are not deleted.
pub(super) fn remove(directories: &KubeletDirectories, path: &Path) {
    let removed = std::fs::remove_dir(path).or_else(|error| match error.kind() {
        ErrorKind::NotADirectory => std::fs::remove_file(path),
        ErrorKind::NotFound => Ok(()),
        _ => Err(error),
    });
    if let Err(error) = removed {
        tracing::warn!(path = %path.display(), %error, "failed to remove a CSI mount point");
        return;
    }
    let (pods, plugins) = (directories.pods(), directories.plugins());
    let is_inner = |parent: &&Path| {
        [&pods, &plugins].into_iter().any(|outer| parent.starts_with(outer) && *parent != outer.as_path())
    };
    for parent in path.ancestors().skip(1).take_while(is_inner) {
        if std::fs::remove_dir(parent).is_err() {
            return;
        }
    }
}

/// Unmounts the CSI volumes of an agent that no longer runs, and removes the directories that become empty. Blocking.
pub fn clear(data_dir: &Path) -> Result<(), CsiError> {
    if !data_dir.join(STATE_FILE).exists() {
        return Ok(());
    }
    let mut state = Saved::<HeldVolumes>::load(data_dir, STATE_FILE)?;
    let Some(root) = state.value().root.clone() else { return Ok(()) };
    let directories = KubeletDirectories::new(&root);
    for path in state.value().paths() {
        unmount(path)?;
        remove(&directories, path);
    }
    state.change(HeldVolumes::mark_all_incomplete)?;
    // Detach the root only if the agent mounted it during this boot; any other mount there is not the agent's.
    if state.value().shared == Some(boot_id()) {
        if let Ok(root) = root.canonicalize()
            && read_mount_table(Path::new(MOUNTINFO))?.is_mount_point(&root)
        {
            detach(&root)?;
        }
        state.change(|state| state.shared = None)?;
    }
    for directory in [directories.registry(), directories.plugins(), directories.pods(), root] {
        if let Err(error) = std::fs::remove_dir(&directory) {
            tracing::debug!(path = %directory.display(), %error, "failed to remove a CSI directory");
        }
    }
    Ok(())
}

/// Logs out of the iSCSI sessions of an agent that no longer runs, once their disks are unmounted.
pub async fn logout_iscsi_targets(data_dir: &Path) -> Result<(), CsiError> {
    if !data_dir.join(STATE_FILE).exists() {
        return Ok(());
    }
    let staged = Saved::<HeldVolumes>::load(data_dir, STATE_FILE)?.value().staged_by(ISCSI);
    let config = AgentConfig { data_dir: data_dir.to_owned(), ..AgentConfig::default() };
    builtin::logout_targets(&NodePaths::new(&config), &staged).await;
    Ok(())
}

/// Unmounts everything at a path, without propagating to mounts that the node also has elsewhere.
pub(super) fn unmount(path: &Path) -> Result<(), CsiError> {
    let path = resolve_parent(path);
    loop {
        let mounts = read_mount_table(Path::new(MOUNTINFO))?;
        if !mounts.is_mount_point(&path) {
            return Ok(());
        }
        if !mounts.below(&path).is_empty() {
            make_private(&path).map_err(failed("unshare", &path))?;
        }
        detach(&path)?;
    }
}

/// Unmounts the topmost mount at a path.
fn detach(path: &Path) -> Result<(), CsiError> {
    let detached = umount2(path, MntFlags::MNT_DETACH | MntFlags::UMOUNT_NOFOLLOW);
    detached.map_err(|error| failed("unmount", path)(error.into()))
}

pub(super) fn failed(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> CsiError {
    let path = path.to_owned();
    move |source| CsiError::Io { operation, path, source }
}

#[cfg(test)]
mod tests {
    use nix::sched::{CloneFlags, unshare};
    use xebec_test_support::machine::Need;
    use xebec_test_support::skip;

    use super::*;

    #[test]
    fn unmount_does_not_propagate_to_node_mounts() {
        if skip::unless(Need::Mounts) {
            return;
        }
        let directory = tempfile::tempdir().unwrap();
        let node = directory.path().canonicalize().unwrap();
        std::thread::spawn(move || check_unmount(&node)).join().unwrap();
    }

    /// Runs in a new mount namespace with shared propagation, as under systemd.
    fn check_unmount(node: &Path) {
        unshare(CloneFlags::CLONE_NEWNS).unwrap();
        let change = |path: &Path, flags| mount(None::<&str>, path, None::<&str>, flags, None::<&str>).unwrap();
        let tmpfs = |path: &Path| mount(Some("tmpfs"), path, Some("tmpfs"), MsFlags::empty(), None::<&str>).unwrap();
        change(Path::new("/"), MsFlags::MS_PRIVATE | MsFlags::MS_REC);
        tmpfs(node);
        change(node, MsFlags::MS_SHARED);
        let (disk, volume) = (node.join("media/disk"), node.join("volume"));
        [&disk, &volume].into_iter().for_each(|path| std::fs::create_dir_all(path).unwrap());
        tmpfs(&disk);
        std::fs::write(disk.join("film"), "x").unwrap();
        let bind = MsFlags::MS_BIND | MsFlags::MS_REC;
        mount(Some(&node.join("media")), &volume, None::<&str>, bind, None::<&str>).unwrap();
        assert!(volume.join("disk/film").exists());
        unmount(&volume).unwrap();
        assert_eq!(std::fs::read_dir(&volume).unwrap().count(), 0);
        assert!(disk.join("film").exists(), "the disk is still mounted");
    }
}
