//! The deterministic MVCC state machine of the store.
//!
//! ```text
//! Command ──apply──► State ──► Outcome  (to the caller)
//!                      │  └──► Event*   (to the watch feed)
//!                      └─ get, scan, get_at, scan_at, events_after: reads at any retained revision
//! ```
//!
//! Every replica applies the same commands in the same order and reaches the same [`State`], which [`State::hash`]
//! verifies. A state is a set of persistent maps and is cheap to clone, so readers, snapshots and checkpoints work on a
//! clone while writes continue.
//!
//! By design, this crate has no disk or network I/O, threads, clocks or randomness (the leader supplies the time in
//! [`Command::time_ms`]), and it treats values as opaque bytes.
//!
//! `model` has the commands and outcomes, `record` the stored form of a state, and [`wire`] the encoding of both.
//! `mvcc` keeps the versions of each key, and `state` builds the state machine on them.

// Modules in layers, lowest first: each uses only earlier groups.

mod digest;
mod model;

mod mvcc;
mod record;

pub mod wire;

mod state;

mod compat;

#[doc(hidden)]
pub use compat::*;
pub use model::compare::{Compare, Operand, Relation};
pub use model::keys::KeyRange;
pub use model::limits::{
    COMPACTION_STEP, MAX_CACHED_RESPONSE_BYTES, MAX_LEASE_KEYS, MAX_RANGE_KEYS, MAX_RESPONSE_BYTES, MAX_TXN_DEPTH,
};
pub use model::rejection::Rejection;
pub use model::revision_error::RevisionError;
pub use model::{
    Applied, Body, Command, Event, HashMark, KeyValue, Op, OpResponse, Outcome, RangeRead, RequestId, Revision, Txn,
    TxnOutcome,
};
pub use mvcc::range::Range;
pub use record::{Header, LeaseRecord, SessionRecord, VersionRecord};
pub use state::{Lease, RestoreError, SHARED_LEASE_WINDOW_MS, SharedLease, State, VersionChange, VersionRef};

/// The name of [`VersionChange`] in 0.1.0.
pub type Change<'a> = VersionChange<'a>;
