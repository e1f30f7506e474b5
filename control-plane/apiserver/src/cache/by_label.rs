//! The label index of a kind, used by lists and new watches that have a label selector.
//!
//! It is a single ordered set of (label, object) pairs. A label that only one object has therefore costs no more than
//! any other, and the objects of a label are in list order. An object is a shared pointer to its key, and a label is a
//! hash of its key and value. A hash collision only adds candidates, because the reader applies the selector anyway.
//! Clones are cheap and immutable.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdSet;
use xebec_model::selectors::{Operator, Requirement};
use xebec_model::{LabelSelector, StringMap};

use super::{CachedObject, Objects};

/// The maximum number of requirements that are looked up in the index. The reader checks the rest.
const MAX_REQUIREMENTS: usize = 8;
/// The maximum number of labels that are looked up for one requirement. A requirement that matches more labels is left
/// to the reader.
const MAX_ALTERNATIVES: usize = 100;

/// A label hash: the key in the upper 32 bits, the value in the lower.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Label(u64);

impl Label {
    fn new(key: &str, value: &str) -> Label {
        Label(Label::first(key).0 | hash(value))
    }

    /// A lower bound for all labels with this key.
    fn first(key: &str) -> Label {
        Label(hash(key) << 32)
    }

    fn has_same_key(self, other: Label) -> bool {
        self.0 >> 32 == other.0 >> 32
    }
}

fn hash(text: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    text.hash(&mut hasher);
    hasher.finish() >> 32
}

/// An index entry: an object and one of its labels.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct LabelEntry {
    pub(super) label: Label,
    pub(super) object: Arc<Bytes>,
}

/// The labels that satisfy a requirement. A matching object has at least one of them.
pub(super) type Alternatives = Vec<Label>;

/// Objects indexed by label.
#[derive(Clone, Default)]
pub(super) struct ByLabel {
    set: OrdSet<LabelEntry>,
}

impl ByLabel {
    /// Builds the index. Sorting first is several times faster than inserting in arbitrary order.
    pub(super) fn of(objects: &Objects) -> ByLabel {
        let mut entries: Vec<LabelEntry> = objects.iter().flat_map(|(key, entry)| label_entries(key, entry)).collect();
        entries.sort_by_key(|label_entry| label_entry.label);
        ByLabel { set: entries.into_iter().collect() }
    }

    /// Updates the index for a changed object. Most changes do not touch labels and return early.
    pub(super) fn record(&mut self, key: &Bytes, previous: Option<&CachedObject>, current: Option<&CachedObject>) {
        if previous.map(labels) == current.map(labels) {
            return;
        }
        for old in previous.iter().flat_map(|entry| label_entries(key, entry)) {
            self.set.remove(&old);
        }
        self.set.extend(current.iter().flat_map(|entry| label_entries(key, entry)));
    }

    /// Translates a selector into index lookups. Every matching object has a label from each returned set.
    pub(super) fn required(&self, selector: &LabelSelector) -> Vec<Alternatives> {
        selector
            .requirements()
            .iter()
            .filter_map(|requirement| self.alternatives(requirement))
            .take(MAX_REQUIREMENTS)
            .collect()
    }

    fn alternatives(&self, requirement: &Requirement) -> Option<Alternatives> {
        let key = &requirement.key;
        let labels: Alternatives = match &requirement.operator {
            Operator::In(values) => {
                values.iter().take(MAX_ALTERNATIVES + 1).map(|value| Label::new(key, value)).collect()
            }
            Operator::Exists | Operator::GreaterThan(_) | Operator::LessThan(_) => {
                self.with_key(key).take(MAX_ALTERNATIVES + 1).collect()
            }
            Operator::NotIn(_) | Operator::DoesNotExist => return None,
        };
        (labels.len() <= MAX_ALTERNATIVES).then_some(labels)
    }

    /// The indexed labels that have this key.
    fn with_key(&self, key: &str) -> impl Iterator<Item = Label> {
        let first = Label::first(key);
        let min_key = Arc::new(Bytes::new());
        let at = move |label: Label| {
            let found = self.set.get_next(&LabelEntry { label, object: min_key.clone() })?.label;
            found.has_same_key(first).then_some(found)
        };
        std::iter::successors(at(first), move |Label(last)| at(Label(last.checked_add(1)?)))
    }

    pub(super) fn set(&self) -> &OrdSet<LabelEntry> {
        &self.set
    }
}

fn labels(entry: &CachedObject) -> &StringMap {
    &entry.stored().object.meta().labels
}

fn label_entries(key: &Bytes, entry: &CachedObject) -> impl Iterator<Item = LabelEntry> {
    let object = Arc::new(key.clone());
    labels(entry).iter().map(move |(key, value)| LabelEntry { label: Label::new(key, value), object: object.clone() })
}
