//! PersistentVolumeClaim and CSI volumes. Their data is stored elsewhere and the pod directory holds only a symlink, so
//! removing the pod directory does not remove the data.
//!
//! Volumes provisioned for claims are node-local directories under a single parent. The only entries ever removed from
//! it are those named after a deleted volume.

use std::ffi::OsStr;
use std::io::{self, ErrorKind};
use std::os::unix::fs::{FileTypeExt, symlink};
use std::path::{Path, PathBuf};

use cap_std::ambient_authority;
use cap_std::fs::Dir;
use k8s_openapi::api::core::v1::{PodSpec, Volume};
use xebec_node_plan::desired::Desired;
use xebec_node_plan::storage::access::{persistent_volume, takes_fs_group, was_used};
use xebec_node_plan::storage::volumes::{VolumeLocation, is_plain_name};

use super::{DiskRecord, LocalVolumes, VolumeError, VolumeRoots, host_path, ownership, unmount_below};
use crate::linux::removal::remove_entry;

/// Creates the symlink from the pod's volume `source` to the location of its files.
pub(super) fn prepare(
    link: &Path,
    source: &Volume,
    location: &VolumeLocation,
    node: &VolumeRoots<'_>,
    desired: &Desired,
) -> Result<(), VolumeError> {
    let volume = &source.name;
    let target = match location {
        VolumeLocation::Kept(name) => {
            let local = persistent_volume(desired, source).and_then(|volume| volume.spec.as_ref()?.local.as_ref());
            let path = local.map_or_else(|| node.kept.join(name), |local| PathBuf::from(&local.path));
            let was_used = link.is_symlink() || was_used(desired, source);
            LocalVolumes::new(node.kept).open_at(name, &path, was_used).map_err(io_error("open", &path, volume))?
        }
        // The CSI driver has published it there.
        VolumeLocation::Driver { name, is_block } => node.drivers.target(node.uid, name, *is_block),
        VolumeLocation::Device(path) => path.clone(),
        // Already mounted and linked.
        VolumeLocation::Local(path) if is_block_device(path) => {
            std::fs::read_link(link).map_err(io_error("read", link, volume))?
        }
        VolumeLocation::Local(path) => {
            std::fs::read_dir(path).map_err(io_error("open", path, volume))?;
            if let Some(name) = persistent_volume(desired, source).and_then(|found| found.metadata.name.as_deref()) {
                LocalVolumes::new(node.kept).check_moved(name, path).map_err(io_error("open", path, volume))?;
            }
            if let Some(record) = persistent_volume(desired, source).and_then(|found| DiskRecord::of(node.kept, found))
            {
                record.check_directory(path, was_used(desired, source)).map_err(io_error("open", path, volume))?;
            }
            path.clone()
        }
        VolumeLocation::Host(source) => {
            host_path::check(source, volume)?;
            PathBuf::from(&source.path)
        }
        // Already mounted and linked.
        VolumeLocation::Nfs(_) => return Ok(()),
    };
    // `fsGroup` never applies to hostPath volumes. For CSI volumes, whether it applies is decided elsewhere.
    if matches!(location, VolumeLocation::Kept(_) | VolumeLocation::Local(_))
        && takes_fs_group(desired, source, ownership::is_blank(&target))
    {
        apply_fs_group(&target, desired.spec()).map_err(io_error("change the group of", &target, volume))?;
    }
    ensure_symlink(link, &target).map_err(io_error("link", link, volume))
}

/// Applies the pod's `fsGroup`, if it has one, to the files of a volume. Blocking.
pub(crate) fn apply_fs_group(volume: &Path, spec: &PodSpec) -> io::Result<()> {
    let Some(context) = &spec.security_context else { return Ok(()) };
    let Some(group) = context.fs_group.and_then(|group| u32::try_from(group).ok()) else { return Ok(()) };
    ownership::set_group(volume, group, context.fs_group_change_policy.as_deref() == Some("OnRootMismatch"))
}

/// Blocking.
pub(crate) fn is_block_device(path: &Path) -> bool {
    path.metadata().is_ok_and(|found| found.file_type().is_block_device())
}

pub(crate) fn ensure_symlink(link: &Path, target: &Path) -> io::Result<()> {
    match std::fs::read_link(link) {
        Ok(current) if current == target => return Ok(()),
        Ok(_) => std::fs::remove_file(link)?,
        Err(_) => {}
    }
    symlink(target, link)
}

/// Removes the local-path directory of the named volume, with its contents. Blocking.
pub fn remove_local_path_volume(local_path_dir: &Path, name: &str) -> Result<(), VolumeError> {
    let path = local_path_dir.join(name);
    if !is_plain_name(name) {
        return Err(VolumeError::Path { volume: name.to_owned(), path: path.display().to_string() });
    }
    LocalVolumes::new(local_path_dir).forget(name).map_err(io_error("remove", &path, name))?;
    let parent = match Dir::open_ambient_dir(local_path_dir, ambient_authority()) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
        opened => opened.map_err(io_error("open", local_path_dir, name))?,
    };
    // A container may have mounted something inside it.
    if parent.symlink_metadata(name).is_ok_and(|found| found.is_dir()) {
        unmount_below(&path)?;
    }
    remove_entry(&parent, OsStr::new(name)).map_err(io_error("remove", &path, name))
}

pub(crate) fn io_error(operation: &'static str, path: &Path, volume: &str) -> impl FnOnce(io::Error) -> VolumeError {
    let (path, volume) = (path.to_owned(), volume.to_owned());
    move |source| VolumeError::Io { volume, operation, path, source }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::api::core::v1::Pod;
    use xebec_node_plan::desired::references::References;
    use xebec_node_plan::storage::csi::directories::KubeletDirectories;

    use super::*;

    fn desired() -> Desired {
        Desired { pod: Pod::default(), removed: false, references: References::default() }
    }

    #[test]
    fn removal_is_confined_to_the_local_path_directory() {
        let node = tempfile::tempdir().unwrap();
        let (local_path_dir, other) = (node.path().join("kept"), node.path().join("other"));
        for directory in [local_path_dir.join("pvc-1/deep"), local_path_dir.join("pvc-2"), other.clone()] {
            std::fs::create_dir_all(directory).unwrap();
        }
        std::fs::write(other.join("file"), "x").unwrap();
        symlink(&other, local_path_dir.join("pvc-1/deep/link")).unwrap();
        symlink(&other, local_path_dir.join("pvc-3")).unwrap();
        for name in ["", ".", "..", "../other", "pvc-1/..", "/"] {
            assert!(
                matches!(remove_local_path_volume(&local_path_dir, name), Err(VolumeError::Path { .. })),
                "{name:?}"
            );
        }
        for name in ["pvc-1", "pvc-1", "pvc-3"] {
            remove_local_path_volume(&local_path_dir, name).unwrap();
        }
        let remaining: Vec<_> =
            std::fs::read_dir(&local_path_dir).unwrap().flatten().map(|entry| entry.file_name()).collect();
        assert_eq!(remaining, ["pvc-2"]);
        assert!(other.join("file").exists(), "symlink targets are not removed");
        remove_local_path_volume(&node.path().join("nowhere"), "pvc-1").unwrap();
    }

    #[test]
    fn volume_outlives_the_pod_directory() {
        let node = tempfile::tempdir().unwrap();
        let (local_path_dir, pod) = (node.path().join("kept"), node.path().join("pod"));
        std::fs::create_dir(&pod).unwrap();
        let location = VolumeLocation::Kept("pvc-1".to_owned());
        let roots = VolumeRoots { kept: &local_path_dir, drivers: &KubeletDirectories::new(node.path()), uid: "u1" };
        for _ in 0..2 {
            prepare(&pod.join("data"), &Volume::default(), &location, &roots, &desired()).unwrap();
        }
        std::fs::write(pod.join("data/file"), "x").unwrap();
        crate::linux::removal::remove_tree(&pod).unwrap();
        assert_eq!(std::fs::read_to_string(local_path_dir.join("pvc-1/file")).unwrap(), "x");
    }

    #[test]
    fn local_volume_directory_must_exist() {
        let node = tempfile::tempdir().unwrap();
        let location = VolumeLocation::Local(node.path().join("missing"));
        let roots = VolumeRoots { kept: node.path(), drivers: &KubeletDirectories::new(node.path()), uid: "u1" };
        let result = prepare(&node.path().join("link"), &Volume::default(), &location, &roots, &desired());
        assert!(matches!(result, Err(VolumeError::Io { operation: "open", .. })), "{result:?}");
        assert!(!node.path().join("missing").exists());
    }
}
