//! The state of a kind at one revision.

use std::collections::VecDeque;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use xebec_model::LabelSelector;

use super::by_label::{Alternatives, ByLabel};
use super::candidates::Candidates;
use super::namespace_counts::NamespaceCounts;
use super::{CachedObject, Objects, Stored};

/// The objects of a kind at one revision. Later changes do not affect it.
#[derive(Clone)]
pub struct Snapshot {
    objects: Objects,
    namespace_counts: NamespaceCounts,
    by_label: ByLabel,
    /// Iteration is limited to objects that may have a label from each of these sets.
    required: Vec<Alternatives>,
    revision: u64,
}

impl Snapshot {
    pub(super) fn new(
        objects: Objects,
        namespace_counts: NamespaceCounts,
        by_label: ByLabel,
        revision: u64,
    ) -> Snapshot {
        Snapshot { objects, namespace_counts, by_label, required: Vec::new(), revision }
    }

    /// Restricts the snapshot to `objects`.
    pub(super) fn with(self, objects: Objects) -> Snapshot {
        Snapshot { objects, ..self }
    }

    /// Restricts the snapshot to the object with this key.
    pub(super) fn only(self, key: &Bytes) -> Snapshot {
        let entry = self.objects.get(key).cloned();
        self.with(entry.map(|entry| Objects::unit(key.clone(), entry)).unwrap_or_default())
    }

    /// Makes iteration skip objects that the label index rules out. The reader must still apply the selector.
    pub(super) fn for_labels(self, selector: &LabelSelector) -> Snapshot {
        Snapshot { required: self.by_label.required(selector), ..self }
    }

    /// The revision of the snapshot. A watch that starts here misses nothing.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// The number of objects in a namespace, or in total.
    pub fn count(&self, namespace: Option<&str>) -> u64 {
        namespace.map_or(self.objects.len() as u64, |namespace| self.namespace_counts.in_namespace(namespace))
    }

    /// Iterates in order over the entries under `prefix`, starting after the key `after` if given.
    pub fn range<'a>(
        &'a self,
        prefix: &'a Bytes,
        after: Option<Bytes>,
    ) -> impl Iterator<Item = (&'a Bytes, &'a Arc<CachedObject>)> {
        let start = after.map_or(Bound::Included(prefix.clone()), Bound::Excluded);
        self.entries(start).take_while(move |(key, _)| key.starts_with(prefix))
    }

    fn entries(&self, start: Bound<Bytes>) -> Box<dyn Iterator<Item = (&Bytes, &Arc<CachedObject>)> + Send + '_> {
        if self.required.is_empty() {
            return Box::new(self.objects.range((start, Bound::Unbounded)));
        }
        let candidates = Candidates::new(&self.by_label, &self.required, start);
        Box::new(candidates.filter_map(|key| Some((key, self.objects.get(key)?))))
    }

    /// The objects under `prefix`.
    pub fn stored(&self, prefix: &Bytes) -> Vec<Stored> {
        self.range(prefix, None).map(|(_, entry)| entry.stored().clone()).collect()
    }
}

/// The number of entries read at a time. The task yields between batches.
const BATCH_SIZE: usize = 128;

/// Iterates lazily over a snapshot. Holds only a pointer to the snapshot and one batch of entries, however large the
/// snapshot is.
pub struct SnapshotCursor {
    /// `None` once everything has been read.
    state: Option<Snapshot>,
    prefix: Bytes,
    after: Option<Bytes>,
    batch: VecDeque<Arc<CachedObject>>,
    /// Whether the last batch was full, so that more entries are likely to follow.
    was_full: bool,
}

impl SnapshotCursor {
    /// Iterates over the entries under `prefix`, starting after the key `after` if given. Yields nothing if `state` is
    /// `None`.
    pub fn new(state: Option<Snapshot>, prefix: Bytes, after: Option<Bytes>) -> SnapshotCursor {
        SnapshotCursor { state, prefix, after, batch: VecDeque::new(), was_full: false }
    }

    pub async fn next(&mut self) -> Option<Arc<CachedObject>> {
        if self.batch.is_empty() {
            if self.was_full {
                tokio::task::yield_now().await;
            }
            self.refill();
        }
        self.batch.pop_front()
    }

    fn refill(&mut self) {
        let Some(state) = &self.state else { return };
        let mut last = None;
        for (key, entry) in state.range(&self.prefix, self.after.clone()).take(BATCH_SIZE) {
            last = Some(key);
            self.batch.push_back(entry.clone());
        }
        let last = last.cloned();
        self.was_full = self.batch.len() == BATCH_SIZE;
        if !self.was_full {
            self.state = None;
        }
        self.after = last;
    }
}
