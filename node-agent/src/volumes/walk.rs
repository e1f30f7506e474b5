//! All files of a volume, to change them.
//!
//! Other containers may be at work in there. So each file is opened by its name in the directory that holds it, no link is followed, and
//! what was opened is changed.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use cap_std::fs::{Dir, Metadata, OpenOptions, OpenOptionsExt};

use super::sub_path::by_descriptor;

/// Calls `visit` with a path that stands for each file below `root`, links among them. It says whether to go into a directory. Blocking.
pub(super) fn each_below(root: &Dir, visit: impl Fn(&Path, &Metadata) -> io::Result<bool>) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.read(true).custom_flags(libc::O_PATH | libc::O_NOFOLLOW);
    let mut directories = vec![PathBuf::from(".")];
    while let Some(path) = directories.pop() {
        let Some(directory) = if_there(root.open_dir(&path))? else { continue };
        for entry in directory.entries()? {
            let name = entry?.file_name();
            let Some(file) = if_there(directory.open_with(&name, &options))? else { continue };
            let metadata = file.metadata()?;
            if visit(&by_descriptor(&file), &metadata)? && metadata.is_dir() {
                directories.push(path.join(name));
            }
        }
    }
    Ok(())
}

fn if_there<T>(opened: io::Result<T>) -> io::Result<Option<T>> {
    match opened {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        opened => opened.map(Some),
    }
}
