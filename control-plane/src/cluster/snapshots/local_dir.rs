//! Stores snapshots on a master's local disk at `DIR/CLUSTER/NAME`. Only the owner can read them, since they contain
//! all Secrets.
//!
//! A snapshot is written to a temporary file, synced, verified and then renamed, so a file with the final name is
//! complete even after a power failure. Masters may share a directory; each lists only the snapshots that it wrote.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tokio::sync::Semaphore;
use xebec_proto::task;
use xebec_store::{Disk, DiskFile, verify};

use super::error::SnapshotError;
use super::name::SnapshotName;
use super::{SnapshotInfo, StorageLocation};

/// Suffix of a file that is still being written.
const PARTIAL_SUFFIX: &str = ".part";
/// Free space is checked again each time this many bytes have been written.
const SPACE_CHECK_INTERVAL_BYTES: u64 = 8 << 20;
/// Timeout for disk operations other than writing a snapshot, because a disk may hang.
const DISK_TIMEOUT: Duration = Duration::from_secs(20);

/// A master's local snapshot directory. Clones refer to the same directory.
#[derive(Clone)]
pub(super) struct SnapshotDir {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) dir: PathBuf,
    /// The master's name.
    pub(super) master: String,
    /// Bytes that must remain free.
    pub(super) reserve: u64,
    /// Limits how many threads a hung disk can block.
    pub(super) threads: Arc<Semaphore>,
}

impl SnapshotDir {
    /// Writes a snapshot and returns its name and size. Blocks the thread.
    pub(super) fn write(
        &self,
        cluster: &str,
        name: &SnapshotName,
        state: impl Iterator<Item = io::Result<Bytes>>,
    ) -> Result<SnapshotInfo, SnapshotError> {
        let dir = self.dir.join(cluster);
        self.disk.create_dir(&dir).map_err(file_error("create", &dir))?;
        self.remove_partial_files(&dir)?;
        let path = dir.join(name.to_string());
        let partial = dir.join(format!("{name}{PARTIAL_SUFFIX}"));
        let written = self.write_and_verify(&partial, state).and_then(|bytes| {
            self.disk.rename(&partial, &path).map_err(file_error("name", &path))?;
            self.disk.sync_dir(&dir).map_err(file_error("sync", &dir))?;
            Ok(SnapshotInfo { cluster: cluster.to_owned(), name: name.clone(), bytes })
        });
        if written.is_err() {
            // If the cleanup fails, the next write retries it.
            self.remove_partial_files(&dir).unwrap_or_default();
        }
        written
    }

    pub(super) async fn open(&self, snapshot: &SnapshotInfo) -> Result<Arc<dyn DiskFile>, SnapshotError> {
        let path = self.path_of(snapshot);
        self.blocking("open a file in", move |snapshot_dir| {
            snapshot_dir.disk.open(&path).map_err(file_error("open", &path))
        })
        .await
    }

    /// Removes this master's partial files, such as those left by a crash.
    fn remove_partial_files(&self, dir: &Path) -> Result<(), SnapshotError> {
        let names = self.disk.list(dir).map_err(file_error("list", dir))?;
        let is_partial =
            |name: &&String| name.strip_suffix(PARTIAL_SUFFIX).is_some_and(|name| self.parse_own_name(name).is_some());
        names.iter().filter(is_partial).try_for_each(|name| {
            let path = dir.join(name);
            self.disk.remove(&path).map_err(file_error("remove", &path))
        })
    }

    fn write_and_verify(
        &self,
        path: &Path,
        state: impl Iterator<Item = io::Result<Bytes>>,
    ) -> Result<u64, SnapshotError> {
        self.check_free_space()?;
        let file = self.disk.create(path, 0).map_err(file_error("create", path))?;
        let (mut bytes, mut unchecked_bytes) = (0, 0);
        for chunk in state {
            let chunk = chunk.map_err(file_error("fill", path))?;
            file.write_at(bytes, &chunk).map_err(file_error("write", path))?;
            bytes += chunk.len() as u64;
            unchecked_bytes += chunk.len() as u64;
            if unchecked_bytes >= SPACE_CHECK_INTERVAL_BYTES {
                unchecked_bytes = 0;
                self.check_free_space()?;
            }
        }
        file.sync().map_err(file_error("sync", path))?;
        verify(&*file).map_err(file_error("verify", path))?;
        Ok(bytes)
    }

    fn check_free_space(&self) -> Result<(), SnapshotError> {
        let free = self.disk.free(&self.dir).map_err(file_error("check free space in", &self.dir))?;
        if free < self.reserve {
            return Err(SnapshotError::NoRoom { dir: self.dir.clone(), mebibytes: self.reserve >> 20 });
        }
        Ok(())
    }

    /// Parses a file name, returning `None` unless it is a snapshot written by this master.
    fn parse_own_name(&self, name: &str) -> Option<SnapshotName> {
        name.parse().ok().filter(|name: &SnapshotName| name.master == self.master)
    }

    fn path_of(&self, snapshot: &SnapshotInfo) -> PathBuf {
        self.dir.join(&snapshot.cluster).join(snapshot.name.to_string())
    }

    fn list_blocking(&self, cluster: &str) -> Result<Vec<SnapshotInfo>, SnapshotError> {
        let dir = self.dir.join(cluster);
        let names = match self.disk.list(&dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            names => names.map_err(file_error("list", &dir))?,
        };
        let own_names = names.iter().filter_map(|name| self.parse_own_name(name));
        own_names
            .filter_map(|name| {
                let path = dir.join(name.to_string());
                match self.disk.open(&path).and_then(|file| file.length()) {
                    Ok(bytes) => Some(Ok(SnapshotInfo { cluster: cluster.to_owned(), name, bytes })),
                    // Deleted since the directory was listed.
                    Err(error) if error.kind() == io::ErrorKind::NotFound => None,
                    Err(error) => Some(Err(file_error("read", &path)(error))),
                }
            })
            .collect()
    }

    /// Runs disk I/O on a blocking thread, with a timeout.
    async fn blocking<T: Send + 'static>(
        &self,
        operation: &'static str,
        work: impl FnOnce(&SnapshotDir) -> Result<T, SnapshotError> + Send + 'static,
    ) -> Result<T, SnapshotError> {
        let working = async {
            let (snapshot_dir, thread) = (self.clone(), self.threads.clone().acquire_owned().await);
            let work = move || {
                let _held = thread;
                work(&snapshot_dir)
            };
            task::spawn_blocking(work).await
        };
        let timed_out = |_| {
            let (place, seconds) = (self.dir.display().to_string(), DISK_TIMEOUT.as_secs());
            SnapshotError::TimedOut { operation, place, seconds }
        };
        let done = tokio::time::timeout(DISK_TIMEOUT, working).await.map_err(timed_out)?;
        done.map_err(io::Error::other).map_err(file_error(operation, &self.dir))?
    }
}

#[async_trait]
impl StorageLocation for SnapshotDir {
    async fn list(&self, cluster: &str) -> Result<Vec<SnapshotInfo>, SnapshotError> {
        let cluster = cluster.to_owned();
        self.blocking("list", move |snapshot_dir| snapshot_dir.list_blocking(&cluster)).await
    }

    async fn remove(&self, snapshot: &SnapshotInfo) -> Result<(), SnapshotError> {
        let path = self.path_of(snapshot);
        let remove = move |snapshot_dir: &SnapshotDir| match snapshot_dir.disk.remove(&path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(file_error("remove", &path)(error)),
            _ => Ok(()),
        };
        self.blocking("remove files from", remove).await
    }
}

/// Returns a function that adds the operation and the path to an I/O error.
pub(super) fn file_error(operation: &'static str, path: &Path) -> impl FnOnce(io::Error) -> SnapshotError {
    let path = path.to_owned();
    move |source| SnapshotError::File { operation, path, source }
}

#[cfg(test)]
mod tests {
    use xebec_store::RealDisk;
    use xebec_store::testing::{Fault, Faults, FaultyDisk, MemoryDisk, Operation, When};

    use super::*;

    const CLUSTER: &str = "c1";

    fn name(day: u8) -> SnapshotName {
        format!("203001{day:02}T000000Z-7-m1.snap").parse().unwrap()
    }

    fn snapshot_dir(disk: impl Disk + 'static, dir: &Path) -> SnapshotDir {
        let threads = Arc::new(Semaphore::new(1));
        SnapshotDir { disk: Arc::new(disk), dir: dir.to_owned(), master: "m1".to_owned(), reserve: 1 << 20, threads }
    }

    /// A valid snapshot of an empty store.
    fn state() -> impl Iterator<Item = io::Result<Bytes>> {
        [&b"XBSNAP01"[..], &[0; 8]].into_iter().map(|chunk| Ok(Bytes::from_static(chunk)))
    }

    fn names(snapshot_dir: &SnapshotDir) -> Vec<SnapshotName> {
        snapshot_dir.list_blocking(CLUSTER).unwrap().into_iter().map(|snapshot| snapshot.name).collect()
    }

    #[test]
    fn snapshot_write_is_atomic_across_power_failure() {
        let dir = Path::new("snapshots");
        let before = MemoryDisk::default();
        snapshot_dir(before.clone(), dir).write(CLUSTER, &name(1), state()).unwrap();
        for operation in [Operation::Write, Operation::Sync, Operation::Rename, Operation::SyncDir] {
            let (disk, faults) = (before.after_power_cut(|| true), Faults::default());
            faults.add(operation, "", When::Always, Fault::EIO);
            // Make the cleanup fail too, so that partial files remain as after a crash.
            faults.add(Operation::Remove, "", When::Always, Fault::EIO);
            let failing = snapshot_dir(FaultyDisk::new(Arc::new(disk.clone()), faults), dir);
            assert!(failing.write(CLUSTER, &name(2), state()).is_err(), "{operation:?}");
            for unsynced_survives in [true, false] {
                assert_eq!(
                    names(&snapshot_dir(disk.after_power_cut(|| unsynced_survives), dir)),
                    [name(1)],
                    "{operation:?}"
                );
            }
            snapshot_dir(disk.clone(), dir).write(CLUSTER, &name(3), state()).unwrap();
            let is_complete = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "snap");
            assert!(disk.paths().iter().all(is_complete), "{operation:?}: {:?}", disk.paths());
        }
    }

    #[test]
    fn truncated_state_leaves_no_snapshot() {
        let dir = tempfile::tempdir().unwrap();
        let snapshot_dir = snapshot_dir(RealDisk, dir.path());
        assert!(matches!(snapshot_dir.write(CLUSTER, &name(1), state().take(1)), Err(SnapshotError::File { .. })));
        assert!(names(&snapshot_dir).is_empty());
        assert_eq!(std::fs::read_dir(dir.path().join(CLUSTER)).unwrap().count(), 0);
    }

    #[test]
    fn nothing_is_written_to_a_nearly_full_disk() {
        let dir = tempfile::tempdir().unwrap();
        let snapshot_dir = SnapshotDir { reserve: u64::MAX, ..snapshot_dir(RealDisk, dir.path()) };
        assert!(matches!(snapshot_dir.write(CLUSTER, &name(1), state()), Err(SnapshotError::NoRoom { .. })));
        assert_eq!(std::fs::read_dir(dir.path().join(CLUSTER)).unwrap().count(), 0);
    }

    #[tokio::test]
    async fn masters_sharing_a_directory_see_only_their_own_snapshots() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().unwrap();
        let first = snapshot_dir(RealDisk, dir.path());
        let second = SnapshotDir { master: "m2".to_owned(), ..first.clone() };
        let snapshot = first.write(CLUSTER, &name(1), state()).unwrap();
        assert_eq!(first.path_of(&snapshot).metadata().unwrap().permissions().mode() & 0o777, 0o600);
        assert_eq!((snapshot.bytes, first.list(CLUSTER).await.unwrap()), (16, vec![snapshot.clone()]));
        assert!(second.list(CLUSTER).await.unwrap().is_empty() && first.list("c2").await.unwrap().is_empty());
        first.remove(&snapshot).await.unwrap();
        first.remove(&snapshot).await.unwrap();
        assert!(first.list(CLUSTER).await.unwrap().is_empty());
    }
}
