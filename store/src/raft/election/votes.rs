//! Campaigns and answers candidates, with the measured election timeout in place of openraft's fixed lease.

use openraft::ServerState;
use openraft::errors::{Fatal, RaftError};
use openraft::raft::{TransferLeaderRequest, VoteRequest, VoteResponse};

use crate::protocol::codec::entry_id;
use crate::protocol::types::TypeConfig;
use crate::raft::RaftNode;

/// No member has this ID.
const NO_MEMBER: u64 = u64::MAX;

type Answer = Result<VoteResponse<TypeConfig>, RaftError<TypeConfig>>;

pub(super) async fn campaign(node: &RaftNode, pre_vote: bool) -> Result<(), Fatal<TypeConfig>> {
    if node.agreement.is_outvoted() || node.agreement.member_ahead().is_some() {
        return Ok(());
    }
    // openraft starts no pre-vote within its lease, and only the notice of a transfer ends that early.
    let vote = node.roles.with_latest(|roles| roles.vote);
    if vote.committed {
        node.raft.handle_transfer_leader(TransferLeaderRequest::new(vote, NO_MEMBER, None)).await?.ok();
    }
    node.raft.trigger().elect(pre_vote).await
}

pub(crate) async fn pre_vote(node: &RaftNode, request: VoteRequest<TypeConfig>) -> Answer {
    let own = refusal(node, &request).await?;
    let is_up_to_date = request.vote >= own.vote && request.last_log_id >= own.last_log_id;
    Ok(VoteResponse { vote_granted: is_up_to_date && is_eligible(node, &request) && !node.has_leader(), ..own })
}

pub(crate) async fn vote(node: &RaftNode, request: VoteRequest<TypeConfig>) -> Answer {
    let refusal = refusal(node, &request).await?;
    let keeps_leader = !request.leadership_transfer && refusal.vote.committed && has_fresh_leader(node);
    if keeps_leader || !is_eligible(node, &request) {
        return Ok(refusal);
    }
    // The flag only makes openraft skip its lease.
    let response = node.raft.vote(VoteRequest { leadership_transfer: true, ..request }).await?;
    if response.vote_granted {
        node.elections.voted();
    }
    Ok(response)
}

/// Returns this member's vote and last entry, and changes nothing.
async fn refusal(node: &RaftNode, request: &VoteRequest<TypeConfig>) -> Answer {
    node.agreement.wait_until_asked(None).await;
    Ok(VoteResponse { vote_granted: false, ..node.raft.pre_vote(request.clone()).await? })
}

fn is_eligible(node: &RaftNode, request: &VoteRequest<TypeConfig>) -> bool {
    node.agreement.works_with(request.vote.leader_id.node_id)
        && node.agreement.member_ahead_of(request.last_log_id.as_ref().map(entry_id)).is_none()
}

/// Slightly shorter than the election timeout, so that a candidate that has won its pre-vote is not refused.
fn has_fresh_leader(node: &RaftNode) -> bool {
    if node.roles.with_latest(|roles| roles.state) == ServerState::Leader {
        return node.has_leader();
    }
    node.elections.last_leader_contact().is_some_and(|at| at.elapsed() < node.elections.timing.election_timeout * 4 / 5)
}
