//! ID-mapped mounts for pods with a user namespace, so that files appear owned by the users in that namespace.

use std::io;
use std::path::{Path, PathBuf};

use super::VolumeError;
use super::sub_path::SubPaths;
use crate::containerd::{Mount, PodUserNamespace};
use crate::linux::idmap;

/// Replaces a container's mounts with mounts that are ID-mapped to the pod's user namespace. Nothing changes on disk.
/// Blocking.
pub fn idmap_mounts(
    volumes: &Path,
    container: &str,
    mounts: Vec<Mount>,
    users: &PodUserNamespace,
) -> Result<Vec<Mount>, VolumeError> {
    let sub_paths = SubPaths::existing(volumes, container);
    let map_mount = |(number, mount): (usize, Mount)| {
        // Image volumes were ID-mapped when they were mounted: an overlay cannot be mapped afterwards.
        if mount.no_exec {
            return Ok(mount);
        }
        let mapped = bind_idmapped(&sub_paths, number, &mount.source, users);
        let source = mapped.map_err(|source| VolumeError::Users { path: mount.source.clone(), source })?;
        Ok(Mount { source, ..mount })
    };
    mounts.into_iter().enumerate().map(map_mount).collect()
}

fn bind_idmapped(sub_paths: &SubPaths, number: usize, source: &Path, users: &PodUserNamespace) -> io::Result<PathBuf> {
    let target = sub_paths.create_if_missing(&format!("users-{number}"), source.metadata()?.is_dir())?;
    idmap::bind(source, &target, &users.namespace)?;
    Ok(target)
}
