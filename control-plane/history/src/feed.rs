//! The bounded queue between the store and the journal. What does not fit is later read from the store's own recent
//! history, which alone would be too short under a burst of large writes.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::timeout;
use xebec_apiserver::cache::keys;
use xebec_apiserver::registry::Stamp;
use xebec_kv::{Event, KeyValue, State};
use xebec_store::ApplyObserver;

const MAX_QUEUED_BYTES: u64 = 64 << 20;
const BATCH_BYTES: u64 = 8 << 20;
/// Changes are collected for this long, so that they share a commit. A query does not wait for it.
const BATCH_TIME: Duration = Duration::from_secs(5);
/// Well within the five minutes for which the store can repeat its changes after a crash.
const IDLE_TIME: Duration = Duration::from_secs(30);

/// Passes the store's changes on to the watch cache, and queues them for the journal.
pub struct Feed {
    cache: Arc<dyn ApplyObserver>,
    queue: Mutex<Option<Queued>>,
    has_changes: Notify,
    has_batch: Notify,
}

/// All relevant transactions of a range of revisions.
pub(crate) struct Queued {
    pub(crate) after: u64,
    pub(crate) through: u64,
    pub(crate) transactions: Vec<Vec<Event>>,
    bytes: u64,
}

impl Feed {
    pub fn new(cache: Arc<dyn ApplyObserver>) -> Arc<Feed> {
        Arc::new(Feed { cache, queue: Mutex::default(), has_changes: Notify::new(), has_batch: Notify::new() })
    }

    pub(crate) fn take(&self) -> Option<Queued> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    /// Waits until the next commit is due.
    pub(crate) async fn due(&self) {
        if timeout(IDLE_TIME, self.has_changes.notified()).await.is_ok() {
            timeout(BATCH_TIME, self.has_batch.notified()).await.unwrap_or_default();
        }
    }
}

impl ApplyObserver for Feed {
    fn restored(&self, state: &State) {
        self.cache.restored(state);
        self.has_changes.notify_one();
    }

    fn applied(&self, state: &State, events: &[Event]) {
        self.cache.applied(state, events);
        let Some(after) = events.first().map(|event| event.revision - 1) else { return };
        let mut queue = self.queue.lock().unwrap_or_else(PoisonError::into_inner);
        let queued = queue.get_or_insert(Queued { after, through: after, transactions: Vec::new(), bytes: 0 });
        if queued.through != after || queued.bytes > MAX_QUEUED_BYTES {
            return;
        }
        queued.through += 1;
        if !events.iter().any(|event| event.key == Stamp::KEY || keys::has_history(&event.key)) {
            return;
        }
        if queued.transactions.is_empty() {
            self.has_changes.notify_one();
        }
        let values = events.iter().flat_map(|event| event.previous.iter().chain(&event.current));
        let was_batch = queued.bytes > BATCH_BYTES;
        queued.bytes += values.map(KeyValue::bytes).sum::<u64>() + size_of_val(events) as u64;
        queued.transactions.push(events.to_vec());
        if queued.bytes > BATCH_BYTES && !was_batch {
            self.has_batch.notify_one();
        }
    }
}
