//! The objects of a list, produced on demand.

use super::view::View;
use crate::cache::{SnapshotCursor, Stored};

/// Objects in key order. An unpaginated list iterates over the state, so its memory use does not grow with the number
/// of objects.
pub struct Items(ItemSource);

enum ItemSource {
    Page(std::vec::IntoIter<Stored>),
    State { walk: Box<SnapshotCursor>, view: Box<View> },
}

impl Items {
    pub(super) fn from_state(walk: SnapshotCursor, view: View) -> Items {
        Items(ItemSource::State { walk: Box::new(walk), view: Box::new(view) })
    }

    /// Returns the next object. A long scan yields to other tasks periodically.
    pub async fn next(&mut self) -> Option<Stored> {
        match &mut self.0 {
            ItemSource::Page(items) => items.next(),
            ItemSource::State { walk, view } => loop {
                let entry = walk.next().await?;
                if view.matches(&entry) {
                    return Some(view.convert(entry.stored().clone()));
                }
            },
        }
    }

    /// Collects the remaining objects.
    pub async fn collect(mut self) -> Vec<Stored> {
        let mut all = Vec::new();
        while let Some(stored) = self.next().await {
            all.push(stored);
        }
        all
    }
}

impl From<Vec<Stored>> for Items {
    fn from(items: Vec<Stored>) -> Items {
        Items(ItemSource::Page(items.into_iter()))
    }
}
