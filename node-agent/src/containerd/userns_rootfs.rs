//! Root file systems for pods with their own user namespace.
//!
//! Image layers are owned by host users, so they get an ID-mapped mount for the pod. The container's new writable layer
//! is chowned to the pod's root user.
//!
//! The OCI runtime enters the root file system as the pod's root user, which cannot access the agent's directories. The
//! root is therefore mounted in a separate directory until the container is created and holds its own reference. The
//! directory remains, because runtimes start exec commands there.

use std::fs::DirBuilder;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, chown};
use std::path::{Path, PathBuf};

use containerd_client::types::Mount;
use nix::mount::{MntFlags, MsFlags, mount, umount2};

use super::options::layers;
use super::overlay::{Layers, fd_path, open_directory};
use super::runtime::{PodUserNamespace, RuntimeError};

/// Parent of the mount points, which are named by container ID. All users can traverse it, but cannot list it.
pub(crate) const ROOTFS_DIR: &str = "/run/xebec-roots";

/// A root file system that stays mounted until this is dropped.
pub(super) struct UsernsRootfs(PathBuf);

impl UsernsRootfs {
    /// Mounts a snapshot for the container `id`.
    pub(super) fn mount(id: &str, snapshot: &[Mount], users: &PodUserNamespace) -> Result<UsernsRootfs, RuntimeError> {
        let root = UsernsRootfs(mount_point(id));
        let mounted = DirBuilder::new().recursive(true).mode(0o711).create(ROOTFS_DIR);
        let mounted =
            mounted.and_then(|()| remove_mount_point(id)).and_then(|()| DirBuilder::new().mode(0o711).create(&root.0));
        let mounted = mounted.and_then(|()| mount_snapshot(snapshot, &root.0, users));
        let path = root.0.clone();
        mounted.map_err(|source| RuntimeError::Io { operation: "mount a root file system at", path, source })?;
        Ok(root)
    }

    /// Returns the mount point.
    pub(super) fn path(&self) -> &Path {
        &self.0
    }
}

impl Drop for UsernsRootfs {
    fn drop(&mut self) {
        if let Err(error) = umount2(&self.0, MntFlags::MNT_DETACH) {
            tracing::debug!(path = %self.0.display(), %error, "failed to unmount a root file system");
        }
    }
}

fn mount_point(id: &str) -> PathBuf {
    Path::new(ROOTFS_DIR).join(id)
}

/// Removes the mount point of a deleted container.
pub(super) fn remove_mount_point(id: &str) -> io::Result<()> {
    let mount_point = mount_point(id);
    while umount2(&mount_point, MntFlags::MNT_DETACH).is_ok() {}
    match std::fs::remove_dir(mount_point) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Mounts a snapshot: an overlay of its writable layer on the image's layers, or only the writable layer if there is no
/// image.
fn mount_snapshot(snapshot: &[Mount], mount_point: &Path, users: &PodUserNamespace) -> io::Result<()> {
    let layers = layers(snapshot);
    let Some((upper, lower)) = layers.split_first() else { return Err(io::Error::other("the snapshot has no layers")) };
    chown_to_pod(upper, users)?;
    if lower.is_empty() {
        return Ok(mount(Some(upper), mount_point, None::<&str>, MsFlags::MS_BIND, None::<&str>)?);
    }
    let options = snapshot.iter().flat_map(|mount| &mount.options);
    let work = options.clone().find_map(|option| option.strip_prefix("workdir=")).unwrap_or_default();
    let (lower, upper) = (Layers::open(lower, mount_point, Some(users))?, open_directory(upper)?);
    let work = open_directory(Path::new(work))?;
    let dir_options = [("lowerdir=", lower.lowerdir()), ("upperdir=", fd_path(&upper)), ("workdir=", fd_path(&work))];
    let others = options.filter(|option| !dir_options.iter().any(|(value, _)| option.starts_with(value))).cloned();
    let dir_options = dir_options.iter().map(|(option, value)| format!("{option}{value}"));
    // The layer is deleted with its container, so there is no need to sync it to disk on exit.
    let options: Vec<String> = others.chain(dir_options).chain(["volatile".to_owned()]).collect();
    Ok(mount(Some("overlay"), mount_point, Some("overlay"), MsFlags::empty(), Some(options.join(",").as_str()))?)
}

/// Maps the owner of a new layer, which is that of the image's root directory, into the pod's ID range.
fn chown_to_pod(layer: &Path, users: &PodUserNamespace) -> io::Result<()> {
    let current = layer.metadata()?;
    let on_node = |id| {
        users
            .range
            .to_host_id(id)
            .ok_or_else(|| io::Error::other("its files are owned by IDs outside the range of a pod's user namespace"))
    };
    chown(layer, Some(on_node(current.uid())?), Some(on_node(current.gid())?))
}
