//! The files in a pod's directory on which its namespaces are bind-mounted, so that they outlive its processes.

use std::path::Path;

use nix::sys::statfs::{NSFS_MAGIC, statfs};

pub const NET: &str = "net";
pub const UTS: &str = "uts";
pub const IPC: &str = "ipc";

/// Whether a namespace is mounted at `path`.
pub fn is_pinned(path: &Path) -> bool {
    statfs(path).is_ok_and(|stat| stat.filesystem_type() == NSFS_MAGIC)
}
