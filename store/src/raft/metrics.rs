//! Reads and waits for openraft's metrics.

use std::time::Duration;

use openraft::Instant;
use openraft::async_runtime::watch::WatchReceiver;
use openraft::type_config::alias;

use crate::protocol::types::TypeConfig;

/// All metrics. They change with every entry.
pub(crate) type Metrics = openraft::RaftMetrics<TypeConfig>;
/// The leader and the membership. They change rarely, so many tasks can wait on them cheaply.
pub(crate) type ServerMetrics = openraft::metrics::RaftServerMetrics<TypeConfig>;

/// A watch on openraft's metrics.
#[derive(Clone)]
pub(crate) struct MetricsWatch<M = Metrics>(alias::WatchReceiverOf<TypeConfig, M>)
where
    M: Clone + Send + Sync + 'static;

impl<M: Clone + Send + Sync + 'static> MetricsWatch<M> {
    pub(crate) fn new(receiver: alias::WatchReceiverOf<TypeConfig, M>) -> MetricsWatch<M> {
        MetricsWatch(receiver)
    }

    /// Calls `read` with the latest metrics. It must be fast, because it blocks openraft.
    pub(crate) fn with_latest<T>(&self, read: impl FnOnce(&M) -> T) -> T {
        read(&self.0.borrow_watched())
    }

    /// Waits for the next change. Returns false if openraft has shut down.
    pub(crate) async fn changed(&mut self) -> bool {
        self.0.changed().await.is_ok()
    }

    /// Waits until `predicate` is true. Returns false if openraft has shut down.
    pub(crate) async fn wait_for(&mut self, predicate: impl Fn(&M) -> bool) -> bool {
        loop {
            if predicate(&self.0.borrow_and_update()) {
                return true;
            }
            if !self.changed().await {
                return false;
            }
        }
    }
}

/// Returns the time since a quorum last acknowledged this leader, or `None` if it never did or this member is not the
/// leader.
pub(crate) fn quorum_age(metrics: &Metrics) -> Option<Duration> {
    metrics.last_quorum_acked.map(|acked| acked.into_inner().elapsed())
}

/// Returns the time since member `id` last responded to this leader.
pub(crate) fn member_age(metrics: &Metrics, id: u64) -> Option<Duration> {
    let last_response = metrics.heartbeat.as_ref()?.get(&id).copied().flatten()?;
    Some(last_response.into_inner().elapsed())
}

/// On the leader, returns the highest index at which a member's log is known to match.
pub(crate) fn matched_index(metrics: &Metrics, id: u64) -> Option<u64> {
    let matched = metrics.replication.as_ref()?.get(&id).copied().flatten();
    matched.map(|id| id.index)
}
