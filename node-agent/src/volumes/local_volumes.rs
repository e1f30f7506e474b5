//! Creates the directories of local-path volumes, but never an empty one in place of one that is missing.
//!
//! `storage/` is often a disk of its own, which may fail to mount. So each volume that has existed is recorded outside
//! it, as an empty file in `storage.known/`. All calls block.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use xebec_node_host::files;

/// The record that the volumes are on another file system. No volume's name starts with a dot.
const SEPARATE_DISK: &str = ".separate-disk";

pub(crate) struct LocalVolumes<'a> {
    directory: &'a Path,
    records: PathBuf,
}

impl LocalVolumes<'_> {
    pub(crate) fn new(directory: &Path) -> LocalVolumes<'_> {
        LocalVolumes { directory, records: directory.with_extension("known") }
    }

    /// Records the volumes of releases that kept no records.
    pub(crate) fn record_existing(&self) -> io::Result<()> {
        for entry in fs::read_dir(self.directory)? {
            self.record(&entry?.file_name().to_string_lossy())?;
        }
        Ok(())
    }

    /// Returns the directory of a volume whose `spec.local.path` is `named`. That is not the node's own place for it if
    /// the volume or the agent's data directory was moved.
    pub(super) fn open_at(&self, name: &str, named: &Path, was_used: bool) -> io::Result<PathBuf> {
        let own = self.directory.join(name);
        let was_in_data_directory = named.parent().and_then(Path::file_name) == self.directory.file_name();
        match (identity(named)?, identity(&own)?) {
            (Some(_), None) => named.canonicalize(),
            (Some(first), Some(second)) if first != second => Err(io::Error::other(format!(
                "the node has a second copy at {}, and either may be outdated: rename the one that is",
                own.display()
            ))),
            (None, _) if !was_in_data_directory => {
                Err(io::Error::other("the directory is missing: mount its disk, or move the volume's data there"))
            }
            _ => self.open(name, was_used),
        }
    }

    /// Fails if a volume now names an empty directory while its data is still here.
    pub(super) fn check_moved(&self, name: &str, named: &Path) -> io::Result<()> {
        let own = self.directory.join(name);
        let has_files = |path: &Path| fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_some());
        if has_files(named) || !has_files(&own) {
            return Ok(());
        }
        Err(io::Error::other(format!("it is empty, and the volume's data is still at {}: move it", own.display())))
    }

    /// Returns a volume's directory, and creates it for the first pod. It is world-writable, so that containers can
    /// write as any user. `was_used` means that the pod or the cluster knows of an earlier use.
    fn open(&self, name: &str, was_used: bool) -> io::Result<PathBuf> {
        let path = self.directory.join(name);
        if !path.try_exists()? {
            if was_used || self.records.join(name).try_exists()? {
                return Err(io::Error::other(format!(
                    "the directory existed before and is missing: mount the disk of {} or restore the directory, as \
                     `xebec volume restore` does; to start with an empty volume, run `mkdir -m 777 {}` on the node",
                    self.directory.display(),
                    path.display()
                )));
            }
            self.require_disk()?;
            fs::create_dir_all(&path)?;
            fs::set_permissions(&path, Permissions::from_mode(0o777))?;
            // After a power failure, a record without its directory would stop the pod.
            File::open(self.directory)?.sync_all()?;
        }
        if let Err(error) = self.record(name) {
            tracing::warn!(volume = name, %error, "failed to record that a local volume exists");
        }
        path.canonicalize()
    }

    /// Prepares the removal of a volume. Fails if its data would remain on a disk that is not mounted.
    pub(super) fn forget(&self, name: &str) -> io::Result<()> {
        if !self.directory.join(name).exists() {
            self.require_disk()?;
        }
        files::remove(&self.records.join(name))
    }

    pub(super) fn require_disk(&self) -> io::Result<()> {
        let record = self.records.join(SEPARATE_DISK);
        if self.is_on_separate_disk() || !record.try_exists()? {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "the disk of {} is not mounted: mount it or, to continue without it, remove {} on the node",
            self.directory.display(),
            record.display()
        )))
    }

    fn is_on_separate_disk(&self) -> bool {
        let device = |path: &Path| fs::metadata(path).ok().map(|found| found.dev());
        device(self.directory).zip(device(&self.records)).is_some_and(|(volumes, records)| volumes != records)
    }

    fn record(&self, name: &str) -> io::Result<()> {
        fs::create_dir_all(&self.records)?;
        let names = [name].into_iter().chain(self.is_on_separate_disk().then_some(SEPARATE_DISK));
        for record in names.map(|name| self.records.join(name)).filter(|record| !record.exists()) {
            File::create(record)?;
            File::open(&self.records)?.sync_all()?;
        }
        Ok(())
    }
}

/// A missing directory has none.
pub(crate) fn has_entries(directory: &Path) -> io::Result<bool> {
    Ok(directory.try_exists()? && fs::read_dir(directory)?.next().is_some())
}

/// Returns the device and inode of a directory, or `None` if it does not exist.
fn identity(path: &Path) -> io::Result<Option<(u64, u64)>> {
    match fs::metadata(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        found => found.map(|found| Some((found.dev(), found.ino()))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn moved_volume_is_opened_only_where_there_is_no_doubt() {
        let node = tempfile::tempdir().unwrap();
        let root = node.path().canonicalize().unwrap();
        let [storage, own, moved] = ["storage", "storage/v", "disk/v"].map(|path| root.join(path));
        let open =
            |path: &Path| LocalVolumes::new(&storage).open_at("v", path, false).map_err(|error| error.to_string());
        assert_eq!(open(&own), Ok(own.clone()));
        assert_eq!(open(&root.join("former/storage/v")), Ok(own.clone()), "the data directory was moved");
        assert!(open(&moved).unwrap_err().contains("is missing"));
        fs::create_dir_all(&moved).unwrap();
        assert!(open(&moved).unwrap_err().contains("second copy"));
        fs::write(own.join("rows"), "").unwrap();
        LocalVolumes::new(&storage).check_moved("v", &moved).unwrap_err();
        fs::rename(&own, &moved).unwrap();
        LocalVolumes::new(&storage).check_moved("v", &moved).unwrap();
        assert_eq!(open(&moved), Ok(moved.clone()));
    }

    #[test]
    fn nothing_is_created_or_forgotten_while_the_disk_is_missing() {
        let node = tempfile::tempdir_in("/var/tmp").unwrap();
        let disk = tempfile::tempdir_in("/dev/shm").unwrap();
        let storage = node.path().join("storage");
        std::os::unix::fs::symlink(disk.path(), &storage).unwrap();
        fs::create_dir(storage.join("earlier")).unwrap();
        let volumes = LocalVolumes::new(&storage);
        volumes.record_existing().unwrap();
        volumes.open("used", false).unwrap();

        fs::remove_file(&storage).unwrap();
        fs::create_dir(&storage).unwrap();
        for (name, remedy) in [("earlier", "mkdir"), ("used", "mkdir"), ("new", SEPARATE_DISK)] {
            let error = volumes.open(name, false).unwrap_err().to_string();
            assert!(error.contains(remedy), "{name}: {error}");
        }
        volumes.forget("used").unwrap_err();
        assert_eq!(fs::read_dir(&storage).unwrap().count(), 0);

        fs::create_dir(storage.join("used")).unwrap();
        volumes.open("used", true).unwrap();
        fs::remove_file(node.path().join("storage.known").join(SEPARATE_DISK)).unwrap();
        volumes.open("new", false).unwrap();
        volumes.open("unrecorded", true).unwrap_err();
        volumes.forget("earlier").unwrap();
        volumes.open("earlier", false).expect("the name of a deleted volume is free");
    }
}
