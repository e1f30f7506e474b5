//! `subPath` mounts.
//!
//! Containers that share a volume can change what a path in it resolves to at any time. The subPath is therefore opened
//! through a directory handle that symlinks cannot escape, and the open descriptor is bind-mounted at a path that the
//! agent owns. The container mounts that path.

use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Component, Path, PathBuf};

use cap_std::ambient_authority;
use cap_std::fs::{Dir, File, MetadataExt, OpenOptions, OpenOptionsExt};
use nix::mount::{MsFlags, mount};

use super::{VolumeError, unmount_below};
use crate::linux::removal::remove_tree;
use crate::linux::walk::fd_path;

/// A sibling of the volumes, whose names contain no dot. Tearing down the volumes also tears down these mounts.
const DIRECTORY: &str = ".subpaths";

/// The directory that holds one container's subPath mounts.
pub(super) struct SubPaths {
    directory: PathBuf,
}

impl SubPaths {
    /// Clears the directory for the container's next instance. A running instance keeps its mounts.
    pub(super) fn reset(volumes: &Path, container: &str) -> Result<SubPaths, VolumeError> {
        let sub_paths = SubPaths::existing(volumes, container);
        unmount_below(&sub_paths.directory)?;
        match remove_tree(&sub_paths.directory) {
            Ok(()) => Ok(sub_paths),
            Err(source) => {
                let path = sub_paths.directory;
                Err(VolumeError::Io { volume: DIRECTORY.to_owned(), operation: "remove", path, source })
            }
        }
    }

    /// Like [`SubPaths::reset`], but keeps what is already mounted for that instance.
    pub(super) fn existing(volumes: &Path, container: &str) -> SubPaths {
        SubPaths { directory: volumes.join(DIRECTORY).join(container) }
    }

    /// Mounts the subPath `path` of the volume at `root` as the container's mount `number`. Returns the mount point.
    pub(super) fn mount(&self, number: usize, root: &Path, path: &str, volume: &str) -> Result<PathBuf, VolumeError> {
        let failed =
            |source| VolumeError::Io { volume: volume.to_owned(), operation: "mount", path: root.join(path), source };
        let file = open(root, path).map_err(failed)?;
        let file = file.ok_or_else(|| VolumeError::Path { volume: volume.to_owned(), path: path.to_owned() })?;
        self.bind(&file, &number.to_string()).map_err(failed)
    }

    fn bind(&self, file: &File, name: &str) -> io::Result<PathBuf> {
        let target = self.create_if_missing(name, file.metadata()?.is_dir())?;
        mount(Some(&fd_path(file)), &target, None::<&str>, MsFlags::MS_BIND | MsFlags::MS_REC, None::<&str>)?;
        Ok(target)
    }

    /// Creates a mount point for a directory or a file.
    pub(super) fn create_if_missing(&self, name: &str, is_directory: bool) -> io::Result<PathBuf> {
        let target = self.directory.join(name);
        std::fs::create_dir_all(&self.directory)?;
        if is_directory {
            std::fs::create_dir(&target)?;
        } else {
            std::fs::File::create_new(&target)?;
        }
        Ok(target)
    }
}

/// Opens a subPath. If it does not exist, creates it as a directory with the group and mode of the volume's root.
/// Returns `None` if it is not inside the volume.
fn open(root: &Path, path: &str) -> io::Result<Option<File>> {
    if !Path::new(path).components().all(|component| matches!(component, Component::Normal(_) | Component::CurDir)) {
        return Ok(None);
    }
    let root = root.canonicalize()?;
    let volume = Dir::open_ambient_dir(&root, ambient_authority())?;
    let mut inner = PathBuf::from(".");
    for component in Path::new(path).components() {
        inner.push(component);
        match create_if_missing(&volume, &inner) {
            // The path does not exist and cannot be created.
            Err(error) if error.kind() == io::ErrorKind::ReadOnlyFilesystem => return Ok(None),
            created => created?,
        }
        // Symlinks are resolved by path, so that an absolute one may point elsewhere in the volume. If one changes
        // after this check, the open is still confined to the volume.
        match root.join(&inner).canonicalize()?.strip_prefix(&root) {
            Ok(resolved) => inner = Path::new(".").join(resolved),
            Err(_) => return Ok(None),
        }
    }
    volume.open_with(&inner, OpenOptions::new().read(true).custom_flags(libc::O_PATH)).map(Some)
}

/// Creates a directory, unless the path exists.
fn create_if_missing(volume: &Dir, path: &Path) -> io::Result<()> {
    match volume.symlink_metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {}
        other => return other.map(|_| ()),
    }
    volume.create_dir(path)?;
    let root_metadata = volume.dir_metadata()?;
    let created = volume.open_dir(path)?;
    let created = fd_path(&created);
    match std::os::unix::fs::chown(&created, None, Some(root_metadata.gid())) {
        // Most NFS servers squash root and manage groups themselves.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {}
        changed => changed?,
    }
    std::fs::set_permissions(&created, std::fs::Permissions::from_mode(root_metadata.mode() & 0o2777))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

    fn resolved(file: &File) -> PathBuf {
        std::fs::read_link(fd_path(file)).unwrap()
    }

    #[test]
    fn sub_paths_cannot_escape_the_volume() {
        let volume = tempfile::tempdir().unwrap();
        let root = volume.path().canonicalize().unwrap();
        symlink("/etc", root.join("out")).unwrap();
        symlink("..", root.join("up")).unwrap();
        symlink(root.join("a"), root.join("inner")).unwrap();
        let check = |path: &str, expect: Option<&str>| {
            let found = open(&root, path).unwrap().map(|part| resolved(&part));
            assert_eq!(found, expect.map(|path| root.join(path)), "{path}");
        };
        check("a/b", Some("a/b"));
        check("inner/b", Some("a/b"));
        check("./a", Some("a"));
        for path in ["../x", "/etc", "out", "out/passwd", "up", "up/x"] {
            check(path, None);
        }
        assert_eq!(std::fs::read_dir(&root).unwrap().count(), 4, "nothing else was created");
    }

    #[test]
    fn created_directories_inherit_the_volume_mode() {
        let volume = tempfile::tempdir().unwrap();
        std::fs::set_permissions(volume.path(), std::fs::Permissions::from_mode(0o2777)).unwrap();
        open(volume.path(), "a/b").unwrap().unwrap();
        for path in ["a", "a/b"] {
            assert_eq!(std::fs::metadata(volume.path().join(path)).unwrap().permissions().mode() & 0o7777, 0o2777);
        }
    }

    /// A container that shares the volume swaps a directory for a symlink while another container starts.
    #[test]
    fn symlink_race_cannot_reach_node_files() {
        let node = tempfile::tempdir().unwrap();
        let (volume, secret) = (node.path().join("volume"), node.path().join("secret"));
        for directory in [volume.join("x"), secret.clone()] {
            std::fs::create_dir_all(&directory).unwrap();
            std::fs::write(directory.join("f"), directory.file_name().unwrap().as_encoded_bytes()).unwrap();
        }
        symlink(&secret, volume.join("link")).unwrap();
        let stop = AtomicBool::new(false);
        std::thread::scope(|scope| {
            scope.spawn(|| swap_until(&stop, &volume));
            (0..5000).for_each(|_| assert!(read(&volume, "x/f").is_none_or(|text| text == "x")));
            stop.store(true, Ordering::Relaxed);
        });
    }

    fn swap_until(stop: &AtomicBool, volume: &Path) {
        let cwd_fd = nix::fcntl::AT_FDCWD;
        while !stop.load(Ordering::Relaxed) {
            let flags = nix::fcntl::RenameFlags::RENAME_EXCHANGE;
            nix::fcntl::renameat2(cwd_fd, &volume.join("x"), cwd_fd, &volume.join("link"), flags).unwrap();
        }
    }

    /// Returns the contents of a file in the volume, if it could be opened.
    fn read(volume: &Path, name: &str) -> Option<String> {
        let part = open(volume, name).ok()??;
        Some(std::fs::read_to_string(fd_path(&part)).unwrap())
    }
}
