//! Proposes a command and returns its outcome, handling forwarding, elections and lost responses.
//!
//! An attempt ends in one of three ways. *Refused*: the command is certainly not in any log. *Unknown*: it may be in a
//! log, or may still get there. *Done*: there is an outcome. An attempt with an unknown result is simply retried,
//! because the state machine deduplicates by request ID: if the first attempt was applied, the second gets its
//! response. The caller sees an unknown result only at its deadline, or when there has been no leader for longer than
//! an election can take (`retry_deadline.rs`).

use std::sync::Arc;

use bytes::Bytes;
use futures::future::join_all;
use openraft::errors::ClientWriteError;
use tokio::time::Instant;
use xebec_kv::{Body, Outcome, Rejection, Revision, wire};
use xebec_proto::peer::{ProposeRequest, TooLarge, propose_response};

use super::limits::Limits;
use super::retry_deadline::deadline_error;
use super::session::Session;
use super::writes::WriteQueue;
use crate::disk::Space;
use crate::error::StoreError;
use crate::membership::Removal;
use crate::metrics::Instruments;
use crate::protocol::types::{Proposal, Reply};
use crate::raft::RaftNode;
use crate::requests::limits::command_too_large;
use crate::requests::retry_deadline::RetryDeadline;
use crate::state::AppliedState;
use crate::transport::{ForwardError, Forwarder};

/// Maximum concurrent compaction steps. Sequential steps would fall behind the writes of many clients.
const MAX_CONCURRENT_STEPS: u32 = 8;

/// The reason that a leader sends to peers when its disk is nearly full.
pub(crate) const NO_SPACE: &str = "no space";

/// Determines whether a command is accepted when disk space is low.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ProposalPurpose {
    /// No exemption; only the command's contents decide.
    Any,
    /// The command leads to a deletion, so it is accepted even when disk space is low.
    Freeing,
}

/// An encoded command that is not in the log yet.
pub(crate) struct PendingCommand {
    pub(crate) command: Bytes,
    pub(crate) purpose: ProposalPurpose,
}

/// Why an attempt produced no outcome.
enum AttemptError {
    /// The command is not in any log.
    Refused,
    /// The command may be in a log.
    Unknown,
    /// A retry would not help.
    Failed(StoreError),
}

/// Proposes commands, for this member and for its followers.
pub(crate) struct Proposer {
    pub(crate) node: Arc<RaftNode>,
    pub(crate) removal: Arc<Removal>,
    pub(crate) applied_state: Arc<AppliedState>,
    pub(crate) space: Arc<Space>,
    pub(crate) session: Session,
    pub(crate) limits: Limits,
    pub(crate) writes: WriteQueue,
    pub(crate) forwarder: Forwarder,
    pub(crate) instruments: Instruments,
}

impl Proposer {
    /// Proposes a command to the leader, local or remote, and retries until there is an outcome or the deadline passes.
    pub(crate) async fn propose(&self, body: Body, deadline: Instant) -> Result<Outcome, StoreError> {
        self.propose_for(body, ProposalPurpose::Any, deadline).await
    }

    /// Like `propose`. A command with [`ProposalPurpose::Freeing`] is accepted even when disk space is low.
    pub(crate) async fn propose_for(
        &self,
        body: Body,
        purpose: ProposalPurpose,
        deadline: Instant,
    ) -> Result<Outcome, StoreError> {
        let _pending = self.instruments.proposed();
        let outcome = self.propose_until(body, purpose, deadline).await;
        if outcome.is_err() {
            self.instruments.proposal_failed();
        }
        outcome
    }

    async fn propose_until(
        &self,
        body: Body,
        purpose: ProposalPurpose,
        deadline: Instant,
    ) -> Result<Outcome, StoreError> {
        self.removal.require_membership()?;
        let ticket = self.session.ticket();
        let command = PendingCommand { command: wire::encode_body(&ticket.request_id(), body), purpose };
        let _admitted = self.limits.admit(command.command.len())?;
        let (mut maybe_applied, mut retry_deadline) = (false, RetryDeadline::default());
        loop {
            match self.attempt(&command, deadline).await {
                Ok(Outcome::Rejected(rejection)) => return Err(rejection.into()),
                Ok(outcome) => return Ok(outcome),
                // An earlier attempt may have been applied; only an outcome resolves that.
                Err(AttemptError::Failed(StoreError::Overloaded | StoreError::NoSpace)) if maybe_applied => {}
                Err(AttemptError::Failed(error)) => return Err(error),
                Err(AttemptError::Unknown) => maybe_applied = true,
                Err(AttemptError::Refused) => {}
            }
            if retry_deadline.should_give_up(&self.node) || !self.node.pause(deadline).await {
                return Err(deadline_error(&self.removal, maybe_applied));
            }
        }
    }

    /// Proposes a forwarded command on this member, which must be the leader. A command that only a newer version
    /// understands is kept out of the log, because only members of that version would apply it.
    pub(crate) async fn propose_locally(
        &self,
        command: PendingCommand,
        deadline: Instant,
    ) -> Result<Outcome, StoreError> {
        let _admitted = self.limits.admit(command.command.len())?;
        if wire::decode_body(&command.command).is_err() {
            return Ok(Outcome::Rejected(Rejection::Malformed));
        }
        self.write(&command, deadline).await.map_err(|attempt| match attempt {
            AttemptError::Refused => StoreError::NotLeader { leader: self.node.presumed_leader() },
            AttemptError::Unknown => StoreError::Timeout,
            AttemptError::Failed(error) => error,
        })
    }

    /// Compacts up to `revision` in steps, at most about `steps`, starting with one and doubling the concurrency.
    pub(crate) async fn compact(&self, revision: Revision, steps: u32, deadline: Instant) -> Result<(), StoreError> {
        let (mut taken, mut concurrency) = (0, 1);
        while taken < steps {
            let outcomes = join_all((0..concurrency).map(|_| self.propose(Body::Compact { revision }, deadline))).await;
            if let Some(final_result) =
                outcomes.into_iter().find_map(|outcome| final_result(outcome, revision, taken > 0))
            {
                return final_result;
            }
            taken += concurrency;
            concurrency = (2 * concurrency).min(MAX_CONCURRENT_STEPS);
        }
        Ok(())
    }

    async fn attempt(&self, command: &PendingCommand, deadline: Instant) -> Result<Outcome, AttemptError> {
        match self.node.presumed_leader() {
            Some(leader) if leader == self.node.id => self.write(command, deadline).await,
            _ if self.node.is_leaderless() => Err(AttemptError::Refused),
            Some(leader) => self.forward(leader, command, deadline).await,
            None => Err(AttemptError::Refused),
        }
    }

    async fn write(&self, pending: &PendingCommand, deadline: Instant) -> Result<Outcome, AttemptError> {
        if !self.node.holds_lease() {
            return Err(AttemptError::Refused);
        }
        let body = || wire::decode_body(&pending.command).ok().map(|(_, body)| body);
        self.space.record_write(pending.command.len() as u64);
        self.space.check(body, pending.purpose == ProposalPurpose::Freeing).map_err(AttemptError::Failed)?;
        let proposal = Proposal::new(self.applied_state.time_ms(), &pending.command);
        let written = self.node.wait_while_leader_exists(deadline, self.writes.write(proposal)).await;
        match written.ok_or(AttemptError::Unknown)? {
            Ok(Ok(Reply(outcome))) => Ok(outcome),
            Ok(Err(ClientWriteError::ForwardToLeader(_))) => Err(AttemptError::Refused),
            Ok(Err(_)) => Err(AttemptError::Unknown),
            Err(fatal) => Err(AttemptError::Failed(StoreError::Stopped { reason: fatal.to_string() })),
        }
    }

    async fn forward(&self, leader: u64, pending: &PendingCommand, deadline: Instant) -> Result<Outcome, AttemptError> {
        let address = self.node.peer_address(leader).ok_or(AttemptError::Refused)?;
        let frees_space = pending.purpose == ProposalPurpose::Freeing;
        let request =
            ProposeRequest { command: pending.command.clone(), freeing: frees_space, ..ProposeRequest::default() };
        let response =
            self.node.wait_while_leader_is(leader, deadline, self.forwarder.propose(leader, &address, request)).await;
        response.ok_or(AttemptError::Unknown)??.outcome.map_or(Err(AttemptError::Unknown), outcome_from_leader)
    }
}

fn outcome_from_leader(response: propose_response::Outcome) -> Result<Outcome, AttemptError> {
    use propose_response::Outcome as Answer;
    Err(match response {
        Answer::Result(outcome) => return wire::decode_outcome(&outcome).map_err(|_| AttemptError::Unknown),
        Answer::NotLeader(_) => AttemptError::Refused,
        Answer::Refused(reason) if reason == NO_SPACE => AttemptError::Failed(StoreError::NoSpace),
        Answer::Refused(_) => AttemptError::Failed(StoreError::Overloaded),
        Answer::TooLarge(TooLarge { size, limit }) => {
            AttemptError::Failed(command_too_large(size as usize, limit as usize))
        }
        Answer::Unknown(_) => AttemptError::Unknown,
    })
}

impl From<ForwardError> for AttemptError {
    fn from(error: ForwardError) -> AttemptError {
        match error {
            ForwardError::NotAccepted => AttemptError::Refused,
            ForwardError::Unknown => AttemptError::Unknown,
        }
    }
}

/// Returns the final result of a compaction given a step's outcome, or `None` if more steps are needed.
fn final_result(
    outcome: Result<Outcome, StoreError>,
    revision: Revision,
    has_started: bool,
) -> Option<Result<(), StoreError>> {
    match outcome {
        Ok(Outcome::Compacted { oldest }) if oldest < revision => None,
        // An earlier step has already finished the compaction.
        Err(StoreError::Rejected(_)) if has_started => Some(Ok(())),
        done => Some(done.map(drop)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn too_large_response_from_leader_is_a_permanent_error() {
        let response = propose_response::Outcome::TooLarge(TooLarge { size: 40 << 20, limit: 31 << 20 });
        let Err(AttemptError::Failed(error)) = outcome_from_leader(response) else {
            panic!("expected a permanent failure")
        };
        assert_eq!(error.to_string(), "the command is 41943040, more than the limit of 32505856");
    }
}
