//! Runs openraft's storage test suite against this crate's log and state machine.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use openraft::StorageError;
use openraft::testing::log::{StoreBuilder, Suite};

use super::{RaftLog, StateMachineAdapter};
use crate::disk::faulty::{Fault, Faults, FaultyDisk, Operation, When};
use crate::disk::memory::MemoryDisk;
use crate::disk::{Disk, RealDisk};
use crate::metrics::Instruments;
use crate::protocol::types::TypeConfig;
use crate::runtime::SystemClock;
use crate::snapshot::SnapshotDir;
use crate::state::{AppliedState, LeaderClock, NoObserver, StateImage};
use crate::tuning::Tuning;
use crate::wal::{Wal, WalOptions};

/// Small, so that segments roll over and reads miss the cache.
const OPTIONS: WalOptions = WalOptions { segment_bytes: 4096, cache_bytes: 128 };

fn build_on(disk: Arc<dyn Disk>, dir: &Path) -> (RaftLog, StateMachineAdapter) {
    let wal = Wal::open(disk.clone(), &dir.join("wal"), OPTIONS).expect("a fresh log opens");
    let (snapshots, _) = SnapshotDir::open(disk, &dir.join("snap"), "suite").expect("a fresh directory opens");
    let clock = LeaderClock::new(Arc::new(SystemClock));
    let applied_state = Arc::new(AppliedState::new(StateImage::default(), Arc::new(NoObserver), clock, 1 << 20));
    let machine =
        StateMachineAdapter::new(applied_state, Arc::new(snapshots), wal.clone(), Instruments::new(&Tuning::default()));
    (RaftLog::new(wal), machine)
}

/// Builds all stores on one disk, because the suite transfers a snapshot between stores.
struct SharedDiskBuilder {
    disk: Arc<dyn Disk>,
    count: AtomicU64,
}

impl SharedDiskBuilder {
    fn new(disk: impl Disk + 'static) -> SharedDiskBuilder {
        SharedDiskBuilder { disk: Arc::new(disk), count: AtomicU64::new(0) }
    }
}

impl StoreBuilder<TypeConfig, RaftLog, StateMachineAdapter, ()> for SharedDiskBuilder {
    async fn build(&self) -> Result<((), RaftLog, StateMachineAdapter), StorageError<TypeConfig>> {
        let dir = format!("data-{}", self.count.fetch_add(1, Ordering::Relaxed));
        let (log, machine) = build_on(self.disk.clone(), Path::new(&dir));
        Ok(((), log, machine))
    }
}

struct RealDiskBuilder;

impl StoreBuilder<TypeConfig, RaftLog, StateMachineAdapter, tempfile::TempDir> for RealDiskBuilder {
    async fn build(&self) -> Result<(tempfile::TempDir, RaftLog, StateMachineAdapter), StorageError<TypeConfig>> {
        let dir = tempfile::tempdir().expect("a temporary directory can be created");
        let (log, machine) = build_on(Arc::new(RealDisk), dir.path());
        Ok((dir, log, machine))
    }
}

#[tokio::test]
async fn openraft_suite_passes_in_memory() {
    Suite::test_all(SharedDiskBuilder::new(MemoryDisk::default())).await.expect("the suite passes");
}

#[tokio::test]
async fn openraft_suite_passes_on_disk() {
    Suite::test_all(RealDiskBuilder).await.expect("the suite passes");
}

/// Some syncs are slow and some segment creations fail with `ENOSPC`. The log must be delayed but correct.
#[tokio::test]
async fn openraft_suite_passes_on_a_faulty_disk() {
    let faults = Faults::default();
    let slow = Fault::Slow(Duration::from_millis(2));
    faults.add(Operation::Sync, "wal", When::OneIn { of: 3, seed: 1 }, slow);
    faults.add(Operation::Create, "wal", When::OneIn { of: 2, seed: 2 }, Fault::ENOSPC);
    let disk = FaultyDisk::new(Arc::new(MemoryDisk::default()), faults);
    Suite::test_all(SharedDiskBuilder::new(disk)).await.expect("the suite passes");
}
