//! Looks up external executables.

use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// Returns the directories in `PATH`. Relative entries are skipped, because they would run files from the working
/// directory.
pub fn search_dirs() -> Vec<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).filter(|dir| dir.is_absolute()).collect()
}

/// Whether `path` is an executable file.
pub fn is_executable(path: &Path) -> bool {
    path.metadata().is_ok_and(|found| found.is_file() && found.permissions().mode() & 0o111 != 0)
}

/// Resolves `name` to an executable. A name with a slash is used as a path.
pub fn find(name: &Path, dirs: &[PathBuf]) -> Option<PathBuf> {
    if name.components().count() > 1 {
        return Some(name.to_owned()).filter(|path| is_executable(path));
    }
    dirs.iter().map(|dir| dir.join(name)).find(|path| is_executable(path))
}
