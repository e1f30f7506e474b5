//! Directories that an image declares with `VOLUME`.
//!
//! As in containerd's CRI plugin, each is a plain directory on the node that starts as a copy of the image's content
//! and is removed with its container. It is writable under `readOnlyRootFilesystem`, and can back an overlay, which
//! Docker-in-Docker needs.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, Metadata};
use std::io;
use std::os::unix::fs::{MetadataExt, lchown, symlink};
use std::path::{Path, PathBuf};

use nix::fcntl::AT_FDCWD;
use nix::sys::stat::{Mode, SFlag, UtimensatFlags, mknod, utimensat};
use nix::sys::time::TimeSpec;
use xebec_node_plan::sandbox::user_range::UserRange;

use super::image_files::{Entry, ImageFiles};
use super::runtime::{ContainerSpec, Mount, RuntimeError};
use crate::linux::removal::remove_tree;
use crate::linux::selinux::label_tree;

/// Kernel file systems, which a volume must not replace. systemd images declare `/sys/fs/cgroup`.
const KERNEL_MOUNTS: [&str; 3] = ["/dev", "/proc", "/sys"];
/// A file next to the volumes that records how many bytes were copied from the image.
const COPIED_BYTES_FILE: &str = "copied";

/// Creates the volumes of a container whose image consists of `layers`, topmost first. Blocking.
pub(super) fn create(spec: &ContainerSpec, layers: &[PathBuf]) -> Result<Vec<Mount>, RuntimeError> {
    let image = ImageFiles(layers);
    let destinations = destinations(spec, image);
    let Some(scratch) = spec.scratch.as_ref().filter(|_| !destinations.is_empty()) else { return Ok(Vec::new()) };
    let failed = |source| RuntimeError::Io { operation: "copy the image's volumes to", path: scratch.clone(), source };
    // An interrupted attempt may have left a partial copy.
    remove_tree(scratch).map_err(failed)?;
    let users = spec.namespaces.users.as_ref().map(|users| users.range);
    let mut copier = Copier { image, users, linked: BTreeMap::new(), bytes: 0 };
    let mut mounts = Vec::new();
    for (number, destination) in destinations.iter().enumerate() {
        let source = scratch.join(number.to_string());
        copier.copy_tree(destination, &source).map_err(failed)?;
        if let Some(labels) = &spec.security.selinux {
            label_tree(&source, &labels.file).map_err(failed)?;
        }
        let destination = destination.display().to_string();
        mounts.push(Mount { source, destination, propagation: "rprivate", ..Mount::default() });
    }
    fs::write(scratch.join(COPIED_BYTES_FILE), copier.bytes.to_string()).map_err(failed)?;
    Ok(mounts)
}

/// Returns how many bytes in a container's volumes were copied from its image. They do not count as written by the
/// container.
pub(crate) fn copied_bytes(scratch: &Path) -> u64 {
    fs::read_to_string(scratch.join(COPIED_BYTES_FILE)).ok().and_then(|text| text.parse().ok()).unwrap_or(0)
}

/// Returns the volume paths, outermost first. Paths inside a pod volume are skipped, because persistent data would
/// otherwise go to a temporary directory.
fn destinations(spec: &ContainerSpec, image: ImageFiles<'_>) -> BTreeSet<PathBuf> {
    let pod_mounts = spec.mounts.iter().filter_map(|mount| image.resolve(Path::new(&mount.destination)));
    let taken: Vec<PathBuf> = pod_mounts.chain(KERNEL_MOUNTS.map(PathBuf::from)).collect();
    let is_free = |path: &Path| path.parent().is_some() && !taken.iter().any(|other| path.starts_with(other));
    let is_directory = |path: &Path| image.entry(path).is_none_or(|entry| entry.metadata.is_dir());
    let declared = spec.image.config.volumes.iter().filter_map(|path| image.resolve(Path::new(path)));
    declared.filter(|path| is_free(path) && is_directory(path)).collect()
}

struct Copier<'a> {
    image: ImageFiles<'a>,
    /// The ID range of the pod's user namespace, into which file owners are shifted.
    users: Option<UserRange>,
    /// The first copy of each hard-linked file, by device and inode.
    linked: BTreeMap<(u64, u64), PathBuf>,
    bytes: u64,
}

impl Copier<'_> {
    fn copy_tree(&mut self, from: &Path, to: &Path) -> io::Result<()> {
        fs::create_dir_all(to)?;
        let Some(top) = self.image.entry(from) else {
            fs::set_permissions(to, std::os::unix::fs::PermissionsExt::from_mode(0o755))?;
            return self.set_owner(to, 0, 0);
        };
        self.linked.clear();
        let mut pending = vec![(from.to_owned(), to.to_owned(), top)];
        while let Some((from, to, directory)) = pending.pop() {
            let (directories, files): (Vec<_>, Vec<_>) =
                self.image.list(&from)?.into_iter().partition(|(_, entry)| entry.metadata.is_dir());
            for (name, entry) in files {
                self.copy_file(&entry, &to.join(name))?;
            }
            for (name, entry) in directories {
                let target = to.join(&name);
                fs::create_dir(&target)?;
                self.count(&target)?;
                pending.push((from.join(name), target, entry));
            }
            self.copy_attributes(&directory, &to)?;
        }
        Ok(())
    }

    fn copy_file(&mut self, entry: &Entry, to: &Path) -> io::Result<()> {
        let metadata = &entry.metadata;
        let inode = (metadata.dev(), metadata.ino());
        if let Some(first) = self.linked.get(&inode) {
            return fs::hard_link(first, to);
        }
        if metadata.nlink() > 1 {
            self.linked.insert(inode, to.to_owned());
        }
        if metadata.is_file() {
            fs::copy(&entry.path, to)?;
        } else if metadata.is_symlink() {
            symlink(fs::read_link(&entry.path)?, to)?;
        } else {
            mknod(to, SFlag::from_bits_truncate(metadata.mode() & libc::S_IFMT), Mode::empty(), metadata.rdev())?;
        }
        self.count(to)?;
        self.copy_attributes(entry, to)
    }

    fn count(&mut self, path: &Path) -> io::Result<()> {
        self.bytes = self.bytes.saturating_add(path.symlink_metadata()?.blocks().saturating_mul(512));
        Ok(())
    }

    /// Sets the owner first, because chown clears setuid bits and file capabilities.
    fn copy_attributes(&self, entry: &Entry, to: &Path) -> io::Result<()> {
        self.set_owner(to, entry.metadata.uid(), entry.metadata.gid())?;
        if !entry.metadata.is_symlink() {
            fs::set_permissions(to, entry.metadata.permissions())?;
            copy_xattrs(&entry.path, to);
        }
        copy_times(&entry.metadata, to)
    }

    fn set_owner(&self, path: &Path, uid: u32, gid: u32) -> io::Result<()> {
        // An ID outside the pod's range appears there as the overflow ID, whether or not it is shifted.
        let on_node = |id| self.users.and_then(|users| users.to_host_id(id)).unwrap_or(id);
        lchown(path, Some(on_node(uid)), Some(on_node(gid)))
    }
}

/// Skips overlayfs and SELinux attributes, which describe the layer rather than the file. Errors are ignored because
/// not every file system supports the others.
fn copy_xattrs(from: &Path, to: &Path) {
    let names = xattr::list(from).into_iter().flatten();
    for name in names.filter(|name| !name.as_encoded_bytes().starts_with(b"trusted.") && name != "security.selinux") {
        let copied = xattr::get(from, &name).and_then(|value| xattr::set(to, &name, &value.unwrap_or_default()));
        if let Err(error) = copied {
            tracing::debug!(path = %to.display(), ?name, %error, "cannot copy an extended attribute");
        }
    }
}

fn copy_times(from: &Metadata, to: &Path) -> io::Result<()> {
    let modified = TimeSpec::new(from.mtime(), from.mtime_nsec());
    Ok(utimensat(AT_FDCWD, to, &modified, &modified, UtimensatFlags::NoFollowSymlink)?)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    fn spec(volumes: &[&str], scratch: &Path) -> ContainerSpec {
        let mut spec = ContainerSpec { scratch: Some(scratch.to_owned()), ..ContainerSpec::default() };
        spec.image.config.volumes = volumes.iter().map(|path| (*path).to_owned()).collect();
        spec
    }

    #[test]
    fn a_volume_starts_as_a_copy_of_the_merged_layers() {
        let node = tempfile::tempdir().unwrap();
        let layers = ["top", "bottom"].map(|name| node.path().join(name));
        for (layer, text) in layers.iter().zip(["new", "old"]) {
            fs::create_dir_all(layer.join("data/sub")).unwrap();
            fs::write(layer.join("data/sub/file"), text).unwrap();
        }
        fs::write(layers[1].join("data/one"), "x").unwrap();
        fs::hard_link(layers[1].join("data/one"), layers[1].join("data/two")).unwrap();
        symlink("/etc", layers[1].join("data/link")).unwrap();
        fs::set_permissions(layers[0].join("data"), fs::Permissions::from_mode(0o1770)).unwrap();
        let scratch = node.path().join("scratch");
        create(&spec(&["/data"], &scratch), &layers).unwrap();
        let copy = create(&spec(&["/data"], &scratch), &layers).unwrap().remove(0).source;
        assert_eq!(fs::read_to_string(copy.join("sub/file")).unwrap(), "new");
        assert_eq!(copy.join("two").metadata().unwrap().nlink(), 2);
        assert_eq!(fs::read_link(copy.join("link")).unwrap(), Path::new("/etc"));
        assert_eq!(copy.metadata().unwrap().mode() & 0o7777, 0o1770);
        assert!(copied_bytes(&scratch) > 0);
    }

    #[test]
    fn image_volumes_never_hide_pod_volumes_or_kernel_mounts() {
        let declared = ["/", "relative", "/a,b/", "/sys/fs/cgroup", "/db", "/db/data", "/dbx", "/x/../y"];
        let mut spec = spec(&declared, Path::new("/unused"));
        spec.mounts.push(Mount { destination: "/db/".to_owned(), ..Mount::default() });
        let expect = ["/a,b", "/dbx", "/relative", "/y"].map(PathBuf::from);
        assert_eq!(destinations(&spec, ImageFiles(&[])), BTreeSet::from(expect));
    }
}
