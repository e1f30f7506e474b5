//! Decides how long a request retries while there is no leader.
//!
//! An election ends within about a second, or a few measured election timeouts, and the next leader then serves the
//! waiting request. In a minority partition no leader is ever elected, so a request must not wait for its full
//! deadline, and one that arrives long after the partition should fail quickly. The deciding factor is therefore the
//! time since the last contact with a leader that has a quorum.

use std::time::Duration;

use tokio::time::Instant;

use crate::error::StoreError;
use crate::membership::Removal;
use crate::raft::{ELECTION_TIMEOUTS, RaftNode};

/// In election timeouts, like the following one. The minimum time for which a failing request is retried.
const MIN_RETRY_TIMEOUTS: u32 = 2;
/// The maximum time for which a failing request is retried. A leader that still sends heartbeats may have lost its
/// quorum, and elections may never end.
const MAX_RETRY_TIMEOUTS: u32 = 6;

/// Tracks when a request's first attempt failed.
#[derive(Default)]
pub(crate) struct RetryDeadline(Option<Instant>);

impl RetryDeadline {
    /// Records a failed attempt and returns whether to give up.
    pub(crate) fn should_give_up(&mut self, node: &RaftNode) -> bool {
        let now = Instant::now();
        should_give_up(now - *self.0.get_or_insert(now), node.leaderless_for(), node.elections.timeout())
    }
}

fn should_give_up(failing: Duration, leaderless: Duration, timeout: Duration) -> bool {
    failing >= timeout * MAX_RETRY_TIMEOUTS
        || failing >= timeout * MIN_RETRY_TIMEOUTS && leaderless >= timeout * ELECTION_TIMEOUTS
}

/// Returns the error for a request that has run out of time. `maybe_applied` means that it may have been applied.
pub(super) fn deadline_error(removal: &Removal, maybe_applied: bool) -> StoreError {
    if maybe_applied { StoreError::Timeout } else { removal.require_membership().err().unwrap_or(StoreError::NoQuorum) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retries_during_an_election_but_not_in_a_minority() {
        let timeout = Duration::from_millis(500);
        let gives_up = |failing, leaderless| {
            should_give_up(Duration::from_millis(failing), Duration::from_millis(leaderless), timeout)
        };
        assert!(!gives_up(1400, 1400), "the leader has only just failed");
        assert!(gives_up(1500, 1500));
        assert!(!gives_up(900, 60_000));
        assert!(gives_up(1000, 60_000), "there has been no leader for a long time");
        assert!(!gives_up(2900, 0) && gives_up(3000, 0), "there is a leader, but all attempts fail");
    }
}
