//! Watches: every change to a key range, in order and without gaps, from any retained revision.
//!
//! ```text
//!  apply ──batch──► Ring (bounded bytes) ──► Watch (a revision) ──► caller of next()
//!                   revision signal ─ ─ ─ ─ ─► wakes it │
//!  State's version chains ──────────────────────────────┘ older than the ring
//! ```
//!
//! A watch is only a cursor, the next revision to read; it has no queue and no task. It reads from the ring buffer
//! shared by all watches, and falls back to the state's history for older revisions. If those are compacted, the watch
//! fails with [`WatchError::Compacted`], so a slow reader gets an error and never skips a change.
//!
//! The ring is filled only while watches exist, so a member without watchers does not store changes twice.
//!
//! Apply feeds the ring on every member, so a watch on a follower is also complete, only delayed.

#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use xebec_kv::{Event, KeyRange, Revision};

use crate::state::{AppliedState, RingLookup, Signal};

/// Maximum number of history revisions to scan before yielding to other tasks.
const SCAN_LIMIT: usize = 256;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct WatchOptions {
    /// Whether events include the key's previous value.
    pub previous: bool,
    /// If set, [`Watch::next`] returns a progress notification after this long without a change.
    pub progress: Option<Duration>,
}

/// The changes of one revision, that is, of one transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WatchBatch {
    /// With this batch, all changes up to this revision have been delivered. Never 0.
    pub revision: Revision,
    /// One event per changed key in the range, in key order. Empty for a progress notification.
    pub events: Vec<Event>,
}

/// The reason a watch ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum WatchError {
    /// The next revision has been compacted. Read the keys again, and watch from the revision after that of the read.
    #[error("required revision {requested} has been compacted; the oldest available revision is {resume_from}")]
    Compacted {
        /// The next revision that the watch needed.
        requested: Revision,
        /// The oldest revision from which a watch can start now.
        resume_from: Revision,
    },
    #[error("the store has stopped")]
    Stopped,
}

/// A cursor over the changes to a key range. Dropping it cancels the watch.
pub struct Watch {
    applied_state: Arc<AppliedState>,
    range: KeyRange,
    options: WatchOptions,
    /// The next revision to read; all earlier changes have been delivered.
    next: Revision,
    wake: watch::Receiver<Signal>,
}

/// The result of one bounded scan.
enum ReadOutcome {
    Found(WatchBatch),
    /// No match yet, but more revisions remain to be scanned.
    ScanMore,
    /// The watch has caught up with the newest revision.
    CaughtUp,
}

impl Watch {
    /// Starts a watch at revision `from`, which may be in the past or the future. 0 starts at the next revision.
    pub(crate) fn new(
        applied_state: Arc<AppliedState>,
        range: KeyRange,
        from: Revision,
        options: WatchOptions,
    ) -> Result<Watch, WatchError> {
        let wake = applied_state.feed().subscribe();
        // Revision 1 is the empty store and has no changes.
        let next = if from == 0 { applied_state.feed().newest() + 1 } else { from.max(2) };
        let oldest = applied_state.image().state.compact_revision() + 1;
        if next < oldest {
            return Err(WatchError::Compacted { requested: next, resume_from: oldest });
        }
        Ok(Watch { applied_state, range, options, next, wake })
    }

    /// Waits for the next changes or a progress notification. Cancellation safe.
    pub async fn next(&mut self) -> Result<WatchBatch, WatchError> {
        let deadline = self.options.progress.map(|progress| Instant::now() + progress);
        loop {
            let open = self.wake.borrow_and_update().open;
            match self.scan()? {
                ReadOutcome::Found(batch) => return Ok(batch),
                ReadOutcome::ScanMore => tokio::task::yield_now().await,
                ReadOutcome::CaughtUp if !open => return Err(WatchError::Stopped),
                ReadOutcome::CaughtUp if self.wait_for_signal(deadline).await? => {}
                ReadOutcome::CaughtUp => return Ok(WatchBatch { revision: self.progress(), events: Vec::new() }),
            }
        }
    }

    /// Returns the next changes if any are available, without waiting.
    pub fn try_next(&mut self) -> Result<Option<WatchBatch>, WatchError> {
        loop {
            match self.scan()? {
                ReadOutcome::Found(batch) => return Ok(Some(batch)),
                ReadOutcome::ScanMore => {}
                ReadOutcome::CaughtUp => return Ok(None),
            }
        }
    }

    /// Returns the revision up to which all changes have been delivered. Never 0.
    pub fn progress(&self) -> Revision {
        (self.next - 1).min(self.applied_state.feed().newest())
    }

    /// Waits for the feed's signal. Returns `false` if the deadline passes first.
    async fn wait_for_signal(&mut self, deadline: Option<Instant>) -> Result<bool, WatchError> {
        let changed = match deadline {
            Some(deadline) => match timeout_at(deadline, self.wake.changed()).await {
                Ok(changed) => changed,
                Err(_) => return Ok(false),
            },
            None => self.wake.changed().await,
        };
        changed.map(|()| true).map_err(|_| WatchError::Stopped)
    }

    fn scan(&mut self) -> Result<ReadOutcome, WatchError> {
        match self.applied_state.feed().find(self.next, &self.range) {
            RingLookup::Batch(batch) => {
                let events = batch.events.iter().filter(|event| self.range.contains(&event.key)).cloned().collect();
                Ok(self.deliver(batch.revision, events))
            }
            RingLookup::NoneBefore(next) if next == self.next => Ok(ReadOutcome::CaughtUp),
            RingLookup::NoneBefore(next) => {
                self.next = next;
                Ok(ReadOutcome::ScanMore)
            }
            RingLookup::StartsAt(first) => self.scan_history(first),
        }
    }

    /// Scans the state's history, up to the first revision in the ring.
    fn scan_history(&mut self, ring_start: Revision) -> Result<ReadOutcome, WatchError> {
        self.applied_state.feed().count_history_read();
        let state = self.applied_state.image().state.clone();
        let requested = self.next;
        let compacted = |_| WatchError::Compacted { requested, resume_from: state.compact_revision() + 1 };
        let history = state.changes_after(requested - 1, self.range.clone()).map_err(compacted)?;
        let mut scanned = 0;
        for (revision, events) in history.take_while(|(revision, _)| *revision < ring_start).take(SCAN_LIMIT) {
            if !events.is_empty() {
                return Ok(self.deliver(revision, events));
            }
            self.next = revision + 1;
            scanned += 1;
        }
        if scanned < SCAN_LIMIT {
            self.next = ring_start;
        }
        Ok(ReadOutcome::ScanMore)
    }

    fn deliver(&mut self, revision: Revision, mut events: Vec<Event>) -> ReadOutcome {
        if !self.options.previous {
            events.iter_mut().for_each(|event| event.previous = None);
        }
        self.applied_state.feed().count_events(events.len());
        self.next = revision + 1;
        ReadOutcome::Found(WatchBatch { revision, events })
    }
}
