//! Snapshot files: complete states, written to a temporary file and renamed into place.
//!
//! Two snapshots are retained, along with the log back to the older one, so that one corrupt file loses nothing. Both
//! may be at the same index, if writes have stopped and the older snapshot was much larger. A snapshot from the leader
//! replaces both, because it invalidates the earlier log.

pub(crate) mod file;
#[cfg(test)]
mod tests;

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::Duration;
use std::{fmt, io};

use crate::disk::corruption::is_damage;
use crate::disk::{Disk, DiskFile, die, io_error};
use crate::error::StoreError;
use crate::protocol::codec::invalid;
use crate::protocol::types::{SnapshotMeta, TypeConfig};
use crate::state::StateImage;

/// A snapshot as openraft passes it around.
pub(crate) type Snapshot = openraft::type_config::alias::SnapshotOf<TypeConfig, SnapshotFile>;

const SUFFIX: &str = ".snap";
/// Suffix of a second snapshot at the same index.
const SECOND_SUFFIX: &str = "-2.snap";
const PARTIAL_SUFFIX: &str = ".part";
const RETAINED_SNAPSHOTS: usize = 2;
/// How long shutdown waits for in-flight work, which a stalled disk could block forever.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(10);

/// A complete snapshot on disk.
#[derive(Clone)]
pub(crate) struct SnapshotFile {
    path: PathBuf,
    /// The validated state, held until the snapshot is installed.
    checked: Option<StateImage>,
}

/// A snapshot that was valid when it was written or loaded.
struct StoredSnapshot {
    meta: SnapshotMeta,
    file: SnapshotFile,
    /// Total size of its keys and values, in bytes.
    state_bytes: u64,
    is_damaged: bool,
}

/// The snapshot directory.
pub(crate) struct SnapshotDir {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    cluster_id: String,
    /// Oldest first.
    retained: Mutex<Vec<StoredSnapshot>>,
    incoming: AtomicU64,
    /// All in-flight work holds a read lock.
    in_flight: RwLock<()>,
    /// Set at shutdown; no new work may start.
    is_closed: AtomicBool,
}

/// A snapshot that is being received from a peer in chunks.
pub(crate) struct Incoming {
    path: PathBuf,
    file: Arc<dyn DiskFile>,
    position: u64,
}

impl SnapshotDir {
    /// Scans the directory, removes incomplete and corrupt files, and returns the newest valid state.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        cluster_id: &str,
    ) -> Result<(SnapshotDir, Option<StateImage>), StoreError> {
        disk.create_dir(dir).map_err(io_error("create", dir))?;
        let snapshots = SnapshotDir {
            disk,
            dir: dir.to_owned(),
            cluster_id: cluster_id.to_owned(),
            retained: Mutex::new(Vec::new()),
            incoming: AtomicU64::new(0),
            in_flight: RwLock::default(),
            is_closed: AtomicBool::new(false),
        };
        let newest = snapshots.scan()?;
        Ok((snapshots, newest))
    }

    fn scan(&self) -> Result<Option<StateImage>, StoreError> {
        let mut names = self.disk.list(&self.dir).map_err(io_error("list", &self.dir))?;
        names.sort_unstable();
        let mut newest = None;
        for name in names {
            let path = self.dir.join(&name);
            let image = if name.ends_with(SUFFIX) { self.load(&path)? } else { None };
            let Some(image) = image else {
                self.disk.remove(&path).map_err(io_error("remove", &path))?;
                continue;
            };
            self.retain(&image, SnapshotFile::at(path.clone()), RETAINED_SNAPSHOTS)
                .map_err(io_error("prune", &path))?;
            newest = Some(image);
        }
        Ok(newest)
    }

    /// Loads the state from a file. If the file is corrupt, logs a warning and returns `None`.
    fn load(&self, path: &Path) -> Result<Option<StateImage>, StoreError> {
        match self.disk.open(path).and_then(|file| file::read(&*file, &self.cluster_id)) {
            Ok(image) => Ok(Some(image)),
            Err(error) if is_damage(&error) => {
                tracing::warn!(%error, path = %path.display(), "discarding a corrupt snapshot");
                Ok(None)
            }
            Err(error) => Err(io_error("read", path)(error)),
        }
    }

    /// Runs blocking work on the disk's worker threads.
    pub(crate) async fn work<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&SnapshotDir) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let (dir, workers) = (self.clone(), self.disk.workers());
        workers.run(move || dir.perform(work)).await?
    }

    /// Saves a snapshot in the background, leaving the CPUs to other work.
    pub(crate) async fn save_in_background(self: &Arc<Self>, image: Arc<StateImage>) -> io::Result<Snapshot> {
        let (dir, workers) = (self.clone(), self.disk.workers());
        workers.run_low_priority("xebec-snapshot", move || dir.perform(|dir| dir.save(&image))).await?
    }

    fn perform<T>(&self, work: impl FnOnce(&SnapshotDir) -> io::Result<T>) -> io::Result<T> {
        let _in_flight = self.in_flight.read().unwrap_or_else(PoisonError::into_inner);
        self.check_open()?;
        work(self)
    }

    fn check_open(&self) -> io::Result<()> {
        if self.is_closed.load(Ordering::Relaxed) { Err(io::ErrorKind::Interrupted.into()) } else { Ok(()) }
    }

    /// Rejects new work and waits for in-flight work, which could otherwise remove files of the next user of the
    /// directory.
    pub(crate) async fn close(self: &Arc<Self>) {
        self.is_closed.store(true, Ordering::Relaxed);
        let (dir, workers) = (self.clone(), self.disk.workers());
        let idle = workers.run(move || drop(dir.in_flight.write()));
        if tokio::time::timeout(SHUTDOWN_TIMEOUT, idle).await.is_err() {
            tracing::warn!("timed out waiting for a snapshot that is blocked on the disk");
        }
    }

    /// Returns the newest snapshot.
    pub(crate) fn newest(&self) -> Option<Snapshot> {
        let retained = self.retained();
        let StoredSnapshot { meta, file, .. } = retained.last()?;
        Some(Snapshot { meta: meta.clone(), snapshot: file.clone() })
    }

    /// Returns the index up to which the log may be purged: the last entry that all retained snapshots include. Returns
    /// `None` until there are enough snapshots.
    pub(crate) fn purgeable_index(&self) -> Option<u64> {
        let retained = self.retained();
        let oldest = retained.first().filter(|_| retained.len() >= RETAINED_SNAPSHOTS)?;
        oldest.meta.last_log_id.map(|id| id.index)
    }

    /// Returns the size in bytes of the keys and values in the largest snapshot.
    pub(crate) fn largest_state_bytes(&self) -> u64 {
        self.retained().iter().map(|snapshot| snapshot.state_bytes).max().unwrap_or_default()
    }

    /// Writes a snapshot and removes the surplus older ones.
    pub(crate) fn save(&self, image: &StateImage) -> io::Result<Snapshot> {
        let mut incoming = self.receive()?;
        let mut write = |bytes: &[u8]| self.check_open().and_then(|()| incoming.write(bytes));
        let written = file::write(image, &self.cluster_id, &mut write);
        if let Err(error) = written {
            self.abandon(&incoming);
            return Err(error);
        }
        let file = self.rename_into_place(incoming, image)?;
        let snapshot = Snapshot { meta: image.meta(), snapshot: file.clone() };
        self.retain(image, file, RETAINED_SNAPSHOTS)?;
        Ok(snapshot)
    }

    /// Replaces all snapshots with one received from the leader, and returns its state.
    pub(crate) fn install(&self, meta: &SnapshotMeta, snapshot: &SnapshotFile) -> io::Result<StateImage> {
        let image = match &snapshot.checked {
            Some(image) => image.clone(),
            None => self.check(&snapshot.path, meta)?,
        };
        let path = self.path_for(&image, SUFFIX);
        if path != snapshot.path {
            self.disk.rename(&snapshot.path, &path)?;
            self.sync_dir();
        }
        self.retain(&image, SnapshotFile::at(path), 1)?;
        Ok(image)
    }

    /// Creates a temporary snapshot file.
    pub(crate) fn receive(&self) -> io::Result<Incoming> {
        let number = self.incoming.fetch_add(1, Ordering::Relaxed);
        let path = self.dir.join(format!("{number:016x}{PARTIAL_SUFFIX}"));
        let file = self.disk.create(&path, 0)?;
        Ok(Incoming { path, file, position: 0 })
    }

    /// Completes a file received from a peer. A file that is truncated, corrupt or does not match `meta` is rejected
    /// here, where the peer just gets an error; in the state machine it would stop this member.
    pub(crate) fn accept(&self, incoming: Incoming, meta: &SnapshotMeta) -> io::Result<SnapshotFile> {
        let received = self.received(incoming);
        let checked = self.check(&received.path, meta).inspect_err(|_| self.discard(&received))?;
        Ok(SnapshotFile { checked: Some(checked), ..received })
    }

    /// Rebuilds the state from a file and verifies its hash.
    fn check(&self, path: &Path, meta: &SnapshotMeta) -> io::Result<StateImage> {
        let image = file::read(&*self.disk.open(path)?, &self.cluster_id)?;
        if image.applied != meta.last_log_id {
            return Err(invalid("the snapshot does not match its announced metadata"));
        }
        Ok(image)
    }

    /// Removes a file received from a peer, unless it was installed.
    pub(crate) fn discard(&self, received: &SnapshotFile) {
        match self.disk.remove(&received.path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                tracing::warn!(%error, path = %received.path.display(), "failed to remove an unneeded snapshot");
            }
            _ => {}
        }
    }

    fn received(&self, incoming: Incoming) -> SnapshotFile {
        if let Err(error) = incoming.file.sync() {
            die(&*self.disk, "sync a snapshot", &incoming.path, &error);
        }
        SnapshotFile::at(incoming.path)
    }

    /// Removes a temporary file that will not be completed.
    pub(crate) fn abandon(&self, incoming: &Incoming) {
        if let Err(error) = self.disk.remove(&incoming.path) {
            tracing::warn!(%error, path = %incoming.path.display(), "failed to remove an incomplete snapshot");
        }
    }

    /// Opens a snapshot for sending.
    pub(crate) fn open_file(&self, snapshot: &SnapshotFile) -> io::Result<Arc<dyn DiskFile>> {
        if self.retained().iter().any(|retained| retained.is_damaged && retained.file.path == snapshot.path) {
            return Err(invalid("the snapshot is damaged, and is being replaced"));
        }
        self.disk.open(&snapshot.path).inspect_err(|error| self.note_damage(snapshot, error))
    }

    /// Reads a snapshot that a peer has refused.
    pub(crate) fn verify(&self, snapshot: &SnapshotFile) -> io::Result<()> {
        file::verify(&*self.open_file(snapshot)?).inspect_err(|error| self.note_damage(snapshot, error))
    }

    fn note_damage(&self, snapshot: &SnapshotFile, error: &io::Error) {
        if (is_damage(error) || error.kind() == io::ErrorKind::NotFound)
            && let Some(retained) = self.retained().iter_mut().find(|retained| retained.file.path == snapshot.path)
        {
            tracing::warn!(%error, path = %snapshot.path.display(), "replacing a damaged snapshot; check the disk");
            retained.is_damaged = true;
        }
    }

    /// Whether a new snapshot is needed to replace a damaged one.
    pub(crate) fn has_damaged(&self) -> bool {
        self.retained().iter().any(|retained| retained.is_damaged)
    }

    fn rename_into_place(&self, incoming: Incoming, image: &StateImage) -> io::Result<SnapshotFile> {
        let written = self.received(incoming);
        let first = self.path_for(image, SUFFIX);
        let exists = self.retained().iter().any(|retained| retained.file.path == first);
        let path = if exists { self.path_for(image, SECOND_SUFFIX) } else { first };
        self.disk.rename(&written.path, &path)?;
        self.sync_dir();
        Ok(SnapshotFile::at(path))
    }

    fn retain(&self, image: &StateImage, file: SnapshotFile, count: usize) -> io::Result<()> {
        let mut retained = self.retained();
        retained.retain(|other| other.file.path != file.path);
        retained.push(StoredSnapshot { meta: image.meta(), file, state_bytes: image.state.bytes(), is_damaged: false });
        // A local snapshot may complete after a newer one has arrived from the leader.
        retained.sort_by_key(|retained| (!retained.is_damaged, retained.meta.last_log_id));
        let surplus = retained.len().saturating_sub(count);
        retained.drain(..surplus).try_for_each(|old| match self.disk.remove(&old.file.path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed,
        })
    }

    fn path_for(&self, image: &StateImage, suffix: &str) -> PathBuf {
        self.dir.join(format!("{:016x}{suffix}", image.applied_index()))
    }

    fn sync_dir(&self) {
        if let Err(error) = self.disk.sync_dir(&self.dir) {
            die(&*self.disk, "sync the directory of", &self.dir, &error);
        }
    }

    fn retained(&self) -> MutexGuard<'_, Vec<StoredSnapshot>> {
        self.retained.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl SnapshotFile {
    fn at(path: PathBuf) -> SnapshotFile {
        SnapshotFile { path, checked: None }
    }
}

impl fmt::Debug for SnapshotFile {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "SnapshotFile({})", self.path.display())
    }
}

impl Incoming {
    /// Appends `bytes` to the file.
    pub(crate) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.file.write_at(self.position, bytes)?;
        self.position += bytes.len() as u64;
        Ok(())
    }
}
