//! The openraft state machine: applies committed entries, publishes the state and notifies the observer.
//!
//! Entries arrive as a stream, and all that are ready are applied as one batch. The state is published once, the
//! observer is notified of each transaction, and only then do the proposers get their responses. A proposer therefore
//! finds its own write in [`AppliedState::image`] and in all of the observer's caches.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::{Stream, StreamExt};
use openraft::storage::{ApplyResponder, EntryResponder, RaftStateMachine};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use tokio::runtime::Handle;
use tokio::time::Instant;
use xebec_kv::{Body, Command, Op, Outcome, RangeRead, Txn, wire};

use crate::disk::disk_is_full;
use crate::metrics::Instruments;
use crate::protocol::codec::invalid;
use crate::protocol::types::{Entry, LogId, Proposal, Reply, SnapshotMeta, StoredMembership, TypeConfig};
use crate::snapshot::{Snapshot, SnapshotDir, SnapshotFile};
use crate::state::{AppliedChanges, AppliedState, Position, StateImage};
use crate::wal::Wal;

/// Maximum number of entries applied and published together.
const MAX_BATCH_ENTRIES: usize = 512;
/// The retry interval for a snapshot while the disk is full.
const SPACE_RETRY: Duration = Duration::from_secs(2);

pub(crate) struct StateMachineAdapter {
    applier: Arc<Applier>,
    snapshots: Arc<SnapshotDir>,
    wal: Wal,
    /// The API runtime. Applying entries and notifying the observer run there, so that they do not block openraft's
    /// threads.
    api_runtime: Handle,
}

struct Applier {
    applied_state: Arc<AppliedState>,
    instruments: Instruments,
}

impl StateMachineAdapter {
    /// Entries are applied on the runtime that calls this constructor.
    pub(crate) fn new(
        applied_state: Arc<AppliedState>,
        snapshots: Arc<SnapshotDir>,
        wal: Wal,
        instruments: Instruments,
    ) -> StateMachineAdapter {
        StateMachineAdapter {
            applier: Arc::new(Applier { applied_state, instruments }),
            snapshots,
            wal,
            api_runtime: Handle::current(),
        }
    }
}

impl Applier {
    fn apply_batch(&self, batch: Vec<EntryResponder<TypeConfig>>) -> io::Result<()> {
        let (start, count) = (Instant::now(), batch.len());
        let mut image = StateImage::clone(&self.applied_state.image());
        let mut changes = AppliedChanges { batches: Vec::with_capacity(count), ..AppliedChanges::default() };
        let mut replies = Vec::with_capacity(count);
        for (entry, responder) in batch {
            let outcome = apply_entry(&mut image, entry, &mut changes, &self.instruments)?;
            changes.positions.extend(Position::of(&image));
            replies.extend(responder.map(|responder| (responder, outcome)));
        }
        let revision = image.state.revision();
        self.applied_state.publish(image, changes);
        self.instruments.applied_batch(start, || format!("{count} entries, up to revision {revision}"));
        replies.into_iter().for_each(|(responder, outcome): (ApplyResponder<TypeConfig>, Outcome)| {
            responder.send(Reply(outcome));
        });
        Ok(())
    }
}

/// Applies entries to a state that is not being served yet.
pub(crate) fn replay(
    image: &mut StateImage,
    entries: impl IntoIterator<Item = Entry>,
    instruments: &Instruments,
) -> io::Result<()> {
    entries
        .into_iter()
        .try_for_each(|entry| apply_entry(image, entry, &mut AppliedChanges::default(), instruments).map(drop))
}

fn apply_entry(
    image: &mut StateImage,
    entry: Entry,
    changes: &mut AppliedChanges,
    instruments: &Instruments,
) -> io::Result<Outcome> {
    image.applied = Some(entry.log_id);
    match entry.payload {
        EntryPayload::Blank => Ok(Outcome::Done { revision: image.state.revision() }),
        EntryPayload::Membership(membership) => {
            image.membership = StoredMembership::new(Some(entry.log_id), membership);
            Ok(Outcome::Done { revision: image.state.revision() })
        }
        EntryPayload::Normal(proposal) => apply_proposal(image, &proposal, changes, instruments),
    }
}

fn apply_proposal(
    image: &mut StateImage,
    proposal: &Proposal,
    changes: &mut AppliedChanges,
    instruments: &Instruments,
) -> io::Result<Outcome> {
    let start = Instant::now();
    let (request_id, body) = wire::decode_body(&proposal.command()).map_err(unknown_command_error)?;
    let command = Command { request_id, time_ms: proposal.time_ms(), body };
    let state = Arc::make_mut(&mut image.state);
    let versions = state.versions();
    let applied = state.apply(&command);
    instruments.applied(start.elapsed(), || describe(&command.body));
    if !matches!(applied.outcome, Outcome::Rejected(_)) {
        instruments.changed(&command.body, &applied.events);
    }
    instruments.compacted(versions.saturating_sub(state.versions()));
    changes.add(applied.events);
    if let Outcome::Hash(mark) = applied.outcome {
        changes.marks.push(mark);
    }
    Ok(applied.outcome)
}

/// Leaders reject commands that they do not understand, so this one is from a newer version, whose members have applied
/// it. Skipping it would make this member's state diverge.
fn unknown_command_error(error: wire::WireError) -> io::Error {
    tracing::error!(%error, "the log contains a command from a newer version; this master cannot continue until it is upgraded");
    invalid("the log contains a command that this version does not support: upgrade this master")
}

/// Describes a command for the slow operation log: its kind and its first key.
fn describe(body: &Body) -> String {
    match body {
        Body::Txn(txn) => {
            let operations = txn.success.len() + txn.failure.len();
            let key = first_key(txn).unwrap_or_default();
            format!("transaction of {operations} operations, the first on {}", key.escape_ascii())
        }
        Body::Compact { revision } => format!("compaction to revision {revision}"),
        Body::LeaseGrant { id, .. } | Body::LeaseRenew { id } | Body::LeaseRevoke { id } => format!("lease {id}"),
        Body::HashCheck { id } => format!("hash check {id:x}"),
    }
}

fn first_key(txn: &Txn) -> Option<&[u8]> {
    match txn.ops().next()? {
        Op::Put { key, .. } | Op::Delete { key } | Op::Get { key } => Some(key),
        Op::DeleteRange { range } | Op::Range(RangeRead { range, .. }) => Some(range.start()),
        Op::Txn(nested) => first_key(nested),
    }
}

impl RaftStateMachine<TypeConfig> for StateMachineAdapter {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let image = self.applier.applied_state.image();
        Ok((image.applied, image.membership.clone()))
    }

    async fn apply<Strm>(&mut self, entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut batches = entries.ready_chunks(MAX_BATCH_ENTRIES);
        while let Some(batch) = batches.next().await {
            let (applier, batch) = (self.applier.clone(), batch.into_iter().collect::<Result<_, _>>()?);
            let applied = self.api_runtime.spawn(async move { applier.apply_batch(batch) }).await;
            applied.map_err(io::Error::other)??;
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder {
            image: self.applier.applied_state.image(),
            snapshots: self.snapshots.clone(),
            wal: self.wal.clone(),
            instruments: self.applier.instruments.clone(),
        }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotFile) -> Result<(), io::Error> {
        let meta = meta.clone();
        let image = self.snapshots.work(move |snapshots| snapshots.install(&meta, &snapshot)).await?;
        self.applier.applied_state.replace(image);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot>, io::Error> {
        Ok(self.snapshots.newest())
    }
}

/// Writes a snapshot of the state at the time the builder was created, while applying continues.
pub(crate) struct SnapshotBuilder {
    image: Arc<StateImage>,
    snapshots: Arc<SnapshotDir>,
    wal: Wal,
    instruments: Instruments,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotFile;

    /// Retries while the disk is full, because an error would shut down openraft.
    async fn build_snapshot(&mut self) -> Result<Snapshot, io::Error> {
        self.wal.wait_until_durable().await?;
        loop {
            let start = Instant::now();
            match self.snapshots.save_in_background(self.image.clone()).await {
                Err(error) if disk_is_full(&error) => {
                    tracing::warn!(%error, "no disk space for snapshot; retrying");
                    tokio::time::sleep(SPACE_RETRY).await;
                }
                saved => {
                    self.instruments.snapshotted(start.elapsed());
                    return saved;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::protocol::codec::decode_entry;
    use crate::tuning::Tuning;
    use crate::wal::{EntryId, LogEntry};

    #[test]
    fn unknown_command_is_an_error_and_is_not_skipped() {
        // Field 10, which this version does not define.
        let proposal = Proposal::new(1, &[0x52, 0]);
        let id = EntryId { term: 1, node: 1, index: 1 };
        let entry = decode_entry(LogEntry { id, body: proposal.body().clone() }).unwrap();
        let error = replay(&mut StateImage::default(), [entry], &Instruments::new(&Tuning::default())).unwrap_err();
        assert!(error.to_string().contains("upgrade this master"), "{error}");
    }
}
