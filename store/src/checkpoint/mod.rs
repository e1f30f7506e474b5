//! Writes the state to the checkpoint database, off the write acknowledgement path.
//!
//! A task checks the published state once a second and saves the changes. The log and snapshots are sufficient for
//! recovery; the checkpoint speeds up a restart, because only the log entries after it are replayed.

mod block;
mod chunks;
#[cfg(test)]
mod failures;
#[cfg(any(test, feature = "testing"))]
mod faulty;
#[cfg(feature = "fuzzing")]
pub(crate) mod fuzzing;
#[cfg(any(test, feature = "testing"))]
mod memory;
mod meta;
mod sled_backend;
#[cfg(test)]
mod tests;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

#[cfg(any(test, feature = "testing"))]
pub use memory::MemoryCheckpoint;
pub(crate) use sled_backend::SledBackend;
use tokio::sync::oneshot;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout};

#[cfg(any(test, feature = "testing"))]
use crate::disk::faulty::Faults;
use crate::disk::{Space, disk_is_full};
use crate::error::StoreError;
use crate::metrics::Instruments;
use crate::runtime::Workers;
use crate::state::{AppliedState, StateImage};
use crate::wal::Wal;

/// The database is recreated if its file would grow beyond this multiple of the state size. sled reuses only part of
/// the space of overwritten data and never returns any.
const MAX_BLOAT_FACTOR: u64 = 3;
/// A database below this size is never recreated.
const MIN_BLOATED_BYTES: u64 = 8 << 20;

/// The next checkpoint waits this multiple of the previous one's duration. Under heavy writes, checkpoints would
/// otherwise take a quarter of the member's time, mostly for versions that are compacted soon after.
const DELAY_FACTOR: u32 = 19;
/// Maximum of that delay, which bounds the log to replay after a crash.
const MAX_DELAY: Duration = Duration::from_secs(20);
/// The delay is skipped once about this many log bytes were written, because the last checkpoint's state stays in
/// memory until the next one.
const MAX_UNCHECKPOINTED_BYTES: u64 = 64 << 20;

/// The checkpoint backend of a member.
#[derive(Clone)]
pub enum Checkpoint {
    /// sled, in `state.sled/`.
    Sled,
    /// In memory.
    #[cfg(any(test, feature = "testing"))]
    Memory(MemoryCheckpoint),
    /// Another backend with fault injection.
    #[cfg(any(test, feature = "testing"))]
    Faulty(Box<Checkpoint>, Faults),
}

impl Checkpoint {
    pub(crate) fn backend(&self, dir: &Path) -> Box<dyn StateBackend> {
        match self {
            Checkpoint::Sled => Box::new(SledBackend::new(&dir.join("state.sled"))),
            #[cfg(any(test, feature = "testing"))]
            Checkpoint::Memory(memory) => Box::new(memory.clone()),
            #[cfg(any(test, feature = "testing"))]
            Checkpoint::Faulty(inner, faults) => {
                Box::new(faulty::FaultyBackend::new(inner.backend(dir), dir, faults.clone()))
            }
        }
    }
}

/// Timeout for flushing the log before a checkpoint, so that a log blocked on disk space is not awaited.
const WAL_SETTLE_TIMEOUT: Duration = Duration::from_secs(3);

/// A database that holds the state as of some log entry.
pub(crate) trait StateBackend: Send {
    /// Loads the stored state. A damaged database is cleared and yields `None`.
    fn load(&mut self) -> Result<Option<StateImage>, StoreError>;

    /// Durably replaces the stored state `before` with `now`.
    fn save(&mut self, before: &StateImage, now: &StateImage) -> Result<(), StoreError>;

    /// Clears the database and frees its disk space.
    fn clear(&mut self) -> Result<(), StoreError>;

    /// Returns the approximate size on disk, in bytes.
    fn disk_size(&self) -> u64;
}

/// The state to checkpoint, and the log and disk space that constrain checkpointing.
pub(crate) struct CheckpointSource {
    pub(crate) applied_state: Arc<AppliedState>,
    pub(crate) space: Arc<Space>,
    pub(crate) instruments: Instruments,
    pub(crate) wal: Wal,
}

/// The background task that writes checkpoints.
pub(crate) struct Checkpointer {
    stop: oneshot::Sender<()>,
    task: JoinHandle<()>,
}

impl Checkpointer {
    /// Starts the task. `stored` is the state currently stored in the backend.
    pub(crate) fn start(
        backend: Box<dyn StateBackend>,
        stored: StateImage,
        source: CheckpointSource,
        interval: Duration,
        workers: Workers,
    ) -> Checkpointer {
        let (stop, stopped) = oneshot::channel();
        let task =
            tokio::spawn(run(CheckpointWriter { backend, stored, wal_bytes: 0, source }, interval, workers, stopped));
        Checkpointer { stop, task }
    }

    /// Writes a final checkpoint and stops the task.
    pub(crate) async fn stop(self) {
        drop(self.stop);
        if self.task.await.is_err() {
            tracing::error!("failed to write the final checkpoint");
        }
    }
}

async fn run(mut writer: CheckpointWriter, interval: Duration, workers: Workers, mut stopped: oneshot::Receiver<()>) {
    let mut due = Instant::now() + interval;
    loop {
        let stopping = timeout(interval, &mut stopped).await.is_ok();
        let start = Instant::now();
        if !stopping && start < due && !writer.has_large_backlog() && !writer.blocks_wal() {
            continue;
        }
        let (now, wal) = (writer.source.applied_state.image(), writer.source.wal.clone());
        let blocks_wal = writer.blocks_wal();
        if !blocks_wal && (!writer.is_due(&now) || !is_settled(&wal).await) {
            if stopping {
                return;
            }
            continue;
        }
        let saved = workers.run_low_priority("xebec-checkpoint", move || {
            if blocks_wal {
                writer.free_space()
            } else {
                writer.save(&now)
            }
            writer
        });
        match saved.await {
            Ok(returned) => {
                writer = returned;
                due = Instant::now() + next_delay(start.elapsed(), interval);
            }
            Err(error) => return tracing::error!(%error, "checkpoint writer panicked; checkpoints are disabled"),
        }
        if stopping {
            return;
        }
    }
}

/// Whether the log entries behind the state are on disk; see [`Wal::wait_until_durable`].
async fn is_settled(wal: &Wal) -> bool {
    timeout(WAL_SETTLE_TIMEOUT, wal.wait_until_durable()).await.is_ok_and(|settled| settled.is_ok())
}

struct CheckpointWriter {
    backend: Box<dyn StateBackend>,
    stored: StateImage,
    /// Total log bytes written as of the last checkpoint.
    wal_bytes: u64,
    source: CheckpointSource,
}

/// Returns the delay before the next checkpoint, given how long the last one took.
fn next_delay(took: Duration, interval: Duration) -> Duration {
    (took * DELAY_FACTOR).min(MAX_DELAY).max(interval)
}

impl CheckpointWriter {
    /// Whether enough was written since the last checkpoint to skip the delay.
    fn has_large_backlog(&self) -> bool {
        self.written() >= MAX_UNCHECKPOINTED_BYTES
    }

    /// Whether the checkpoint occupies space that the log needs for its next segment. Without that segment even deletes
    /// are rejected.
    fn blocks_wal(&self) -> bool {
        self.stored.applied.is_some() && self.source.wal.waits_for_space()
    }

    /// Returns the log bytes written since the last checkpoint.
    fn written(&self) -> u64 {
        self.source.wal.written() - self.wal_bytes
    }

    /// Whether the state has changed and a checkpoint may be written. Returns false while disk space is low, because
    /// the log and snapshots have priority.
    fn is_due(&self, now: &StateImage) -> bool {
        now.applied != self.stored.applied && !self.source.space.is_low() && !self.source.wal.waits_for_space()
    }

    fn save(&mut self, now: &StateImage) {
        let (start, wal_bytes, state_bytes) = (Instant::now(), self.source.wal.written(), now.state.bytes());
        if is_bloated(self.backend.disk_size() + self.written().min(state_bytes), state_bytes) {
            self.recreate();
        }
        match self.backend.save(&self.stored, now) {
            Ok(()) => {
                self.source.instruments.checkpointed(start.elapsed());
                (self.stored, self.wal_bytes) = (now.clone(), wal_bytes);
            }
            Err(error) if is_full(&error) => self.free_space(),
            Err(error) => self.stop(&error),
        }
    }

    /// Deletes the checkpoint, which is optional, to free disk space.
    fn free_space(&mut self) {
        tracing::warn!("disk is full; deleting the checkpoint until space is available");
        self.recreate();
    }

    /// Clears the database. Until the next checkpoint, recovery uses the snapshots and the log.
    fn recreate(&mut self) {
        self.stored = StateImage::default();
        if let Err(error) = self.backend.clear() {
            self.stop(&error);
        }
    }

    fn stop(&self, error: &StoreError) -> ! {
        tracing::error!(?error, "failed to write a checkpoint; aborting because the disk is unreliable");
        self.source.space.disk().give_up()
    }
}

/// Whether a database of `disk_size` bytes that stores `state_bytes` bytes of state should be recreated.
fn is_bloated(disk_size: u64, state_bytes: u64) -> bool {
    disk_size > MIN_BLOATED_BYTES.max(state_bytes.saturating_mul(MAX_BLOAT_FACTOR))
}

fn is_full(error: &StoreError) -> bool {
    matches!(error, StoreError::Io { source, .. } if disk_is_full(source))
}
