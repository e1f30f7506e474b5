//! Mitigates HTTP/2 rapid reset: requests that are reset (RST_STREAM) before the response. A flood of them costs the
//! sender nothing, but costs the server one request each.
//!
//! h2 closes a connection on which many streams are reset before they are accepted. This module counts resets that are
//! paced so that each request starts. Normal clients reset requests when their users give up, which is rare compared
//! with answered requests. A cancelled watch counts as answered.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use tokio_util::sync::CancellationToken;

/// How many more requests may be reset than were answered.
const MAX_EXCESS_RESETS: u64 = 200;

/// Counts the requests of one connection.
#[derive(Clone, Default)]
pub(super) struct RequestCounter(Arc<Counts>);

#[derive(Default)]
struct Counts {
    started: AtomicU64,
    answered: AtomicU64,
    reset: AtomicU64,
    too_many_resets: CancellationToken,
}

impl RequestCounter {
    /// Counts a new request. It counts as reset unless it is marked as answered.
    pub(super) fn start(&self) -> PendingRequest {
        self.0.started.fetch_add(1, Ordering::Relaxed);
        PendingRequest { requests: self.clone(), is_answered: false }
    }

    /// Whether any request has started.
    pub(super) fn has_requests(&self) -> bool {
        self.0.started.load(Ordering::Relaxed) > 0
    }

    /// Returns a token that is cancelled when too many requests were reset.
    pub(super) fn too_many_resets(&self) -> CancellationToken {
        self.0.too_many_resets.clone()
    }
}

/// A request that has not been answered yet.
pub(super) struct PendingRequest {
    requests: RequestCounter,
    is_answered: bool,
}

impl PendingRequest {
    pub(super) fn answered(mut self) {
        self.is_answered = true;
    }
}

impl Drop for PendingRequest {
    fn drop(&mut self) {
        let counts = &self.requests.0;
        if self.is_answered {
            counts.answered.fetch_add(1, Ordering::Relaxed);
            return;
        }
        let reset = counts.reset.fetch_add(1, Ordering::Relaxed) + 1;
        if reset > MAX_EXCESS_RESETS + counts.answered.load(Ordering::Relaxed) {
            counts.too_many_resets.cancel();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resets_are_limited_to_answered_requests_plus_a_margin() {
        let requests = RequestCounter::default();
        (0..10).for_each(|_| requests.start().answered());
        (0..MAX_EXCESS_RESETS + 10).for_each(|_| drop(requests.start()));
        assert!(!requests.too_many_resets().is_cancelled());
        drop(requests.start());
        assert!(requests.too_many_resets().is_cancelled());
    }
}
