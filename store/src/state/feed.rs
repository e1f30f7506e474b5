//! The change feed: apply publishes changes to it and watchers read from it.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{PoisonError, RwLock};

use tokio::sync::watch;
use xebec_kv::{KeyRange, Revision};

use super::ring::{Batch, Ring, RingLookup};

/// The value that watchers wait on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Signal {
    /// The newest revision that can be read.
    pub(crate) newest: Revision,
    /// Whether more changes may follow.
    pub(crate) open: bool,
}

/// The shared ring buffer. Its lock is held only to add one round of applied changes or to scan a bounded number of
/// batches.
pub(crate) struct Feed {
    ring: RwLock<Ring>,
    signal: watch::Sender<Signal>,
    /// Number of events delivered to watchers.
    events: AtomicU64,
    /// Number of reads that fell back to the state's history.
    history_reads: AtomicU64,
}

impl Feed {
    pub(crate) fn new(newest: Revision, bytes: u64) -> Feed {
        let signal = watch::Sender::new(Signal { newest, open: true });
        let (events, history_reads) = (AtomicU64::new(0), AtomicU64::new(0));
        Feed { ring: RwLock::new(Ring::new(newest, bytes)), signal, events, history_reads }
    }

    /// Adds batches; [`Feed::notify_watchers`] then notifies the watchers. Without watchers the batches are discarded:
    /// a later watch reads them from the state's history, which must already contain them.
    pub(crate) fn extend(&self, batches: Vec<Batch>) {
        let Some(newest) = batches.last().map(|batch| batch.revision) else { return };
        let mut ring = self.ring.write().unwrap_or_else(PoisonError::into_inner);
        if self.watchers() == 0 {
            return ring.restart(newest);
        }
        batches.into_iter().for_each(|batch| ring.push(batch));
    }

    /// Empties the ring after the state was replaced. Watchers read earlier changes from the state's history, or get a
    /// compaction error.
    pub(crate) fn restart(&self, newest: Revision) {
        self.ring.write().unwrap_or_else(PoisonError::into_inner).restart(newest);
    }

    /// Wakes the watchers.
    pub(crate) fn notify_watchers(&self) {
        let newest = self.newest();
        self.signal.send_if_modified(|signal| std::mem::replace(&mut signal.newest, newest) != newest);
    }

    /// Signals that no more changes will follow.
    pub(crate) fn close(&self) {
        self.signal.send_modify(|signal| signal.open = false);
    }

    /// Returns the number of active watchers.
    pub(crate) fn watchers(&self) -> u64 {
        self.signal.receiver_count() as u64
    }

    /// Returns the total number of events delivered to watchers.
    pub(crate) fn events(&self) -> u64 {
        self.events.load(Ordering::Relaxed)
    }

    /// Returns the total number of reads that fell back to the state's history.
    pub(crate) fn history_reads(&self) -> u64 {
        self.history_reads.load(Ordering::Relaxed)
    }

    /// Returns the number of batches in the ring.
    #[cfg(test)]
    pub(crate) fn buffered_batches(&self) -> usize {
        self.ring.read().unwrap_or_else(PoisonError::into_inner).len()
    }

    pub(crate) fn newest(&self) -> Revision {
        self.ring.read().unwrap_or_else(PoisonError::into_inner).newest()
    }

    pub(crate) fn find(&self, from: Revision, range: &KeyRange) -> RingLookup {
        self.ring.read().unwrap_or_else(PoisonError::into_inner).find(from, range)
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<Signal> {
        self.signal.subscribe()
    }

    pub(crate) fn count_events(&self, events: usize) {
        self.events.fetch_add(events as u64, Ordering::Relaxed);
    }

    pub(crate) fn count_history_read(&self) {
        self.history_reads.fetch_add(1, Ordering::Relaxed);
    }
}
