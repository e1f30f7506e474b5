//! Checks that all members have the same state.
//!
//! Hashes of a changing state are not comparable, so the check goes through the log: a no-op command makes each member
//! record its state hash at that entry. The members are then queried for the recorded hashes.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::join_all;
use tokio::time::{Instant, timeout_at};
use xebec_kv::{Body, HashMark, Outcome, Rejection, Revision};
use xebec_proto::peer::StateHashRequest;

use super::Proposer;
use crate::error::StoreError;
use crate::member::Member;
use crate::raft::RaftNode;
use crate::state::AppliedState;
use crate::transport::{ChannelKind, Peers};

/// A member that has not applied the entry within this time is lagging or down.
pub(crate) const HASH_TIMEOUT: Duration = Duration::from_secs(3);

/// The state hashes of all members at one log entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HashReport {
    /// The store's revision at that entry.
    pub revision: Revision,
    /// The most common hash among the responding members. The leader's wins a tie.
    pub hash: u64,
    /// All members, by id.
    pub members: Vec<MemberHash>,
}

/// One member's response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberHash {
    pub member: Member,
    /// The member's state hash; `None` if it did not respond in time.
    pub hash: Option<u64>,
}

impl HashReport {
    /// Returns the members whose state differs from the most common one.
    pub fn differing(&self) -> impl Iterator<Item = &Member> {
        let differs = |entry: &&MemberHash| entry.hash.is_some_and(|hash| hash != self.hash);
        self.members.iter().filter(differs).map(|entry| &entry.member)
    }

    /// Returns the members that did not respond.
    pub fn unresponsive(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|entry| entry.hash.is_none()).map(|entry| &entry.member)
    }

    fn new(leader_result: HashMark, members: Vec<MemberHash>) -> HashReport {
        let mut counts = BTreeMap::from([(leader_result.hash, 0_usize)]);
        members.iter().filter_map(|entry| entry.hash).for_each(|hash| *counts.entry(hash).or_default() += 1);
        let most_common = counts.iter().max_by_key(|(hash, count)| (**count, **hash == leader_result.hash));
        let hash = most_common.map_or(leader_result.hash, |(hash, _)| *hash);
        HashReport { revision: leader_result.revision, hash, members }
    }
}

/// One comparison of the members' states.
pub(crate) struct HashCheck<'a> {
    pub(crate) node: &'a RaftNode,
    pub(crate) proposer: &'a Proposer,
    pub(crate) applied_state: &'a AppliedState,
    pub(crate) peers: &'a Peers,
}

impl HashCheck<'_> {
    /// Compares the state hashes of all responding members.
    pub(crate) async fn run(&self, deadline: Instant) -> Result<HashReport, StoreError> {
        let id = self.proposer.session.unique_number();
        let leader_result = match self.proposer.propose(Body::HashCheck { id }, deadline).await? {
            Outcome::Hash(mark) => mark,
            _ => return Err(StoreError::Rejected(Rejection::Malformed)),
        };
        let deadline = deadline.min(Instant::now() + HASH_TIMEOUT);
        let members = self.node.metrics().membership_config;
        let queries =
            members.nodes().map(|(member, node)| self.hash_of(Member::from_node(*member, node), id, deadline));
        Ok(HashReport::new(leader_result, join_all(queries).await))
    }

    async fn hash_of(&self, member: Member, id: u64, deadline: Instant) -> MemberHash {
        let hash = match member.id == self.node.id {
            true => self.applied_state.wait_for_hash_mark(id, deadline).await.map(|mark| mark.hash),
            false => self.hash_at_peer(&member, id, deadline).await,
        };
        MemberHash { member, hash }
    }

    async fn hash_at_peer(&self, member: &Member, id: u64, deadline: Instant) -> Option<u64> {
        let mut client = self.peers.client(member.id, &member.peer_address, ChannelKind::Forward).ok()?;
        let request = StateHashRequest { envelope: Some(self.peers.envelope(member.id)), id };
        let response = timeout_at(deadline, client.state_hash(request)).await.ok()?;
        response.ok()?.into_inner().hash
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(leader_result: u64, hashes: &[Option<u64>]) -> (u64, Vec<u64>, Vec<u64>) {
        let member =
            |id: u64| Member { id, name: String::new(), peer_address: String::new(), api_address: String::new() };
        let members = (1..).zip(hashes).map(|(id, hash)| MemberHash { member: member(id), hash: *hash }).collect();
        let report = HashReport::new(HashMark { id: 0, revision: 9, hash: leader_result }, members);
        let ids = |members: &mut dyn Iterator<Item = &Member>| members.map(|member| member.id).collect();
        (report.hash, ids(&mut report.differing()), ids(&mut report.unresponsive()))
    }

    #[test]
    fn member_differing_from_majority_is_reported_even_if_leader() {
        assert_eq!(report(7, &[Some(7), Some(7), Some(7)]), (7, vec![], vec![]));
        assert_eq!(report(7, &[Some(7), Some(5), Some(7)]), (7, vec![2], vec![]));
        assert_eq!(report(7, &[Some(7), Some(5), Some(5)]), (5, vec![1], vec![]));
    }

    #[test]
    fn leader_wins_tie_and_unresponsive_members_are_reported() {
        assert_eq!(report(7, &[Some(7), Some(9), None]), (7, vec![2], vec![3]));
        assert_eq!(report(7, &[None, None, None]), (7, vec![], vec![1, 2, 3]));
    }
}
