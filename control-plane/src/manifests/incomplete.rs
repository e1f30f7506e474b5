//! Detects manifest files that are not completely written, so that objects missing from them are not deleted.
//!
//! A shell redirection (`helm template … > db.yaml`) empties the file first and fills it later, or never. A full disk
//! can truncate it anywhere.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// The error for a file without objects.
pub(super) const EMPTY_MESSAGE: &str =
    "the file has no objects, so nothing is applied or deleted; to delete its objects, remove the file";
/// The error for a file for which [`is_truncated`] is true.
pub(super) const TRUNCATED_MESSAGE: &str = "the file has shrunk and ends in the middle of a line, so nothing is applied or deleted; if it is \
     complete, end it with a line break";
/// The mode bit of a link in `/proc/PID/fd` that is set if the file is open for writing.
const WRITABLE: u32 = 0o200;

/// Returns the size of a complete file if it ends with a line break, otherwise 0. It is recorded to detect truncation
/// of the next version.
pub(super) fn terminated_size(text: &str, size: u64) -> u64 {
    if text.ends_with(['\n', '\r']) { size } else { 0 }
}

/// Whether a file was truncated, given the [`terminated_size`] of its previous version. JSON that parses is complete.
pub(super) fn is_truncated(text: &str, size: u64, previous: u64) -> bool {
    let is_json = text.trim_start().starts_with('{') && text.ends_with('}');
    size < previous && !text.ends_with(['\n', '\r']) && !is_json
}

/// Returns the PID of a process that has the file open for writing, among the processes that we can inspect. Blocking.
pub(super) fn writer_pid(file: &Path) -> Option<u32> {
    let file = file.canonicalize().ok()?;
    // Read the links without following them: another process may have a file open on a hung disk.
    let writes = |descriptor: fs::DirEntry| {
        fs::read_link(descriptor.path()).is_ok_and(|target| target == file)
            && descriptor.metadata().is_ok_and(|link| link.permissions().mode() & WRITABLE != 0)
    };
    let mut processes =
        fs::read_dir("/proc").ok()?.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    processes.find(|pid: &u32| fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten().any(writes))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn file_is_truncated_if_it_shrinks_and_loses_its_final_line_break() {
        let check = |before: &str, after: &str| {
            is_truncated(after, after.len() as u64, terminated_size(before, before.len() as u64))
        };
        assert!(check("replicas: 10\n", "replicas: 1"));
        assert!(check("data:\n  a: b\n", "data:\n  "));
        assert!(!check("replicas: 10\n", "replicas: 1\n"));
        assert!(!check("replicas: 10", "replicas: 1"), "its author never ends files with a line break");
        assert!(!check("replicas: 1\n", "replicas: 100"));
        assert!(!check("{\"replicas\": 10}\n", "{\"replicas\": 1}"));
    }
}
