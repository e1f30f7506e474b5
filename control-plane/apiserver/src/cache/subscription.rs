//! Reads changes in order, without gaps, at the reader's own pace.
//!
//! A subscription has no queue. It is a cursor over the ring buffer that all readers share, and sleeps when it has
//! caught up. A reader that falls behind the ring gets [`Expired`] and must start again from a snapshot.

use std::sync::Arc;

use bytes::Bytes;

use super::wakeups::{Topic, Wakeup};
use super::{Cache, CacheEvent, Expired, KindCache, Snapshot, Stored};

/// The ring to read, and the key prefix to filter by.
pub(super) struct Reader {
    pub(super) cache: Arc<Cache>,
    pub(super) kind_cache: Arc<KindCache>,
    pub(super) prefix: Bytes,
    pub(super) topic: Topic,
}

/// A cursor over the changes of all kinds, one kind, one namespace of a kind, or one object.
pub struct Subscription {
    reader: Reader,
    next: u64,
    /// Whether the reader has caught up. If so, `wakeup` indicates when there is more.
    is_caught_up: bool,
    wakeup: Arc<Wakeup>,
    initial: Vec<Snapshot>,
    revision: u64,
}

impl Subscription {
    pub(super) fn new(reader: Reader, next: u64, initial: Vec<Snapshot>, revision: u64) -> Subscription {
        let wakeup = reader.kind_cache.wakeups().register(reader.topic.clone());
        Subscription { reader, next, is_caught_up: false, wakeup, initial, revision }
    }

    /// Applies `narrow` to the initial snapshots.
    pub(super) fn map_initial(mut self, narrow: impl Fn(Snapshot) -> Snapshot) -> Subscription {
        self.initial = self.take_state().into_iter().map(narrow).collect();
        self
    }

    /// Takes the initial state, one snapshot per kind. Empty on later calls, and if the subscription started from a
    /// revision.
    pub fn take_state(&mut self) -> Vec<Snapshot> {
        std::mem::take(&mut self.initial)
    }

    /// Takes the objects of the initial state.
    pub fn initial(&mut self) -> Vec<Stored> {
        let prefix = self.reader.prefix.clone();
        self.take_state().iter().flat_map(|state| state.stored(&prefix)).collect()
    }

    /// All changes up to this revision have been delivered.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// Waits for the next change. Cancel-safe.
    pub async fn next(&mut self) -> Result<Arc<CacheEvent>, Expired> {
        loop {
            if let Some(event) = self.try_next()? {
                return Ok(event);
            }
            self.wakeup.notified().await;
        }
    }

    /// Returns the next change if one is available.
    pub fn try_next(&mut self) -> Result<Option<Arc<CacheEvent>>, Expired> {
        // Read the revision first: every change published by now is in the ring and has been recorded on the wakeup.
        let published = self.reader.cache.revision();
        while let Some(event) = self.read()? {
            if event.key.starts_with(&self.reader.prefix) {
                self.revision = self.revision.max(event.revision);
                return Ok(Some(event));
            }
        }
        self.revision = self.revision.max(published);
        Ok(None)
    }

    fn read(&mut self) -> Result<Option<Arc<CacheEvent>>, Expired> {
        if self.is_caught_up {
            let Some(first) = self.wakeup.take() else { return Ok(None) };
            // The changes in between are irrelevant to this reader, and may have been dropped.
            self.next = self.next.max(first);
            self.is_caught_up = false;
        }
        let event = self.reader.kind_cache.history().read(self.next)?;
        match event {
            Some(_) => self.next += 1,
            None => self.is_caught_up = true,
        }
        Ok(event)
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        self.reader.kind_cache.wakeups().unregister(&self.reader.topic, &self.wakeup);
    }
}
