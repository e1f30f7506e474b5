//! A member's simulated disk: it has latency, loses unsynced data in a power cut, and can fail.

use std::io;
use std::panic::resume_unwind;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use xebec_store::environment::{DiskFailed, Workers};
use xebec_store::testing::MemoryDisk;
use xebec_store::{DirLock, Disk, DiskFile};

use crate::rng::SeededRng;

/// Clones refer to the same disk.
#[derive(Clone)]
pub(crate) struct SimDisk(Arc<Mutex<DiskState>>);

struct DiskState {
    contents: MemoryDisk,
    rng: SeededRng,
    slow: bool,
    health: Health,
    /// Reports successful syncs without syncing, for the `SkippedSync` mutant.
    skips_sync: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Health {
    Good,
    /// The next sync fails.
    Failing,
    /// A sync has failed and the member has seen the error.
    Failed,
}

struct SimFile {
    disk: SimDisk,
    inner: Arc<dyn DiskFile>,
}

impl SimDisk {
    pub(crate) fn new(rng: SeededRng, skips_sync: bool) -> SimDisk {
        let contents = MemoryDisk::default();
        SimDisk(Arc::new(Mutex::new(DiskState { contents, rng, slow: false, health: Health::Good, skips_sync })))
    }

    /// Simulates a power cut: each unsynced sector is randomly kept or lost. The disk is healthy and fast afterwards.
    pub(crate) fn power_cut(&self) {
        let mut state = self.state();
        let mut rng = state.rng.fork();
        let keep = rng.within(0..100);
        state.contents = state.contents.after_power_cut(|| rng.percent(keep));
        state.slow = false;
        state.health = Health::Good;
    }

    /// Makes syncs slow or fast.
    pub(crate) fn set_slow(&self, slow: bool) {
        self.state().slow = slow;
    }

    pub(crate) fn fail_next_sync(&self) {
        self.state().health = Health::Failing;
    }

    /// Whether a sync has failed, so that the member must stop.
    pub(crate) fn has_failed(&self) -> bool {
        self.state().health == Health::Failed
    }

    /// Whether syncs fail.
    pub(crate) fn is_failing(&self) -> bool {
        self.state().health != Health::Good
    }

    /// Records that the member has seen a failed sync.
    pub(crate) fn mark_failed(&self) {
        self.state().health = Health::Failed;
    }

    fn state(&self) -> MutexGuard<'_, DiskState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces everything on the disk.
    pub(crate) fn replace(&self, contents: MemoryDisk) {
        self.state().contents = contents;
    }

    pub(crate) fn contents(&self) -> MemoryDisk {
        self.state().contents.clone()
    }

    fn file(&self, inner: Arc<dyn DiskFile>) -> Arc<dyn DiskFile> {
        Arc::new(SimFile { disk: self.clone(), inner })
    }
}

impl Disk for SimDisk {
    fn create_dir(&self, path: &Path) -> io::Result<()> {
        self.contents().create_dir(path)
    }

    fn list(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.contents().list(dir)
    }

    fn create(&self, path: &Path, zeros: u64) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.file(self.contents().create(path, zeros)?))
    }

    fn open(&self, path: &Path) -> io::Result<Arc<dyn DiskFile>> {
        Ok(self.file(self.contents().open(path)?))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.contents().rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.contents().remove(path)
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.contents().sync_dir(dir)
    }

    fn lock(&self, path: &Path) -> io::Result<DirLock> {
        self.contents().lock(path)
    }

    fn free(&self, dir: &Path) -> io::Result<u64> {
        self.contents().free(dir)
    }

    fn workers(&self) -> Workers {
        Workers::Tasks
    }

    fn sync_takes(&self) -> Duration {
        let mut state = self.state();
        if state.slow { state.rng.millis(40..250) } else { state.rng.millis(0..4) }
    }

    fn give_up(&self) -> ! {
        self.mark_failed();
        resume_unwind(Box::new(DiskFailed))
    }
}

impl DiskFile for SimFile {
    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        self.inner.write_at(offset, data)
    }

    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.inner.read_at(offset, buffer)
    }

    fn length(&self) -> io::Result<u64> {
        self.inner.length()
    }

    fn sync(&self) -> io::Result<()> {
        let (health, skips_sync) = {
            let state = self.disk.state();
            (state.health, state.skips_sync)
        };
        match health {
            Health::Good if skips_sync => Ok(()),
            Health::Good => self.inner.sync(),
            Health::Failing | Health::Failed => Err(io::Error::other("the disk has failed")),
        }
    }
}
