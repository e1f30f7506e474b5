//! The current state of one kind and its most recent changes.
//!
//! Changes are numbered consecutively, and a ring buffer retains the newest. A reader is just the number of the next
//! change to read. If the ring has dropped that change, the reader gets `Expired`, so it never sees a gap. The ring
//! holds every change after revision `floor`.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdMap;
use xebec_kinds::Kind;

use super::by_label::ByLabel;
use super::namespace_counts::NamespaceCounts;
use super::{CacheEvent, CachedObject, Expired, Limits, Snapshot};

/// The objects of a kind by key. Clones are cheap and immutable.
pub type Objects = OrdMap<Bytes, Arc<CachedObject>>;

/// A change as reported by the store.
pub(super) struct StoredChange {
    pub(super) kind: &'static Kind,
    pub(super) key: Bytes,
    /// `None` if the object was deleted.
    pub(super) current: Option<Arc<CachedObject>>,
    pub(super) revision: u64,
}

#[derive(Default)]
pub(super) struct History {
    objects: Objects,
    namespace_counts: NamespaceCounts,
    by_label: ByLabel,
    ring: VecDeque<Arc<CacheEvent>>,
    /// The number of the oldest change in the ring.
    first: u64,
    floor: u64,
    newest: u64,
    bytes: usize,
}

impl History {
    /// Replaces the whole state and expires all readers.
    pub(super) fn reset(&mut self, objects: Objects, revision: u64) {
        self.first = self.next_number() + 1;
        self.ring.clear();
        self.bytes = 0;
        self.namespace_counts = NamespaceCounts::of(&objects);
        self.by_label = ByLabel::of(&objects);
        self.objects = objects;
        self.floor = revision;
        self.newest = revision;
    }

    /// Applies a change, and returns its event and number.
    pub(super) fn record(&mut self, change: StoredChange, limits: &Limits) -> (Arc<CacheEvent>, u64) {
        let StoredChange { kind, key, current, revision } = change;
        let previous = match &current {
            Some(entry) => self.objects.insert(key.clone(), entry.clone()),
            None => self.objects.remove(&key),
        };
        match (&previous, &current) {
            (None, Some(_)) => self.namespace_counts.add(&key),
            (Some(_), None) => self.namespace_counts.remove(&key),
            _ => {}
        }
        self.by_label.record(&key, previous.as_deref(), current.as_deref());
        let event = Arc::new(CacheEvent { kind, key, current, previous, revision });
        let number = self.append(event.clone(), limits);
        (event, number)
    }

    /// Appends a change to the ring without changing the state, and returns its number.
    pub(super) fn append(&mut self, event: Arc<CacheEvent>, limits: &Limits) -> u64 {
        let number = self.next_number();
        self.bytes += event.size();
        self.newest = event.revision;
        self.ring.push_back(event);
        self.trim(limits);
        number
    }

    fn trim(&mut self, limits: &Limits) {
        while self.ring.len() > limits.events || (self.bytes > limits.bytes && self.ring.len() > 1) {
            let Some(oldest) = self.ring.pop_front() else { return };
            self.bytes -= oldest.size();
            self.first += 1;
            self.floor = oldest.revision;
        }
    }

    pub(super) fn objects(&self) -> &Objects {
        &self.objects
    }

    /// Returns a snapshot without copying objects. `revision` is the cache's published revision.
    pub(super) fn snapshot(&self, revision: u64) -> Snapshot {
        Snapshot::new(self.objects.clone(), self.namespace_counts.clone(), self.by_label.clone(), revision)
    }

    /// The revision of the newest change.
    pub(super) fn newest(&self) -> u64 {
        self.newest
    }

    /// The number that the next change will get.
    pub(super) fn next_number(&self) -> u64 {
        self.first + self.ring.len() as u64
    }

    /// The number of the first change after `revision`.
    pub(super) fn seek(&self, revision: u64) -> Result<u64, Expired> {
        if revision < self.floor {
            return Err(Expired { oldest: self.floor });
        }
        Ok(self.first + self.ring.partition_point(|event| event.revision <= revision) as u64)
    }

    /// Returns the change with this number, or `None` if it has not happened yet.
    pub(super) fn read(&self, number: u64) -> Result<Option<Arc<CacheEvent>>, Expired> {
        let index = number.checked_sub(self.first).ok_or(Expired { oldest: self.floor })?;
        let index = usize::try_from(index).map_err(|_| Expired { oldest: self.floor })?;
        Ok(self.ring.get(index).cloned())
    }
}
