//! Caches a value derived from objects in the watch cache, such as compiled policies, and rebuilds it when they change.

use std::sync::{Arc, Mutex, PoisonError};

use arc_swap::ArcSwap;

use crate::cache::Cache;

/// A value derived from the watch cache at one point in time.
pub(super) trait Snapshot: Default {
    /// Whether the value still matches the cache.
    fn is_current(&self, cache: &Cache) -> bool;
}

/// The most recently built value.
pub(super) struct Latest<T> {
    current: ArcSwap<T>,
    rebuild_lock: Mutex<()>,
}

impl<T: Snapshot> Default for Latest<T> {
    fn default() -> Self {
        Self { current: ArcSwap::default(), rebuild_lock: Mutex::default() }
    }
}

impl<T: Snapshot> Latest<T> {
    /// Returns the current value. If it is stale, `build` rebuilds it from the previous one while other callers wait.
    pub(super) fn get(&self, cache: &Cache, build: impl FnOnce(&T) -> T) -> Arc<T> {
        let snapshot = self.current.load_full();
        if snapshot.is_current(cache) {
            return snapshot;
        }
        let _guard = self.rebuild_lock.lock().unwrap_or_else(PoisonError::into_inner);
        let snapshot = self.current.load_full();
        if snapshot.is_current(cache) {
            return snapshot;
        }
        let snapshot = Arc::new(build(&snapshot));
        self.current.store(snapshot.clone());
        snapshot
    }
}
