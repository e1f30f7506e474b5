//! The records in which snapshots and checkpoints store a state. `wire` encodes them.

use bytes::Bytes;

use crate::model::{Outcome, Revision};

/// One version of one key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VersionRecord {
    pub key: Bytes,
    /// `None` if the key was deleted.
    pub value: Option<Bytes>,
    /// See [`crate::KeyValue::create_revision`]; 0 for a deletion.
    pub create_revision: Revision,
    /// The revision that wrote this version. Together with the key, it identifies the record.
    pub mod_revision: Revision,
    /// See [`crate::KeyValue::version`]; 0 for a deletion.
    pub version: u64,
    /// The attached lease, or 0 for none.
    pub lease: u64,
}

/// A state without its versions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Header {
    pub revision: Revision,
    /// The oldest readable revision.
    pub compact_revision: Revision,
    /// The latest leader timestamp.
    pub time_ms: u64,
    /// The hash that the restored state must have. `None` if written by an older release, which has only `outline`.
    pub hash: Option<u64>,
    /// The hash without the keys attached to leases and the contents of cached responses.
    pub outline: u64,
    /// The number of versions in the state.
    pub versions: u64,
    /// The leases, without their keys.
    pub leases: Vec<LeaseRecord>,
    /// The sessions, with the outcomes that a retry may still request.
    pub sessions: Vec<SessionRecord>,
}

/// A stored [`crate::Lease`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LeaseRecord {
    pub id: u64,
    /// The time to live after each renewal.
    pub ttl_ms: u64,
    /// The leader's time from which the lease may be revoked.
    pub expires_ms: u64,
}

/// A proposer's recent requests; see [`crate::RequestId`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SessionRecord {
    pub id: u64,
    /// The proposer no longer waits for any request below this number.
    pub settled_below: u64,
    /// The leader's time at the session's latest request.
    pub last_used_ms: u64,
    /// The sequence number and outcome of each request that is not settled.
    pub outcomes: Vec<(u64, Outcome)>,
}
