//! Walks all files of a directory tree in order to modify them.
//!
//! Other containers may be changing the tree concurrently. Each file is therefore opened relative to its directory,
//! symlinks are not followed, and changes are made through the open descriptor.

use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

use cap_std::fs::{Dir, Metadata, OpenOptions, OpenOptionsExt};

/// Calls `visit` with a descriptor path for each file below `root`, including symlinks. `visit` returns whether to
/// descend into a directory. Blocking.
pub(crate) fn walk_tree(root: &Dir, visit: impl Fn(&Path, &Metadata) -> io::Result<bool>) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.read(true).custom_flags(libc::O_PATH | libc::O_NOFOLLOW);
    let mut directories = vec![PathBuf::from(".")];
    while let Some(path) = directories.pop() {
        let Some(directory) = ignore_not_found(root.open_dir(&path))? else { continue };
        for entry in directory.entries()? {
            let name = entry?.file_name();
            let Some(file) = ignore_not_found(directory.open_with(&name, &options))? else { continue };
            let metadata = file.metadata()?;
            if visit(&fd_path(&file), &metadata)? && metadata.is_dir() {
                directories.push(path.join(name));
            }
        }
    }
    Ok(())
}

fn ignore_not_found<T>(opened: io::Result<T>) -> io::Result<Option<T>> {
    match opened {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        opened => opened.map(Some),
    }
}

/// Returns a path to an open file that stays valid whatever happens to the path it was opened by.
pub(crate) fn fd_path(file: &impl AsRawFd) -> PathBuf {
    PathBuf::from(format!("/proc/self/fd/{}", file.as_raw_fd()))
}
