//! Changes the membership. Only the leader makes them, one at a time.
//!
//! openraft changes voters in two log entries: the joint configuration, then the new one alone. A leader that fails in
//! between leaves its successor in the joint configuration. A leader finishes such a change before starting another. If
//! the change removes the leader itself, it first transfers leadership to a remaining member, because a leader that is
//! no longer a member must not write a membership entry.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use openraft::ChangeMembers;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::raft::Precondition;
use tokio::sync::{Mutex, MutexGuard};
use tokio::time::{Instant, sleep, timeout_at};

use crate::error::StoreError;
use crate::member::{Member, MemberNode};
use crate::protocol::types::{StoredMembership, TypeConfig};
use crate::raft::RaftNode;
use crate::raft::metrics::{Metrics, matched_index};
use crate::state::AppliedState;
use crate::transport::Peers;

/// A learner within this many entries of the leader's last index is promoted. The rest arrives with the next batch.
const MAX_PROMOTION_LAG: u64 = 64;
const POLL_INTERVAL: Duration = Duration::from_millis(20);

type WriteError = RaftError<TypeConfig, ClientWriteError<TypeConfig>>;

/// Adds and removes members.
pub(crate) struct MembershipChanges {
    pub(crate) node: Arc<RaftNode>,
    pub(crate) me: Member,
    pub(crate) applied_state: Arc<AppliedState>,
    pub(crate) peers: Arc<Peers>,
    /// Held while this member changes the membership.
    pub(crate) lock: Mutex<()>,
}

impl MembershipChanges {
    /// Adds a learner, waits for it to catch up, and promotes it to voter. Does nothing for an existing voter.
    pub(crate) async fn add_member(&self, member: Member, deadline: Instant) -> Result<(), StoreError> {
        let stable_membership = self.stable_membership(deadline).await?;
        if !is_member(&stable_membership, &member)? {
            let learner = ChangeMembers::AddNodes(BTreeMap::from([(member.id, member.node())]));
            self.change(learner, deadline).await?;
        }
        if stable_membership.voter_ids().any(|id| id == member.id) {
            return Ok(());
        }
        self.wait_caught_up(member.id, deadline).await?;
        self.change(ChangeMembers::AddVoterIds(BTreeSet::from([member.id])), deadline).await
    }

    /// Changes the addresses of a member. A wrong address cannot make one member count as two, because certificates and
    /// messages name the member ID.
    pub(crate) async fn move_member(&self, member: Member, deadline: Instant) -> Result<(), StoreError> {
        let _guard = self.lock_membership(deadline).await?;
        let stable_membership = self.finish(deadline).await?;
        if stable_membership.get_node(&member.id).is_none() {
            return Err(StoreError::UnknownMember { id: member.id });
        }
        let change = ChangeMembers::SetNodes(BTreeMap::from([(member.id, member.node())]));
        let changed = self.change_once(change, &stable_membership, deadline).await;
        // Even a change that timed out may be in effect.
        self.peers.set_address(member.id, &member.peer_address);
        changed
    }

    /// Removes a voter or learner. A leader that is asked to remove itself transfers leadership and leaves the removal
    /// to its successor.
    pub(crate) async fn remove_member(&self, id: u64, deadline: Instant) -> Result<(), StoreError> {
        let stable_membership = self.stable_membership(deadline).await?;
        if id == self.node.id {
            return Err(self.step_down(deadline).await);
        }
        if stable_membership.get_node(&id).is_none() {
            return Err(StoreError::UnknownMember { id });
        }
        let ids = BTreeSet::from([id]);
        let voter = stable_membership.voter_ids().any(|voter| voter == id);
        let change = if voter { ChangeMembers::RemoveVoters(ids) } else { ChangeMembers::RemoveNodes(ids) };
        self.change(change, deadline).await
    }

    /// Transfers leadership to another voter, and returns the error that redirects the caller there.
    async fn step_down(&self, deadline: Instant) -> StoreError {
        let Some(successor) = self.best_successor() else { return StoreError::LastMember };
        match self.node.transfer_leader(successor, deadline).await {
            Ok(()) => StoreError::NotLeader { leader: Some(successor) },
            Err(error) => error,
        }
    }

    /// Returns the best transfer target: the remaining voter with the most complete log.
    pub(crate) fn best_successor(&self) -> Option<u64> {
        let metrics = self.node.metrics();
        let others = final_voters(&metrics.membership_config).into_iter().filter(|id| *id != self.node.id);
        others.max_by_key(|id| matched_index(&metrics, *id))
    }

    async fn wait_caught_up(&self, id: u64, deadline: Instant) -> Result<(), StoreError> {
        loop {
            self.node.require_leader()?;
            if is_caught_up(&self.node.metrics(), id) {
                return Ok(());
            }
            if Instant::now() + POLL_INTERVAL > deadline {
                return Err(StoreError::Timeout);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Applies a change, after waiting for any change in progress and for a new leader to commit its first entry.
    async fn change(&self, change: ChangeMembers<u64, MemberNode>, deadline: Instant) -> Result<(), StoreError> {
        let _guard = self.lock_membership(deadline).await?;
        loop {
            let stable_membership = self.finish(deadline).await?;
            match self.change_once(change.clone(), &stable_membership, deadline).await {
                Err(StoreError::MembershipBusy) if Instant::now() + POLL_INTERVAL < deadline => {
                    sleep(POLL_INTERVAL).await
                }
                changed => return changed,
            }
        }
    }

    /// Waits until no change is in progress and returns the membership.
    async fn stable_membership(&self, deadline: Instant) -> Result<StoredMembership, StoreError> {
        let _guard = self.lock_membership(deadline).await?;
        self.finish(deadline).await
    }

    /// Finishes a change that a previous leader left incomplete, unless this leader has one in progress.
    pub(crate) async fn finish_change(&self, deadline: Instant) -> Result<(), StoreError> {
        match self.lock.try_lock() {
            Ok(_guard) => self.finish(deadline).await.map(drop),
            Err(_) => Ok(()),
        }
    }

    async fn lock_membership(&self, deadline: Instant) -> Result<MutexGuard<'_, ()>, StoreError> {
        self.node.require_leader()?;
        timeout_at(deadline, self.lock.lock()).await.map_err(|_| StoreError::MembershipBusy)
    }

    /// Completes any change in progress and returns the resulting membership.
    async fn finish(&self, deadline: Instant) -> Result<StoredMembership, StoreError> {
        loop {
            self.node.require_leader()?;
            let current = self.node.metrics().membership_config.as_ref().clone();
            let is_committed = current.log_id() == self.applied_state.image().membership.log_id();
            if is_committed && !is_joint(&current) {
                return Ok(current);
            }
            if is_committed {
                self.leave_joint(&current, deadline).await?;
            } else if Instant::now() + POLL_INTERVAL > deadline {
                return Err(StoreError::MembershipBusy);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Moves from a committed joint configuration to its new configuration.
    async fn leave_joint(&self, joint: &StoredMembership, deadline: Instant) -> Result<(), StoreError> {
        if !final_voters(joint).contains(&self.node.id) {
            return Err(self.step_down(deadline).await);
        }
        match self.change_once(ChangeMembers::AddVoterIds(BTreeSet::new()), joint, deadline).await {
            Err(StoreError::MembershipBusy) if Instant::now() + POLL_INTERVAL < deadline => Ok(()),
            result => result,
        }
    }

    /// Proposes a change, on the condition that the membership is still `expected`.
    async fn change_once(
        &self,
        change: ChangeMembers<u64, MemberNode>,
        expected: &StoredMembership,
        deadline: Instant,
    ) -> Result<(), StoreError> {
        if !self.node.holds_lease() {
            return Err(StoreError::NotLeader { leader: None });
        }
        let unchanged = [Precondition::LastMembershipLogId { last_membership_log_id: *expected.log_id() }];
        let changed = timeout_at(deadline, self.node.raft.change_membership_if(change, false, unchanged)).await;
        changed.map_err(|_| StoreError::Timeout)?.map(drop).map_err(to_store_error)
    }

    /// Creates a new cluster with this member as its only voter.
    pub(crate) async fn initialize(&self) -> Result<(), StoreError> {
        let members = BTreeMap::from([(self.node.id, self.me.node())]);
        self.node.raft.initialize(members).await.map_err(|error| match error {
            RaftError::APIError(_) => StoreError::AlreadyInitialized,
            RaftError::Fatal(fatal) => StoreError::Stopped { reason: fatal.to_string() },
        })
    }
}

/// Whether the member is in the membership. Fails if its ID has a different peer address.
fn is_member(membership: &StoredMembership, member: &Member) -> Result<bool, StoreError> {
    match membership.get_node(&member.id) {
        None => Ok(false),
        Some(node) if node.peer_address == member.peer_address => Ok(true),
        Some(MemberNode { peer_address, .. }) => {
            Err(StoreError::MemberConflict { id: member.id, address: peer_address.clone() })
        }
    }
}

fn is_joint(membership: &StoredMembership) -> bool {
    membership.get_joint_config().len() > 1
}

/// Returns the voters that remain once the current change completes.
fn final_voters(membership: &StoredMembership) -> BTreeSet<u64> {
    membership.get_joint_config().last().cloned().unwrap_or_default()
}

/// On the leader, whether a member has nearly all of the log.
pub(crate) fn is_caught_up(metrics: &Metrics, id: u64) -> bool {
    let last = metrics.last_log_index.unwrap_or_default();
    matched_index(metrics, id).is_some_and(|matched| matched + MAX_PROMOTION_LAG >= last)
}

fn to_store_error(error: WriteError) -> StoreError {
    match error {
        RaftError::APIError(ClientWriteError::ForwardToLeader(forward)) => {
            StoreError::NotLeader { leader: forward.leader_id }
        }
        RaftError::APIError(ClientWriteError::LogEntryDiscarded(_)) => StoreError::Timeout,
        RaftError::APIError(ClientWriteError::ChangeMembershipError(cause)) => match cause {
            ChangeMembershipError::LearnerNotFound(missing) => StoreError::UnknownMember { id: missing.node_id },
            _ => StoreError::MembershipBusy,
        },
        RaftError::APIError(ClientWriteError::PreconditionFailed(_)) => StoreError::MembershipBusy,
        RaftError::Fatal(fatal) => StoreError::Stopped { reason: fatal.to_string() },
    }
}
