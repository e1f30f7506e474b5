//! A pod's volumes: made before its containers, kept current, taken down after them.
//!
//! Each lies at `<pod>/volumes/<name>`, except hostPath volumes, which lie where they say, and those of claims and storage drivers, to
//! which a link leads. What may hold secrets lives in memory that the kernel does not swap, and never reaches a disk. Other programs of the
//! node find the volumes where a kubelet has them.

mod atomic;
mod claimed;
mod devices;
mod env_files;
mod host_path;
mod huge_pages;
mod labels;
mod mounts;
pub mod nfs;
mod own_users;
mod ownership;
mod shown;
mod sub_path;
mod walk;

use std::io;
use std::path::{Path, PathBuf};

use k8s_openapi::api::core::v1::{EmptyDirVolumeSource, Volume};
use xebec_node_plan::csi::directories::Directories;
use xebec_node_plan::field::Surroundings;
use xebec_node_plan::files::{FilesError, is_rendered, is_secret, mount_points, render};
use xebec_node_plan::huge_pages::{HugePagesError, of_medium};
use xebec_node_plan::pod::action::Desired;
use xebec_node_plan::resources::{memory_volume, whole};
use xebec_node_plan::volumes::{ClaimError, field_of, instead_of, location};

use crate::csi::CsiError;

pub(crate) use claimed::give;
pub use claimed::remove_kept;
pub use devices::devices;
pub use env_files::env_files;
use huge_pages::mount_huge_pages;
pub use labels::{label_tree, label_volumes};
pub(crate) use mounts::make_private;
#[cfg(test)]
pub(crate) use mounts::tests::apart;
pub use mounts::{bind_mounts, unmount_below};
pub use own_users::give_users;
pub use shown::hide_all;
pub(crate) use shown::{show_again, shown_places};

/// Beside the volumes, whose names have no dot.
pub(crate) const SHARED_MEMORY: &str = ".shm";

/// A volume cannot be made or used.
#[derive(Debug, thiserror::Error)]
pub enum VolumeError {
    /// Something it is made from is missing or wrong.
    #[error("MountVolume.SetUp failed for volume \"{volume}\" : {source}")]
    Files {
        /// Which volume.
        volume: String,
        /// Why not.
        #[source]
        source: FilesError,
    },
    /// Its claim gives nothing to mount.
    #[error("MountVolume.SetUp failed for volume \"{volume}\" : {source}")]
    Claim {
        /// Which volume.
        volume: String,
        /// Why not.
        #[source]
        source: ClaimError,
    },
    /// Its storage driver does not provide it.
    #[error("MountVolume.SetUp failed for volume \"{volume}\" : {source}")]
    Driver {
        /// Which volume.
        volume: String,
        /// Why not.
        #[source]
        source: CsiError,
    },
    /// It has grown, and its storage driver does not have the file system follow.
    #[error("NodeExpandVolume failed for volume \"{volume}\" : {source}")]
    Growth {
        /// Which volume.
        volume: String,
        /// Why not.
        #[source]
        source: CsiError,
    },
    /// A container is to have it as a device.
    #[error("volume \"{volume}\": {path} is not a block device")]
    Device {
        /// Which volume.
        volume: String,
        /// What is there.
        path: PathBuf,
    },
    /// There are no huge pages for it.
    #[error("MountVolume.SetUp failed for volume \"{volume}\" : {source}")]
    Medium {
        /// Which volume.
        volume: String,
        /// Why not.
        #[source]
        source: HugePagesError,
    },
    /// Its NFS server does not provide it.
    #[error("MountVolume.SetUp failed for volume \"{volume}\" : {source}")]
    Nfs {
        /// Which volume.
        volume: String,
        /// Why not.
        #[source]
        source: nfs::NfsError,
    },
    /// A file of it cannot be used.
    #[error("cannot {operation} {path} of volume \"{volume}\": {source}")]
    Io {
        /// Which volume.
        volume: String,
        /// What was attempted.
        operation: &'static str,
        /// On which file.
        path: PathBuf,
        /// Why not.
        #[source]
        source: io::Error,
    },
    /// A pod has users of its own, and files cannot be theirs.
    #[error("hostUsers: false: {path} cannot be mounted with users of the pod's own: {source}")]
    Users {
        /// Where the files are.
        path: PathBuf,
        /// Why not.
        #[source]
        source: io::Error,
    },
    /// What is on the node is not what the volume asks for.
    #[error("hostPath type check failed: {path} is not a {wanted}")]
    HostPath {
        /// What is there.
        path: PathBuf,
        /// What should be.
        wanted: String,
    },
    /// A pod has no volume of this name.
    #[error("the pod has no volume \"{0}\"")]
    Missing(String),
    /// A sort of volume that this node does not serve.
    #[error("MountVolume.SetUp failed for volume \"{volume}\" : nodes do not serve {field}: {instead}")]
    Unserved {
        /// Which volume.
        volume: String,
        /// The field by which it says what it is.
        field: String,
        /// What people can have in its place.
        instead: &'static str,
    },
    /// The name of the part that is wanted holds a variable without a value: pods would share what is each one's own.
    #[error("mount of volume \"{volume}\": subPathExpr names the variable {variable}, which has no value")]
    Variable {
        /// Which volume.
        volume: String,
        /// Which variable.
        variable: String,
    },
    /// A mount leads out of its volume, or names no volume.
    #[error("mount of volume \"{volume}\": path \"{path}\" is not within it")]
    Path {
        /// Which volume.
        volume: String,
        /// Which path.
        path: String,
    },
}

/// Where volumes of a pod lie that are not in its own directory.
#[derive(Clone, Copy, Debug)]
pub struct VolumeRoots<'a> {
    /// Directories that the node keeps for claims.
    pub kept: &'a Path,
    /// What storage drivers have put on the node.
    pub drivers: &'a Directories,
    /// The pod's uid.
    pub uid: &'a str,
}

/// Makes all volumes of a pod; those that exist are kept. Blocking, on a thread of a runtime.
pub fn prepare(
    directory: &Path,
    node: &VolumeRoots<'_>,
    desired: &Desired,
    around: &Surroundings<'_>,
) -> Result<(), VolumeError> {
    for volume in desired.spec().volumes.iter().flatten() {
        let path = directory.join(&volume.name);
        match location(&desired.pod, volume, &desired.references) {
            None => prepare_one(&path, volume, desired, around)?,
            Some(Ok(location)) => claimed::prepare(&path, &volume.name, &location, node, desired.spec())?,
            Some(Err(source)) => return Err(VolumeError::Claim { volume: volume.name.clone(), source }),
        }
    }
    shown::show(directory, node, desired);
    Ok(())
}

/// Creates a volume in memory again, of which nothing is left on the node. Blocking, on a thread of a runtime.
pub(crate) fn recreate(
    directory: &Path,
    node: &VolumeRoots<'_>,
    volume: &Volume,
    desired: &Desired,
    around: &Surroundings<'_>,
) -> Result<(), VolumeError> {
    prepare_one(&directory.join(&volume.name), volume, desired, around)?;
    // Other programs would go on seeing the old one.
    shown::hide(directory)?;
    shown::show(directory, node, desired);
    Ok(())
}

/// Where the container `id` has the volumes that its image declares: beside the pod's volumes, whose names have no dot.
pub(crate) fn image_scratch(directory: &Path, id: &str) -> PathBuf {
    directory.join(".image").join(id)
}

/// Unmounts all that is in the directory of a pod's volumes, and what shows them elsewhere, so that the directory can be removed. Blocking.
pub fn take_down(directory: &Path) -> Result<(), VolumeError> {
    shown::hide(directory)?;
    unmount_below(directory)
}

/// Renews what volumes show of ConfigMaps, Secrets and tokens. What has vanished stays as it was. Blocking.
pub fn refresh(directory: &Path, desired: &Desired, around: &Surroundings<'_>) -> Result<(), VolumeError> {
    // An optional source that is only unknown would count as deleted, and its files be removed.
    if desired.references.are_awaited(&desired.pod) {
        return Ok(());
    }
    let group = group(desired);
    for volume in desired.spec().volumes.iter().flatten().filter(|volume| is_rendered(volume)) {
        // Another program has unmounted it: the secret would be written to the disk.
        if is_secret(volume) && !mounts::is_mount(&directory.join(&volume.name)) {
            continue;
        }
        if let Ok(files) = render(volume, &desired.references, around) {
            let mount_points = mount_points(desired.spec(), &volume.name);
            let written = atomic::write(&directory.join(&volume.name), &files, group, &mount_points);
            written.map_err(|error| error.of_volume(&volume.name))?;
        }
    }
    Ok(())
}

/// The group that the pod's volumes belong to.
fn group(desired: &Desired) -> Option<u32> {
    let group = desired.spec().security_context.as_ref().and_then(|context| context.fs_group);
    group.and_then(|group| u32::try_from(group).ok())
}

fn prepare_one(path: &Path, volume: &Volume, desired: &Desired, around: &Surroundings<'_>) -> Result<(), VolumeError> {
    if let Some(source) = &volume.host_path {
        return host_path::check(source, &volume.name);
    }
    let group = group(desired);
    if let Some(source) = &volume.empty_dir {
        return empty_dir(path, &volume.name, source, desired);
    }
    if volume.image.is_some() {
        // The first container that wants it has the image fetched, and mounted here.
        return Directory { path, volume: &volume.name }.create();
    }
    if !is_rendered(volume) {
        let field = field_of(volume);
        let instead = instead_of(&field);
        return Err(VolumeError::Unserved { volume: volume.name.clone(), field, instead });
    }
    let files = render(volume, &desired.references, around)
        .map_err(|source| VolumeError::Files { volume: volume.name.clone(), source })?;
    let directory = Directory { path, volume: &volume.name };
    directory.create()?;
    if is_secret(volume) {
        mounts::mount_for_secrets(path, &volume.name, desired.spec())?;
    }
    directory.open_to(0o755, group)?;
    let mount_points = mount_points(desired.spec(), &volume.name);
    atomic::write(path, &files, group, &mount_points).map_err(|error| error.of_volume(&volume.name))
}

fn empty_dir(path: &Path, name: &str, source: &EmptyDirVolumeSource, desired: &Desired) -> Result<(), VolumeError> {
    let directory = Directory { path, volume: name };
    directory.create()?;
    let (medium, limit) = (source.medium.as_deref().unwrap_or_default(), source.size_limit.as_ref());
    let pages = of_medium(medium, desired.spec());
    match pages.map_err(|source| VolumeError::Medium { volume: name.to_owned(), source })? {
        Some(page) => mount_huge_pages(path, name, page, limit.map(whole))?,
        None if medium == "Memory" => {
            mounts::mount_tmpfs(path, name, memory_volume(limit, desired.spec()), 0o777)?;
        }
        None => {}
    }
    directory.open_to(0o777, group(desired))
}

/// The memory that the containers of a pod share as files, made if it is not there. Blocking.
pub fn shared_memory(volumes: &Path) -> Result<PathBuf, VolumeError> {
    let path = volumes.join(SHARED_MEMORY);
    Directory { path: &path, volume: SHARED_MEMORY }.create()?;
    mounts::mount_tmpfs(&path, SHARED_MEMORY, Some(64 << 20), 0o1777)?;
    Ok(path)
}

/// The directory of a volume, or what is mounted there.
struct Directory<'a> {
    path: &'a Path,
    volume: &'a str,
}

impl Directory<'_> {
    fn create(&self) -> Result<(), VolumeError> {
        std::fs::create_dir_all(self.path).map_err(self.failed("create"))
    }

    /// With a group, all of it may write, and what is made there is the group's too.
    fn open_to(&self, mode: u32, group: Option<u32>) -> Result<(), VolumeError> {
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
