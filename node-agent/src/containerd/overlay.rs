//! Opens the lower layers of an overlay and names them by file descriptor. The kernel limits mount options to one page,
//! which the full paths of an image with many layers may exceed.

use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use nix::mount::{MntFlags, umount2};

use super::runtime::PodUserNamespace;
use crate::linux::idmap;

/// Open layer directories, topmost first.
pub(super) struct Layers {
    open: Vec<File>,
    /// The ID-mapped mount of the layers, which must exist until the overlay is mounted.
    _mapped: Option<MappedMount>,
}

impl Layers {
    /// Opens the layers for an overlay at `mount_point`. With `users`, file owners are mapped into that user namespace.
    pub(super) fn open(layers: &[PathBuf], mount_point: &Path, users: Option<&PodUserNamespace>) -> io::Result<Layers> {
        let ancestor = common_ancestor(layers);
        let mapped = users.map(|users| MappedMount::new(&ancestor, hidden_sibling(mount_point), users)).transpose()?;
        let layer_path = |layer: &PathBuf| match &mapped {
            Some(mapped) => mapped.0.join(layer.strip_prefix(&ancestor).unwrap_or(layer)),
            None => layer.clone(),
        };
        let open = layers.iter().map(|layer| open_directory(&layer_path(layer))).collect::<io::Result<_>>()?;
        Ok(Layers { open, _mapped: mapped })
    }

    /// Adds a layer below all others.
    pub(super) fn push(&mut self, layer: &Path) -> io::Result<()> {
        self.open.push(open_directory(layer)?);
        Ok(())
    }

    /// Returns the value of the `lowerdir` option.
    pub(super) fn lowerdir(&self) -> String {
        self.open.iter().map(fd_path).collect::<Vec<_>>().join(":")
    }
}

/// Opens a directory with `O_PATH`.
pub(super) fn open_directory(directory: &Path) -> io::Result<File> {
    File::options().read(true).custom_flags(libc::O_PATH | libc::O_DIRECTORY).open(directory)
}

/// Returns a short path to an open directory.
pub(super) fn fd_path(open: &File) -> String {
    format!("/proc/self/fd/{}", open.as_raw_fd())
}

/// An ID-mapped bind mount of a node directory for a pod's user namespace.
struct MappedMount(PathBuf);

impl MappedMount {
    fn new(source: &Path, mount_point: PathBuf, users: &PodUserNamespace) -> io::Result<MappedMount> {
        // An agent that was killed may have left mounts there.
        while umount2(&mount_point, MntFlags::MNT_DETACH).is_ok() {}
        std::fs::create_dir_all(&mount_point)?;
        let mapped = MappedMount(mount_point);
        idmap::bind(source, &mapped.0, &users.namespace)?;
        Ok(mapped)
    }
}

impl Drop for MappedMount {
    fn drop(&mut self) {
        let unmounted = umount2(&self.0, MntFlags::MNT_DETACH).map_err(io::Error::from);
        if let Err(error) = unmounted.and_then(|()| std::fs::remove_dir(&self.0)) {
            tracing::debug!(path = %self.0.display(), %error, "failed to remove the ID-mapped mount of image layers");
        }
    }
}

/// Returns a sibling path that cannot collide: volume and container names never start with a dot.
fn hidden_sibling(mount_point: &Path) -> PathBuf {
    mount_point.with_file_name(format!(".{}", mount_point.file_name().unwrap_or_default().to_string_lossy()))
}

/// Returns the deepest common ancestor of the layers.
fn common_ancestor(layers: &[PathBuf]) -> PathBuf {
    let mut ancestor = layers.first().cloned().unwrap_or_default();
    while !layers.iter().all(|layer| layer.starts_with(&ancestor)) {
        ancestor.pop();
    }
    ancestor
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn common_ancestor_and_hidden_sibling_paths() {
        let common_ancestor = |layers: &[&str]| common_ancestor(&layers.iter().map(PathBuf::from).collect::<Vec<_>>());
        assert_eq!(common_ancestor(&["/a/snapshots/12/fs", "/a/snapshots/1/fs"]), Path::new("/a/snapshots"));
        assert_eq!(common_ancestor(&["/a/snapshots/1/fs"]), Path::new("/a/snapshots/1/fs"));
        assert_eq!(common_ancestor(&["/a/x", "/b/x"]), Path::new("/"));
        assert_eq!(hidden_sibling(Path::new("/pods/u/volumes/model")), Path::new("/pods/u/volumes/.model"));
    }
}
