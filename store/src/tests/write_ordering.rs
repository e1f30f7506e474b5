//! Checkpoints and snapshots must not become durable before the log entries that they include.
//!
//! A state is published once a majority has its entries, so this member's own disk may lag. If its checkpoint or
//! snapshot reached the disk first, a power cut would leave a state next to a log that ends too early or diverges.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use openraft::RaftSnapshotBuilder;
use openraft::storage::RaftStateMachine;
use xebec_kv::State;

use super::test_cluster::wait_until;
use crate::checkpoint::{CheckpointSource, Checkpointer, StateBackend};
use crate::disk::Space;
use crate::disk::faulty::{Fault, Faults, FaultyDisk, Operation, When};
use crate::disk::memory::MemoryDisk;
use crate::metrics::Instruments;
use crate::protocol::codec::log_id;
use crate::raft::StateMachineAdapter;
use crate::runtime::{SystemClock, Workers};
use crate::snapshot::SnapshotDir;
use crate::state::{AppliedChanges, AppliedState, LeaderClock, StateImage};
use crate::wal::{EntryId, LogEntry, Wal, WalOptions};
use crate::{NoObserver, StoreError, Tuning};

const OPTIONS: WalOptions = WalOptions { segment_bytes: 64 << 10, cache_bytes: 1 << 20 };
/// The first entry of the log has index 0.
const ENTRIES: u64 = 5;

/// A member whose log is on a slow disk.
struct SlowDiskMember {
    disk: MemoryDisk,
    wal: Wal,
    applied_state: Arc<AppliedState>,
}

fn open(disk: &MemoryDisk, faults: &Faults) -> Wal {
    Wal::open(Arc::new(FaultyDisk::new(Arc::new(disk.clone()), faults.clone())), Path::new("wal"), OPTIONS).unwrap()
}

/// Returns the index of the last entry that would survive a power cut now.
fn last_durable_index(disk: &MemoryDisk) -> Option<u64> {
    let wal = open(&disk.after_power_cut(|| false), &Faults::default());
    wal.extent().last.map(|last| last.index)
}

impl SlowDiskMember {
    fn new() -> SlowDiskMember {
        let (disk, faults) = (MemoryDisk::default(), Faults::default());
        let wal = open(&disk, &faults);
        faults.add(Operation::Sync, "wal/", When::Always, Fault::Slow(Duration::from_millis(400)));
        let clock = LeaderClock::new(Arc::new(SystemClock));
        let applied_state = Arc::new(AppliedState::new(StateImage::default(), Arc::new(NoObserver), clock, 0));
        SlowDiskMember { disk, wal, applied_state }
    }

    /// Applies entries that other members have on disk but that are not yet durable here.
    async fn apply(&self) {
        let id = |index| EntryId { term: 1, node: 1, index };
        let entries = (0..ENTRIES).map(|index| LogEntry { id: id(index), body: Bytes::from_static(b"an entry") });
        self.wal.append(entries.collect(), || {}).await.unwrap();
        let applied = Some(log_id(id(ENTRIES - 1)));
        let image = StateImage { state: Arc::new(State::default()), applied, ..StateImage::default() };
        self.applied_state.publish(image, AppliedChanges::default());
        assert_eq!(last_durable_index(&self.disk), None, "the entries must not be durable yet");
    }
}

/// Records the last durable log index at the time when a checkpoint is written.
struct RecordingBackend {
    disk: MemoryDisk,
    seen: Arc<AtomicU64>,
}

const NOT_SAVED: u64 = u64::MAX;

impl StateBackend for RecordingBackend {
    fn load(&mut self) -> Result<Option<StateImage>, StoreError> {
        Ok(None)
    }

    fn save(&mut self, _before: &StateImage, _now: &StateImage) -> Result<(), StoreError> {
        self.seen.store(last_durable_index(&self.disk).unwrap_or_default(), Ordering::Relaxed);
        Ok(())
    }

    fn clear(&mut self) -> Result<(), StoreError> {
        Ok(())
    }

    fn disk_size(&self) -> u64 {
        0
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_checkpoint_is_ahead_of_the_log_on_disk() {
    let member = SlowDiskMember::new();
    member.apply().await;
    let seen = Arc::new(AtomicU64::new(NOT_SAVED));
    let backend = RecordingBackend { disk: member.disk.clone(), seen: seen.clone() };
    let source = CheckpointSource {
        applied_state: member.applied_state.clone(),
        space: Arc::new(Space::new(Arc::new(member.disk.clone()), Path::new(""), 0)),
        instruments: Instruments::new(&Tuning::default()),
        wal: member.wal.clone(),
    };
    let initial = StateImage::default();
    let checkpointer =
        Checkpointer::start(Box::new(backend), initial, source, Duration::from_millis(5), Workers::Threads);
    wait_until("a checkpoint is written", || seen.load(Ordering::Relaxed) != NOT_SAVED).await;
    assert_eq!(seen.load(Ordering::Relaxed), ENTRIES - 1);
    checkpointer.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_local_snapshot_is_ahead_of_the_log_on_disk() {
    let member = SlowDiskMember::new();
    let (snapshots, _) = SnapshotDir::open(Arc::new(member.disk.clone()), Path::new("snap"), "order").unwrap();
    let instruments = Instruments::new(&Tuning::default());
    let mut machine =
        StateMachineAdapter::new(member.applied_state.clone(), Arc::new(snapshots), member.wal.clone(), instruments);
    member.apply().await;
    machine.get_snapshot_builder().await.build_snapshot().await.unwrap();
    assert_eq!(last_durable_index(&member.disk), Some(ENTRIES - 1));
}
