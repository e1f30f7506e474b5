//! Detects that this member was removed from the cluster.
//!
//! A removed member is usually not notified, because the leader stops replicating to it. So a member without a leader
//! queries the other members. IDs are never reused, so a member that is in one committed membership but not in a later
//! one was removed permanently. Its requests then fail with [`StoreError::Removed`] instead of a quorum error. Its
//! local state can still be read.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};
use xebec_proto::peer::{StandingRequest, StandingResponse};
use xebec_proto::ticks::every;

use crate::error::StoreError;
use crate::protocol::types::StoredMembership;
use crate::raft::RaftNode;
use crate::state::AppliedState;
use crate::transport::{ChannelKind, Peers};

/// How often a member without a leader queries the others. Requests made without a leader wait longer than this before
/// they fail.
const CHECK_INTERVAL: Duration = Duration::from_millis(250);

/// Watches the membership until `stop` turns true or this member is removed.
pub(crate) async fn watch(removal: Arc<Removal>, mut stop: watch::Receiver<bool>) {
    let mut ticks = every(CHECK_INTERVAL);
    let mut was_member = false;
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            _ = stop.wait_for(|stop| *stop) => return,
        }
        let membership = removal.applied_state.image().membership.clone();
        let is_member = contains_member(&membership, removal.node.id);
        if was_member && !is_member || removal.node.is_leaderless() && removal.peers_report_removal(&membership).await {
            tracing::error!("this member was removed from its cluster");
            removal.is_known.store(true, Ordering::Relaxed);
            return;
        }
        was_member |= is_member;
    }
}

/// Whether this member is known to have been removed.
pub(crate) struct Removal {
    node: Arc<RaftNode>,
    applied_state: Arc<AppliedState>,
    peers: Arc<Peers>,
    is_known: AtomicBool,
}

impl Removal {
    pub(crate) fn new(node: Arc<RaftNode>, applied_state: Arc<AppliedState>, peers: Arc<Peers>) -> Removal {
        Removal { node, applied_state, peers, is_known: AtomicBool::new(false) }
    }

    pub(crate) fn is_known(&self) -> bool {
        self.is_known.load(Ordering::Relaxed)
    }

    /// Fails if this member was removed, because the request could never succeed.
    pub(crate) fn require_membership(&self) -> Result<(), StoreError> {
        if self.is_known() { Err(StoreError::Removed { id: self.node.id }) } else { Ok(()) }
    }

    /// Returns whether member `id` is in the newest committed membership that this member knows.
    pub(crate) fn membership_of(&self, id: u64) -> StandingResponse {
        let membership = &self.applied_state.image().membership;
        StandingResponse { index: index(membership), member: contains_member(membership, id) }
    }

    /// Whether another member knows a later membership that excludes this member.
    async fn peers_report_removal(&self, local: &StoredMembership) -> bool {
        if !contains_member(local, self.node.id) {
            return false;
        }
        let others = local.nodes().filter(|(id, _)| **id != self.node.id);
        let answers = join_all(others.map(|(id, node)| self.query_membership(*id, &node.peer_address))).await;
        answers.into_iter().flatten().any(|answer| !answer.member && answer.index > index(local))
    }

    async fn query_membership(&self, id: u64, address: &str) -> Option<StandingResponse> {
        let mut client = self.peers.client(id, address, ChannelKind::Forward).ok()?;
        let request = StandingRequest { envelope: Some(self.peers.envelope(id)) };
        // A member that does not respond within the election timeout is ignored.
        let answer = timeout_at(Instant::now() + self.node.elections.timeout(), client.standing(request)).await;
        Some(answer.ok()?.ok()?.into_inner())
    }
}

fn index(membership: &StoredMembership) -> u64 {
    membership.log_id().map_or(0, |id| id.index)
}

fn contains_member(membership: &StoredMembership, id: u64) -> bool {
    membership.get_node(&id).is_some()
}
