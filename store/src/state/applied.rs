//! Publishes the latest applied state to readers, and notifies the observer and watches of changes.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use arc_swap::ArcSwap;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use xebec_kv::{Event, HashMark};

use super::trail::{Position, Trail};
use super::{Batch, Feed, StateImage};
use crate::state::LeaderClock;
use crate::state::observer::ApplyObserver;

/// The number of hash check results retained for comparison.
const MAX_HASH_MARKS: usize = 16;

/// The changes between two published states.
#[derive(Default)]
pub(crate) struct AppliedChanges {
    pub(crate) batches: Vec<Batch>,
    pub(crate) marks: Vec<HashMark>,
    pub(crate) positions: Vec<Position>,
}

impl AppliedChanges {
    /// Adds the events of one command, as one batch per revision.
    pub(crate) fn add(&mut self, events: Vec<Event>) {
        let ends = events.first().zip(events.last());
        if ends.is_none_or(|(first, last)| first.revision == last.revision) {
            self.batches.extend(Batch::from_events(events));
            return;
        }
        let revisions = events.chunk_by(|event, next| event.revision == next.revision);
        self.batches.extend(revisions.filter_map(|events| Batch::from_events(events.to_vec())));
    }
}

/// The latest applied state and its subscribers.
pub(crate) struct AppliedState {
    image: ArcSwap<StateImage>,
    /// The applied index, for tasks that wait for it.
    applied: watch::Sender<u64>,
    clock: LeaderClock,
    observer: Arc<dyn ApplyObserver>,
    feed: Feed,
    /// The results of the latest hash checks.
    marks: Mutex<VecDeque<HashMark>>,
    trail: Mutex<Trail>,
}

impl AppliedState {
    /// `watch_bytes` limits the recent changes that are buffered for watches.
    pub(crate) fn new(
        image: StateImage,
        observer: Arc<dyn ApplyObserver>,
        clock: LeaderClock,
        watch_bytes: u64,
    ) -> AppliedState {
        observer.restored(&image.state);
        let applied = watch::Sender::new(image.applied_index());
        clock.observe(image.state.time_ms());
        let feed = Feed::new(image.state.revision(), watch_bytes);
        let trail = Mutex::new(Trail::starting_at(&image));
        AppliedState {
            image: ArcSwap::from_pointee(image),
            applied,
            clock,
            observer,
            feed,
            marks: Mutex::default(),
            trail,
        }
    }

    pub(crate) fn image(&self) -> Arc<StateImage> {
        self.image.load_full()
    }

    pub(crate) fn applied(&self) -> watch::Receiver<u64> {
        self.applied.subscribe()
    }

    /// Returns this member's estimate of the leader's time.
    pub(crate) fn time_ms(&self) -> u64 {
        self.clock.now_ms()
    }

    pub(crate) fn feed(&self) -> &Feed {
        &self.feed
    }

    /// Publishes the next state, and only then notifies subscribers, so that they find the changes in it.
    pub(crate) fn publish(&self, image: StateImage, changes: AppliedChanges) {
        let (state, index) = (image.state.clone(), image.applied_index());
        self.clock.observe(state.time_ms());
        self.trail().extend(changes.positions);
        self.image.store(Arc::new(image));
        changes.batches.iter().for_each(|batch| self.observer.applied(&state, &batch.events));
        self.feed.extend(changes.batches);
        self.store_marks(changes.marks);
        self.notify(index);
    }

    /// Publishes a state whose changes from the previous one are unknown, such as a snapshot.
    pub(crate) fn replace(&self, image: StateImage) {
        let (state, index) = (image.state.clone(), image.applied_index());
        self.clock.observe(state.time_ms());
        *self.trail() = Trail::starting_at(&image);
        self.image.store(Arc::new(image));
        self.observer.restored(&state);
        self.feed.restart(state.revision());
        self.notify(index);
    }

    /// Signals that no more states will be published.
    pub(crate) fn close(&self) {
        self.feed.close();
    }

    /// Waits for this member's result of the hash check `id`. Returns `None` if there is none by the deadline.
    pub(crate) async fn wait_for_hash_mark(&self, id: u64, deadline: Instant) -> Option<HashMark> {
        let mut applied = self.applied();
        loop {
            applied.mark_unchanged();
            let found = self.marks().iter().rev().find(|candidate| candidate.id == id).copied();
            if found.is_some() {
                return found;
            }
            timeout_at(deadline, applied.changed()).await.ok()?.ok()?;
        }
    }

    pub(crate) fn trail(&self) -> MutexGuard<'_, Trail> {
        self.trail.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn notify(&self, index: u64) {
        self.applied.send_replace(index);
        self.feed.notify_watchers();
    }

    fn store_marks(&self, new: Vec<HashMark>) {
        if new.is_empty() {
            return;
        }
        let mut marks = self.marks();
        marks.extend(new);
        let excess = marks.len().saturating_sub(MAX_HASH_MARKS);
        marks.drain(..excess);
    }

    fn marks(&self) -> MutexGuard<'_, VecDeque<HashMark>> {
        self.marks.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
