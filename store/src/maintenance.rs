//! What keeps log, history and leases bounded.
//!
//! Every member makes its own snapshots and drops its own log. History and leases belong to the replicated state, so
//! only the leader acts there, by proposing. It is looked after each second, and whenever the log has grown by some MiB.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::watch;
use tokio::time::Instant;
use xebec_kv::{Body, Outcome, Revision, State};
use xebec_proto::ticks::every;

use crate::config::Tuning;
use crate::core::Core;
use crate::error::StoreError;

const TICK: Duration = Duration::from_secs(1);
/// A proposal of ours that takes longer is made again later.
const PROPOSAL: Duration = Duration::from_secs(5);
/// The same for a change of the membership; what else there is to do does not wait longer for it.
const FINISHING: Duration = Duration::from_secs(2);
/// History is dropped in steps of this part of its age, and when it exceeds its length or size by this part.
const STEPS: u32 = 20;
/// Steps of compaction in one tick; the rest waits for the next one.
const COMPACTIONS: u32 = 256;
/// Steps of compaction under way at once: one after the other, they would fall behind the writes of many clients.
const ABREAST: u32 = 8;
/// Whoever renews a lease has renewed it by then under the new leader. Longer ones must not wait for their whole time: where
/// leaders change often, they would never end.
const WITNESSED: Duration = Duration::from_secs(30);
/// Less log than this is not worth a snapshot, however small the state is.
const SMALL_LOG: u64 = 8 << 20;
/// A snapshot of less than this is not worth a smaller one.
const SMALL_SNAPSHOT: u64 = 4 << 20;
/// Expired leases revoked in one tick.
const REVOCATIONS: usize = 256;

/// Works until `stop` turns true.
pub(crate) async fn maintain(core: Arc<Core>, mut stop: watch::Receiver<bool>) {
    let mut ticks = every(TICK);
    let (mut history, mut term_start) = (History::default(), TermStart::default());
    let mut snapshots = Snapshots::of(&core);
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            () = core.wal.grown() => {}
            _ = stop.wait_for(|stop| *stop) => return,
        }
        let worked = tick(&core, &mut history, &mut snapshots, &mut term_start).await;
        if let Err(error) = worked {
            tracing::debug!(%error, "maintenance is put off");
        }
    }
}

async fn tick(
    core: &Core,
    history: &mut History,
    snapshots: &mut Snapshots,
    term_start: &mut TermStart,
) -> Result<(), StoreError> {
    core.space.look(core.wal.waits_for_space());
    core.wal.note_committed();
    let stopped = |reason: String| StoreError::Stopped { reason };
    if snapshots.due(core) {
        core.raft.trigger().snapshot().await.map_err(|fatal| stopped(fatal.to_string()))?;
    }
    if let Some(index) = core.snapshots.purgeable_index() {
        core.raft.trigger().purge_log(index).await.map_err(|fatal| stopped(fatal.to_string()))?;
    }
    let image = core.applied_state.image();
    history.note(Instant::now(), image.state.revision(), core.tuning.history_age);
    let leadership = *core.leadership.borrow();
    if leadership.is_leader {
        let led_for = term_start.led_for(leadership.term, Instant::now());
        lead(core, history, &image.state, led_for).await?;
    }
    Ok(())
}

/// The leader's part.
async fn lead(core: &Core, history: &History, state: &State, led_for: Duration) -> Result<(), StoreError> {
    // Compaction and the end of leases make room: they do not wait for a hand-over.
    if let Err(error) = core.transfer_if_full().await {
        tracing::debug!(%error, "nobody takes over from this full leader");
    }
    if let Err(error) = core.finish_change(Instant::now() + FINISHING).await {
        tracing::debug!(%error, "a change of the membership is not finished yet");
    }
    let deadline = || Instant::now() + PROPOSAL;
    if let Some(revision) = history.compact_to(state, &core.tuning) {
        core.compact(revision, COMPACTIONS, deadline()).await?;
    }
    for id in to_revoke(state, core.applied_state.time_ms(), led_for) {
        core.propose(Body::LeaseRevoke { id }, deadline()).await?;
        core.instruments.lease_expired();
    }
    Ok(())
}

/// Leases that have expired. Leaders' times differ by what a stamp takes to be applied, which is long in a partition: so that a
/// lease that another leader granted does not end early, each first lives its time under this one, or [`WITNESSED`].
fn to_revoke(state: &State, now_ms: u64, led_for: Duration) -> Vec<u64> {
    let (led_ms, enough_ms) = (led_for.as_millis() as u64, WITNESSED.as_millis() as u64);
    let witnessed = |id: &u64| state.lease(*id).is_some_and(|lease| lease.ttl_ms.min(enough_ms) <= led_ms);
    state.expired_leases(now_ms).filter(witnessed).take(REVOCATIONS).collect()
}

/// Since when this member has led, in which term.
#[derive(Default)]
struct TermStart(Option<(u64, Instant)>);

impl TermStart {
    fn led_for(&mut self, term: u64, now: Instant) -> Duration {
        let since = self.0.filter(|(led, _)| *led == term).map_or(now, |(_, since)| since);
        self.0 = Some((term, since));
        now - since
    }
}

impl Core {
    /// Compacts in steps, as many as it takes, but no more than about `steps`: first one, then twice as many at a time.
    pub(crate) async fn compact(&self, revision: Revision, steps: u32, deadline: Instant) -> Result<(), StoreError> {
        let (mut taken, mut abreast) = (0, 1);
        while taken < steps {
            let wave = join_all((0..abreast).map(|_| self.propose(Body::Compact { revision }, deadline))).await;
            if let Some(end) = wave.into_iter().find_map(|outcome| end(outcome, revision, taken > 0)) {
                return end;
            }
            taken += abreast;
            abreast = (2 * abreast).min(ABREAST);
        }
        Ok(())
    }

    fn snapshot_index(&self) -> u64 {
        self.snapshots.newest().and_then(|snapshot| snapshot.meta.last_log_id).map_or(0, |id| id.index)
    }
}

/// How a compaction ends with the outcome of a step; `None`: there is more to do.
fn end(outcome: Result<Outcome, StoreError>, revision: Revision, has_begun: bool) -> Option<Result<(), StoreError>> {
    match outcome {
        Ok(Outcome::Compacted { oldest }) if oldest < revision => None,
        // Nothing is left to do.
        Err(StoreError::Rejected(_)) if has_begun => Some(Ok(())),
        done => Some(done.map(drop)),
    }
}

/// When the last snapshot was asked for.
struct Snapshots {
    entries: u64,
    bytes: u64,
    /// What the log had grown by since then in earlier lives of this member.
    inherited: u64,
}

impl Snapshots {
    fn of(core: &Core) -> Snapshots {
        let entries = core.snapshot_index();
        Snapshots { entries, bytes: core.wal.written(), inherited: core.wal.bytes_after(entries) }
    }

    fn due(&mut self, core: &Core) -> bool {
        let image = core.applied_state.image();
        let (entries, bytes) = (image.applied_index(), core.wal.written());
        let enough_bytes = worth_a_snapshot(image.state.bytes(), &core.tuning);
        let grown = self.inherited + (bytes - self.bytes);
        let enough = entries.saturating_sub(self.entries) >= core.tuning.snapshot_entries || grown >= enough_bytes;
        if enough && entries > self.entries {
            *self = Snapshots { entries, bytes, inherited: 0 };
            return true;
        }
        is_outgrown(core.snapshots.largest(), image.state.bytes())
    }
}

/// The bytes of log after which a state of so many is written whole.
fn worth_a_snapshot(held: u64, tuning: &Tuning) -> u64 {
    held.max(SMALL_LOG).min(tuning.snapshot_bytes)
}

/// Whether a snapshot is kept of a state that was so much larger that smaller ones are to take its place.
fn is_outgrown(largest: u64, held: u64) -> bool {
    largest > SMALL_SNAPSHOT.max(held + held / 2)
}

/// Which revision was current when.
#[derive(Default)]
struct History {
    /// Oldest first; at most [`STEPS`] and a few.
    marks: VecDeque<(Instant, Revision)>,
    /// The newest mark that is old enough to compact to.
    old: Revision,
}

impl History {
    fn note(&mut self, now: Instant, revision: Revision, age: Duration) {
        if self.marks.back().is_none_or(|(at, _)| now - *at >= age / STEPS) {
            self.marks.push_back((now, revision));
        }
        while let Some((_, revision)) = self.marks.pop_front_if(|(at, _)| now - *at >= age) {
            self.old = revision;
        }
    }

    /// Up to where history may go, if that is worth a proposal.
    fn compact_to(&self, state: &State, tuning: &Tuning) -> Option<Revision> {
        let (oldest, newest) = (state.compact_revision(), state.revision());
        let (revisions, bytes) = (tuning.history_revisions, tuning.history_bytes.max(state.live_bytes()));
        let by_count = if exceeds(newest - oldest, revisions) { newest - revisions } else { 0 };
        let by_bytes = if exceeds(state.history_bytes(), bytes) { state.revision_that_fits(bytes) } else { 0 };
        Some(self.old.max(by_count).max(by_bytes)).filter(|revision| *revision > oldest)
    }
}

/// By so much that dropping it is worth a proposal.
fn exceeds(held: u64, most: u64) -> bool {
    held > most + most / u64::from(STEPS)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use xebec_kv::{Command, Op, RequestId, Txn};

    use super::*;

    /// 150,000 pods with their Events take most of a gigabyte.
    #[test]
    fn snapshots_write_no_more_than_the_log_does_in_a_large_cluster_too() {
        let megabytes = |held: u64| worth_a_snapshot(held << 20, &Tuning::default()) >> 20;
        assert_eq!([1, 30, 900].map(megabytes), [8, 30, 900]);
    }

    /// Found by the simulation: a leader whose time was ahead of its predecessor's ended leases early.
    #[test]
    fn a_lease_lives_its_time_under_whoever_leads() {
        let (mut state, mut term_start, start) = (State::default(), TermStart::default(), Instant::now());
        let body = Body::LeaseGrant { id: 7, ttl_ms: 1_500 };
        state.apply(&Command { request_id: RequestId::default(), time_ms: 10_000, body });
        let (ahead, later) = (12_000, start + Duration::from_millis(1_500));
        assert!(
            to_revoke(&state, ahead, term_start.led_for(3, start)).is_empty(),
            "it has not led for long enough to know"
        );
        assert_eq!(to_revoke(&state, ahead, term_start.led_for(3, later)), [7]);
        assert!(to_revoke(&state, ahead, term_start.led_for(5, later)).is_empty(), "others led meanwhile");
        assert!(
            to_revoke(&state, 11_000, term_start.led_for(5, later + Duration::from_secs(9))).is_empty(),
            "it lives"
        );
    }

    #[test]
    fn history_is_dropped_by_age() {
        let (age, start) = (Duration::from_secs(600), Instant::now());
        let mut history = History::default();
        for minute in 0..30 {
            history.note(start + Duration::from_secs(60 * minute), 100 * minute + 1, age);
        }
        assert_eq!(history.old, 1901, "the revision of ten minutes ago");
        assert!(history.marks.len() <= STEPS as usize + 1);
    }

    fn put(state: &mut State, key: &'static str, bytes: usize) {
        let op = Op::Put { key: Bytes::from_static(key.as_bytes()), value: vec![0; bytes].into(), lease: 0 };
        let body = Body::Txn(Txn { success: vec![op], ..Txn::default() });
        state.apply(&Command { request_id: RequestId::default(), time_ms: 0, body });
    }

    #[test]
    fn history_takes_as_much_as_what_lives_or_as_it_may() {
        let tuning = Tuning { history_bytes: 10_000, ..Tuning::default() };
        let (mut state, history) = (State::default(), History::default());
        (0..11).for_each(|_| put(&mut state, "/k", 998));
        assert_eq!((state.revision(), state.history_bytes()), (12, 10_000));
        assert_eq!(history.compact_to(&state, &tuning), None);
        put(&mut state, "/k", 998);
        assert_eq!(
            history.compact_to(&state, &tuning),
            Some(3),
            "the oldest value goes when the second has replaced it"
        );
        put(&mut state, "/large", 20_000);
        assert_eq!(history.compact_to(&state, &tuning), None, "there is room where much lives");
    }

    #[test]
    fn a_snapshot_gives_way_when_much_has_gone() {
        assert!(!is_outgrown(SMALL_SNAPSHOT, 0) && is_outgrown(SMALL_SNAPSHOT + 1, 0));
        assert!(!is_outgrown(15 << 20, 10 << 20) && is_outgrown(16 << 20, 10 << 20));
    }
}
