//! A multiset that reports when a key is first added and last removed.

use std::collections::{BTreeMap, BTreeSet};

pub(super) struct Counts<K>(BTreeMap<K, usize>);

impl<K> Default for Counts<K> {
    fn default() -> Counts<K> {
        Counts(BTreeMap::new())
    }
}

impl<K: Clone + Ord> Counts<K> {
    /// Increments the count. Returns whether the key is new.
    pub(super) fn add(&mut self, key: &K) -> bool {
        let count = self.0.entry(key.clone()).or_default();
        *count += 1;
        *count == 1
    }

    /// Decrements the count. Returns whether it reached zero.
    pub(super) fn remove(&mut self, key: &K) -> bool {
        let last = self.0.get_mut(key).is_some_and(|count| {
            *count -= 1;
            *count == 0
        });
        if last {
            self.0.remove(key);
        }
        last
    }

    /// Replaces the contribution `before` with `after`. Returns the keys that are new in the multiset, and those no
    /// longer in it.
    pub(super) fn replace<'a>(&mut self, before: &'a BTreeSet<K>, after: &'a BTreeSet<K>) -> (Vec<&'a K>, Vec<&'a K>) {
        let added = after.difference(before).filter(|new| self.add(new)).collect();
        let removed = before.difference(after).filter(|old| self.remove(old)).collect();
        (added, removed)
    }

    pub(super) fn contains(&self, key: &K) -> bool {
        self.0.contains_key(key)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn keys(&self) -> impl Iterator<Item = &K> {
        self.0.keys()
    }
}
