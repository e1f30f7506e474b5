//! Requests that need the leader: writes ([`Proposer`]), linearizable reads ([`Reader`]) and hash checks.
//!
//! Any member accepts them. It forwards them to the leader and retries them during an election.

mod batching;
mod hash_check;
mod limits;
mod propose;
pub(crate) mod reads;
mod retry_deadline;
mod session;
pub(crate) mod writes;

pub(crate) use hash_check::{HASH_TIMEOUT, HashCheck};
pub use hash_check::{HashReport, MemberHash};
pub(crate) use limits::Limits;
pub(crate) use propose::{NO_SPACE, PendingCommand, ProposalPurpose, Proposer};
pub(crate) use reads::{ReadQueue, Reader};
pub(crate) use session::Session;
pub(crate) use writes::WriteQueue;
