//! Recognizes a manifest file that is not completely written, so that what it lacks is not taken for an order to delete.
//!
//! A redirection (`helm template … > db.yaml`) empties the file first and fills it later, or never. A full disk cuts it off anywhere.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// The problem of a file without objects.
pub(super) const EMPTY: &str =
    "it has no objects, so nothing is applied or deleted; to delete its objects, remove the file";
/// The problem of a file for which [`is_cut_off`] holds.
pub(super) const CUT_OFF: &str = "it has become shorter and ends in the middle of a line, so nothing is applied or deleted; \
                                  if it is complete, end it with a line break";
/// In the mode of a link in `/proc/PID/fd`: the file is open for writing.
const WRITABLE: u32 = 0o200;

/// What is remembered of a complete file, to recognize a truncated successor: its size if it ends with a line break, else 0.
pub(super) fn terminated_size(text: &str, size: u64) -> u64 {
    if text.ends_with(['\n', '\r']) { size } else { 0 }
}

/// Whether a file was truncated, given the [`terminated_size`] of its previous version. JSON that parses is complete.
pub(super) fn is_cut_off(text: &str, size: u64, previous: u64) -> bool {
    let is_json = text.trim_start().starts_with('{') && text.ends_with('}');
    size < previous && !text.ends_with(['\n', '\r']) && !is_json
}

/// A process that has the file open for writing, as far as this one may know. Blocking.
pub(super) fn writer(file: &Path) -> Option<u32> {
    let file = file.canonicalize().ok()?;
    // Links are read and not followed: another process may have a file open on a disk that hangs.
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
    fn a_file_is_cut_off_if_it_shrinks_and_loses_its_last_line_break() {
        let check = |before: &str, after: &str| {
            is_cut_off(after, after.len() as u64, terminated_size(before, before.len() as u64))
        };
        assert!(check("replicas: 10\n", "replicas: 1"));
        assert!(check("data:\n  a: b\n", "data:\n  "));
        assert!(!check("replicas: 10\n", "replicas: 1\n"));
        assert!(!check("replicas: 10", "replicas: 1"), "its author never ends files with a line break");
        assert!(!check("replicas: 1\n", "replicas: 100"));
        assert!(!check("{\"replicas\": 10}\n", "{\"replicas\": 1}"));
    }
}
