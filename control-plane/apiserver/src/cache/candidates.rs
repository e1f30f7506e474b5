//! Iterates in key order over the objects that may match a label selector.
//!
//! Each requirement has one cursor per label that satisfies it. A matching object cannot come before the lowest cursor
//! of any requirement, so the next candidate is the highest of those minimums:
//!
//! ```text
//! app=web    a  ·  c  d  ·  f      after a:  c and b, so c, which the reader finds to have no tier=db
//! tier=db    a  b  ·  ·  e  f      after c:  d and e, so e, which has no app=web;  after e:  f
//! ```
//!
//! Each step advances every requirement, so the number of steps is bounded by the number of objects that satisfy the
//! most selective one.

use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use imbl::OrdSet;
use imbl::ordset::RangedIter;
use imbl::shared_ptr::DefaultSharedPtr;

use super::by_label::{Alternatives, ByLabel, Label, LabelEntry};

/// An iterator over the keys of the candidates.
pub(super) struct Candidates<'a> {
    requirements: Vec<Vec<Cursor<'a>>>,
}

/// A position in the objects that have one label.
struct Cursor<'a> {
    set: &'a OrdSet<LabelEntry>,
    label: Label,
    rest: RangedIter<'a, LabelEntry, DefaultSharedPtr>,
    head: Option<&'a Arc<Bytes>>,
}

impl<'a> Candidates<'a> {
    /// Iterates over the objects that may have a label from each set in `required`, which must not be empty.
    pub(super) fn new(index: &'a ByLabel, required: &[Alternatives], start: Bound<Bytes>) -> Candidates<'a> {
        let start = start.map(Arc::new);
        let cursor = |label: &Label| Cursor::new(index.set(), *label, start.clone());
        Candidates { requirements: required.iter().map(|labels| labels.iter().map(cursor).collect()).collect() }
    }
}

impl<'a> Iterator for Candidates<'a> {
    type Item = &'a Bytes;

    fn next(&mut self) -> Option<&'a Bytes> {
        let mut next = None;
        for cursors in &self.requirements {
            let first = cursors.iter().filter_map(|cursor| cursor.head).min()?;
            next = next.max(Some(first));
        }
        let next = next?;
        self.requirements.iter_mut().flatten().for_each(|cursor| cursor.advance_past(next));
        Some(next)
    }
}

impl<'a> Cursor<'a> {
    fn new(set: &'a OrdSet<LabelEntry>, label: Label, start: Bound<Arc<Bytes>>) -> Cursor<'a> {
        let start = start.map(|object| LabelEntry { label, object });
        let mut cursor = Cursor { set, label, rest: set.range((start, Bound::Unbounded)), head: None };
        cursor.step();
        cursor
    }

    fn step(&mut self) {
        self.head = self.rest.next().filter(|found| found.label == self.label).map(|found| &found.object);
    }

    /// Advances to the first object after `object`. Tries a single step, which is usually enough, before seeking.
    fn advance_past(&mut self, object: &Arc<Bytes>) {
        let is_behind = |cursor: &Self| cursor.head.is_some_and(|head| head <= object);
        if is_behind(self) {
            self.step();
        }
        if is_behind(self) {
            *self = Cursor::new(self.set, self.label, Bound::Excluded(object.clone()));
        }
    }
}
