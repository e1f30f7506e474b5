//! Messages for range, put, member status and hash.

use bytes::Bytes;
use prost::Message;

/// The header of every response.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct ResponseHeader {
    #[prost(uint64, tag = "1")]
    pub cluster_id: u64,
    /// The member that responded.
    #[prost(uint64, tag = "2")]
    pub member_id: u64,
    /// The store's revision.
    #[prost(int64, tag = "3")]
    pub revision: i64,
    /// The Raft term.
    #[prost(uint64, tag = "4")]
    pub raft_term: u64,
}

/// A key with its value.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct KeyValue {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The revision at which the key was created.
    #[prost(int64, tag = "2")]
    pub create_revision: i64,
    /// The revision of the last write.
    #[prost(int64, tag = "3")]
    pub mod_revision: i64,
    /// Number of writes since the key was created.
    #[prost(int64, tag = "4")]
    pub version: i64,
    #[prost(bytes = "bytes", tag = "5")]
    pub value: Bytes,
    /// The lease ID, or 0 for none.
    #[prost(int64, tag = "6")]
    pub lease: i64,
}

/// Reads a key or a range of keys.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RangeRequest {
    /// The first key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The exclusive end of the range. If empty, only `key` is read.
    #[prost(bytes = "bytes", tag = "2")]
    pub range_end: Bytes,
    /// Maximum number of keys to return, or 0 for no limit.
    #[prost(int64, tag = "3")]
    pub limit: i64,
    /// The revision to read at, or 0 for the latest.
    #[prost(int64, tag = "4")]
    pub revision: i64,
    /// Allows the member to respond from its local, possibly stale, state.
    #[prost(bool, tag = "7")]
    pub serializable: bool,
    /// Omits the values.
    #[prost(bool, tag = "8")]
    pub keys_only: bool,
    /// Returns only the count.
    #[prost(bool, tag = "9")]
    pub count_only: bool,
}

/// The keys found.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct RangeResponse {
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// Sorted by key.
    #[prost(message, repeated, tag = "2")]
    pub kvs: Vec<KeyValue>,
    /// Whether the limit left out some keys.
    #[prost(bool, tag = "3")]
    pub more: bool,
    /// Number of keys in the range.
    #[prost(int64, tag = "4")]
    pub count: i64,
}

/// Writes a key.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct PutRequest {
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
    /// The lease to attach the key to, or 0 for none.
    #[prost(int64, tag = "3")]
    pub lease: i64,
}

/// Acknowledges a write.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct PutResponse {
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
}

/// Requests the status of a member.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct StatusRequest {}

/// The status of a member.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct StatusResponse {
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    /// The version of the member's binary.
    #[prost(string, tag = "2")]
    pub version: String,
    /// The database size in bytes.
    #[prost(int64, tag = "3")]
    pub db_size: i64,
    /// The leader's ID, or 0 if unknown.
    #[prost(uint64, tag = "4")]
    pub leader: u64,
    /// The index of the last log entry.
    #[prost(uint64, tag = "5")]
    pub raft_index: u64,
    /// The Raft term.
    #[prost(uint64, tag = "6")]
    pub raft_term: u64,
    /// The index of the last applied entry.
    #[prost(uint64, tag = "7")]
    pub raft_applied_index: u64,
    /// Whether the member is a non-voting learner.
    #[prost(bool, tag = "10")]
    pub is_learner: bool,
}

/// Requests a hash of the state, which is equal on members with the same state.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct HashRequest {}

/// The hash of a member's state.
#[derive(Clone, Copy, PartialEq, Eq, Message)]
pub struct HashResponse {
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    #[prost(uint32, tag = "2")]
    pub hash: u32,
}
