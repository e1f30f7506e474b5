//! Transfers leadership away from a leader whose disk is nearly full.
//!
//! Writes then continue, and the full member stays on as a follower that falls behind once its space runs out. If no
//! voter has space, the leader stays and keeps its alarm, because leadership would only move in circles.

use std::time::Duration;

use tokio::time::{Instant, timeout_at};
use xebec_proto::peer::RoomRequest;

use crate::disk::Space;
use crate::error::StoreError;
use crate::membership::is_caught_up;
use crate::raft::RaftNode;
use crate::transport::{ChannelKind, Peers};

/// A member that does not report its disk space within this time is skipped.
const SPACE_QUERY_TIMEOUT: Duration = Duration::from_millis(500);
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// Transfers leadership if this leader is low on space and another voter is not.
pub(super) async fn transfer_if_full(node: &RaftNode, space: &Space, peers: &Peers) -> Result<(), StoreError> {
    if !space.is_low() {
        return Ok(());
    }
    for id in caught_up_voters(node) {
        if has_free_space(node, peers, id).await {
            tracing::warn!(
                to = id,
                "the leader's disk is nearly full; transferring leadership to a member with free space"
            );
            return node.transfer_leader(id, Instant::now() + TRANSFER_TIMEOUT).await;
        }
    }
    Ok(())
}

/// Returns the other voters that are caught up.
fn caught_up_voters(node: &RaftNode) -> Vec<u64> {
    let metrics = node.metrics();
    let is_candidate = |id: &u64| *id != node.id && is_caught_up(&metrics, *id);
    metrics.membership_config.voter_ids().filter(is_candidate).collect()
}

async fn has_free_space(node: &RaftNode, peers: &Peers, id: u64) -> bool {
    let Some(address) = node.peer_address(id) else { return false };
    let Ok(mut client) = peers.client(id, &address, ChannelKind::Forward) else { return false };
    let request = RoomRequest { envelope: Some(peers.envelope(id)) };
    let response = timeout_at(Instant::now() + SPACE_QUERY_TIMEOUT, client.room(request)).await;
    response.is_ok_and(|response| response.is_ok_and(|response| !response.into_inner().short))
}
