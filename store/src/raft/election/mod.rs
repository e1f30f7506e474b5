//! Drives leader heartbeats and elections.
//!
//! openraft's own ticker is disabled (`enable_tick`), because its timeouts are fixed at startup and it wakes eighty
//! times a second. One task replaces it. On the leader it triggers heartbeats; on a voter it waits for the election
//! timeout (`timer.rs`) and starts a pre-vote. Members whose own timeout has not expired reject the pre-vote
//! (`votes.rs`), so a leader is replaced only when a majority has timed out, each by its own measurement.
//!
//! Every follower response carries that follower's election timeout. The shortest one is the leader's lease: how long
//! it may consider itself leader without a response.

mod timer;
pub(crate) mod votes;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use openraft::ServerState;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep};

use self::timer::{ElectionTimer, LeaderId};
use crate::protocol::types::Vote;
use crate::raft::RaftNode;
use crate::raft::metrics::ServerMetrics;
use crate::runtime::random_id;
use crate::tuning::Timing;

/// The minimum election timeout of members of older releases, which do not report theirs.
const LEGACY_ELECTION_TIMEOUT: Duration = Duration::from_millis(360);

/// A member's election timing state.
pub(crate) struct Elections {
    timing: Timing,
    timer: Mutex<ElectionTimer>,
    /// The election timeout that each follower has reported to this leader.
    follower_timeouts: Mutex<BTreeMap<u64, Duration>>,
    /// Notified when the lease becomes shorter.
    shortened: Notify,
}

/// A member's current role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Role {
    Leader,
    /// The only voter.
    SoleVoter,
    Voter {
        /// The term in which it is a candidate, if any.
        campaign: Option<u64>,
    },
    Learner,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum TickAction {
    Heartbeat,
    Elect { pre_vote: bool },
}

impl Elections {
    pub(crate) fn new(timing: Timing) -> Elections {
        let timer = Mutex::new(ElectionTimer::new(timing, Instant::now()));
        Elections { timing, timer, follower_timeouts: Mutex::default(), shortened: Notify::new() }
    }

    fn timer(&self) -> MutexGuard<'_, ElectionTimer> {
        self.timer.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records a message from the leader identified by `vote`.
    pub(crate) fn on_leader_message(&self, vote: &Vote) {
        self.timer().on_leader_message(leader_id(vote), Instant::now());
    }

    /// Records how long a heartbeat took. Entries in between hide that from a follower.
    pub(crate) fn on_round_trip(&self, took: Duration) {
        self.timer().on_round_trip(took, Instant::now());
    }

    /// Records that this member has granted a vote.
    pub(crate) fn voted(&self) {
        self.timer().vote(Instant::now());
    }

    /// Returns when the last message from the leader arrived.
    pub(crate) fn last_leader_contact(&self) -> Option<Instant> {
        self.timer().last_leader_contact()
    }

    /// Whether this follower's election timeout has expired.
    pub(crate) fn is_leader_lost(&self) -> bool {
        self.timer().is_leader_lost(Instant::now())
    }

    /// Returns the current election timeout. Operations that wait for an election use multiples of it.
    pub(crate) fn timeout(&self) -> Duration {
        self.timer().timeout(Instant::now())
    }

    /// Like `timeout`, but no shorter than what a follower has reported, which may be far away.
    pub(crate) fn timeout_of(&self, follower: u64) -> Duration {
        let reported = self.follower_timeouts.lock().unwrap_or_else(PoisonError::into_inner).get(&follower).copied();
        self.timeout().max(reported.unwrap_or_default())
    }

    /// Records a follower's reported election timeout. Zero means that its release does not report one.
    pub(crate) fn record_follower_timeout(&self, follower: u64, wait_ms: u32) {
        let wait = if wait_ms == 0 { LEGACY_ELECTION_TIMEOUT } else { Duration::from_millis(wait_ms.into()) };
        let before = self.lease();
        self.follower_timeouts.lock().unwrap_or_else(PoisonError::into_inner).insert(follower, wait);
        if self.lease() < before {
            self.shortened.notify_one();
        }
    }

    /// Waits until the lease becomes shorter.
    pub(crate) async fn lease_shortened(&self) {
        self.shortened.notified().await;
    }

    /// Returns how long after a majority's last response no other leader can be elected.
    pub(crate) fn lease(&self) -> Duration {
        let follower_timeouts = self.follower_timeouts.lock().unwrap_or_else(PoisonError::into_inner);
        follower_timeouts.values().min().copied().unwrap_or(self.timing.election_timeout)
    }

    /// Returns the heartbeat interval. It is shorter than configured if a follower has a shorter election timeout, as
    /// those of older releases do.
    fn interval(&self) -> Duration {
        self.timing.heartbeat.min(self.lease() / Timing::MIN_HEARTBEATS)
    }
}

/// Runs until openraft stops.
pub(crate) async fn run(node: Arc<RaftNode>) {
    node.agreement.wait_until_asked(None).await;
    let elections = &node.elections;
    let (mut step, mut campaign) = (Duration::ZERO, None);
    loop {
        let role = node.roles.with_latest(role);
        let new_campaign = matches!(role, Role::Voter { campaign: Some(term) } if campaign.replace(term) != Some(term));
        if new_campaign {
            elections.voted();
        }
        let (action, next) = decide(role, &mut elections.timer(), step, random_id());
        let done = match action {
            Some(TickAction::Heartbeat) => node.raft.trigger().heartbeat().await,
            Some(TickAction::Elect { pre_vote }) => votes::campaign(&node, pre_vote).await,
            None => Ok(()),
        };
        if done.is_err() {
            return;
        }
        step = next.min(elections.interval());
        sleep(step).await;
    }
}

/// Returns the action after a sleep that was scheduled for `step`, and the maximum length of the next sleep.
fn decide(role: Role, timer: &mut ElectionTimer, step: Duration, random: u64) -> (Option<TickAction>, Duration) {
    let now = Instant::now();
    match role {
        Role::Leader => {
            timer.reset_for_leader(now);
            (Some(TickAction::Heartbeat), Duration::MAX)
        }
        Role::SoleVoter => (Some(TickAction::Elect { pre_vote: false }), Duration::MAX),
        Role::Learner => (None, Duration::MAX),
        Role::Voter { .. } => match timer.step(now, step, random) {
            Duration::ZERO => (Some(TickAction::Elect { pre_vote: true }), Duration::MAX),
            remaining => (None, remaining),
        },
    }
}

fn role(roles: &ServerMetrics) -> Role {
    let mut voters = roles.membership_config.voter_ids();
    if roles.state == ServerState::Leader {
        return Role::Leader;
    }
    if !voters.any(|id| id == roles.id) {
        return Role::Learner;
    }
    let campaign = (roles.state == ServerState::Candidate).then_some(roles.vote.leader_id.term);
    match roles.membership_config.voter_ids().count() {
        1 if campaign.is_none() => Role::SoleVoter,
        _ => Role::Voter { campaign },
    }
}

fn leader_id(vote: &Vote) -> LeaderId {
    (vote.leader_id.term, vote.leader_id.node_id)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn heartbeat_interval_shrinks_for_legacy_followers() {
        let elections = Elections::new(Timing::default());
        let interval_after = |timeout_ms: u32| {
            elections.record_follower_timeout(2, timeout_ms);
            elections.interval().as_millis()
        };
        assert_eq!([interval_after(500), interval_after(0), interval_after(1_500)], [100, 72, 100]);
    }

    #[test]
    fn shorter_lease_notifies_waiter() {
        let elections = Elections::new(Timing::default());
        let is_notified = |timeout_ms: u32| {
            elections.record_follower_timeout(2, timeout_ms);
            elections.lease_shortened().now_or_never().is_some()
        };
        assert_eq!([500, 1_500, 1_500, 600].map(is_notified), [false, false, false, true]);
    }
}
