//! Tracks whether the agent is in the middle of a full sync. Until it has applied the end of one, a pod that seems
//! wanted may in fact be deleted.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

const IDLE: u64 = 0;
const RECEIVING: u64 = u64::MAX;

/// Holds one of the constants, or else the revision of a sync whose end is still in the work queue. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct SyncProgress(Arc<AtomicU64>);

impl SyncProgress {
    pub fn begin(&self) {
        self.0.store(RECEIVING, Ordering::SeqCst);
    }

    /// Call this before the sync's end is queued.
    pub fn received(&self, revision: u64) {
        self.0.store(revision, Ordering::SeqCst);
    }

    /// Has no effect if another sync has begun since.
    pub fn applied(&self, revision: u64) {
        self.0.compare_exchange(revision, IDLE, Ordering::SeqCst, Ordering::SeqCst).ok();
    }

    pub fn is_syncing(&self) -> bool {
        self.0.load(Ordering::SeqCst) != IDLE
    }
}
