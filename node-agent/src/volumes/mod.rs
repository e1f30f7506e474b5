//! A pod's volumes: set up before its containers, kept up to date, and torn down after them.
//!
//! Each is at `<pod>/volumes/<name>`, except hostPath volumes, which are at their own path, and claim and CSI volumes,
//! which are symlinked. Volumes that may hold secrets are in memory that the kernel does not swap, and never reach a
//! disk. Other software on the node finds the volumes at the kubelet's usual paths.

mod atomic;
mod claimed;
pub mod csi;
mod devices;
mod disk_record;
mod env_files;
mod host_path;
mod huge_pages;
mod kubelet_paths;
mod local_volumes;
mod mounts;
pub mod nfs;
mod ownership;
pub(crate) mod quota;
mod selinux_labels;
mod sub_path;
pub(crate) mod transfer;
mod user_namespaces;

use std::io;
use std::path::{Path, PathBuf};

pub use claimed::remove_local_path_volume;
pub(crate) use claimed::{apply_fs_group, ensure_symlink, io_error, is_block_device};
use csi::CsiError;
pub use devices::devices;
pub(crate) use disk_record::DiskRecord;
pub use env_files::env_files;
use huge_pages::mount_huge_pages;
use k8s_openapi::api::core::v1::{EmptyDirVolumeSource, Volume};
pub use kubelet_paths::unexpose_all;
pub(crate) use kubelet_paths::{exposed_paths, restore_exposed};
pub(crate) use local_volumes::{LocalVolumes, has_entries};
pub(crate) use mounts::make_private;
#[cfg(test)]
pub(crate) use mounts::tests::in_mount_namespace;
pub use mounts::{bind_mounts, unmount_below};
pub use selinux_labels::label_volumes;
pub use user_namespaces::idmap_mounts;
use xebec_node_plan::container::downward_api::DownwardApiContext;
use xebec_node_plan::desired::Desired;
use xebec_node_plan::resources::huge_pages::{HugePagesError, page_size_for_medium};
use xebec_node_plan::resources::{memory_volume_size, whole_units};
use xebec_node_plan::storage::csi::directories::KubeletDirectories;
use xebec_node_plan::storage::volume_files::{FilesError, is_rendered, is_secret, mount_points, render};
use xebec_node_plan::storage::volumes::{ClaimError, location, source_field, suggested_alternative};

pub use crate::compat::deprecated_volumes_aliases::*;

/// Stored next to the volumes, whose names cannot contain a dot.
pub(crate) const SHARED_MEMORY: &str = ".shm";

/// An error setting up or using a volume.
#[derive(Debug, thiserror::Error)]
pub enum VolumeError {
    /// One of its sources is missing or invalid.
    #[error("MountVolume.SetUp failed for volume \"{volume}\" : {source}")]
    Files {
        volume: String,
        #[source]
        source: FilesError,
    },
    /// Its claim provides nothing to mount.
    #[error("MountVolume.SetUp failed for volume \"{volume}\" : {source}")]
    Claim {
        volume: String,
        #[source]
        source: ClaimError,
    },
    /// Its CSI driver failed to provide it.
    #[error("MountVolume.SetUp failed for volume \"{volume}\" : {source}")]
    Driver {
        volume: String,
        #[source]
        source: CsiError,
    },
    /// Its CSI driver failed to expand the file system.
    #[error("NodeExpandVolume failed for volume \"{volume}\" : {source}")]
    Growth {
        volume: String,
        #[source]
        source: CsiError,
    },
    /// A container requests it as a block device, but it is not one.
    #[error("volume \"{volume}\": {path} is not a block device")]
    Device { volume: String, path: PathBuf },
    /// The requested huge pages are unavailable.
    #[error("MountVolume.SetUp failed for volume \"{volume}\" : {source}")]
    Medium {
        volume: String,
        #[source]
        source: HugePagesError,
    },
    /// Its NFS server failed to provide it.
    #[error("MountVolume.SetUp failed for volume \"{volume}\" : {source}")]
    Nfs {
        volume: String,
        #[source]
        source: nfs::NfsError,
    },
    /// A file operation failed.
    #[error("cannot {operation} {path} of volume \"{volume}\": {source}")]
    Io {
        volume: String,
        /// The operation, as a verb phrase.
        operation: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The files cannot be ID-mapped into the pod's user namespace.
    #[error("hostUsers: false: cannot mount {path} with an ID mapping: {source}")]
    Users {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The host path does not have the type that the volume requires.
    #[error("hostPath type check failed: {path} is not a {wanted}")]
    HostPath {
        path: PathBuf,
        /// The required type.
        wanted: String,
    },
    /// The pod has no volume with this name.
    #[error("the pod has no volume \"{0}\"")]
    Missing(String),
    /// A volume type that this node does not support.
    #[error("MountVolume.SetUp failed for volume \"{volume}\" : {field} is not supported: {instead}")]
    Unserved {
        volume: String,
        /// The field that specifies its type.
        field: String,
        /// The suggested alternative.
        instead: &'static str,
    },
    /// The subPath contains a variable without a value, so pods would share a directory that is meant to be separate
    /// for each.
    #[error("mount of volume \"{volume}\": subPathExpr names the variable {variable}, which has no value")]
    Variable { volume: String, variable: String },
    /// A mount's path escapes its volume, or the mount names no volume.
    #[error("mount of volume \"{volume}\": path \"{path}\" is not within it")]
    Path { volume: String, path: String },
}

/// The locations of a pod's volumes outside its own directory.
#[derive(Clone, Copy, Debug)]
pub struct VolumeRoots<'a> {
    /// The directory of the local-path volumes that the node manages for claims.
    pub kept: &'a Path,
    /// The directories of CSI volumes.
    pub drivers: &'a KubeletDirectories,
    pub uid: &'a str,
}

/// Sets up all of a pod's volumes, reusing those that exist. Blocking; must run on a runtime's thread.
pub fn prepare(
    directory: &Path,
    node: &VolumeRoots<'_>,
    desired: &Desired,
    downward_api: &DownwardApiContext<'_>,
) -> Result<(), VolumeError> {
    for volume in desired.spec().volumes.iter().flatten() {
        let path = directory.join(&volume.name);
        match location(&desired.pod, volume, &desired.references) {
            None => prepare_one(&path, volume, desired, downward_api)?,
            Some(Ok(location)) => claimed::prepare(&path, volume, &location, node, desired)?,
            Some(Err(source)) => return Err(VolumeError::Claim { volume: volume.name.clone(), source }),
        }
    }
    kubelet_paths::expose(directory, node, desired);
    Ok(())
}

/// Recreates a tmpfs volume of which nothing is left on the node. Blocking; must run on a runtime's thread.
pub(crate) fn recreate(
    directory: &Path,
    node: &VolumeRoots<'_>,
    volume: &Volume,
    desired: &Desired,
    downward_api: &DownwardApiContext<'_>,
) -> Result<(), VolumeError> {
    prepare_one(&directory.join(&volume.name), volume, desired, downward_api)?;
    // Otherwise other software would keep seeing the old one.
    kubelet_paths::unexpose(directory)?;
    kubelet_paths::expose(directory, node, desired);
    Ok(())
}

/// Returns the directory for the volumes that the image of container `id` declares. It is next to the pod's volumes,
/// whose names cannot contain a dot.
pub(crate) fn image_scratch(directory: &Path, id: &str) -> PathBuf {
    directory.join(".image").join(id)
}

/// Unmounts everything in a pod's volumes directory, and its bind mounts elsewhere, so that the directory can be
/// removed. Blocking.
pub fn tear_down(directory: &Path) -> Result<(), VolumeError> {
    kubelet_paths::unexpose(directory)?;
    unmount_below(directory)
}

/// Updates the contents of ConfigMap, Secret and token volumes. A volume whose source has disappeared is left
/// unchanged. Blocking.
pub fn refresh(directory: &Path, desired: &Desired, downward_api: &DownwardApiContext<'_>) -> Result<(), VolumeError> {
    // An optional source that is merely not known yet would count as deleted, and its files would be removed.
    if desired.references.are_awaited(&desired.pod) {
        return Ok(());
    }
    let group = group(desired);
    for volume in desired.spec().volumes.iter().flatten().filter(|volume| is_rendered(volume)) {
        // Another process has unmounted it, so the secret would be written to disk.
        if is_secret(volume) && !mounts::is_mount(&directory.join(&volume.name)) {
            continue;
        }
        if let Ok(files) = render(volume, &desired.references, downward_api) {
            let mount_points = mount_points(desired.spec(), &volume.name);
            let written = atomic::write(&directory.join(&volume.name), &files, group, &mount_points);
            written.map_err(|error| error.into_volume_error(&volume.name))?;
        }
    }
    Ok(())
}

/// Returns the pod's `fsGroup`.
fn group(desired: &Desired) -> Option<u32> {
    let group = desired.spec().security_context.as_ref().and_then(|context| context.fs_group);
    group.and_then(|group| u32::try_from(group).ok())
}

fn prepare_one(
    path: &Path,
    volume: &Volume,
    desired: &Desired,
    downward_api: &DownwardApiContext<'_>,
) -> Result<(), VolumeError> {
    if let Some(source) = &volume.host_path {
        return host_path::check(source, &volume.name);
    }
    let group = group(desired);
    if let Some(source) = &volume.empty_dir {
        return empty_dir(path, &volume.name, source, desired);
    }
    if volume.image.is_some() {
        // The first container that uses it pulls the image and mounts it here.
        return VolumeDir { path, volume: &volume.name }.create();
    }
    if !is_rendered(volume) {
        let field = source_field(volume);
        let alternative = suggested_alternative(&field);
        return Err(VolumeError::Unserved { volume: volume.name.clone(), field, instead: alternative });
    }
    let files = render(volume, &desired.references, downward_api)
        .map_err(|source| VolumeError::Files { volume: volume.name.clone(), source })?;
    let directory = VolumeDir { path, volume: &volume.name };
    directory.create()?;
    if is_secret(volume) {
        mounts::mount_for_secrets(path, &volume.name, desired.spec())?;
    }
    directory.set_permissions(0o755, group)?;
    let mount_points = mount_points(desired.spec(), &volume.name);
    atomic::write(path, &files, group, &mount_points).map_err(|error| error.into_volume_error(&volume.name))
}

fn empty_dir(path: &Path, name: &str, source: &EmptyDirVolumeSource, desired: &Desired) -> Result<(), VolumeError> {
    let directory = VolumeDir { path, volume: name };
    directory.create()?;
    let (medium, limit) = (source.medium.as_deref().unwrap_or_default(), source.size_limit.as_ref());
    let pages = page_size_for_medium(medium, desired.spec());
    match pages.map_err(|source| VolumeError::Medium { volume: name.to_owned(), source })? {
        Some(page) => mount_huge_pages(path, name, page, limit.map(whole_units))?,
        None if medium == "Memory" => {
            mounts::mount_tmpfs(path, name, memory_volume_size(limit, desired.spec()), 0o777)?;
        }
        None => {}
    }
    directory.set_permissions(0o777, group(desired))
}

/// Returns the pod's `/dev/shm` directory, creating it if necessary. Blocking.
pub fn shared_memory(volumes: &Path) -> Result<PathBuf, VolumeError> {
    let path = volumes.join(SHARED_MEMORY);
    VolumeDir { path: &path, volume: SHARED_MEMORY }.create()?;
    mounts::mount_tmpfs(&path, SHARED_MEMORY, Some(64 << 20), 0o1777)?;
    Ok(path)
}

/// A volume's directory, or what is mounted there.
struct VolumeDir<'a> {
    path: &'a Path,
    volume: &'a str,
}

impl VolumeDir<'_> {
    fn create(&self) -> Result<(), VolumeError> {
        std::fs::create_dir_all(self.path).map_err(self.failed("create"))
    }

    /// Sets the mode. With a group, its members may write, and new files inherit the group.
    fn set_permissions(&self, mode: u32, group: Option<u32>) -> Result<(), VolumeError> {
        use std::os::unix::fs::PermissionsExt;
        if group.is_some() {
            std::os::unix::fs::chown(self.path, None, group).map_err(self.failed("change the group of"))?;
        }
        let mode = if group.is_some() { mode | 0o2070 } else { mode };
        let mode = std::fs::Permissions::from_mode(mode);
        std::fs::set_permissions(self.path, mode).map_err(self.failed("change the mode of"))
    }

    fn failed(&self, operation: &'static str) -> impl FnOnce(std::io::Error) -> VolumeError {
        let (volume, path) = (self.volume.to_owned(), self.path.to_owned());
        move |source| VolumeError::Io { volume, operation, path, source }
    }
}
