//! Walks a volume that pods may be writing to, without following symlinks. All calls block.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use cap_std::ambient_authority;
use cap_std::fs::{Dir, Metadata, MetadataExt};
use sha2::{Digest, Sha256};

#[derive(Debug, Default)]
pub(crate) struct Survey {
    /// On the disk: holes do not count, and hard links count once.
    pub(crate) bytes: u64,
    /// The Unix time of the last change, or the maximum if something vanished during the walk.
    pub(crate) changed_at: i64,
    inodes: u64,
    sum: u128,
    linked: BTreeSet<(u64, u64)>,
}

pub(crate) struct RegularFile<'a> {
    pub(crate) parent: &'a Dir,
    pub(crate) name: &'a OsStr,
    /// Relative to the volume.
    pub(crate) path: &'a Path,
    pub(crate) metadata: &'a Metadata,
}

type Visitor<'a> = &'a mut dyn FnMut(RegularFile<'_>) -> io::Result<()>;

/// Returns a Unix time before which no later write is dated. A write to a mapped page updates the file's times only if
/// the page was clean, so this flushes the file system.
pub(crate) fn mark_time(directory: &Path) -> io::Result<i64> {
    // File times lag behind the clock by up to a tick.
    let before = jiff::Timestamp::now().as_second() - 1;
    flush(directory).map(|()| before)
}

pub(super) fn flush(directory: &Path) -> io::Result<()> {
    Ok(rustix::fs::syncfs(File::open(directory)?)?)
}

impl Survey {
    pub(crate) fn of(root: &Path) -> io::Result<Survey> {
        Survey::visiting(root, &mut |_| Ok(()))
    }

    pub(crate) fn visiting(root: &Path, visit: Visitor<'_>) -> io::Result<Survey> {
        let top = Dir::open_ambient_dir(root, ambient_authority())?;
        let mut survey = Survey::default();
        let mut pending = vec![PathBuf::new()];
        while let Some(directory) = pending.pop() {
            let Some(parent) = survey.unless_gone(top.open_dir(Path::new(".").join(&directory)))? else { continue };
            pending.extend(survey.add_files(&parent, &directory, visit)?);
            // After its entries, so that one that left in between shows as a change.
            survey.add(&directory, &parent.dir_metadata()?);
        }
        Ok(survey)
    }

    /// Covers names, types, modes, owners, sizes, modification times and the number of inodes, but no contents.
    pub(crate) fn digest(&self) -> Vec<u8> {
        [&self.sum.to_le_bytes()[..], &self.inodes.to_le_bytes()].concat()
    }

    /// Returns the subdirectories.
    fn add_files(&mut self, parent: &Dir, directory: &Path, visit: Visitor<'_>) -> io::Result<Vec<PathBuf>> {
        let mut subdirectories = Vec::new();
        for entry in self.unless_gone(parent.entries())?.into_iter().flatten() {
            let Some(entry) = self.unless_gone(entry)? else { break };
            let Some(metadata) = self.unless_gone(entry.metadata())? else { continue };
            let name = entry.file_name();
            let path = directory.join(&name);
            if metadata.is_dir() {
                subdirectories.push(path);
                continue;
            }
            self.add(&path, &metadata);
            if metadata.is_file() {
                visit(RegularFile { parent, name: &name, path: &path, metadata: &metadata })?;
            }
        }
        Ok(subdirectories)
    }

    fn add(&mut self, path: &Path, found: &Metadata) {
        self.changed_at = self.changed_at.max(found.ctime());
        if found.nlink() <= 1 || found.is_dir() || self.linked.insert((found.dev(), found.ino())) {
            self.bytes = self.bytes.saturating_add(found.blocks().saturating_mul(512));
            self.inodes += 1;
        }
        let mut hash = Sha256::new_with_prefix(path.as_os_str().as_bytes());
        hash.update([found.mode(), found.uid(), found.gid()].map(u32::to_le_bytes).as_flattened());
        if found.is_file() {
            hash.update([found.size().to_le_bytes(), found.mtime().to_le_bytes()].as_flattened());
        }
        // A sum, because each file system lists in its own order.
        let term = u128::from_le_bytes(hash.finalize().first_chunk().copied().unwrap_or_default());
        self.sum = self.sum.wrapping_add(term);
    }

    fn unless_gone<T>(&mut self, found: io::Result<T>) -> io::Result<Option<T>> {
        match found {
            Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
                self.changed_at = i64::MAX;
                Ok(None)
            }
            found => found.map(Some),
        }
    }
}
