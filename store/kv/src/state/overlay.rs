//! A transaction's uncommitted writes, layered over the state that it started from.

use std::collections::{BTreeMap, btree_map};
use std::iter::Peekable;

use bytes::Bytes;

use crate::model::keys::KeyRange;
use crate::model::{Event, KeyValue};
use crate::mvcc::range::Range;
use crate::state::State;

/// The writes of a running transaction.
pub(crate) struct Overlay<'a> {
    base: &'a State,
    writes: BTreeMap<Bytes, Box<PendingWrite>>,
}

/// A written key, before and after the transaction.
struct PendingWrite {
    previous: Option<KeyValue>,
    current: Option<KeyValue>,
}

impl<'a> Overlay<'a> {
    pub(crate) fn new(base: &'a State) -> Overlay<'a> {
        Overlay { base, writes: BTreeMap::new() }
    }

    pub(crate) fn get(&self, key: &Bytes) -> Option<KeyValue> {
        match self.writes.get(key) {
            Some(written) => written.current.clone(),
            None => self.base.get(key),
        }
    }

    /// Iterates over the keys in a range, in order.
    pub(crate) fn scan(&self, range: &KeyRange) -> MergedScan<'_> {
        let written = self.writes.range(range.start().clone()..).peekable();
        MergedScan { range: range.clone(), stored: self.base.scan(range).peekable(), written }
    }

    pub(crate) fn put(&mut self, key: &Bytes, value: &Bytes, lease: u64) {
        let revision = self.base.revision + 1;
        self.write(key, |current| {
            // A second put in the same transaction does not increment the version.
            let before = current.map_or(0, |kv| kv.version - u64::from(kv.mod_revision == revision));
            Some(KeyValue {
                key: key.clone(),
                value: value.clone(),
                create_revision: current.map_or(revision, |kv| kv.create_revision),
                mod_revision: revision,
                version: before + 1,
                lease,
            })
        });
    }

    /// Deletes the key and returns whether it existed.
    pub(crate) fn delete(&mut self, key: &Bytes) -> bool {
        self.write(key, |_| None)
    }

    /// Replaces the key with the result of `change` and returns whether it existed.
    fn write(&mut self, key: &Bytes, change: impl FnOnce(Option<&KeyValue>) -> Option<KeyValue>) -> bool {
        if let Some(write) = self.writes.get_mut(key) {
            let current = change(write.current.as_ref());
            return std::mem::replace(&mut write.current, current).is_some();
        }
        let previous = self.base.get(key);
        let (current, existed) = (change(previous.as_ref()), previous.is_some());
        self.writes.insert(key.clone(), Box::new(PendingWrite { previous, current }));
        existed
    }

    /// Returns the net changes as events of the next revision, in key order. Ends the borrow of the state.
    pub(crate) fn finish(self) -> Vec<Event> {
        let revision = self.base.revision + 1;
        let mut events = Vec::with_capacity(self.writes.len());
        events.extend(self.writes.into_iter().filter_map(|(key, write)| {
            let PendingWrite { previous, current } = *write;
            (previous.is_some() || current.is_some()).then_some(Event { key, current, previous, revision })
        }));
        events
    }
}

/// Merges stored keys with the transaction's writes.
pub(crate) struct MergedScan<'a> {
    range: KeyRange,
    stored: Peekable<Range<'a>>,
    written: Peekable<btree_map::Range<'a, Bytes, Box<PendingWrite>>>,
}

impl MergedScan<'_> {
    /// Peeks at the next written key within the range.
    fn next_written(&mut self) -> Option<&Bytes> {
        let (key, _) = self.written.peek()?;
        self.range.is_before_end(key).then_some(*key)
    }
}

impl Iterator for MergedScan<'_> {
    type Item = KeyValue;

    fn next(&mut self) -> Option<KeyValue> {
        loop {
            let Some(written) = self.next_written().cloned() else { return self.stored.next() };
            match self.stored.peek() {
                Some(stored) if stored.key < written => return self.stored.next(),
                Some(stored) if stored.key == written => drop(self.stored.next()),
                _ => {}
            }
            if let Some(kv) = self.written.next().and_then(|(_, write)| write.current.clone()) {
                return Some(kv);
            }
        }
    }
}
