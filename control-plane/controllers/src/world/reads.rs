//! How many objects have been read from a world: what a change costs, in a measure that a busy machine does not blur.

use std::sync::atomic::{AtomicUsize, Ordering};

/// One thread decides, so the count takes no lock of the processor.
#[derive(Default)]
pub(super) struct Reads(AtomicUsize);

impl Reads {
    pub(super) fn count(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn add(&self, objects: usize) {
        self.0.store(self.count().wrapping_add(objects), Ordering::Relaxed);
    }

    /// The same items, each counted when it is taken.
    pub(super) fn of<I: Iterator>(&self, items: I) -> impl Iterator<Item = I::Item> {
        items.inspect(|_| self.add(1))
    }
}
