//! The input and output types of the state machine: commands, their conditions and limits, outcomes and errors.

pub(crate) mod compare;
pub(crate) mod keys;
pub(crate) mod limits;
pub(crate) mod rejection;
pub(crate) mod revision_error;

use bytes::Bytes;
use compare::Compare;
use keys::KeyRange;
use rejection::Rejection;

/// A point in the store's history. Incremented by each transaction that changes something.
pub type Revision = u64;

/// A key and its value at some revision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyValue {
    pub key: Bytes,
    pub value: Bytes,
    /// The revision that created the key, or re-created it after a deletion.
    pub create_revision: Revision,
    /// The revision of the last put.
    pub mod_revision: Revision,
    /// The number of puts since the key was created, starting at 1.
    pub version: u64,
    /// The attached lease, or 0 for none.
    pub lease: u64,
}

impl KeyValue {
    /// Returns the size of the key and value.
    pub fn bytes(&self) -> u64 {
        (self.key.len() + self.value.len()) as u64
    }
}

/// An atomic transaction: if all comparisons hold, `success` runs; otherwise `failure` runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Txn {
    pub compares: Vec<Compare>,
    pub success: Vec<Op>,
    pub failure: Vec<Op>,
}

/// An operation in a transaction. Later operations see the effects of earlier ones.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Op {
    /// Creates the key or replaces its value.
    Put {
        key: Bytes,
        value: Bytes,
        /// The lease to attach, or 0 for none.
        lease: u64,
    },
    /// Deletes the key if it exists.
    Delete { key: Bytes },
    /// Deletes all keys in a range.
    DeleteRange { range: KeyRange },
    /// Reads the key. Placed before a put or delete in the same transaction, it returns the previous value.
    Get { key: Bytes },
    /// Reads the keys in a range.
    Range(RangeRead),
    /// Runs a nested transaction. Its comparisons are also evaluated against the state before the outermost
    /// transaction.
    Txn(Txn),
}

/// The parameters of a range read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RangeRead {
    pub range: KeyRange,
    /// Maximum number of keys to return; 0 means no limit.
    pub limit: u64,
    /// The revision to read at. 0 means the transaction's own view, including its earlier writes.
    pub revision: Revision,
}

/// The response to one [`Op`]. Responses are in the order of the operations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OpResponse {
    Put,
    /// The number of keys deleted.
    Deleted {
        count: u64,
    },
    Get {
        /// The key as seen by this transaction.
        current: Option<KeyValue>,
    },
    /// The keys found, in key order.
    Range {
        /// At most as many as the requested limit.
        items: Vec<KeyValue>,
        /// Whether the range has more keys.
        more: bool,
    },
    /// The result of a nested transaction.
    Txn {
        /// Whether its comparisons held.
        succeeded: bool,
        /// One response for each operation that ran.
        responses: Vec<OpResponse>,
    },
}

impl OpResponse {
    /// Returns the total size of the keys and values in the response.
    pub fn bytes(&self) -> u64 {
        match self {
            OpResponse::Put | OpResponse::Deleted { .. } => 0,
            OpResponse::Get { current } => current.as_ref().map_or(0, KeyValue::bytes),
            OpResponse::Range { items, .. } => items.iter().map(KeyValue::bytes).sum(),
            OpResponse::Txn { responses, .. } => responses.iter().map(OpResponse::bytes).sum(),
        }
    }
}

/// The result of a transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TxnOutcome {
    /// Whether the comparisons held.
    pub succeeded: bool,
    /// The store's revision after the transaction.
    pub revision: Revision,
    /// One response for each operation that ran.
    pub responses: Vec<OpResponse>,
}

/// Identifies a proposal, so that a retried proposal is applied only once.
///
/// Each proposing process is one session. It numbers its requests in ascending order and reports the number below which
/// it no longer waits for any request. The state machine discards the cached responses below that number.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequestId {
    /// The proposer's session. 0 means anonymous, without deduplication.
    pub session: u64,
    /// The request's number within the session.
    pub sequence: u64,
    /// The proposer no longer waits for any request below this number.
    pub settled_below: u64,
}

/// One entry of the replicated log, as seen by the state machine.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Command {
    /// Makes retries idempotent.
    pub request_id: RequestId,
    /// The leader's wall-clock time at proposal, in Unix milliseconds.
    pub time_ms: u64,
    pub body: Body,
}

/// The operation that a [`Command`] performs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    /// Runs a transaction.
    Txn(Txn),
    /// Discards history before this revision. One command may do only part of the work; see [`Outcome::Compacted`].
    Compact {
        /// The oldest revision that remains readable.
        revision: Revision,
    },
    /// Creates a lease, or changes the time to live of an existing one.
    LeaseGrant {
        /// Chosen by the proposer; must not be 0.
        id: u64,
        /// The time to live after each renewal.
        ttl_ms: u64,
    },
    /// Restarts the lease's time to live.
    LeaseRenew { id: u64 },
    /// Removes the lease and deletes its keys, each at its own revision.
    LeaseRevoke { id: u64 },
    /// Changes nothing and returns the state hash at this log position, where it must be equal on all replicas.
    HashCheck {
        /// Chosen by the proposer, to look up each replica's result.
        id: u64,
    },
}

/// The result of a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The result of a transaction.
    Txn(TxnOutcome),
    /// Any other command succeeded. Holds the store's revision after it.
    Done { revision: Revision },
    /// The result of a compaction.
    Compacted {
        /// The oldest revision that is still readable. If it is below the requested one, the command reached its work
        /// limit and must be proposed again.
        oldest: Revision,
    },
    /// The result of a hash check.
    Hash(HashMark),
    /// The command had no effect on any replica.
    Rejected(Rejection),
}

/// The state hash at one log position.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HashMark {
    /// As in [`Body::HashCheck`].
    pub id: u64,
    /// The store's revision at that position.
    pub revision: Revision,
    /// See [`crate::State::hash`].
    pub hash: u64,
}

impl Outcome {
    /// Returns the total size of the keys and values in the outcome.
    pub fn bytes(&self) -> u64 {
        match self {
            Outcome::Txn(txn) => txn.responses.iter().map(OpResponse::bytes).sum(),
            _ => 0,
        }
    }
}

/// A change to one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub key: Bytes,
    /// The key after the change, or `None` if it was deleted.
    pub current: Option<KeyValue>,
    /// The key before the change, or `None` if it was created.
    pub previous: Option<KeyValue>,
    /// The revision of the change.
    pub revision: Revision,
}

/// The result of applying one command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// For the proposer.
    pub outcome: Outcome,
    /// For watchers: one event per changed key, ordered by revision and key. All events of a transaction have the same
    /// revision.
    pub events: Vec<Event>,
}
