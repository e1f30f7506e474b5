//! Reasons why a committed command had no effect. They are the same on all replicas, so any replica can report them to
//! the proposer.

use crate::model::Revision;
use crate::model::revision_error::RevisionError;

/// Why a committed command had no effect.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Rejection {
    #[error("a key must not be empty")]
    EmptyKey,
    /// A put or renewal refers to a lease that does not exist.
    #[error("lease {id} does not exist")]
    LeaseNotFound { id: u64 },
    /// The compaction revision is in the future or already compacted.
    #[error("cannot compact to revision {requested}: available revisions are {oldest} to {current}")]
    CompactOutOfRange {
        requested: Revision,
        /// The oldest retained revision.
        oldest: Revision,
        /// The newest revision.
        current: Revision,
    },
    /// A delayed duplicate of a request that its proposer no longer waits for.
    #[error("request {sequence} of session {session:x} was already completed or abandoned")]
    Settled { session: u64, sequence: u64 },
    /// The request was already applied and took effect, but its response was too large to cache.
    #[error("request {sequence} of session {session:x} was already applied, but its response was too large to cache")]
    AnswerNotKept { session: u64, sequence: u64 },
    /// A range read requested a compacted or future revision.
    #[error(transparent)]
    Past(#[from] RevisionError),
    /// The transaction's response would be too large.
    #[error("the transaction reads {size} bytes or more, the limit is {limit}: use pagination")]
    AnswerTooLarge {
        /// The size reached when reading stopped.
        size: u64,
        /// See [`crate::MAX_RESPONSE_BYTES`].
        limit: u64,
    },
    /// The transaction's ranges contain too many keys.
    #[error("the transaction's ranges contain more keys than the limit of {limit}: use smaller ranges")]
    RangeTooLarge {
        /// See [`crate::MAX_RANGE_KEYS`].
        limit: u64,
    },
    /// Transactions are nested too deeply.
    #[error("transactions are nested {depth} deep or more, the limit is {limit}")]
    TooDeep {
        /// The depth reached when checking stopped.
        depth: u64,
        /// See [`crate::MAX_TXN_DEPTH`].
        limit: u64,
    },
    /// The lease already has the maximum number of keys.
    #[error("lease {id} has reached the limit of {limit} keys: use another lease")]
    LeaseFull {
        id: u64,
        /// See [`crate::MAX_LEASE_KEYS`].
        limit: u64,
    },
    /// The command could not be decoded.
    #[error("cannot decode the command")]
    Malformed,
}
