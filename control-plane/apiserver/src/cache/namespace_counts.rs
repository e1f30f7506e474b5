//! Counts the objects of a kind per namespace, so that a list page can report `remainingItemCount` without iterating.

use std::sync::Arc;

use imbl::OrdMap;

use super::{Objects, keys};

/// Object counts by namespace. Clones are cheap and immutable.
#[derive(Clone, Default)]
pub(super) struct NamespaceCounts {
    by_namespace: OrdMap<Arc<str>, u64>,
}

impl NamespaceCounts {
    pub(super) fn of(objects: &Objects) -> NamespaceCounts {
        let mut counts = NamespaceCounts::default();
        objects.keys().for_each(|key| counts.add(key));
        counts
    }

    pub(super) fn add(&mut self, key: &[u8]) {
        let Some(namespace) = namespace(key) else { return };
        let count = self.by_namespace.get(namespace).copied().unwrap_or_default();
        self.by_namespace.insert(namespace.into(), count + 1);
    }

    pub(super) fn remove(&mut self, key: &[u8]) {
        let Some(namespace) = namespace(key) else { return };
        match self.by_namespace.get(namespace).copied().unwrap_or_default() {
            0 | 1 => drop(self.by_namespace.remove(namespace)),
            count => drop(self.by_namespace.insert(namespace.into(), count - 1)),
        }
    }

    pub(super) fn in_namespace(&self, namespace: &str) -> u64 {
        self.by_namespace.get(namespace).copied().unwrap_or_default()
    }
}

fn namespace(key: &[u8]) -> Option<&str> {
    keys::parse(key)?.namespace
}
