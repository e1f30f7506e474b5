//! Counts writes that wait for a webhook, so that they do not use up their writer's concurrency limit.
//!
//! Controllers, the scheduler and node sessions each limit their writes in flight, to protect the store. A write that
//! waits for a webhook puts no load on the store, but would block unrelated writes for as long as the webhook hangs.
//! The writer therefore raises its limit by this count, up to a bound of its own.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// A healthy webhook responds within this time.
pub const STALLED_AFTER: Duration = Duration::from_millis(250);

/// The stalled writes of one writer. Clones share the count.
#[derive(Clone, Debug, Default)]
pub struct StalledWrites(Arc<AtomicUsize>);

/// Counts as one stalled write until it is dropped.
pub struct Stall(Arc<AtomicUsize>);

impl StalledWrites {
    pub fn count(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    pub fn begin(&self) -> Stall {
        self.0.fetch_add(1, Ordering::Relaxed);
        Stall(self.0.clone())
    }

    /// Awaits a webhook call, counting it as stalled after [`STALLED_AFTER`].
    pub(crate) async fn during<T>(&self, call: impl Future<Output = T>) -> T {
        let count = async {
            tokio::time::sleep(STALLED_AFTER).await;
            let _stall = self.begin();
            pending().await
        };
        tokio::select! {
            result = call => result,
            never = count => never,
        }
    }
}

impl Drop for Stall {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
