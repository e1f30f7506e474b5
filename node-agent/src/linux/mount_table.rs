//! Parses the kernel's mount table.

use std::ffi::OsString;
use std::io;
use std::os::unix::ffi::OsStringExt;
use std::path::{Path, PathBuf};

/// The mount table of this thread's mount namespace.
pub(crate) const MOUNTINFO: &str = "/proc/thread-self/mountinfo";

struct Mount {
    point: PathBuf,
    /// Whether the mount has shared propagation: mounts below it propagate to and from other mount namespaces.
    is_shared: bool,
    /// The mount source, such as `/dev/sda1`.
    source: PathBuf,
}

/// All mounts, in the order of the kernel's table.
pub(crate) struct MountTable(Vec<Mount>);

impl MountTable {
    /// Reads the current table from a file such as [`MOUNTINFO`].
    pub(crate) fn read(file: &Path) -> io::Result<MountTable> {
        std::fs::read(file).map(|table| MountTable::parse(&table))
    }

    fn parse(table: &[u8]) -> MountTable {
        MountTable(table.split(|byte| *byte == b'\n').filter_map(mount).collect())
    }

    /// Returns the mount points below a directory.
    pub(crate) fn below(&self, directory: &Path) -> Vec<PathBuf> {
        let mount_points = self.0.iter().map(|mount| &mount.point);
        mount_points.filter(|point| point.starts_with(directory) && *point != directory).cloned().collect()
    }

    /// Whether something is mounted at exactly this path.
    pub(crate) fn is_mount_point(&self, path: &Path) -> bool {
        self.0.iter().any(|mount| mount.point == path)
    }

    /// Whether mounts that containers create at or below this host path propagate to the host.
    pub(crate) fn is_shared(&self, path: &Path) -> bool {
        self.containing_mount(path).is_some_and(|mount| mount.is_shared)
    }

    /// Returns the source, such as a device, of the mount that contains a path.
    pub(crate) fn source(&self, path: &Path) -> Option<&Path> {
        self.containing_mount(path).map(|mount| mount.source.as_path())
    }

    fn containing_mount(&self, path: &Path) -> Option<&Mount> {
        let containing = self.0.iter().filter(|mount| path.starts_with(&mount.point));
        // Of several mounts at one point, the last is on top.
        containing.max_by_key(|mount| mount.point.components().count())
    }
}

/// Parses a mountinfo line. The fifth field is the mount point. Optional fields such as `shared:1` run from the seventh
/// up to a dash, which is followed by the file system type and the source.
fn mount(line: &[u8]) -> Option<Mount> {
    let fields: Vec<&[u8]> = line.split(|byte| *byte == b' ').collect();
    let optional_fields = fields.iter().skip(6).take_while(|field| **field != b"-");
    let is_shared = optional_fields.into_iter().any(|field| field.starts_with(b"shared:"));
    let source = fields.iter().skip(6).skip_while(|field| **field != b"-").nth(2);
    let source = source.copied().map(unescaped).unwrap_or_default();
    Some(Mount { point: unescaped(fields.get(4)?), is_shared, source })
}

/// Decodes the octal escapes that the kernel uses for spaces and backslashes, such as `\040`.
fn unescaped(text: &[u8]) -> PathBuf {
    let (mut bytes, mut rest) = (Vec::with_capacity(text.len()), text);
    while let Some((first, after)) = rest.split_first() {
        let number = after.get(..3).and_then(|digits| std::str::from_utf8(digits).ok());
        match number.and_then(|digits| u8::from_str_radix(digits, 8).ok()).filter(|_| *first == b'\\') {
            Some(byte) => {
                bytes.push(byte);
                rest = &after[3..];
            }
            None => {
                bytes.push(*first);
                rest = after;
            }
        }
    }
    PathBuf::from(OsString::from_vec(bytes))
}

#[cfg(test)]
mod tests {
    use super::*;

    const TABLE: &[u8] = b"22 1 8:1 / / rw shared:1 - ext4 /dev/sda rw\n\
        90 22 0:50 / /data/pods/u/volumes/v rw shared:1 - tmpfs tmpfs rw\n\
        91 90 0:51 / /data/pods/u/volumes/v/a\\040b rw - nfs far:/x rw\n\
        92 22 0:52 / /data/pods/u/volumes2 rw - tmpfs tmpfs rw\n\
        93 22 0:53 / /data/pods/u/volumes rw - tmpfs tmpfs rw\n";

    #[test]
    fn mounts_below_a_directory_are_found_in_the_kernels_table() {
        let table = MountTable::parse(TABLE);
        let found = table.below(Path::new("/data/pods/u/volumes"));
        assert_eq!(found, ["/data/pods/u/volumes/v", "/data/pods/u/volumes/v/a b"].map(PathBuf::from));
        assert!(table.is_mount_point(&found[1]) && !table.is_mount_point(Path::new("/data")));
    }

    #[test]
    fn path_is_shared_if_its_innermost_mount_is() {
        let table = MountTable::parse(TABLE);
        let is_shared = |path: &str| table.is_shared(Path::new(path));
        assert_eq!(
            [is_shared("/var"), is_shared("/data/pods/u/volumes/v/x"), is_shared("/data/pods/u/volumes2")],
            [true, true, false]
        );
    }

    #[test]
    fn source_is_that_of_the_innermost_mount() {
        let table = MountTable::parse(TABLE);
        let source = |path: &str| table.source(Path::new(path)).and_then(Path::to_str);
        assert_eq!([source("/data"), source("/data/pods/u/volumes/v/a b/c")], [Some("/dev/sda"), Some("far:/x")]);
    }
}
