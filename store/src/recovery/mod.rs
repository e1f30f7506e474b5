//! Reads and validates the data directory before the member starts.
//!
//! ```text
//!  lock ─ identity ─ wal ─ snapshots ─ checkpoint ─► newest usable state
//! ```

pub(crate) mod identity;

use std::path::Path;
use std::sync::Arc;

use identity::Identity;

use crate::checkpoint::{Checkpoint, StateBackend};
use crate::disk::{DirLock, Disk, io_error};
use crate::error::StoreError;
use crate::snapshot::SnapshotDir;
use crate::state::StateImage;
use crate::tuning::Tuning;
use crate::wal::{EndMark, Wal, WalOptions};

/// Bytes of recent log entries cached in memory for up-to-date followers. Lagging followers are served from disk.
const LOG_CACHE: usize = 4 << 20;

/// The disk for the log, the disk for everything else, and the checkpoint database.
pub(crate) struct Disks {
    pub(crate) log: Arc<dyn Disk>,
    pub(crate) rest: Arc<dyn Disk>,
    pub(crate) checkpoint: Checkpoint,
}

/// The data recovered from disk.
pub(crate) struct Recovered {
    pub(crate) wal: Wal,
    pub(crate) snapshots: SnapshotDir,
    pub(crate) backend: Box<dyn StateBackend>,
    /// The state in the backend.
    pub(crate) checkpointed: StateImage,
    /// The state to resume from.
    pub(crate) newest: StateImage,
    pub(crate) lock: DirLock,
}

pub(crate) fn wal_options(tuning: &Tuning) -> WalOptions {
    WalOptions { segment_bytes: tuning.segment_bytes, cache_bytes: LOG_CACHE }
}

/// Recovers the data directory of a member that is about to start. An unused directory is claimed for the member,
/// unless the member `has_history`.
pub(crate) fn claim_and_recover(
    disks: &Disks,
    dir: &Path,
    expected: &Identity,
    has_history: bool,
    options: WalOptions,
) -> Result<Recovered, StoreError> {
    disks.rest.create_dir(dir).map_err(io_error("create", dir))?;
    let lock = lock(&*disks.rest, dir)?;
    let found = identity::read(&*disks.rest, dir)?;
    let is_used = found.is_some();
    let had_mark = found.as_ref().is_some_and(|found| found.has_end_mark);
    let has_log = has_log(disks, dir)?;
    match found {
        Some(found) => found.check(expected, dir)?,
        None if has_history => return Err(StoreError::Emptied { path: dir.to_owned(), node_id: expected.node_id() }),
        None => {}
    }
    if is_used && !has_log {
        return Err(StoreError::Emptied { path: dir.join("wal"), node_id: expected.node_id() });
    }
    let mark = EndMark::open(&*disks.rest, dir, !has_log);
    let is_mark_lost = had_mark && !mark.is_valid();
    // A new mark would hide the loss from the next start.
    let mark = if is_mark_lost { EndMark::default() } else { mark };
    let recovered = recover(disks, dir, expected.cluster_id(), options, mark.clone(), lock)?;
    check_log_reaches_checkpoint(dir, &recovered)?;
    // The only member has no better log to turn to.
    if is_mark_lost && recovered.newest.membership.nodes().count() != 1 {
        let reason = "`log-end` is missing or damaged, so the log may have lost its end too".to_owned();
        return Err(StoreError::Corrupt { path: dir.to_owned(), reason });
    }
    let current = expected.with_end_mark(mark.sync() && mark.is_valid());
    if !is_used {
        // Written after the log, so that an identity file proves that a log existed.
        identity::write(&*disks.rest, dir, &current)?;
    } else if current.has_end_mark != had_mark
        && let Err(error) = identity::write(&*disks.rest, dir, &current)
    {
        tracing::warn!(%error, "cannot record whether the log has an end mark");
    }
    Ok(recovered)
}

fn has_log(disks: &Disks, dir: &Path) -> Result<bool, StoreError> {
    let path = dir.join("wal");
    disks.log.create_dir(&path).map_err(io_error("create", &path))?;
    let names = disks.log.list(&path).map_err(io_error("list", &path))?;
    Ok(names.iter().any(|name| name.ends_with(".seg")))
}

/// Recovers an already locked data directory, regardless of which member it belongs to.
pub(crate) fn recover(
    disks: &Disks,
    dir: &Path,
    cluster_id: &str,
    options: WalOptions,
    mark: EndMark,
    lock: DirLock,
) -> Result<Recovered, StoreError> {
    let wal = Wal::open_marked(disks.log.clone(), &dir.join("wal"), options, mark)?;
    let (snapshots, snapshot) = SnapshotDir::open(disks.rest.clone(), &dir.join("snap"), cluster_id)?;
    let mut backend = disks.checkpoint.backend(dir);
    let checkpointed = backend.load()?.unwrap_or_default();
    let newest =
        snapshot.filter(|snapshot| snapshot.applied > checkpointed.applied).unwrap_or_else(|| checkpointed.clone());
    check_gap(dir, &wal, &newest)?;
    Ok(Recovered { wal, snapshots, backend, checkpointed, newest, lock })
}

/// A checkpoint is never ahead of the synced log, or of the snapshot that replaces the log. This finds a loss that the end
/// mark has missed.
fn check_log_reaches_checkpoint(dir: &Path, recovered: &Recovered) -> Result<(), StoreError> {
    let last = recovered.wal.extent().last.map_or(0, |last| last.index);
    let in_snapshot = recovered.snapshots.newest().and_then(|snapshot| snapshot.meta.last_log_id);
    let applied = recovered.checkpointed.applied_index();
    if applied <= last || recovered.checkpointed.applied <= in_snapshot {
        return Ok(());
    }
    let reason = format!("the log ends at entry {last}, but was synced up to {applied}");
    Err(StoreError::Corrupt { path: dir.join("wal"), reason })
}

/// Checks that no entries are missing between the state and the start of the log.
fn check_gap(dir: &Path, wal: &Wal, newest: &StateImage) -> Result<(), StoreError> {
    let purged = wal.extent().purged.map_or(0, |purged| purged.index);
    if newest.applied_index() >= purged {
        return Ok(());
    }
    let reason = format!(
        "entries up to {purged} were purged, but the newest valid state ends at index {}",
        newest.applied_index()
    );
    Err(StoreError::Corrupt { path: dir.to_owned(), reason })
}

/// Locks the directory against other users until the returned lock is dropped.
pub(crate) fn lock(disk: &dyn Disk, dir: &Path) -> Result<DirLock, StoreError> {
    let path = &dir.join("lock");
    disk.lock(path).map_err(io_error("lock", path))
}
