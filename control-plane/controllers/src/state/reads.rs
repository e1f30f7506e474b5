//! Counts the objects read from the cluster state: a measure of a change's cost that is independent of machine load.

use std::sync::atomic::{AtomicUsize, Ordering};

/// Only one thread reconciles, so the counter avoids atomic read-modify-write instructions.
#[derive(Default)]
pub(super) struct ReadCounter(AtomicUsize);

impl ReadCounter {
    pub(super) fn count(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn add(&self, objects: usize) {
        self.0.store(self.count().wrapping_add(objects), Ordering::Relaxed);
    }

    /// Wraps an iterator so that each item is counted when it is consumed.
    pub(super) fn counting<I: Iterator>(&self, items: I) -> impl Iterator<Item = I::Item> {
        items.inspect(|_| self.add(1))
    }
}
