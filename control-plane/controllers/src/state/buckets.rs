//! The building block of the indexes: sets of entries by key, ordered by name.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Entry;
use crate::resource::{ObjectRef, Resource};

/// Entries by key. A key is removed with its last entry.
pub(super) type Buckets<K> = BTreeMap<K, BTreeSet<IndexedEntry>>;

/// An entry that is compared and ordered by its object reference.
pub(super) struct IndexedEntry(Arc<Entry>);

impl Borrow<ObjectRef> for IndexedEntry {
    fn borrow(&self) -> &ObjectRef {
        &self.0.reference
    }
}

impl PartialEq for IndexedEntry {
    fn eq(&self, other: &Self) -> bool {
        self.0.reference == other.0.reference
    }
}

impl Eq for IndexedEntry {}

impl PartialOrd for IndexedEntry {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for IndexedEntry {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.reference.cmp(&other.0.reference)
    }
}

pub(super) fn entries(bucket: Option<&BTreeSet<IndexedEntry>>) -> impl Iterator<Item = &Entry> {
    bucket.into_iter().flatten().map(|IndexedEntry(entry)| &**entry)
}

pub(super) fn entries_of(bucket: Option<&BTreeSet<IndexedEntry>>, resource: Resource) -> impl Iterator<Item = &Entry> {
    let from = bucket.map(|bucket| bucket.range::<ObjectRef, _>(ObjectRef::cluster(resource, "")..));
    from.into_iter()
        .flatten()
        .map(|IndexedEntry(entry)| &**entry)
        .take_while(move |entry| entry.reference.resource == resource)
}

pub(super) fn add<K: Ord>(buckets: &mut Buckets<K>, key: K, entry: &Arc<Entry>) {
    buckets.entry(key).or_default().insert(IndexedEntry(entry.clone()));
}

pub(super) fn remove_from<K: Ord>(buckets: &mut Buckets<K>, key: &K, object: &ObjectRef) {
    let Some(bucket) = buckets.get_mut(key) else { return };
    bucket.remove(object);
    if bucket.is_empty() {
        buckets.remove(key);
    }
}
