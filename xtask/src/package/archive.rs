//! Writes gzipped tar archives: the release archive, and the two inside a Debian package.

use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;

use anyhow::{Context, Result};
use flate2::Compression;
use flate2::write::GzEncoder;
use tar::{Builder, EntryType, Header};

use super::contents::ReleaseFile;
use super::platform::Platform;

/// A file in an archive.
pub(super) struct Entry<'a> {
    /// Path within the archive.
    pub(super) path: String,
    /// Unix permission bits.
    pub(super) mode: u32,
    pub(super) content: &'a [u8],
}

/// Returns the file name of the release archive.
pub(super) fn name(version: &str, platform: Platform) -> String {
    format!("{}.tar.gz", top_dir_name(version, platform))
}

/// Builds the release archive: one directory with the binary at its top level.
pub(super) fn archive(version: &str, platform: Platform, files: &[ReleaseFile], time: u64) -> Result<Vec<u8>> {
    let top_dir = top_dir_name(version, platform);
    let entries = files.iter().filter_map(|file| {
        let path = format!("{top_dir}/{}", file.archived.as_ref()?);
        Some(Entry { path, mode: file.mode, content: &file.content })
    });
    tar(&entries.collect::<Vec<_>>(), time)
}

fn top_dir_name(version: &str, platform: Platform) -> String {
    format!("xebec-{version}-linux-{}", platform.0)
}

/// Builds a gzipped tar archive of the files and their parent directories, all owned by root.
pub(super) fn tar(entries: &[Entry<'_>], time: u64) -> Result<Vec<u8>> {
    let mut archive = Builder::new(GzEncoder::new(Vec::new(), Compression::best()));
    let mut dirs = BTreeSet::new();
    for entry in entries {
        let parents = Path::new(&entry.path).ancestors().skip(1).filter(|dir| !dir.as_os_str().is_empty());
        dirs.extend(parents.map(Path::to_owned));
    }
    for dir in dirs {
        let mut header = header(EntryType::Directory, 0o755, 0, time);
        archive.append_data(&mut header, dir.join(""), std::io::empty()).context("add a directory to the archive")?;
    }
    for Entry { path, mode, content } in entries {
        let mut header = header(EntryType::Regular, *mode, content.len() as u64, time);
        archive.append_data(&mut header, path, *content).with_context(|| format!("add {path} to the archive"))?;
    }
    archive.into_inner().and_then(GzEncoder::finish).context("finish an archive")
}

fn header(kind: EntryType, mode: u32, size: u64, time: u64) -> Header {
    let mut header = Header::new_gnu();
    header.set_entry_type(kind);
    header.set_mode(mode);
    header.set_size(size);
    header.set_mtime(time);
    header.set_uid(0);
    header.set_gid(0);
    header
}

/// Compresses like `gzip`, but without a timestamp.
pub(super) fn compress(bytes: &[u8]) -> Result<Vec<u8>> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(bytes).and_then(|()| encoder.finish()).context("compress")
}

#[cfg(test)]
mod tests {
    use flate2::read::GzDecoder;

    use super::*;

    #[test]
    fn directories_precede_their_contents() {
        let entries = [("a/b/x", 0o755), ("a/y", 0o644)];
        let entries = entries.map(|(path, mode)| Entry { path: path.to_owned(), mode, content: b"content" });
        let packed = tar(&entries, 1_900_000_000).unwrap();
        let mut archive = tar::Archive::new(GzDecoder::new(packed.as_slice()));
        let listed = archive.entries().unwrap().map(|entry| {
            let entry = entry.unwrap();
            assert_eq!(entry.header().mtime().unwrap(), 1_900_000_000);
            format!("{:o} {}", entry.header().mode().unwrap(), entry.path().unwrap().display())
        });
        assert_eq!(listed.collect::<Vec<_>>(), ["755 a/", "755 a/b/", "755 a/b/x", "644 a/y"]);
    }
}
