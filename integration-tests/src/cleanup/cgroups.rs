//! The cgroups of a run in every hierarchy (v1, v2 or both): `/<prefix>-<worker>` and everything below.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

const ROOT: &str = "/sys/fs/cgroup";

/// Removes the cgroups, leaves first. Their processes must have exited.
pub(super) fn remove_with_prefix(prefix: &str) -> Result<()> {
    with_prefix(prefix)?.iter().try_for_each(|dir| remove(dir))
}

/// Returns the existing cgroups with this prefix.
pub(super) fn with_prefix(prefix: &str) -> Result<Vec<PathBuf>> {
    let (start, mut found) = (format!("{prefix}-"), Vec::new());
    for hierarchy in hierarchies()? {
        found.extend(subdirs(&hierarchy)?.into_iter().filter(|dir| name_starts_with(dir, &start)));
    }
    Ok(found)
}

fn name_starts_with(dir: &Path, start: &str) -> bool {
    dir.file_name().is_some_and(|name| name.to_string_lossy().starts_with(start))
}

/// Returns the root (cgroup v2) and each directory in it (the v1 controllers).
fn hierarchies() -> Result<Vec<PathBuf>> {
    let root = PathBuf::from(ROOT);
    let mut cgroups = subdirs(&root)?;
    cgroups.push(root);
    Ok(cgroups)
}

fn subdirs(parent: &Path) -> Result<Vec<PathBuf>> {
    let entries = match std::fs::read_dir(parent) {
        // Another cluster has just removed its cgroup.
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries.with_context(|| format!("list {}", parent.display()))?,
    };
    let subdirs = entries.filter_map(Result::ok).filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    Ok(subdirs.map(|entry| entry.path()).collect())
}

/// A cgroup's files cannot be removed, but its directory can once it has no child cgroups.
fn remove(dir: &Path) -> Result<()> {
    subdirs(dir)?.iter().try_for_each(|child| remove(child))?;
    std::fs::remove_dir(dir).with_context(|| format!("remove cgroup {}", dir.display()))
}
