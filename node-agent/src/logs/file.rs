//! A rotating log file: `0.log` is the current file, `0.log.1` the previous one, and so on.

use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use xebec_node_host::files;

/// Log rotation settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rotation {
    /// The size in bytes at which a file is rotated.
    pub largest: u64,
    /// Number of files per log, including the current one: from 2 to [`Rotation::MAX_FILES`].
    pub files: u32,
}

impl Rotation {
    /// Upper limit on the number of files per log.
    pub const MAX_FILES: u32 = 20;
}

impl Default for Rotation {
    fn default() -> Rotation {
        Rotation { largest: 10 << 20, files: 5 }
    }
}

/// The current file of a log.
#[derive(Debug)]
pub struct LogFile {
    path: PathBuf,
    file: File,
    inode: u64,
    rotation: Rotation,
}

impl LogFile {
    /// Opens a log for appending.
    pub fn open(path: &Path, rotation: Rotation) -> io::Result<LogFile> {
        if let Some(directory) = path.parent() {
            std::fs::create_dir_all(directory)?;
        }
        let file = append(path)?;
        let inode = file.metadata()?.ino();
        Ok(LogFile { path: path.to_owned(), file, inode, rotation })
    }

    /// Appends complete records. Another process may have deleted, rotated or truncated the file.
    pub fn write(&mut self, records: &[u8]) -> io::Result<()> {
        let size = match std::fs::symlink_metadata(&self.path) {
            Ok(current) if current.ino() == self.inode => current.len(),
            _ => self.reopen().and_then(|()| self.file.metadata())?.len(),
        };
        if size > 0 && size + records.len() as u64 > self.rotation.largest {
            self.rotate()?;
        }
        self.file.write_all(records)
    }

    fn reopen(&mut self) -> io::Result<()> {
        *self = LogFile::open(&self.path, self.rotation)?;
        Ok(())
    }

    fn rotate(&mut self) -> io::Result<()> {
        let retained = self.rotation.files.saturating_sub(1);
        for number in (1..retained).rev() {
            rename(&rotated_path(&self.path, number), &rotated_path(&self.path, number + 1))?;
        }
        // An earlier configuration may have retained more files.
        (retained + 1..Rotation::MAX_FILES).for_each(|number| remove(&rotated_path(&self.path, number)));
        rename(&self.path, &rotated_path(&self.path, 1))?;
        self.reopen()
    }
}

/// Returns the files of a log, oldest first.
pub(super) fn log_files(path: &Path) -> Vec<PathBuf> {
    let rotated = (1..Rotation::MAX_FILES).rev().map(|number| rotated_path(path, number));
    rotated.chain([path.to_owned()]).filter(|path| path.exists()).collect()
}

/// Removes all files of a log.
pub(super) fn remove_all(path: &Path) {
    log_files(path).iter().for_each(|part| remove(part));
}

fn remove(part: &Path) {
    if let Err(error) = files::remove(part) {
        tracing::debug!(path = %part.display(), %error, "failed to remove old log file");
    }
}

fn rotated_path(path: &Path, number: u32) -> PathBuf {
    PathBuf::from(format!("{}.{number}", path.display()))
}

fn append(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).append(true).mode(0o640).custom_flags(libc::O_NOFOLLOW).open(path)
}

/// Opens a log file for reading. A symlink is rejected, because it could expose a file that does not belong to the pod.
pub(super) fn open(path: &Path) -> io::Result<File> {
    OpenOptions::new().read(true).custom_flags(libc::O_NOFOLLOW | libc::O_NONBLOCK).open(path)
}

fn rename(from: &Path, to: &Path) -> io::Result<()> {
    match std::fs::rename(from, to) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rotation_retains_the_configured_number_of_files() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("0.log");
        let write = |files: u32| {
            let mut log = LogFile::open(&path, Rotation { largest: 1, files }).unwrap();
            (0..9).for_each(|number: u32| log.write(number.to_string().as_bytes()).unwrap());
            let paths = log_files(&path);
            paths.iter().map(|part| std::fs::read_to_string(part).unwrap()).collect::<String>()
        };
        assert_eq!(write(5), "45678");
        assert_eq!(write(2), "78", "lowering the limit removes older files");
    }

    #[test]
    fn deleted_or_moved_file_is_reopened() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("pod/0.log");
        let mut log = LogFile::open(&path, Rotation::default()).unwrap();
        let mut check = |text: &str| {
            log.write(text.as_bytes()).unwrap();
            assert_eq!(std::fs::read_to_string(&path).unwrap(), text);
        };
        std::fs::remove_file(&path).unwrap();
        check("deleted");
        std::fs::rename(&path, path.with_extension("old")).unwrap();
        check("moved");
        std::fs::remove_dir_all(directory.path().join("pod")).unwrap();
        check("directory deleted");
    }
}
