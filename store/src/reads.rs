//! Linearizable reads share rounds.
//!
//! A read needs the leader's commit index and the proof that it still leads, which costs a round of heartbeats. Whoever
//! asks while a round is under way waits for the next one, which then serves all who have gathered: a round that begins
//! after a read was asked for proves what that read needs. Followers ask the leader, whose next round is theirs too. So reads
//! cost the cluster no more than one round at a time, however many there are.
//!
//! A follower says with its question whom it voted for last. If that is the leader it asks, and the two are a majority, as in a cluster
//! of three, then nobody had been elected after that leader when it asked: it has its answer without a round.
//!
//! The only member of a cluster needs no round: without its vote nobody else can have led and acknowledged a write. A learner beside it
//! has no vote, but may have applied, and shown, what its leader has yet to apply.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout_at};

use crate::core::Core;
use crate::error::StoreError;
use crate::gather::gather;
use crate::raft::codec::saved_vote;
use crate::raft::types::RaftState;
use crate::wal::SavedVote;

/// Reads that may wait for a round; more wait to be let in, each until its deadline.
const QUEUE: usize = 8192;
/// How long a round waits for a leader that shows itself. It answers among the requests of its users, which may be many.
const ROUND: Duration = Duration::from_secs(30);

/// Why a round gave no index.
#[derive(Clone, Debug)]
pub(crate) enum ReadIndexError {
    /// Nobody is known to lead, the member that was asked does not, or no majority answers it.
    Round,
    /// This member stops.
    Stopped,
}

/// Where reads wait.
pub(crate) struct ReadQueue(mpsc::Sender<Waiter>);

type Waiter = oneshot::Sender<Result<u64, ReadIndexError>>;

impl ReadQueue {
    /// And what [`serve`] takes from it.
    pub(crate) fn new() -> (ReadQueue, mpsc::Receiver<Waiter>) {
        let (queue, asked) = mpsc::channel(QUEUE);
        (ReadQueue(queue), asked)
    }

    /// The index that a read begun now must wait for, from one round; `None`: the deadline has come.
    pub(crate) async fn index(&self, deadline: Instant) -> Option<Result<u64, ReadIndexError>> {
        let (waiter, answer) = oneshot::channel();
        let asking = async {
            self.0.send(waiter).await.map_err(|_| ReadIndexError::Stopped)?;
            answer.await.map_err(|_| ReadIndexError::Stopped)?
        };
        timeout_at(deadline, asking).await.ok()
    }
}

impl Core {
    /// What a read must wait for where this member is the only one: all that it has applied. `None`: there are others, or it does not
    /// lead yet.
    pub(crate) fn sole_index(&self) -> Option<u64> {
        let vote = self.wal.vote().filter(|vote| vote.node == self.node_id && self.leadership.borrow().is_leader)?;
        let image = self.applied_state.image();
        // What the log held before may have been acknowledged. It is applied with the first entry of this leader, and a leader that
        // starts again in its term has to come as far as it was.
        let applied = image.applied.filter(|applied| applied.index >= self.recovered)?;
        let is_ours = (applied.leader_id.term, applied.leader_id.node_id) == (vote.term, vote.node);
        (is_ours && image.membership.nodes().map(|(id, _)| *id).eq([self.node_id])).then_some(applied.index)
    }

    /// The index for a follower whose newest vote was for this leader in `term`. `None`: this takes a round.
    pub(crate) async fn index_with(&self, follower: u64, term: u64, deadline: Instant) -> Option<u64> {
        let leader = self.node_id;
        let asked = move |state: &RaftState| {
            let (vote, committed) = (saved_vote(state.vote_ref()), state.cluster_committed()?);
            // Before the first entry of its term a leader does not know what those before it acknowledged.
            let leads = vote == SavedVote { term, node: leader, committed: true }
                && (committed.leader_id.term, committed.leader_id.node_id) == (term, leader);
            let voters = state.membership_state.effective().get_joint_config();
            (leads && follower != leader && are_majority([leader, follower], voters)).then_some(committed.index)
        };
        let (tell, told) = oneshot::channel();
        let answer = async {
            // Who asked may have given up by then.
            self.raft.external_request(move |state| _ = tell.send(asked(state))).await.ok()?;
            told.await.ok()?
        };
        timeout_at(deadline, answer).await.ok()?
    }
}

/// Whether these two are a majority of the voters; while these change, of the old ones and of the new.
fn are_majority(two: [u64; 2], voters: &[BTreeSet<u64>]) -> bool {
    voters.iter().all(|voters| two.iter().filter(|id| voters.contains(id)).count() > voters.len() / 2)
}

/// Does the rounds, one after another.
pub(crate) async fn serve(core: Arc<Core>, mut asked: mpsc::Receiver<Waiter>) {
    while let Some(waiting) = gather(&mut asked, QUEUE).await {
        let outcome = round(&core).await;
        // Those whose deadline has come are gone.
        waiting.into_iter().for_each(|waiter| drop(waiter.send(outcome.clone())));
    }
}

/// One whose leader has gone, or never answers, has failed; those who waited ask again.
async fn round(core: &Core) -> Result<u64, ReadIndexError> {
    match core.read_index(Instant::now() + ROUND).await {
        Ok(index) => Ok(index),
        Err(StoreError::Stopped { .. }) => Err(ReadIndexError::Stopped),
        Err(_) => Err(ReadIndexError::Round),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_are_a_majority_of_three_at_most() {
        let voters = |ids: &[u64]| ids.iter().copied().collect::<BTreeSet<u64>>();
        assert!(are_majority([1, 2], &[voters(&[1, 2])]));
        assert!(are_majority([1, 3], &[voters(&[1, 2, 3])]));
        assert!(!are_majority([1, 2], &[voters(&[1, 2, 3, 4])]));
        assert!(!are_majority([1, 9], &[voters(&[1, 2, 3])]), "a learner has no vote");
        assert!(!are_majority([1, 2], &[voters(&[1, 2, 3]), voters(&[1, 3, 4])]), "not of the new ones");
    }
}
