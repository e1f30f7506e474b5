//! The running openraft instance, and what it knows about the leader.
//!
//! Requests, membership changes and maintenance all ask here who leads, and use the waits that end when the leader is
//! lost.

use std::sync::Arc;
use std::time::Duration;

use openraft::ServerState;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

use super::Raft;
use super::agreement::Agreement;
use super::election::Elections;
use super::metrics::{Metrics, MetricsWatch, ServerMetrics, quorum_age};
use crate::error::StoreError;
use crate::status::Leadership;

/// In election timeouts, like the following one. After this long without contact, no requests are sent to the leader:
/// it is dead or partitioned. A request that was never sent is certainly not applied.
const LEADER_SILENCE_TIMEOUTS: u32 = 2;
/// An upper bound for an election, counted from the last contact with the old leader.
pub(crate) const ELECTION_TIMEOUTS: u32 = 3;
/// How often a waiting request checks that the leader still has a quorum.
const LEADER_CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// The delay between attempts, unless the leader changes earlier.
const RETRY_DELAY: Duration = Duration::from_millis(15);

/// This member as a participant in Raft.
pub(crate) struct RaftNode {
    pub(crate) id: u64,
    pub(crate) raft: Raft,
    pub(crate) roles: MetricsWatch<ServerMetrics>,
    pub(crate) leadership: watch::Receiver<Leadership>,
    pub(crate) elections: Arc<Elections>,
    pub(crate) agreement: Arc<Agreement>,
    started: Instant,
}

impl RaftNode {
    pub(crate) fn new(
        id: u64,
        raft: Raft,
        leadership: watch::Receiver<Leadership>,
        elections: Arc<Elections>,
        agreement: Arc<Agreement>,
    ) -> RaftNode {
        let roles = MetricsWatch::new(raft.server_metrics());
        RaftNode { id, raft, roles, leadership, elections, agreement, started: Instant::now() }
    }

    pub(crate) fn metrics(&self) -> Metrics {
        self.watch_metrics().with_latest(Metrics::clone)
    }

    pub(crate) fn watch_metrics(&self) -> MetricsWatch {
        MetricsWatch::new(self.raft.metrics())
    }

    /// Returns the leader according to openraft. It may have failed since.
    pub(crate) fn presumed_leader(&self) -> Option<u64> {
        self.roles.with_latest(|roles| roles.current_leader).filter(|leader| self.agreement.works_with(*leader))
    }

    pub(crate) fn peer_address(&self, id: u64) -> Option<String> {
        self.roles.with_latest(|roles| roles.membership_config.get_node(&id).map(|node| node.peer_address.clone()))
    }

    /// Whether this member believes that a leader exists, in which case it grants no votes to others.
    pub(crate) fn has_leader(&self) -> bool {
        match self.roles.with_latest(|roles| roles.state) {
            ServerState::Leader => self.leadership.borrow().is_leader,
            _ => !self.elections.is_leader_lost(),
        }
    }

    /// Whether this member leads and may append. Without a quorum an entry would have an unknown outcome.
    pub(crate) fn holds_lease(&self) -> bool {
        // The published state is cheaper to read, but may lag.
        let is_leader = self.leadership.borrow().is_leader;
        is_leader
            || !self
                .watch_metrics()
                .with_latest(|metrics| super::leadership::lease_remaining(metrics, self.elections.lease()))
                .is_zero()
    }

    /// Fails with `NotLeader` unless this member is the leader.
    pub(crate) fn require_leader(&self) -> Result<(), StoreError> {
        let metrics = self.metrics();
        if metrics.state == ServerState::Leader {
            return Ok(());
        }
        Err(StoreError::NotLeader { leader: metrics.current_leader })
    }

    /// Transfers leadership to a voter and waits until it is the leader.
    pub(crate) async fn transfer_leader(&self, to: u64, deadline: Instant) -> Result<(), StoreError> {
        self.require_leader()?;
        if !self.metrics().membership_config.voter_ids().any(|voter| voter == to) {
            return Err(StoreError::UnknownMember { id: to });
        }
        let stopped = |reason: String| StoreError::Stopped { reason };
        self.raft.trigger().transfer_leader(to).await.map_err(|fatal| stopped(fatal.to_string()))?;
        let mut metrics = self.watch_metrics();
        let transferred = timeout_at(deadline, metrics.wait_for(|metrics| metrics.current_leader == Some(to))).await;
        let transferred = transferred.map_err(|_| StoreError::Timeout)?;
        if transferred { Ok(()) } else { Err(stopped("shut down".to_owned())) }
    }

    /// Returns the time since the last contact with a leader that has a quorum. A follower does not check its leader's
    /// quorum.
    pub(crate) fn leaderless_for(&self) -> Duration {
        if self.leadership.borrow().is_leader {
            return Duration::ZERO;
        }
        let since_quorum_ack = self.watch_metrics().with_latest(|metrics| match metrics.state {
            ServerState::Leader => quorum_age(metrics),
            _ => None,
        });
        since_quorum_ack.unwrap_or_else(|| self.elections.last_leader_contact().unwrap_or(self.started).elapsed())
    }

    /// Returns the time after which an election has finished, if one is possible.
    pub(crate) fn max_election_time(&self) -> Duration {
        self.elections.timeout() * ELECTION_TIMEOUTS
    }

    /// Whether the presumed leader has been silent for too long to send requests to it.
    pub(crate) fn is_leaderless(&self) -> bool {
        self.leaderless_for() >= self.elections.timeout() * LEADER_SILENCE_TIMEOUTS
    }

    /// Waits for `call`, which depends on the local or a remote leader. Gives up at the deadline or when the cluster
    /// has no leader.
    pub(crate) async fn wait_while_leader_exists<T>(
        &self,
        deadline: Instant,
        call: impl Future<Output = T>,
    ) -> Option<T> {
        self.wait_while_leader_exists_after(LEADER_CHECK_INTERVAL, deadline, call).await
    }

    /// Like `wait_while_leader_exists`, but waits for `min_wait` before the first check. A leader that still sends
    /// heartbeats is waited for, however slow it is.
    pub(crate) async fn wait_while_leader_exists_after<T>(
        &self,
        min_wait: Duration,
        deadline: Instant,
        call: impl Future<Output = T>,
    ) -> Option<T> {
        tokio::pin!(call);
        let mut next_check = Instant::now() + min_wait;
        loop {
            if let Ok(done) = timeout_at(next_check.min(deadline), &mut call).await {
                return Some(done);
            }
            if next_check >= deadline || self.leaderless_for() >= self.max_election_time() {
                return None;
            }
            next_check = Instant::now() + LEADER_CHECK_INTERVAL;
        }
    }

    /// Waits for a response from `leader` only while it is still the presumed leader, because a dead machine sends
    /// neither a response nor an error.
    pub(crate) async fn wait_while_leader_is<T>(
        &self,
        leader: u64,
        deadline: Instant,
        call: impl Future<Output = T>,
    ) -> Option<T> {
        let mut roles = self.roles.clone();
        tokio::select! {
            response = self.wait_while_leader_exists(deadline, call) => response,
            _ = roles.wait_for(|roles| roles.current_leader != Some(leader)) => None,
        }
    }

    /// Waits before the next attempt. Returns false if the deadline has passed.
    pub(crate) async fn pause(&self, deadline: Instant) -> bool {
        let mut leadership = self.leadership.clone();
        leadership.mark_unchanged();
        let until = deadline.min(Instant::now() + RETRY_DELAY);
        if timeout_at(until, leadership.changed()).await.is_ok_and(|changed| changed.is_err()) {
            // The sender was dropped because the store is stopping. Do not spin.
            sleep(RETRY_DELAY).await;
        }
        Instant::now() < deadline
    }
}
