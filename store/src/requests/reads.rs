//! Batches linearizable reads into shared ReadIndex rounds.
//!
//! A read needs the leader's commit index and proof that it is still the leader, which costs a round of heartbeats.
//! Reads that arrive during a round wait for the next one, which serves them all: any round that starts after a read
//! was requested is valid for that read. Followers query the leader and share its next round. So the cluster runs at
//! most one round at a time, however many reads there are.
//!
//! A follower includes its latest vote in its request. If that vote is for the leader it queries, and the two form a
//! majority (as in a cluster of three), then no later leader had been elected when the request was sent, and the leader
//! answers without a round.
//!
//! The sole member of a cluster needs no round: without its vote, no other member can have been leader and acknowledged
//! a write. This does not hold if there is a learner, which has no vote but may have applied and served entries that
//! the leader has not applied yet.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use openraft::errors::{LinearizableReadError, RaftError};
use openraft::{LinearizerOption, ReadPolicy};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};
use xebec_proto::peer::{ReadIndexRequest, read_index_response};

use super::retry_deadline::{RetryDeadline, deadline_error};
use crate::error::StoreError;
use crate::membership::Removal;
use crate::metrics::Instruments;
use crate::protocol::codec::saved_vote;
use crate::protocol::types::RaftState;
use crate::raft::RaftNode;
use crate::requests::batching::next_batch;
use crate::state::AppliedState;
use crate::transport::{ChannelKind, Peers};
use crate::wal::{SavedVote, Wal};

/// Maximum number of reads queued for a round. Further reads wait for room until their deadline.
const QUEUE_CAPACITY: usize = 8192;
/// How long a round waits for a leader that is known to be alive. The leader serves it along with client requests, of
/// which there may be many.
const ROUND_TIMEOUT: Duration = Duration::from_secs(30);

/// Why a round returned no index.
#[derive(Clone, Debug)]
pub(crate) enum ReadIndexError {
    /// No leader is known, the queried member is not the leader, or the leader cannot reach a majority.
    RoundFailed,
    /// This member is stopping.
    Stopped,
}

/// The queue of reads that wait for a round.
pub(crate) struct ReadQueue(mpsc::Sender<Waiter>);

type Waiter = oneshot::Sender<Result<u64, ReadIndexError>>;

impl ReadQueue {
    /// Returns the queue and the receiver to pass to [`serve`].
    pub(crate) fn new() -> (ReadQueue, mpsc::Receiver<Waiter>) {
        let (queue, requests) = mpsc::channel(QUEUE_CAPACITY);
        (ReadQueue(queue), requests)
    }

    /// Waits for one round and returns the index that a read starting now must wait for. Returns `None` if the deadline
    /// passes.
    pub(crate) async fn index(&self, deadline: Instant) -> Option<Result<u64, ReadIndexError>> {
        let (waiter, answer) = oneshot::channel();
        let request = async {
            self.0.send(waiter).await.map_err(|_| ReadIndexError::Stopped)?;
            answer.await.map_err(|_| ReadIndexError::Stopped)?
        };
        timeout_at(deadline, request).await.ok()
    }
}

/// Serves linearizable reads, for this member and for its followers.
pub(crate) struct Reader {
    pub(crate) node: Arc<RaftNode>,
    pub(crate) removal: Arc<Removal>,
    pub(crate) applied_state: Arc<AppliedState>,
    pub(crate) wal: Wal,
    /// The last log index at startup.
    pub(crate) recovered_index: u64,
    pub(crate) peers: Arc<Peers>,
    pub(crate) queue: ReadQueue,
    pub(crate) instruments: Instruments,
}

impl Reader {
    /// Waits until this member's state includes all previously acknowledged writes.
    pub(crate) async fn read_barrier(&self, deadline: Instant) -> Result<u64, StoreError> {
        let start = Instant::now();
        let index = self
            .node
            .wait_while_leader_exists_after(self.node.max_election_time(), deadline, self.await_index(deadline))
            .await;
        let index = index.unwrap_or_else(|| Err(self.read_timeout_error()));
        self.instruments.read_index(start.elapsed(), index.is_err());
        let index = index?;
        if self.applied_state.image().applied_index() >= index {
            return Ok(self.applied_state.image().state.revision());
        }
        let mut applied = self.applied_state.applied();
        let reached = timeout_at(deadline, applied.wait_for(|applied| *applied >= index)).await;
        reached.map_err(|_| StoreError::Timeout)?.map_err(|_| stopped())?;
        Ok(self.applied_state.image().state.revision())
    }

    /// Retries read index rounds until one succeeds, unless no round is needed.
    async fn await_index(&self, deadline: Instant) -> Result<u64, StoreError> {
        self.removal.require_membership()?;
        if let Some(index) = self.sole_member_read_index() {
            return Ok(index);
        }
        let mut retry_deadline = RetryDeadline::default();
        loop {
            match self.queue.index(deadline).await {
                Some(Ok(index)) => return Ok(index),
                Some(Err(ReadIndexError::Stopped)) => return Err(stopped()),
                Some(Err(ReadIndexError::RoundFailed))
                    if !retry_deadline.should_give_up(&self.node) && self.node.pause(deadline).await => {}
                Some(Err(_)) => return Err(deadline_error(&self.removal, false)),
                None => return Err(self.read_timeout_error()),
            }
        }
    }

    /// Runs one read index round on the leader, local or remote.
    async fn read_index(&self, deadline: Instant) -> Result<u64, StoreError> {
        match self.node.presumed_leader() {
            _ if self.node.is_leaderless() => Err(StoreError::NoQuorum),
            Some(leader) if leader == self.node.id => self.read_index_locally(deadline).await,
            Some(leader) => self.read_index_at(leader, deadline).await,
            None => Err(StoreError::NotLeader { leader: None }),
        }
    }

    /// Returns the log index that a linearizable read must wait for. This member must be the leader.
    async fn read_index_locally(&self, deadline: Instant) -> Result<u64, StoreError> {
        let wait_timeout = deadline.saturating_duration_since(Instant::now());
        let option = LinearizerOption::from(ReadPolicy::ReadIndex).with_wait_timeout(wait_timeout);
        let result = self.node.wait_while_leader_exists(deadline, self.node.raft.get_read_linearizer(option)).await;
        match result.ok_or(StoreError::NoQuorum)? {
            Ok(linearizer) => Ok(linearizer.read_log_id().index()),
            Err(RaftError::APIError(LinearizableReadError::ForwardToLeader(forward))) => {
                Err(StoreError::NotLeader { leader: forward.leader_id })
            }
            Err(RaftError::APIError(LinearizableReadError::QuorumNotEnough(_))) => Err(StoreError::NoQuorum),
            Err(RaftError::Fatal(fatal)) => Err(StoreError::Stopped { reason: fatal.to_string() }),
        }
    }

    async fn read_index_at(&self, leader: u64, deadline: Instant) -> Result<u64, StoreError> {
        let not_leader = || StoreError::NotLeader { leader: None };
        let address = self.node.peer_address(leader).ok_or_else(not_leader)?;
        let mut client = self.peers.client(leader, &address, ChannelKind::Forward).map_err(|_| not_leader())?;
        let term = self.wal.vote().filter(|vote| vote.node == leader).map_or(0, |vote| vote.term);
        let request = ReadIndexRequest { envelope: Some(self.peers.envelope(leader)), term };
        let response = self.node.wait_while_leader_is(leader, deadline, client.read_index(request)).await;
        match response.and_then(Result::ok).and_then(|response| response.into_inner().outcome) {
            Some(read_index_response::Outcome::Index(index)) => Ok(index),
            _ => Err(not_leader()),
        }
    }

    /// Like `read_index_locally`, for a peer whose latest vote was for this leader in `term`. Returns immediately if
    /// that vote confirms the leadership; otherwise joins the next confirmation round of local reads.
    pub(crate) async fn read_index_for_peer(&self, peer: u64, term: u64, deadline: Instant) -> Result<u64, StoreError> {
        let leader = self.node.presumed_leader();
        if leader != Some(self.node.id) {
            return Err(StoreError::NotLeader { leader });
        }
        if let Some(index) = self.read_index_without_round(peer, term, deadline).await {
            return Ok(index);
        }
        match self.queue.index(deadline).await {
            Some(Ok(index)) => Ok(index),
            Some(Err(ReadIndexError::Stopped)) => Err(stopped()),
            Some(Err(ReadIndexError::RoundFailed)) | None => Err(StoreError::NoQuorum),
        }
    }

    /// Returns the error for a read that the leader did not answer in time. A leader that still sends heartbeats is
    /// slow but has its quorum.
    fn read_timeout_error(&self) -> StoreError {
        deadline_error(
            &self.removal,
            self.node.presumed_leader().is_some() && self.node.leaderless_for() < self.node.elections.timeout(),
        )
    }

    /// Returns the read index if this is the cluster's only member: its applied index. Returns `None` if there are
    /// other members or it is not the leader yet.
    pub(crate) fn sole_member_read_index(&self) -> Option<u64> {
        let vote =
            self.wal.vote().filter(|vote| vote.node == self.node.id && self.node.leadership.borrow().is_leader)?;
        let image = self.applied_state.image();
        // Entries that were in the log at startup may have been acknowledged. They are applied with this leader's first
        // entry; a leader that restarts within its term must first catch up to where it was.
        let applied = image.applied.filter(|applied| applied.index >= self.recovered_index)?;
        let is_from_own_term = (applied.leader_id.term, applied.leader_id.node_id) == (vote.term, vote.node);
        (is_from_own_term && image.membership.nodes().map(|(id, _)| *id).eq([self.node.id])).then_some(applied.index)
    }

    /// Returns the read index for a follower whose latest vote was for this leader in `term`. Returns `None` if a round
    /// is needed.
    pub(crate) async fn read_index_without_round(&self, follower: u64, term: u64, deadline: Instant) -> Option<u64> {
        let leader = self.node.id;
        let read_index = move |state: &RaftState| {
            let (vote, committed) = (saved_vote(state.vote_ref()), state.cluster_committed()?);
            // Until it commits an entry of its own term, a leader does not know what earlier leaders acknowledged.
            let is_established_leader = vote == SavedVote { term, node: leader, committed: true }
                && (committed.leader_id.term, committed.leader_id.node_id) == (term, leader);
            let voters = state.membership_state.effective().get_joint_config();
            (is_established_leader && follower != leader && are_majority([leader, follower], voters))
                .then_some(committed.index)
        };
        let (sender, receiver) = oneshot::channel();
        let answer = async {
            // The caller may have timed out by then.
            self.node.raft.external_request(move |state| _ = sender.send(read_index(state))).await.ok()?;
            receiver.await.ok()?
        };
        timeout_at(deadline, answer).await.ok()?
    }
}

/// Whether these two members are a majority of the voters. In a joint configuration, they must be a majority of both
/// the old and the new voters.
fn are_majority(pair: [u64; 2], voters: &[BTreeSet<u64>]) -> bool {
    voters.iter().all(|voters| pair.iter().filter(|id| voters.contains(id)).count() > voters.len() / 2)
}

/// Runs rounds one after another.
pub(crate) async fn serve(reader: Arc<Reader>, mut requests: mpsc::Receiver<Waiter>) {
    while let Some(waiting) = next_batch(&mut requests, QUEUE_CAPACITY).await {
        let outcome = round(&reader).await;
        // Waiters whose deadline has passed have dropped their receiver.
        waiting.into_iter().for_each(|waiter| drop(waiter.send(outcome.clone())));
    }
}

/// Runs one round. It fails if the leader is lost or never responds, and the waiters then retry.
async fn round(reader: &Reader) -> Result<u64, ReadIndexError> {
    match reader.read_index(Instant::now() + ROUND_TIMEOUT).await {
        Ok(index) => Ok(index),
        Err(StoreError::Stopped { .. }) => Err(ReadIndexError::Stopped),
        Err(_) => Err(ReadIndexError::RoundFailed),
    }
}

fn stopped() -> StoreError {
    StoreError::Stopped { reason: "shut down".to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_members_are_a_majority_of_at_most_three_voters() {
        let voters = |ids: &[u64]| ids.iter().copied().collect::<BTreeSet<u64>>();
        assert!(are_majority([1, 2], &[voters(&[1, 2])]));
        assert!(are_majority([1, 3], &[voters(&[1, 2, 3])]));
        assert!(!are_majority([1, 2], &[voters(&[1, 2, 3, 4])]));
        assert!(!are_majority([1, 9], &[voters(&[1, 2, 3])]), "a learner has no vote");
        assert!(!are_majority([1, 2], &[voters(&[1, 2, 3]), voters(&[1, 3, 4])]), "not a majority of the new voters");
    }
}
