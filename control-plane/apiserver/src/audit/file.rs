//! A log file that is rotated by size, with old files pruned. The file has mode 0600 and its directory 0700.

use std::fs::File;
use std::io::{BufWriter, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use jiff::Timestamp;

use super::AuditConfig;

/// The timestamp format in the name of a rotated file.
const TIMESTAMP_FORMAT: &str = "%Y-%m-%dT%H-%M-%S.%6f";

/// The open log file and its limits.
pub(super) struct RotatingFile {
    path: PathBuf,
    config: AuditConfig,
    file: BufWriter<File>,
    bytes: u64,
    /// Whether the last write failed. Used to log a persistent error only once.
    is_failing: bool,
}

impl RotatingFile {
    /// Opens the file for appending, creating it if needed.
    pub(super) fn open(path: PathBuf, config: AuditConfig) -> std::io::Result<RotatingFile> {
        if let Some(dir) = path.parent() {
            std::fs::DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
        }
        let file = open(&path)?;
        let bytes = file.metadata()?.len();
        Ok(RotatingFile { path, config, file: BufWriter::new(file), bytes, is_failing: false })
    }

    /// Appends a line, rotating first if necessary.
    pub(super) fn write(&mut self, line: &str) {
        if self.bytes > 0 && self.bytes + line.len() as u64 > self.config.max_bytes {
            let rotated = self.rotate();
            self.record_result(rotated);
        }
        let written = self.file.write_all(line.as_bytes());
        self.bytes += line.len() as u64;
        self.record_result(written);
    }

    /// Flushes to the operating system without fsync. A power failure may lose audit events, but no cluster state.
    pub(super) fn flush(&mut self) {
        let flushed = self.file.flush();
        self.record_result(flushed);
    }

    fn record_result(&mut self, result: std::io::Result<()>) {
        match result {
            Ok(()) => self.is_failing = false,
            Err(error) if !self.is_failing => {
                self.is_failing = true;
                tracing::error!(%error, path = %self.path.display(), "failed to write audit log");
            }
            Err(_) => {}
        }
    }

    fn rotate(&mut self) -> std::io::Result<()> {
        self.file.flush()?;
        let stamp = Timestamp::now().strftime(TIMESTAMP_FORMAT);
        std::fs::rename(&self.path, self.path.with_file_name(format!("{}-{stamp}.log", stem(&self.path))))?;
        self.file = BufWriter::new(open(&self.path)?);
        self.bytes = 0;
        self.prune()
    }

    fn prune(&self) -> std::io::Result<()> {
        let mut backups = self.list_backups()?;
        // Names end with the time, so the newest sort last.
        backups.sort();
        let too_many = backups.len().saturating_sub(self.config.max_backups);
        let is_old = |path: &Path| {
            let modified = path.metadata().and_then(|metadata| metadata.modified());
            let age = modified.ok().and_then(|modified| SystemTime::now().duration_since(modified).ok());
            age.is_some_and(|age| age > self.config.max_age)
        };
        for (index, path) in backups.iter().enumerate() {
            if index < too_many || is_old(path) {
                std::fs::remove_file(path)?;
            }
        }
        Ok(())
    }

    fn list_backups(&self) -> std::io::Result<Vec<PathBuf>> {
        let dir = self.path.parent().filter(|dir| !dir.as_os_str().is_empty()).unwrap_or(Path::new("."));
        let prefix = format!("{}-", stem(&self.path));
        let entries = std::fs::read_dir(dir)?.filter_map(|entry| Some(entry.ok()?.path()));
        let is_ours = |path: &PathBuf| {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            name.strip_prefix(&prefix).and_then(|rest| rest.strip_suffix(".log")).is_some_and(is_rotation_timestamp)
        };
        Ok(entries.filter(is_ours).collect())
    }
}

/// Whether `text` has exactly the format of our rotation timestamps. The directory may hold files of other programs,
/// such as kube-apiserver, whose timestamps have three decimals.
fn is_rotation_timestamp(text: &str) -> bool {
    let example = Timestamp::UNIX_EPOCH.strftime(TIMESTAMP_FORMAT).to_string();
    let fits = |(found, wanted): (u8, u8)| found == wanted || (found.is_ascii_digit() && wanted.is_ascii_digit());
    text.len() == example.len() && text.bytes().zip(example.bytes()).all(fits)
}

fn open(path: &Path) -> std::io::Result<File> {
    File::options().create(true).append(true).mode(0o600).open(path)
}

fn stem(path: &Path) -> String {
    path.file_stem().unwrap_or_default().to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn large_file_is_rotated_and_old_backups_are_deleted() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit").join("audit.log");
        let config = AuditConfig { max_bytes: 100, max_backups: 2, ..AuditConfig::default() };
        let mut file = RotatingFile::open(path.clone(), config.clone()).unwrap();
        for i in 0..50 {
            file.write(&format!("line number {i:04} of a good length\n"));
        }
        file.flush();
        let mut backups = file.list_backups().unwrap();
        backups.sort();
        assert_eq!(backups.len(), 2);
        let newest = std::fs::read_to_string(&path).unwrap();
        assert!(newest.ends_with("line number 0049 of a good length\n") && newest.len() <= 100);
        let before = std::fs::read_to_string(&backups[1]).unwrap();
        assert!(before.contains("0047"), "{before}");
        for path in backups.iter().chain([&path]) {
            assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
        }
        let again = RotatingFile::open(path, config).unwrap();
        assert_eq!(again.bytes, newest.len() as u64);
    }

    #[test]
    fn rotation_deletes_only_files_that_it_named() {
        let dir = tempfile::tempdir().unwrap();
        let others = ["k8s-backup.log", "k8s-2020-01-01.log", "k8s-2020-01-01T00-00-00.000.log"];
        let (sibling, own) = ("k8s-m2-2020-01-01T00-00-00.000000.log", "k8s-2020-01-01T00-00-00.000000.log");
        for name in others.into_iter().chain([sibling, own]) {
            File::create(dir.path().join(name)).unwrap().set_modified(SystemTime::UNIX_EPOCH).unwrap();
        }
        let config = AuditConfig { max_bytes: 1, ..AuditConfig::default() };
        let mut file = RotatingFile::open(dir.path().join("k8s.log"), config).unwrap();
        file.write("one\n");
        file.write("two\n");
        for name in others.into_iter().chain([sibling]) {
            assert!(dir.path().join(name).exists(), "{name}");
        }
        assert!(!dir.path().join(own).exists());
    }
}
