//! Remembers which disk a `local` volume was on. After a reboot, its path may be a bare mount point, or the name of
//! another disk. All calls block.

use std::fs::{self, File};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use k8s_openapi::api::core::v1::PersistentVolume;
use xebec_node_plan::storage::volumes::is_plain_name;

/// A file with two lines: the volume's UID, and a mount point or a file system's UUID.
pub(crate) struct DiskRecord {
    path: PathBuf,
    /// A volume that is created again starts without a record.
    first_line: String,
    /// The volume is older than the agent's data directory, so its record may be lost.
    predates_node: bool,
}

impl DiskRecord {
    /// The records are beside those of the local-path volumes in `storage`.
    pub(crate) fn of(storage: &Path, volume: &PersistentVolume) -> Option<DiskRecord> {
        let name = volume.metadata.name.as_deref().filter(|name| is_plain_name(name))?;
        let first_line = format!("{}\n", volume.metadata.uid.as_deref()?);
        let installed = storage.parent().and_then(|data_dir| data_dir.metadata().ok()?.created().ok());
        let created = volume.metadata.creation_timestamp.as_ref().map(|time| SystemTime::from(time.0));
        let predates_node = created.zip(installed).is_some_and(|(created, installed)| created < installed);
        Some(DiskRecord { path: storage.with_extension("known").join(".disks").join(name), first_line, predates_node })
    }

    /// Fails if the directory is empty and no longer on its disk. Data that was moved on purpose is accepted.
    pub(super) fn check_directory(&self, directory: &Path, was_used: bool) -> io::Result<()> {
        let directory = directory.canonicalize()?;
        let device = directory.metadata()?.dev();
        let on_disk = directory.ancestors().take_while(|path| path.metadata().is_ok_and(|found| found.dev() == device));
        let mount_point = on_disk.last().unwrap_or(&directory).to_string_lossy();
        let is_empty = directory.read_dir()?.next().is_none();
        let may_lack_disk = is_empty && directory != Path::new(&*mount_point);
        match self.read()? {
            Some(before) if before == mount_point => Ok(()),
            Some(before) if is_empty => {
                Err(self.refusal(&format!("it is empty, and was on the disk at {before} before: mount that disk")))
            }
            None if was_used && self.predates_node && may_lack_disk => Err(io::Error::other(
                "it is empty, but a pod has had the volume before: mount its disk, restore its data or, to continue \
                 without it, create any file there",
            )),
            _ => self.write(&mount_point),
        }
    }

    /// Fails if the device had another file system before.
    pub(super) fn check_file_system(&self, uuid: &str) -> io::Result<()> {
        match self.read()? {
            Some(before) if before == uuid => Ok(()),
            Some(before) => {
                Err(self.refusal(&format!("its file system is {uuid}, but was {before}: attach the right disk")))
            }
            None => self.write(uuid),
        }
    }

    fn refusal(&self, problem: &str) -> io::Error {
        io::Error::other(format!(
            "{problem} or, to continue without its data, remove {} on the node",
            self.path.display()
        ))
    }

    fn read(&self) -> io::Result<Option<String>> {
        match fs::read_to_string(&self.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            text => Ok(text?.strip_prefix(&self.first_line).map(str::to_owned)),
        }
    }

    fn write(&self, disk: &str) -> io::Result<()> {
        self.path.parent().map_or(Ok(()), fs::create_dir_all)?;
        let mut file = File::create(&self.path)?;
        file.write_all(format!("{}{disk}", self.first_line).as_bytes())?;
        file.sync_all()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(node: &Path, uid: &str) -> DiskRecord {
        let volume = serde_json::from_value(serde_json::json!({"metadata": {"name": "pv", "uid": uid}})).unwrap();
        DiskRecord::of(&node.join("storage"), &volume).unwrap()
    }

    #[test]
    fn empty_directory_is_refused_only_off_its_disk() {
        let node = tempfile::tempdir_in("/var/tmp").unwrap();
        let disk = tempfile::tempdir_in("/dev/shm").unwrap();
        let bare = tempfile::tempdir_in(node.path()).unwrap();
        let record = DiskRecord { predates_node: true, ..record(node.path(), "1") };
        assert!(record.check_directory(bare.path(), true).unwrap_err().to_string().contains("has had the volume"));
        record.check_directory(disk.path(), false).unwrap();
        assert!(record.check_directory(bare.path(), true).unwrap_err().to_string().contains("mount that disk"));
        record.check_directory(disk.path(), true).unwrap();
        fs::write(bare.path().join("moved"), "").unwrap();
        record.check_directory(bare.path(), true).unwrap();
    }

    #[test]
    fn other_file_system_is_refused_until_the_volume_is_created_again() {
        let node = tempfile::tempdir().unwrap();
        for (uid, uuid, is_accepted) in [("1", "a", true), ("1", "b", false), ("1", "a", true), ("2", "b", true)] {
            assert_eq!(record(node.path(), uid).check_file_system(uuid).is_ok(), is_accepted, "{uid} {uuid}");
        }
    }
}
