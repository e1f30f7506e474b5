//! Counts writes that wait for a webhook, so that they do not use up their author's concurrency limit.
//!
//! Controllers, the scheduler and node sessions each have only so many writes in flight, to protect the store. A write that waits for a
//! webhook puts no load on the store, and would keep unrelated writes waiting for as long as the webhook hangs. So the author raises its
//! limit by the count, up to a bound of its own.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// A healthy webhook has answered by then.
pub(crate) const STALLED_AFTER: Duration = Duration::from_millis(250);

/// The stalled writes of one author. Clones share the count.
#[derive(Clone, Debug, Default)]
pub(crate) struct StalledWrites(Arc<AtomicUsize>);

/// Counts as one stalled write until it is dropped.
pub(crate) struct Stall(Arc<AtomicUsize>);

impl StalledWrites {
    pub(crate) fn count(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    pub(crate) fn begin(&self) -> Stall {
        self.0.fetch_add(1, Ordering::Relaxed);
        Stall(self.0.clone())
    }

    /// Awaits a call to a webhook, and counts it from [`STALLED_AFTER`] on.
    pub(crate) async fn during<T>(&self, call: impl Future<Output = T>) -> T {
        let count = async {
            tokio::time::sleep(STALLED_AFTER).await;
            let _stall = self.begin();
            pending().await
        };
        tokio::select! {
            answer = call => answer,
            never = count => never,
        }
    }
}

impl Drop for Stall {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}
