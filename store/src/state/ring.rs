//! Ring buffer of the most recent changes, one batch per revision, shared by all watchers.

use std::collections::VecDeque;
use std::sync::Arc;

use xebec_kv::{Event, KeyRange, KeyValue, Revision};

/// Memory overhead of an event in bytes, excluding keys and values.
const EVENT_BYTES: u64 = 256;
/// Maximum number of batches scanned per lock acquisition.
const SCAN_LIMIT: usize = 256;

/// The changes made by one transaction.
#[derive(Debug)]
pub(crate) struct Batch {
    pub(crate) revision: Revision,
    /// In key order, not empty.
    pub(crate) events: Vec<Event>,
    /// Approximate memory usage.
    bytes: u64,
}

impl Batch {
    /// Builds a batch from the events of one revision. Returns `None` if there are no events.
    pub(crate) fn from_events(events: Vec<Event>) -> Option<Batch> {
        let revision = events.first()?.revision;
        let kv_bytes = |kv: &Option<KeyValue>| kv.as_ref().map_or(0, KeyValue::bytes);
        let bytes = events.iter().map(|event| EVENT_BYTES + kv_bytes(&event.current) + kv_bytes(&event.previous)).sum();
        Some(Batch { revision, events, bytes })
    }

    fn touches(&self, range: &KeyRange) -> bool {
        self.events.iter().any(|event| range.contains(&event.key))
    }
}

/// The result of searching the ring from a given revision.
#[derive(Debug)]
pub(crate) enum RingLookup {
    /// The next batch that affects the key range.
    Batch(Arc<Batch>),
    /// No batch before this revision affects the key range.
    NoneBefore(Revision),
    /// The requested revision is older than the ring, which starts at this revision.
    StartsAt(Revision),
}

/// Consecutive batches up to the newest, within a byte limit. The newest batch is retained even if it exceeds the
/// limit.
#[derive(Debug)]
pub(super) struct Ring {
    batches: VecDeque<Arc<Batch>>,
    newest: Revision,
    bytes: u64,
    limit: u64,
}

impl Ring {
    /// Creates an empty ring whose first batch will be revision `newest` + 1.
    pub(super) fn new(newest: Revision, limit: u64) -> Ring {
        Ring { batches: VecDeque::new(), newest, bytes: 0, limit }
    }

    pub(super) fn newest(&self) -> Revision {
        self.newest
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.batches.len()
    }

    /// Returns the oldest revision in the ring, or the next revision if the ring is empty.
    fn first(&self) -> Revision {
        self.newest + 1 - self.batches.len() as u64
    }

    /// Empties the ring; the next batch will be revision `newest` + 1.
    pub(super) fn restart(&mut self, newest: Revision) {
        *self = Ring::new(newest, self.limit);
    }

    pub(super) fn push(&mut self, batch: Batch) {
        debug_assert_eq!(batch.revision, self.newest + 1, "revisions must be consecutive");
        self.newest = batch.revision;
        self.bytes += batch.bytes;
        self.batches.push_back(Arc::new(batch));
        while self.bytes > self.limit && self.batches.len() > 1 {
            let oldest = self.batches.pop_front();
            self.bytes -= oldest.map_or(0, |batch| batch.bytes);
        }
    }

    /// Finds the first batch at or after `from` that affects the range. The scan is bounded because it runs under a
    /// lock.
    pub(super) fn find(&self, from: Revision, range: &KeyRange) -> RingLookup {
        let first = self.first();
        let Some(skip) = from.checked_sub(first) else { return RingLookup::StartsAt(first) };
        let skip = usize::try_from(skip).unwrap_or(usize::MAX);
        let candidates = self.batches.iter().skip(skip).take(SCAN_LIMIT);
        let mut next = from;
        for batch in candidates {
            if batch.touches(range) {
                return RingLookup::Batch(batch.clone());
            }
            next = batch.revision + 1;
        }
        RingLookup::NoneBefore(next)
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn batch(revision: Revision, key: &'static str, bytes: usize) -> Batch {
        let key = Bytes::from_static(key.as_bytes());
        let value = Bytes::from(vec![0; bytes]);
        let kv = KeyValue {
            key: key.clone(),
            value,
            create_revision: revision,
            mod_revision: revision,
            version: 1,
            lease: 0,
        };
        Batch::from_events(vec![Event { key, current: Some(kv), previous: None, revision }]).unwrap()
    }

    fn ring(limit: u64, revisions: std::ops::RangeInclusive<Revision>) -> Ring {
        let mut ring = Ring::new(revisions.start() - 1, limit);
        revisions
            .for_each(|revision| ring.push(batch(revision, if revision % 2 == 0 { "/even" } else { "/odd" }, 1000)));
        ring
    }

    #[test]
    fn find_returns_the_next_batch_in_the_key_range() {
        let ring = ring(1 << 20, 11..=20);
        let find = |from, prefix: &'static str| match ring.find(from, &KeyRange::prefix(prefix)) {
            RingLookup::Batch(batch) => format!("batch {}", batch.revision),
            RingLookup::NoneBefore(revision) => format!("none before {revision}"),
            RingLookup::StartsAt(first) => format!("later, from {first}"),
        };
        assert_eq!(find(11, "/"), "batch 11");
        assert_eq!(find(11, "/even"), "batch 12");
        assert_eq!(find(20, "/odd"), "none before 21");
        assert_eq!(find(21, "/"), "none before 21");
        assert_eq!(find(99, "/"), "none before 99", "a future revision is waited for");
        assert_eq!(find(10, "/"), "later, from 11");
    }

    #[test]
    fn the_ring_is_bounded_in_bytes_and_keeps_the_newest() {
        let ring = ring(5 * 1300, 2..=100);
        assert_eq!((ring.first(), ring.newest()), (96, 100));
        let tiny = self::ring(10, 2..=9);
        assert_eq!((tiny.first(), tiny.newest()), (9, 9), "the newest batch is retained even if it exceeds the limit");
    }

    #[test]
    fn find_stops_at_the_scan_limit() {
        let mut ring = Ring::new(1, u64::MAX);
        (2..2000).for_each(|revision| ring.push(batch(revision, "/k", 1)));
        assert!(matches!(ring.find(2, &KeyRange::prefix("/other")), RingLookup::NoneBefore(258)));
    }
}
