//! Background maintenance that bounds the log, the history and the leases.
//!
//! Every member takes its own snapshots and purges its own log. History and leases are part of the replicated state, so
//! only the leader maintains them, through proposals. Maintenance runs every second, and whenever the log has grown by
//! a few MiB.

mod leader_transfer;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::Instant;
use xebec_kv::{Body, Revision, State};
use xebec_proto::log_retry;
use xebec_proto::retries::FailureStreak;
use xebec_proto::ticks::every;

use self::leader_transfer::transfer_if_full;
use crate::disk::Space;
use crate::error::StoreError;
use crate::membership::MembershipChanges;
use crate::metrics::Instruments;
use crate::raft::RaftNode;
use crate::requests::Proposer;
use crate::snapshot::SnapshotDir;
use crate::state::AppliedState;
use crate::transport::Peers;
use crate::tuning::Tuning;
use crate::wal::Wal;

const TICK: Duration = Duration::from_secs(1);
/// Timeout of a maintenance proposal, which is retried later.
const PROPOSAL_TIMEOUT: Duration = Duration::from_secs(5);
/// Timeout for finishing a membership change, so that it does not block the other work for longer.
const MEMBERSHIP_TIMEOUT: Duration = Duration::from_secs(2);
/// History is compacted in steps of 1/N of its maximum age, and when it exceeds its length or size limit by 1/N.
const HISTORY_STEPS: u32 = 20;
/// Maximum compaction steps per tick. The rest waits for the next tick.
const MAX_COMPACTION_STEPS: u32 = 256;
/// An active lease holder renews within this time under a new leader. Longer leases must not wait for their full TTL,
/// or they would never expire if leaders change often.
const MAX_LEASE_GRACE: Duration = Duration::from_secs(30);
/// Minimum log growth before a snapshot, however small the state is.
const MIN_LOG_GROWTH: u64 = 8 << 20;
/// A snapshot below this size is never replaced only to shrink it.
const SMALL_SNAPSHOT: u64 = 4 << 20;
/// Maximum expired leases revoked per tick.
const MAX_REVOCATIONS: usize = 256;

/// The parts of a member that maintenance works on.
pub(crate) struct Maintenance {
    pub(crate) tuning: Tuning,
    pub(crate) node: Arc<RaftNode>,
    pub(crate) applied_state: Arc<AppliedState>,
    pub(crate) wal: Wal,
    pub(crate) snapshots: Arc<SnapshotDir>,
    pub(crate) space: Arc<Space>,
    pub(crate) peers: Arc<Peers>,
    pub(crate) membership: Arc<MembershipChanges>,
    pub(crate) proposer: Arc<Proposer>,
    pub(crate) instruments: Instruments,
}

/// Runs until `stop` becomes true.
pub(crate) async fn maintain(parts: Maintenance, mut stop: watch::Receiver<bool>) {
    let mut ticks = every(TICK);
    let (mut history, mut term_start) = (RevisionSamples::default(), TermStart::default());
    let mut snapshots = SnapshotTrigger::of(&parts);
    let mut failures = FailureStreak::default();
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            () = parts.wal.grown() => {}
            _ = stop.wait_for(|stop| *stop) => return,
        }
        match tick(&parts, &mut history, &mut snapshots, &mut term_start).await {
            Ok(()) => failures.reset(),
            Err(error) => log_retry!(failures, %error, "maintenance failed; check the disk and `xebec cluster status`"),
        }
    }
}

async fn tick(
    parts: &Maintenance,
    history: &mut RevisionSamples,
    snapshots: &mut SnapshotTrigger,
    term_start: &mut TermStart,
) -> Result<(), StoreError> {
    parts.space.refresh(parts.wal.waits_for_space());
    parts.wal.persist_committed();
    let stopped = |reason: String| StoreError::Stopped { reason };
    if snapshots.due(parts) {
        parts.node.raft.trigger().snapshot().await.map_err(|fatal| stopped(fatal.to_string()))?;
    }
    if let Some(index) = parts.snapshots.purgeable_index() {
        parts.node.raft.trigger().purge_log(index).await.map_err(|fatal| stopped(fatal.to_string()))?;
    }
    let image = parts.applied_state.image();
    history.sample(Instant::now(), image.state.revision(), parts.tuning.history_age);
    let leadership = *parts.node.leadership.borrow();
    if leadership.is_leader {
        let led_for = term_start.led_for(leadership.term, Instant::now());
        leader_maintenance(parts, history, &image.state, led_for).await?;
    }
    Ok(())
}

/// The maintenance that only the leader performs.
async fn leader_maintenance(
    parts: &Maintenance,
    history: &RevisionSamples,
    state: &State,
    led_for: Duration,
) -> Result<(), StoreError> {
    // Continue after a failed transfer, because compaction and lease expiry free space.
    if let Err(error) = transfer_if_full(&parts.node, &parts.space, &parts.peers).await {
        tracing::debug!(%error, "failed to transfer leadership away from a full disk");
    }
    if let Err(error) = parts.membership.finish_change(Instant::now() + MEMBERSHIP_TIMEOUT).await {
        tracing::debug!(%error, "a membership change is not finished yet");
    }
    let deadline = || Instant::now() + PROPOSAL_TIMEOUT;
    if let Some(revision) = history.compact_to(state, &parts.tuning) {
        parts.proposer.compact(revision, MAX_COMPACTION_STEPS, deadline()).await?;
    }
    for id in to_revoke(state, parts.applied_state.time_ms(), led_for) {
        parts.proposer.propose(Body::LeaseRevoke { id }, deadline()).await?;
        parts.instruments.lease_expired();
    }
    Ok(())
}

/// Returns the expired leases to revoke. Leaders' clocks differ by the time that a timestamp takes to be applied, which
/// is long during a partition. To keep another leader's lease from expiring early, this member must first have led for
/// the lease's TTL or for [`MAX_LEASE_GRACE`], whichever is shorter.
fn to_revoke(state: &State, now_ms: u64, led_for: Duration) -> Vec<u64> {
    let (led_ms, enough_ms) = (led_for.as_millis() as u64, MAX_LEASE_GRACE.as_millis() as u64);
    let is_past_grace = |id: &u64| state.lease(*id).is_some_and(|lease| lease.ttl_ms.min(enough_ms) <= led_ms);
    state.expired_leases(now_ms).filter(is_past_grace).take(MAX_REVOCATIONS).collect()
}

/// The term in which this member leads, and when it started leading.
#[derive(Default)]
struct TermStart(Option<(u64, Instant)>);

impl TermStart {
    fn led_for(&mut self, term: u64, now: Instant) -> Duration {
        let since = self.0.filter(|(leader_term, _)| *leader_term == term).map_or(now, |(_, since)| since);
        self.0 = Some((term, since));
        now - since
    }
}

/// The log position at which the last snapshot was triggered.
struct SnapshotTrigger {
    entries: u64,
    bytes: u64,
    /// Log bytes written since the last snapshot by earlier runs of this member.
    inherited: u64,
}

impl SnapshotTrigger {
    fn of(parts: &Maintenance) -> SnapshotTrigger {
        let entries = snapshot_index(&parts.snapshots);
        SnapshotTrigger { entries, bytes: parts.wal.written(), inherited: parts.wal.bytes_after(entries) }
    }

    fn due(&mut self, parts: &Maintenance) -> bool {
        let image = parts.applied_state.image();
        let (entries, bytes) = (image.applied_index(), parts.wal.written());
        let enough_bytes = snapshot_threshold(image.state.bytes(), &parts.tuning);
        let grown = self.inherited + (bytes - self.bytes);
        let enough = entries.saturating_sub(self.entries) >= parts.tuning.snapshot_entries || grown >= enough_bytes;
        if enough && entries > self.entries {
            *self = SnapshotTrigger { entries, bytes, inherited: 0 };
            return true;
        }
        parts.snapshots.has_damaged() || is_oversized(parts.snapshots.largest_state_bytes(), image.state.bytes())
    }
}

fn snapshot_index(snapshots: &SnapshotDir) -> u64 {
    snapshots.newest().and_then(|snapshot| snapshot.meta.last_log_id).map_or(0, |id| id.index)
}

/// Returns the log growth, in bytes, after which a state of `state_bytes` bytes is snapshotted.
fn snapshot_threshold(state_bytes: u64, tuning: &Tuning) -> u64 {
    state_bytes.max(MIN_LOG_GROWTH).min(tuning.snapshot_bytes)
}

/// Whether the largest snapshot is so much larger than the current state that it should be replaced.
fn is_oversized(largest: u64, state_bytes: u64) -> bool {
    largest > SMALL_SNAPSHOT.max(state_bytes + state_bytes / 2)
}

/// Samples of the revision over time.
#[derive(Default)]
struct RevisionSamples {
    /// Oldest first; at most a few more than [`HISTORY_STEPS`].
    samples: VecDeque<(Instant, Revision)>,
    /// The newest sampled revision that is old enough to compact to.
    expired: Revision,
}

impl RevisionSamples {
    fn sample(&mut self, now: Instant, revision: Revision, age: Duration) {
        if self.samples.back().is_none_or(|(at, _)| now - *at >= age / HISTORY_STEPS) {
            self.samples.push_back((now, revision));
        }
        while let Some((_, revision)) = self.samples.pop_front_if(|(at, _)| now - *at >= age) {
            self.expired = revision;
        }
    }

    /// Returns the revision to compact to, if compaction is due.
    fn compact_to(&self, state: &State, tuning: &Tuning) -> Option<Revision> {
        let (oldest, newest) = (state.compact_revision(), state.revision());
        let (revisions, bytes) = (tuning.history_revisions, tuning.history_bytes.max(state.live_bytes()));
        let by_count = if exceeds(newest - oldest, revisions) { newest - revisions } else { 0 };
        let by_bytes = if exceeds(state.history_bytes(), bytes) { state.compaction_target_for_size(bytes) } else { 0 };
        Some(self.expired.max(by_count).max(by_bytes)).filter(|revision| *revision > oldest)
    }
}

/// Whether a limit is exceeded by enough to justify a compaction proposal.
fn exceeds(value: u64, limit: u64) -> bool {
    value > limit + limit / u64::from(HISTORY_STEPS)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use xebec_kv::{Command, Op, RequestId, Txn};

    use super::*;

    /// 150,000 pods with their Events take almost a gigabyte.
    #[test]
    fn snapshot_threshold_grows_with_state_size() {
        let megabytes = |state_bytes: u64| snapshot_threshold(state_bytes << 20, &Tuning::default()) >> 20;
        assert_eq!([1, 30, 900].map(megabytes), [8, 30, 900]);
    }

    /// A leader whose clock is ahead of its predecessor's must not expire leases early.
    #[test]
    fn new_leader_waits_full_ttl_before_revoking() {
        let (mut state, mut term_start, start) = (State::default(), TermStart::default(), Instant::now());
        let body = Body::LeaseGrant { id: 7, ttl_ms: 1_500 };
        state.apply(&Command { request_id: RequestId::default(), time_ms: 10_000, body });
        let (ahead, later) = (12_000, start + Duration::from_millis(1_500));
        assert!(
            to_revoke(&state, ahead, term_start.led_for(3, start)).is_empty(),
            "the leader has not yet led for a full TTL"
        );
        assert_eq!(to_revoke(&state, ahead, term_start.led_for(3, later)), [7]);
        assert!(to_revoke(&state, ahead, term_start.led_for(5, later)).is_empty(), "another member led in between");
        assert!(
            to_revoke(&state, 11_000, term_start.led_for(5, later + Duration::from_secs(9))).is_empty(),
            "the lease has not expired"
        );
    }

    #[test]
    fn history_is_dropped_by_age() {
        let (age, start) = (Duration::from_secs(600), Instant::now());
        let mut history = RevisionSamples::default();
        for minute in 0..30 {
            history.sample(start + Duration::from_secs(60 * minute), 100 * minute + 1, age);
        }
        assert_eq!(history.expired, 1901, "the revision of ten minutes ago");
        assert!(history.samples.len() <= HISTORY_STEPS as usize + 1);
    }

    fn put(state: &mut State, key: &'static str, bytes: usize) {
        let op = Op::Put { key: Bytes::from_static(key.as_bytes()), value: vec![0; bytes].into(), lease: 0 };
        let body = Body::Txn(Txn { success: vec![op], ..Txn::default() });
        state.apply(&Command { request_id: RequestId::default(), time_ms: 0, body });
    }

    #[test]
    fn history_limit_is_max_of_setting_and_live_size() {
        let tuning = Tuning { history_bytes: 10_000, ..Tuning::default() };
        let (mut state, history) = (State::default(), RevisionSamples::default());
        (0..11).for_each(|_| put(&mut state, "/k", 998));
        assert_eq!((state.revision(), state.history_bytes()), (12, 10_000));
        assert_eq!(history.compact_to(&state, &tuning), None);
        put(&mut state, "/k", 998);
        assert_eq!(
            history.compact_to(&state, &tuning),
            Some(3),
            "the oldest value is compacted at the revision that replaced it"
        );
        put(&mut state, "/large", 20_000);
        assert_eq!(history.compact_to(&state, &tuning), None, "the limit grows with the live data");
    }

    #[test]
    fn snapshot_is_replaced_after_state_shrinks() {
        assert!(!is_oversized(SMALL_SNAPSHOT, 0) && is_oversized(SMALL_SNAPSHOT + 1, 0));
        assert!(!is_oversized(15 << 20, 10 << 20) && is_oversized(16 << 20, 10 << 20));
    }
}
