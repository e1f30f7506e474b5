//! A pool of spare segment files: prepares the next segment before it is needed, and recycles purged ones.
//!
//! A spare is a segment-sized file whose blocks are allocated and synced, so appending to it changes no metadata and
//! `fdatasync` only has data to write. Purged segments become spares unchanged. Their contents are not valid in a later
//! segment, because checksums are salted with the segment number (see `record.rs`) and a log never reuses a number. A
//! zero-filled spare is created only if there is none. While the log is idle, only one spare is retained.
//!
//! The work runs on a dedicated thread, because renaming, removing and filling files takes longer than a log batch may
//! wait. On simulated disks it takes no time and runs inline. Segments are retired oldest first and each durably, so a
//! power cut leaves no gap in their numbers.

use std::collections::VecDeque;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use super::segment;
use crate::disk::{Disk, DiskFile, die, disk_is_full};
use crate::runtime::Workers;

const PREFIX: &str = "spare-";
/// The extension of a spare that is not filled yet.
const UNFINISHED_EXTENSION: &str = "new";
/// The maximum number of spares, about as many segments as one snapshot frees. Further purged segments are removed.
const MAX_SPARES: usize = 16;
/// After this long without work, the pool shrinks to one spare.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// The retry interval for creating a segment while the disk is full.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Provides files for new segments and recycles purged ones.
pub(super) struct SegmentPool {
    shared: Arc<SharedPool>,
    thread: Option<JoinHandle<()>>,
}

/// State shared by the writer and the pool's thread.
struct SharedPool {
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    /// The size of a spare.
    bytes: u64,
    /// Set while there is no disk space for the next segment.
    out_of_space: Arc<AtomicBool>,
    state: Mutex<PoolState>,
    changed: Condvar,
}

#[derive(Default)]
struct PoolState {
    ready: Vec<PathBuf>,
    /// Numbers of purged segments, oldest first.
    retired: VecDeque<u64>,
    /// The highest number used in a spare's name. Names are never reused.
    last_name_number: u64,
    /// The error from the last attempt to create a spare.
    failed: Option<io::Error>,
    stopped: bool,
}

impl PoolState {
    fn has_spare_or_error(&self) -> bool {
        !self.ready.is_empty() || self.failed.is_some()
    }

    fn next_task(&mut self) -> Option<PoolTask> {
        let retire = self.retired.pop_front().map(PoolTask::Retire);
        retire.or_else(|| (!self.has_spare_or_error()).then_some(PoolTask::Create))
    }
}

enum PoolTask {
    /// Recycle the log segment with this number.
    Retire(u64),
    Create,
    Shrink,
}

impl SegmentPool {
    /// Adopts the spares in `dir`. If the log has no segments (`fresh`), they are removed instead, because its segment
    /// numbers restart at one.
    pub(super) fn open(
        disk: Arc<dyn Disk>,
        dir: &Path,
        bytes: u64,
        out_of_space: Arc<AtomicBool>,
        fresh: bool,
    ) -> io::Result<SegmentPool> {
        let shared = SharedPool {
            disk,
            dir: dir.to_owned(),
            bytes,
            out_of_space,
            state: Mutex::default(),
            changed: Condvar::new(),
        };
        shared.adopt_spares(fresh)?;
        let shared = Arc::new(shared);
        if shared.disk.workers() == Workers::Tasks {
            return Ok(SegmentPool { shared, thread: None });
        }
        let worker = shared.clone();
        let thread = std::thread::Builder::new().name("xebec-wal-spare".to_owned()).spawn(move || worker.work())?;
        Ok(SegmentPool { shared, thread: Some(thread) })
    }

    /// Returns the file for segment `number`, with at least `min_bytes` bytes and a durable name. Blocks while the disk
    /// is full, which is safe because nothing in the segment has been acknowledged yet.
    pub(super) fn take(&self, number: u64, min_bytes: u64) -> io::Result<Arc<dyn DiskFile>> {
        let shared = &self.shared;
        if self.thread.is_none() {
            shared.work_inline();
        }
        let spare = if min_bytes > shared.bytes { shared.create_oversized(min_bytes)? } else { shared.next_ready()? };
        let path = segment::path(&shared.dir, number);
        shared.disk.rename(&spare, &path)?;
        shared.disk.sync_dir(&shared.dir)?;
        shared.disk.open(&path)
    }

    /// Retires a segment that is no longer needed. Its purge must be durable, and older segments must be retired first.
    pub(super) fn retire(&self, number: u64) {
        self.shared.state().retired.push_back(number);
        if self.thread.is_none() {
            self.shared.work_inline();
        }
        self.shared.changed.notify_all();
    }
}

impl SharedPool {
    fn adopt_spares(&self, fresh: bool) -> io::Result<()> {
        let mut state = self.state();
        for name in self.disk.list(&self.dir)?.iter().filter(|name| name.starts_with("spare")) {
            let path = self.dir.join(name);
            let number = name.strip_prefix(PREFIX).and_then(|digits| digits.parse::<u64>().ok());
            match number.filter(|_| !fresh && state.ready.len() < MAX_SPARES) {
                Some(number) if self.disk.open(&path)?.length()? == self.bytes => {
                    state.last_name_number = state.last_name_number.max(number);
                    state.ready.push(path);
                }
                _ => self.disk.remove(&path)?,
            }
        }
        Ok(())
    }

    fn work(&self) {
        while let Some(task) = self.next_task() {
            self.perform(task);
        }
    }

    /// Runs pending tasks on the calling thread, for a pool without a thread.
    fn work_inline(&self) {
        loop {
            // The lock is released before the task runs.
            let task = self.state().next_task();
            let Some(task) = task else { return };
            self.perform(task);
        }
    }

    fn perform(&self, task: PoolTask) {
        match task {
            PoolTask::Retire(number) => {
                let recycled = self.recycle(number);
                recycled.unwrap_or_else(|error| die(&*self.disk, "recycle a log segment in", &self.dir, &error));
            }
            PoolTask::Create => self.create_spare(),
            PoolTask::Shrink => self.shrink(),
        }
    }

    /// Waits for the next task, or returns `None` on shutdown. Remaining segments are retired by a later purge.
    fn next_task(&self) -> Option<PoolTask> {
        let idle = |state: &mut PoolState| !state.stopped && state.retired.is_empty() && state.has_spare_or_error();
        let state = self.state();
        let timeout = if state.ready.len() > 1 { IDLE_TIMEOUT } else { Duration::MAX };
        let waited = self.changed.wait_timeout_while(state, timeout, idle);
        let (mut state, wait_result) = waited.unwrap_or_else(PoisonError::into_inner);
        match state.stopped {
            true => None,
            false if wait_result.timed_out() => Some(PoolTask::Shrink),
            false => state.next_task(),
        }
    }

    /// Removes all spares but one. A spare that cannot be removed is found again at the next start.
    fn shrink(&self) {
        let superfluous = {
            let mut state = self.state();
            let retained = state.ready.len().min(1);
            state.ready.split_off(retained)
        };
        for spare in superfluous {
            if let Err(error) = self.disk.remove(&spare) {
                tracing::debug!(%error, path = %spare.display(), "failed to remove a spare log segment");
            }
        }
    }

    /// Turns a purged segment into a spare, or removes it.
    fn recycle(&self, number: u64) -> io::Result<()> {
        let path = segment::path(&self.dir, number);
        let fits = self.disk.open(&path)?.length()? == self.bytes;
        let name = self.name().filter(|_| fits);
        match &name {
            Some(spare) => self.disk.rename(&path, spare)?,
            None => self.disk.remove(&path)?,
        }
        self.disk.sync_dir(&self.dir)?;
        self.add(name);
        Ok(())
    }

    /// Tries to create one spare. A failure is reported to the next caller that needs a segment.
    fn create_spare(&self) {
        let Some(spare) = self.name() else { return };
        match self.create_file(&spare, self.bytes) {
            Ok(()) => self.add(Some(spare)),
            Err(error) if disk_is_full(&error) => self.wait_before_retry(),
            Err(error) => {
                self.state().failed = Some(error);
                self.changed.notify_all();
            }
        }
    }

    /// Creates a zero-filled file and syncs it before giving it its final name.
    fn create_file(&self, path: &Path, bytes: u64) -> io::Result<()> {
        let temporary = path.with_added_extension(UNFINISHED_EXTENSION);
        let created = self.disk.create(&temporary, bytes).and_then(|file| file.sync());
        let full = created.as_ref().is_err_and(disk_is_full);
        self.out_of_space.store(full, Ordering::Relaxed);
        if full && let Err(error) = self.disk.remove(&temporary) {
            // A partial segment would only waste space.
            tracing::debug!(%error, path = %temporary.display(), "failed to remove a partial log segment");
        }
        created.and_then(|()| self.disk.rename(&temporary, path))
    }

    /// Creates an oversized segment for a record that does not fit a normal one, retrying while the disk is full.
    #[expect(clippy::disallowed_methods, reason = "the WAL writer has nothing else to do while it waits")]
    fn create_oversized(&self, bytes: u64) -> io::Result<PathBuf> {
        let path = self.dir.join("spare.large");
        loop {
            match self.create_file(&path, bytes) {
                Err(error) if disk_is_full(&error) && !self.state().stopped => std::thread::sleep(RETRY_INTERVAL),
                created => return created.map(|()| path),
            }
        }
    }

    fn next_ready(&self) -> io::Result<PathBuf> {
        let is_empty = |state: &mut PoolState| state.ready.is_empty() && state.failed.is_none() && !state.stopped;
        let mut state = self.changed.wait_while(self.state(), is_empty).unwrap_or_else(PoisonError::into_inner);
        let spare = state.ready.pop();
        self.changed.notify_all();
        spare.ok_or_else(|| state.failed.take().unwrap_or_else(|| io::ErrorKind::Interrupted.into()))
    }

    /// Returns a name for another spare, or `None` if the pool is full.
    fn name(&self) -> Option<PathBuf> {
        let mut state = self.state();
        if state.ready.len() >= MAX_SPARES {
            return None;
        }
        state.last_name_number += 1;
        Some(self.dir.join(format!("{PREFIX}{}", state.last_name_number)))
    }

    fn add(&self, spare: Option<PathBuf>) {
        let mut state = self.state();
        if let Some(spare) = spare {
            state.ready.push(spare);
            self.out_of_space.store(false, Ordering::Relaxed);
        }
        drop(state);
        self.changed.notify_all();
    }

    /// Waits before the next attempt. A purged segment or shutdown ends the wait early.
    fn wait_before_retry(&self) {
        let should_wait = |state: &mut PoolState| state.retired.is_empty() && !state.stopped;
        let waited = self.changed.wait_timeout_while(self.state(), RETRY_INTERVAL, should_wait);
        drop(waited.unwrap_or_else(PoisonError::into_inner));
    }

    fn state(&self) -> MutexGuard<'_, PoolState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for SegmentPool {
    /// Joins the thread, so that it is not still running when the directory is opened again.
    fn drop(&mut self) {
        self.shared.state().stopped = true;
        self.shared.changed.notify_all();
        if let Some(thread) = self.thread.take()
            && thread.join().is_err()
        {
            tracing::warn!("the thread that prepares log segments panicked");
        }
    }
}
