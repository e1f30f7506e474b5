//! What the indexes of the world are made of: entries under a key, in the order of their names.

use std::borrow::Borrow;
use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::Entry;
use crate::resource::{ObjectRef, Resource};

/// Objects under a key; the key goes with its last object.
pub(super) type Buckets<K> = BTreeMap<K, BTreeSet<Listed>>;

/// An entry, where it stands by its name.
pub(super) struct Listed(Arc<Entry>);

impl Borrow<ObjectRef> for Listed {
    fn borrow(&self) -> &ObjectRef {
        &self.0.reference
    }
}

impl PartialEq for Listed {
    fn eq(&self, other: &Self) -> bool {
        self.0.reference == other.0.reference
    }
}

impl Eq for Listed {}

impl PartialOrd for Listed {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Listed {
    fn cmp(&self, other: &Self) -> Ordering {
        self.0.reference.cmp(&other.0.reference)
    }
}

pub(super) fn entries(bucket: Option<&BTreeSet<Listed>>) -> impl Iterator<Item = &Entry> {
    bucket.into_iter().flatten().map(|Listed(entry)| &**entry)
}

pub(super) fn entries_of(bucket: Option<&BTreeSet<Listed>>, resource: Resource) -> impl Iterator<Item = &Entry> {
    let from = bucket.map(|bucket| bucket.range::<ObjectRef, _>(ObjectRef::cluster(resource, "")..));
    from.into_iter().flatten().map(|Listed(entry)| &**entry).take_while(move |one| one.reference.resource == resource)
}

pub(super) fn add<K: Ord>(buckets: &mut Buckets<K>, key: K, entry: &Arc<Entry>) {
    buckets.entry(key).or_default().insert(Listed(entry.clone()));
}

pub(super) fn take<K: Ord>(buckets: &mut Buckets<K>, key: &K, object: &ObjectRef) {
    let Some(bucket) = buckets.get_mut(key) else { return };
    bucket.remove(object);
    if bucket.is_empty() {
        buckets.remove(key);
    }
}
