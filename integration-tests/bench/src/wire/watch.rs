//! Watch messages. One stream can carry several watches, distinguished by ID.

use bytes::Bytes;
use prost::{Enumeration, Message, Oneof};

use super::{KeyValue, ResponseHeader};

/// A message from the client on a watch stream.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct WatchRequest {
    #[prost(oneof = "WatchCommand", tags = "1")]
    pub command: Option<WatchCommand>,
}

/// The operation in a [`WatchRequest`].
#[derive(Clone, PartialEq, Eq, Oneof)]
pub enum WatchCommand {
    /// Creates a watch.
    #[prost(message, tag = "1")]
    Create(WatchCreate),
}

/// The parameters of a new watch.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct WatchCreate {
    /// The first key.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// The exclusive end of the range. If empty, only `key` is watched.
    #[prost(bytes = "bytes", tag = "2")]
    pub range_end: Bytes,
    /// The first revision to deliver, or 0 for changes after the watch is created.
    #[prost(int64, tag = "3")]
    pub start_revision: i64,
    /// Whether events include the previous key-value pair.
    #[prost(bool, tag = "6")]
    pub prev_kv: bool,
}

/// A message from the server on a watch stream.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct WatchResponse {
    #[prost(message, optional, tag = "1")]
    pub header: Option<ResponseHeader>,
    #[prost(int64, tag = "2")]
    pub watch_id: i64,
    /// Confirms that the watch was created.
    #[prost(bool, tag = "3")]
    pub created: bool,
    /// Whether the watch has ended.
    #[prost(bool, tag = "4")]
    pub canceled: bool,
    /// If not 0, the watch ended because the history before this revision was compacted.
    #[prost(int64, tag = "5")]
    pub compact_revision: i64,
    /// The reason for the cancellation, as text.
    #[prost(string, tag = "6")]
    pub cancel_reason: String,
    #[prost(message, repeated, tag = "11")]
    pub events: Vec<Event>,
}

/// The type of change to a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Enumeration)]
#[repr(i32)]
pub enum EventKind {
    Put = 0,
    Delete = 1,
}

/// A change of one key.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Event {
    /// See [`EventKind`].
    #[prost(enumeration = "EventKind", tag = "1")]
    pub kind: i32,
    /// The current key-value pair. For a deletion, only the key and the revision.
    #[prost(message, optional, tag = "2")]
    pub kv: Option<KeyValue>,
    /// The previous key-value pair, if requested.
    #[prost(message, optional, tag = "3")]
    pub prev_kv: Option<KeyValue>,
}
