//! Builds the data directory of a new single-member cluster from an existing state.
//!
//! The directory is built under a temporary name and installed with one rename, so a crash leaves either the old or the
//! new directory. The old one is retained next to it as a backup.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nix::fcntl::{AT_FDCWD, RenameFlags, renameat2};
use openraft::Membership;

use super::summary::{SavedState, StateSummary, summarize};
use crate::checkpoint::Checkpoint;
use crate::disk::{Disk, RealDisk, io_error};
use crate::error::StoreError;
use crate::member::Member;
use crate::metrics::Instruments;
use crate::protocol::codec::{decode_entry, log_id};
use crate::protocol::types::StoredMembership;
use crate::raft::replay;
use crate::recovery::identity::Identity;
use crate::recovery::{self, Disks, identity, wal_options};
use crate::snapshot::SnapshotDir;
use crate::state::StateImage;
use crate::tuning::Tuning;
use crate::wal::{EndMark, EntryId, SavedVote, Wal};

/// Bytes of log entries replayed per batch.
const REPLAY_BYTES: usize = 4 << 20;

/// The parameters of a restore or recovery.
#[derive(Clone, Debug)]
pub struct RebuildOptions {
    /// The store's data directory, which need not exist.
    pub data_dir: PathBuf,
    /// The ID of the new cluster. Must not have been used before.
    pub cluster_id: String,
    /// The only member. Its ID must not have been used before.
    pub member: Member,
    /// The number of revisions to skip so that none is issued twice. Must exceed the number that may have been lost.
    pub skip_revisions: u64,
}

impl RebuildOptions {
    /// Returns options that skip from `revision` to `floor` instead, if that is higher.
    pub fn with_floor(&self, floor: u64, revision: u64) -> RebuildOptions {
        let skip_revisions = if floor > revision { floor - revision } else { self.skip_revisions };
        RebuildOptions { skip_revisions, ..self.clone() }
    }
}

/// Builds the data directory from an exported file.
pub async fn restore(from: &Path, to: &RebuildOptions) -> Result<StateSummary, StoreError> {
    SavedState::read(from)?.restore(to).await
}

impl SavedState {
    /// Builds the data directory from this state.
    pub async fn restore(self, to: &RebuildOptions) -> Result<StateSummary, StoreError> {
        let exists = to.data_dir.exists();
        let _lock = if exists { Some(recovery::lock(&RealDisk, &to.data_dir)?) } else { None };
        let summary = self.summary(|_| String::new());
        write_new_cluster(self.image, summary.applied_index, 0, to).await?;
        Ok(summary)
    }
}

/// Rebuilds the data directory from its own contents: the latest state and all log entries after it. Entries not known
/// to be committed are included, because they may have been.
pub async fn recover(to: &RebuildOptions) -> Result<StateSummary, StoreError> {
    recover_with_floor(to, 0).await
}

/// Like [`recover`], but the new cluster starts at revision `floor` if that is higher than its last one.
pub async fn recover_with_floor(to: &RebuildOptions, floor: u64) -> Result<StateSummary, StoreError> {
    let dir = &to.data_dir;
    let disk: Arc<dyn Disk> = Arc::new(RealDisk);
    let disks = Disks { log: disk.clone(), rest: disk.clone(), checkpoint: Checkpoint::Sled };
    let found = if dir.exists() { identity::read(&*disk, dir)? } else { None };
    let found = found.ok_or_else(|| StoreError::Corrupt {
        path: dir.clone(),
        reason: "the directory has never been used by a cluster member".to_owned(),
    })?;
    let lock = recovery::lock(&*disk, dir)?;
    // A log that has lost its end may be the best that is left.
    let mark = EndMark::default();
    let mut recovered =
        recovery::recover(&disks, dir, found.cluster_id(), wal_options(&Tuning::default()), mark, lock)?;
    let mut image = std::mem::take(&mut recovered.newest);
    replay_log(&recovered.wal, &mut image)?;
    let term = recovered.wal.vote().map_or(0, |vote| vote.term);
    let last = recovered.wal.extent().last.map_or(0, |last| last.index).max(image.applied_index());
    recovered.wal.close().await;
    drop(recovered.backend);
    let summary = summarize(found.cluster_id().to_owned(), &image, 0, |_| String::new());
    write_new_cluster(image, last, term, &to.with_floor(floor, summary.revision)).await?;
    Ok(summary)
}

pub(crate) fn replay_log(wal: &Wal, image: &mut StateImage) -> Result<(), StoreError> {
    let instruments = Instruments::new(&Tuning::default());
    let end = wal.extent().last.map_or(0, |last| last.index + 1);
    loop {
        let start = image.applied.map_or(0, |applied| applied.index + 1);
        let read = wal.read(start, end, REPLAY_BYTES);
        let entries =
            read.and_then(|entries| entries.into_iter().map(decode_entry).collect::<std::io::Result<Vec<_>>>());
        let entries = entries.map_err(io_error("read the log of", Path::new("wal")))?;
        if entries.is_empty() {
            return Ok(());
        }
        replay(image, entries, &instruments).map_err(io_error("apply the log of", Path::new("wal")))?;
    }
}

/// Writes `image` as the initial state of the new cluster, after entry `last` and the given term, and installs the
/// directory.
async fn write_new_cluster(mut image: StateImage, last: u64, term: u64, to: &RebuildOptions) -> Result<(), StoreError> {
    let term = image.applied.map_or(0, |applied| applied.leader_id.term).max(term) + 1;
    let first = EntryId { term, node: to.member.id, index: last + 1 };
    let revision = image.state.revision() + to.skip_revisions;
    Arc::make_mut(&mut image.state).advance(revision);
    image.applied = Some(log_id(first));
    let members = [(to.member.id, to.member.node())];
    let membership = Membership::new(vec![[to.member.id].into()], std::collections::BTreeMap::from(members))
        .expect("the only voter is among the nodes");
    image.membership = StoredMembership::new(Some(log_id(first)), membership);
    let staging_dir = with_suffix(&to.data_dir, "new");
    write_directory(&staging_dir, &image, first, to).await?;
    install_directory(&staging_dir, &to.data_dir)
}

async fn write_directory(
    dir: &Path,
    image: &StateImage,
    first: EntryId,
    to: &RebuildOptions,
) -> Result<(), StoreError> {
    remove(dir)?;
    let disk: Arc<dyn Disk> = Arc::new(RealDisk);
    disk.create_dir(dir).map_err(io_error("create", dir))?;
    let (snapshots, _) = SnapshotDir::open(disk.clone(), &dir.join("snap"), &to.cluster_id)?;
    snapshots.save(image).map_err(io_error("write a snapshot to", dir))?;
    let wal = Wal::open(disk.clone(), &dir.join("wal"), wal_options(&Tuning::default()))?;
    let vote = SavedVote { term: first.term, node: first.node, committed: false };
    wal.save_vote(vote).await.map_err(io_error("write the log of", dir))?;
    wal.purge(first).await.map_err(io_error("write the log of", dir))?;
    wal.close().await;
    identity::write(&*disk, dir, &Identity::new(&to.cluster_id, to.member.id))
}

/// Replaces `target` with `new`, retaining the old directory with the suffix `.old`.
fn install_directory(new: &Path, target: &Path) -> Result<(), StoreError> {
    let disk = RealDisk;
    if target.exists() {
        let swapped = renameat2(AT_FDCWD, new, AT_FDCWD, target, RenameFlags::RENAME_EXCHANGE);
        swapped.map_err(|errno| io_error("move the new data directory to", target)(errno.into()))?;
        let old = with_suffix(target, "old");
        remove(&old)?;
        disk.rename(new, &old).map_err(io_error("keep", &old))?;
    } else {
        disk.rename(new, target).map_err(io_error("move the new data directory to", target))?;
    }
    let parent = target.parent().unwrap_or(Path::new("/"));
    disk.sync_dir(parent).map_err(io_error("sync the directory of", target))
}

/// Returns a sibling path with a suffix, such as `store.new` for `store`.
fn with_suffix(dir: &Path, suffix: &str) -> PathBuf {
    let mut name = OsString::from(dir);
    name.push(".");
    name.push(suffix);
    name.into()
}

fn remove(dir: &Path) -> Result<(), StoreError> {
    match std::fs::remove_dir_all(dir) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(io_error("remove", dir)(error)),
        _ => Ok(()),
    }
}
