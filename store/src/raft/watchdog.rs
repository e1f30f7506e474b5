//! Check-quorum: a leader that gets no response from a majority stops sending AppendEntries.
//!
//! A leader that can send but not receive (an asymmetric partition) prevents its followers from starting an election,
//! although nothing can be committed. openraft does not resolve this by itself. So once a majority has not responded
//! for a while, the leader suppresses AppendEntries; the followers' leases expire and they elect a new leader.
//!
//! After that, the leader alternates between suppressing and sending: if no election was possible (the followers were
//! down and have returned), one side has to send first. Each period is long enough for the followers' election timeout
//! and an election. Both the initial limit and the period are derived from the election timeouts that the other members
//! report (`election/`).

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use openraft::ServerState;
use tokio::time::Instant;

use crate::raft::election::Elections;
use crate::raft::metrics::{Metrics, MetricsWatch, quorum_age};
use crate::tuning::Tuning;

/// Detects that this member, as leader, has lost contact with its quorum.
pub(crate) struct Watchdog {
    metrics: OnceLock<MetricsWatch>,
    elections: Arc<Elections>,
    limit: Duration,
}

/// The start time of a leadership term. Replication links are recreated for each term.
pub(crate) struct LeaderTerm {
    since: Instant,
}

impl LeaderTerm {
    pub(crate) fn start() -> LeaderTerm {
        LeaderTerm { since: Instant::now() }
    }
}

impl Watchdog {
    pub(crate) fn new(tuning: &Tuning, elections: Arc<Elections>) -> Watchdog {
        Watchdog { metrics: OnceLock::new(), elections, limit: tuning.quorum_loss }
    }

    /// Starts monitoring. Nothing is suppressed before this call.
    pub(crate) fn watch(&self, metrics: MetricsWatch) {
        if self.metrics.set(metrics).is_err() {
            tracing::debug!("quorum watchdog is already running");
        }
    }

    /// Whether AppendEntries should be suppressed now.
    pub(crate) fn should_suppress(&self, term: &LeaderTerm) -> bool {
        let Some(metrics) = self.metrics.get() else { return false };
        let leader_for = term.since.elapsed();
        let unanswered = metrics.with_latest(|metrics| leads_other_voters(metrics).then(|| quorum_age(metrics)));
        let lease = self.elections.lease();
        let (limit, period) = (self.limit.max(lease * 6 / 5), lease * 3);
        unanswered.is_some_and(|age| is_suppressed_after(age.unwrap_or(leader_for).min(leader_for), limit, period))
    }
}

/// Whether this member is the leader and there are other voters.
fn leads_other_voters(metrics: &Metrics) -> bool {
    metrics.state == ServerState::Leader && metrics.membership_config.voter_ids().count() > 1
}

/// Whether a leader that has had no quorum response for this long is in a suppression period.
fn is_suppressed_after(unanswered: Duration, limit: Duration, period: Duration) -> bool {
    match unanswered.checked_sub(limit) {
        Some(excess) => (excess.as_millis() / period.as_millis().max(1)).is_multiple_of(2),
        None => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leader_alternates_suppressing_and_sending_after_quorum_loss() {
        let suppressed = |ms| {
            is_suppressed_after(Duration::from_millis(ms), Duration::from_millis(600), Duration::from_millis(1000))
        };
        let by_time: Vec<bool> = [0, 599, 600, 1599, 1600, 2599, 2600].map(suppressed).to_vec();
        assert_eq!(by_time, [false, false, true, true, false, false, true]);
    }
}
