//! Simulated watchers: each follows all changes at one member, and moves to another at random or when that member is
//! lost.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, PoisonError};

use tokio::time::{Duration, Instant, sleep, timeout_at};
use xebec_store::kv::{KeyRange, Revision};
use xebec_store::{Store, Watch, WatchBatch, WatchError, WatchOptions};

use crate::mutant::Mutant;
use crate::record::{Recorder, WatchRecord, WatchResponse};
use crate::rng::SeededRng;

/// Interval of progress notifications when there are no changes.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(400);

#[derive(Clone, Copy, Debug)]
struct Watcher {
    number: u64,
    /// The watcher has seen all changes up to this revision.
    seen: Revision,
}

/// The watchers that are not attached to a member. Clones share the pool.
#[derive(Clone, Default)]
pub(crate) struct WatcherPool(Arc<Mutex<VecDeque<Watcher>>>);

/// An attached watcher, which returns to the pool when its member is lost.
struct AttachedWatcher {
    watcher: Watcher,
    pool: WatcherPool,
}

impl Drop for AttachedWatcher {
    fn drop(&mut self) {
        self.pool.0.lock().unwrap_or_else(PoisonError::into_inner).push_back(self.watcher);
    }
}

impl WatcherPool {
    /// Creates `count` watchers that have seen nothing; an empty store has revision 1.
    pub(crate) fn with_watchers(count: u64) -> WatcherPool {
        let watchers = (1..=count).map(|number| Watcher { number, seen: 1 });
        WatcherPool(Arc::new(Mutex::new(watchers.collect())))
    }

    fn take(&self) -> Option<AttachedWatcher> {
        let watcher = self.0.lock().unwrap_or_else(PoisonError::into_inner).pop_front()?;
        Some(AttachedWatcher { watcher, pool: self.clone() })
    }
}

/// Runs watchers from the pool on one member.
pub(crate) struct WatcherSpawner {
    pub(crate) pool: WatcherPool,
    pub(crate) store: Store,
    pub(crate) recorder: Recorder,
    /// Determines how long each watcher stays.
    pub(crate) rng: SeededRng,
    /// A deliberately injected bug on the watcher's side.
    pub(crate) mutant: Option<Mutant>,
}

impl WatcherSpawner {
    /// Runs one watcher after another, forever.
    pub(crate) async fn run(mut self) {
        loop {
            sleep(self.rng.millis(5..200)).await;
            // A master ends its watches when it is no longer part of a quorum.
            if self.store.status().removed {
                continue;
            }
            if let Some(mut attached) = self.pool.take() {
                self.maybe_pause().await;
                let detach_at = Instant::now() + self.rng.millis(300..3_000);
                self.follow(&mut attached.watcher, detach_at).await;
            }
        }
    }

    /// Occasionally sleeps long enough for history to be compacted.
    async fn maybe_pause(&mut self) {
        if self.rng.percent(15) {
            sleep(self.rng.millis(1_000..5_000)).await;
        }
    }

    async fn follow(&mut self, watcher: &mut Watcher, detach_at: Instant) {
        self.record(watcher, WatchResponse::Resumed { after: watcher.seen });
        let Some(mut watch) = self.open(watcher, watcher.seen + 1) else { return };
        loop {
            match timeout_at(detach_at, watch.next()).await {
                Ok(Ok(batch)) => self.take(watcher, batch),
                Ok(Err(error)) => match self.reopen_after(watcher, error) {
                    Some(resumed) => watch = resumed,
                    None => return,
                },
                Err(_) => return,
            }
        }
    }

    fn open(&self, watcher: &mut Watcher, from: Revision) -> Option<Watch> {
        let options = WatchOptions { previous: true, progress: Some(PROGRESS_INTERVAL) };
        match self.store.watch(KeyRange::all(), from, options) {
            Ok(watch) => Some(watch),
            Err(error) => self.reopen_after(watcher, error),
        }
    }

    /// After a compaction error, rereads the state and watches from its revision.
    fn reopen_after(&self, watcher: &mut Watcher, error: WatchError) -> Option<Watch> {
        let WatchError::Compacted { resume_from, .. } = error else { return None };
        if self.mutant == Some(Mutant::CompactionGap) {
            return self.open(watcher, resume_from);
        }
        watcher.seen = self.store.state().revision();
        self.record(watcher, WatchResponse::Compacted { resume_after: watcher.seen });
        self.open(watcher, watcher.seen + 1)
    }

    fn take(&mut self, watcher: &mut Watcher, batch: WatchBatch) {
        let WatchBatch { revision, events } = batch;
        if events.is_empty() {
            return self.record(watcher, WatchResponse::Progress { revision });
        }
        watcher.seen = revision;
        if self.mutant != Some(Mutant::DroppedEvent) || !self.rng.percent(2) {
            self.record(watcher, WatchResponse::Batch { events });
        }
    }

    fn record(&self, watcher: &Watcher, response: WatchResponse) {
        self.recorder.lock().watched.push(WatchRecord { watcher: watcher.number, response });
    }
}
