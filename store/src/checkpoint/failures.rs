//! Tests of a member whose checkpoint cannot be written.

use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use nix::sys::signal::Signal;
use tokio::time::Instant;
use xebec_kv::{Body, Op, RequestId, Txn};

use super::faulty::FaultyBackend;
use super::{CheckpointSource, CheckpointWriter, Checkpointer, SledBackend, StateBackend};
use crate::disk::faulty::{Fault, Faults, FaultyDisk, Operation, When};
use crate::disk::memory::MemoryDisk;
use crate::disk::{RealDisk, Space};
use crate::metrics::Instruments;
use crate::protocol::codec::log_id;
use crate::runtime::{SystemClock, Workers};
use crate::state::{AppliedChanges, AppliedState, LeaderClock, StateImage};
use crate::wal::{EntryId, Wal, WalOptions};
use crate::{NoObserver, Tuning};

fn source() -> CheckpointSource {
    let disk = Arc::new(MemoryDisk::default());
    let options = WalOptions { segment_bytes: 64 << 10, cache_bytes: 1 << 20 };
    let clock = LeaderClock::new(Arc::new(SystemClock));
    CheckpointSource {
        applied_state: Arc::new(AppliedState::new(StateImage::default(), Arc::new(NoObserver), clock, 0)),
        space: Arc::new(Space::new(disk.clone(), Path::new(""), 0)),
        instruments: Instruments::new(&Tuning::default()),
        wal: Wal::open(disk, Path::new("wal"), options).unwrap(),
    }
}

/// Returns a sled backend that injects `fault` into the save with this number.
fn backend(dir: &Path, save: u64, fault: Fault) -> Box<dyn StateBackend> {
    let faults = Faults::default();
    faults.add(Operation::Sync, "state.sled", When::Nth(save), fault);
    let sled = SledBackend::new(&dir.join("state.sled"));
    Box::new(FaultyBackend::new(Box::new(sled), dir, faults))
}

/// Returns the next state, with one more key.
fn next_image(before: &StateImage) -> StateImage {
    let mut image = before.clone();
    let index = image.applied_index() + 1;
    let op = Op::Put { key: format!("/{index}").into(), value: "v".into(), lease: 0 };
    let body = Body::Txn(Txn { success: vec![op], ..Txn::default() });
    let command = xebec_kv::Command { request_id: RequestId::default(), time_ms: 0, body };
    Arc::make_mut(&mut image.state).apply(&command);
    image.applied = Some(log_id(EntryId { term: 1, node: 1, index }));
    image
}

/// Whether a restart would load the expected state.
fn restart_loads(dir: &Path, expected: &StateImage) -> bool {
    let found = SledBackend::new(&dir.join("state.sled")).load().unwrap();
    found.is_some_and(|found| found.state.hash() == expected.state.hash())
}

#[tokio::test(flavor = "multi_thread")]
async fn full_disk_drops_checkpoint_until_space_returns() {
    let dir = tempfile::tempdir().unwrap();
    let backend = backend(dir.path(), 2, Fault::ENOSPC);
    let mut writer = CheckpointWriter { backend, stored: StateImage::default(), wal_bytes: 0, source: source() };
    let first = next_image(&StateImage::default());
    writer.save(&first);
    let second = next_image(&first);
    writer.save(&second);
    assert!(!dir.path().join("state.sled").exists(), "the checkpoint is deleted to free space");
    let third = next_image(&second);
    writer.save(&third);
    drop(writer);
    assert!(restart_loads(dir.path(), &third), "the full state is written, not only the changes");
}

#[tokio::test(flavor = "multi_thread")]
async fn checkpoint_is_deleted_when_wal_needs_space() {
    let (dir, faults) = (tempfile::tempdir().unwrap(), Faults::default());
    let mut backend = Box::new(SledBackend::new(&dir.path().join("state.sled")));
    let held = next_image(&StateImage::default());
    backend.save(&StateImage::default(), &held).unwrap();
    // Creating the first segment succeeds; all later ones fail.
    faults.add(Operation::Create, "spare-", When::Nth(1), Fault::Slow(Duration::ZERO));
    faults.add(Operation::Create, "spare-", When::Always, Fault::ENOSPC);
    let options = WalOptions { segment_bytes: 64 << 10, cache_bytes: 1 << 20 };
    let wal =
        Wal::open(Arc::new(FaultyDisk::new(Arc::new(RealDisk), faults)), &dir.path().join("wal"), options).unwrap();
    let source = CheckpointSource { wal, ..source() };
    source.applied_state.publish(held.clone(), AppliedChanges::default());
    let checkpointer = Checkpointer::start(backend, held, source, Duration::from_millis(10), Workers::Threads);
    let deadline = Instant::now() + Duration::from_secs(30);
    while dir.path().join("state.sled").exists() {
        assert!(Instant::now() < deadline, "the checkpoint was not deleted");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    checkpointer.stop().await;
}

/// The log and snapshots are sufficient without a checkpoint.
#[tokio::test(flavor = "multi_thread")]
async fn panic_stops_checkpoints_but_not_member() {
    let dir = tempfile::tempdir().unwrap();
    let (source, backend) = (source(), backend(dir.path(), 1, Fault::Panic));
    let applied_state = source.applied_state.clone();
    let hour = Duration::from_secs(3600);
    let checkpointer = Checkpointer::start(backend, StateImage::default(), source, hour, Workers::Threads);
    applied_state.publish(next_image(&StateImage::default()), AppliedChanges::default());
    checkpointer.stop().await;
    assert!(!restart_loads(dir.path(), &applied_state.image()));
}

/// Environment variable that is set in the child process, which is expected to abort.
const CHILD_ENV: &str = "XEBEC_CHECKPOINT_FAILS";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by the next test as a separate process"]
async fn a_broken_disk() {
    if std::env::var(CHILD_ENV).is_ok() {
        let dir = tempfile::tempdir().unwrap();
        let backend = backend(dir.path(), 1, Fault::EIO);
        let mut writer = CheckpointWriter { backend, stored: StateImage::default(), wal_bytes: 0, source: source() };
        writer.save(&next_image(&StateImage::default()));
    }
}

#[test]
fn checkpoint_io_error_aborts_process() {
    let test_binary = std::env::current_exe().unwrap();
    let test = ["--exact", "checkpoint::failures::a_broken_disk", "--ignored"];
    let output = Command::new(test_binary).args(test).env(CHILD_ENV, "1").output().unwrap();
    assert_eq!(output.status.signal(), Some(Signal::SIGABRT as i32), "{output:?}");
}
