//! Concrete instances of openraft's generic types.

use std::fmt;

use bytes::Bytes;
use openraft::type_config::alias;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use xebec_kv::{Outcome, wire};

use super::runtime::MinTimeoutRuntime;
use crate::member::MemberNode;

openraft::declare_raft_types!(
    /// The openraft type configuration. Leader IDs are totally ordered (term, node) pairs, which makes split votes
    /// rare.
    pub(crate) TypeConfig:
        D = Proposal,
        R = Reply,
        NodeId = u64,
        Node = MemberNode,
        AsyncRuntime = MinTimeoutRuntime,
);

pub(crate) type RaftState = openraft::RaftState<TypeConfig>;
pub(crate) type Entry = alias::EntryOf<TypeConfig>;
pub(crate) type LogId = alias::LogIdOf<TypeConfig>;
pub(crate) type Vote = alias::VoteOf<TypeConfig>;
pub(crate) type StoredMembership = alias::StoredMembershipOf<TypeConfig>;
pub(crate) type SnapshotMeta = alias::SnapshotMetaOf<TypeConfig>;

/// A command as it enters the log: encoded once by the proposer and timestamped by the leader. It holds the bytes of
/// its log entry, which the log and the network share.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Proposal {
    body: Bytes,
}

/// Length of the kind byte and the timestamp.
const HEADER_LEN: usize = 9;

impl Proposal {
    /// The entry kind of a proposal.
    pub(crate) const KIND: u8 = 1;

    pub(crate) fn new(time_ms: u64, command: &[u8]) -> Proposal {
        let mut body = Vec::with_capacity(HEADER_LEN + command.len());
        body.push(Proposal::KIND);
        body.extend_from_slice(&time_ms.to_le_bytes());
        body.extend_from_slice(command);
        Proposal { body: body.into() }
    }

    /// Wraps the bytes of a log entry. Returns `None` if they are too short.
    pub(crate) fn from_body(body: Bytes) -> Option<Proposal> {
        (body.len() >= HEADER_LEN).then_some(Proposal { body })
    }

    /// Returns the bytes of the log entry.
    pub(crate) fn body(&self) -> &Bytes {
        &self.body
    }

    pub(crate) fn time_ms(&self) -> u64 {
        self.body.get(1..HEADER_LEN).and_then(|stamp| stamp.try_into().ok()).map_or(0, u64::from_le_bytes)
    }

    pub(crate) fn command(&self) -> Bytes {
        self.body.slice(HEADER_LEN..)
    }
}

/// The result of applying an entry.
#[derive(Clone, Debug)]
pub(crate) struct Reply(pub(crate) Outcome);

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proposal({} bytes)", self.body.len())
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

impl Serialize for Proposal {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        (self.time_ms(), &self.command()[..]).serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Proposal {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Proposal, D::Error> {
        let (time_ms, command) = <(u64, Vec<u8>)>::deserialize(deserializer)?;
        Ok(Proposal::new(time_ms, &command))
    }
}

impl Serialize for Reply {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        wire::encode_outcome(&self.0)[..].serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Reply {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Reply, D::Error> {
        let bytes = Bytes::from(Vec::<u8>::deserialize(deserializer)?);
        wire::decode_outcome(&bytes).map(Reply).map_err(serde::de::Error::custom)
    }
}
