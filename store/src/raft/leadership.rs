//! Publishes the leadership state to the rest of the process.
//!
//! In openraft's view a leader stays leader even if no member responds. Controllers must not act on that, so here a
//! member counts as leader only while a majority has responded within its lease (see `election/`).
//!
//! openraft republishes its metrics with every heartbeat and response, dozens of times a second. In a steady state this
//! task does not wake for those: it wakes only when the roles change, or when the lease would expire without a newer
//! response.

use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use tokio::sync::watch;
use tokio::time::sleep;

use crate::metrics::Instruments;
use crate::raft::RaftNode;
use crate::raft::metrics::{Metrics, ServerMetrics, quorum_age};
use crate::status::Leadership;

/// Delay after a lease's expiry before it is checked.
const MARGIN: Duration = Duration::from_millis(1);

/// Tracks openraft's state until it stops.
pub(crate) async fn track_leadership(
    node: Arc<RaftNode>,
    instruments: Instruments,
    leadership: watch::Sender<Leadership>,
) {
    let (mut metrics, mut roles, mut last_leader) = (node.watch_metrics(), node.roles.clone(), None);
    let mut findings = node.agreement.findings.subscribe();
    loop {
        // Read the roles first, because the metrics are published after them.
        let (lease, seen) = (node.elections.lease(), roles.with_latest(ServerMetrics::clone));
        let (mut current, lease_remaining, is_settled) = metrics.with_latest(|metrics| {
            let lease_remaining = lease_remaining(metrics, lease);
            (leadership_of(metrics, lease_remaining), lease_remaining, is_settled(metrics, &seen, lease_remaining))
        });
        if current.leader.is_some_and(|leader| !node.agreement.works_with(leader)) {
            current = Leadership { term: current.term, ..Leadership::default() };
        }
        if current.leader.is_some() && std::mem::replace(&mut last_leader, current.leader) != current.leader {
            instruments.leader_changed();
        }
        leadership.send_if_modified(|before| std::mem::replace(before, current) != current);
        let running = tokio::select! {
            changed = roles.changed() => changed,
            Ok(()) = findings.changed() => true,
            changed = metrics.changed(), if !is_settled => changed,
            () = node.elections.lease_shortened(), if current.is_leader => true,
            () = sleep(lease_remaining.saturating_add(MARGIN)), if current.is_leader => true,
        };
        if !running {
            break;
        }
    }
    leadership.send_replace(Leadership::default());
}

/// Returns how long this member remains leader without further responses. Unlimited for a sole voter.
pub(super) fn lease_remaining(metrics: &Metrics, lease: Duration) -> Duration {
    if metrics.state != ServerState::Leader || metrics.running_state.is_err() {
        return Duration::ZERO;
    }
    if metrics.membership_config.voter_ids().count() < 2 {
        return Duration::MAX;
    }
    quorum_age(metrics).map_or(Duration::ZERO, |age| lease.saturating_sub(age))
}

fn leadership_of(metrics: &Metrics, lease_remaining: Duration) -> Leadership {
    let term = metrics.current_term;
    if metrics.state != ServerState::Leader {
        let leader = metrics.current_leader.filter(|leader| *leader != metrics.id);
        return Leadership { leader, term, is_leader: false };
    }
    let is_leader = !lease_remaining.is_zero();
    Leadership { leader: is_leader.then_some(metrics.id), term, is_leader }
}

/// Whether metrics updates can be ignored: they agree with the roles, and this member is not a leader waiting for its
/// majority.
fn is_settled(metrics: &Metrics, roles: &ServerMetrics, lease_remaining: Duration) -> bool {
    let matches_roles = metrics.state == roles.state
        && metrics.vote == roles.vote
        && metrics.current_leader == roles.current_leader
        && metrics.membership_config == roles.membership_config;
    matches_roles && (metrics.state != ServerState::Leader || !lease_remaining.is_zero())
}

#[cfg(test)]
mod tests {
    use openraft::{Instant, Membership};
    use openraft_rt_tokio::TokioInstant;

    use super::*;
    use crate::protocol::types::StoredMembership;

    const LEASE: Duration = Duration::from_millis(500);

    /// Returns the metrics of a leader in a cluster of size `voters` whose last majority response was `answered` ago.
    fn leader(voters: u64, answered: Duration) -> Metrics {
        let membership = Membership::new_with_defaults(vec![(1..=voters).collect()], 1..=voters);
        Metrics {
            state: ServerState::Leader,
            current_leader: Some(1),
            last_quorum_acked: Some((TokioInstant::now() - answered).into()),
            membership_config: Arc::new(StoredMembership::new(None, membership)),
            ..Metrics::new_initial(1)
        }
    }

    /// openraft records no responses for a sole voter. Waiting for them would wake the task five hundred times a
    /// second.
    #[test]
    fn sole_voter_leads_without_responses() {
        let sole_voter = leader(1, Duration::from_secs(9));
        assert_eq!(lease_remaining(&sole_voter, LEASE), Duration::MAX);
        assert_eq!(leadership_of(&sole_voter, Duration::MAX), Leadership { leader: Some(1), term: 0, is_leader: true });
    }

    #[test]
    fn leadership_lasts_one_lease_after_quorum_response() {
        let just_now = lease_remaining(&leader(3, Duration::ZERO), LEASE);
        assert!(just_now > LEASE / 2 && just_now <= LEASE, "{just_now:?}");
        let unanswered = leader(3, LEASE);
        assert_eq!(lease_remaining(&unanswered, LEASE), Duration::ZERO);
        assert_eq!(leadership_of(&unanswered, Duration::ZERO), Leadership::default());
    }

    #[test]
    fn metrics_are_watched_only_while_unsettled() {
        let settled = |metrics: &Metrics, state: ServerState, lease_remaining| {
            let roles = ServerMetrics {
                id: metrics.id,
                vote: metrics.vote,
                state,
                current_leader: metrics.current_leader,
                membership_config: metrics.membership_config.clone(),
                committed_membership_config: metrics.committed_membership_config.clone(),
            };
            is_settled(metrics, &roles, lease_remaining)
        };
        let metrics = leader(3, Duration::ZERO);
        assert!(settled(&metrics, ServerState::Leader, LEASE));
        assert!(!settled(&metrics, ServerState::Leader, Duration::ZERO), "a response may restore its majority");
        assert!(!settled(&metrics, ServerState::Follower, LEASE), "the metrics have not caught up with the roles");
        let follower = Metrics { state: ServerState::Follower, ..metrics };
        assert!(settled(&follower, ServerState::Follower, Duration::ZERO));
    }
}
