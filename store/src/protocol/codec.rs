//! The encoding of log entries, on disk and between peers, and of peer messages.
//!
//! Entries and AppendEntries requests and responses are frequent, so they use protobuf. Rare messages are JSON with
//! named fields, as defined by openraft's types.

use std::io;

use bytes::Bytes;
use openraft::raft::{AppendEntriesRequest, StreamAppendError, StreamAppendResult};
use openraft::vote::leader_id_adv::LeaderId;
use openraft::{EntryPayload, Membership};
use prost::Message;
use serde::Serialize;
use serde::de::DeserializeOwned;

use super::types::{Entry, LogId, Proposal, TypeConfig, Vote};
use crate::member::MemberNode;
use crate::wal::{EntryId, LogEntry, SavedVote};

const BLANK: u8 = 0;
const NORMAL: u8 = Proposal::KIND;
const MEMBERSHIP: u8 = 2;

#[derive(Clone, Copy, PartialEq, Message)]
struct WireVote {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(uint64, tag = "2")]
    node: u64,
    #[prost(bool, tag = "3")]
    committed: bool,
}

#[derive(Clone, PartialEq, Message)]
struct WireEntry {
    #[prost(uint64, tag = "1")]
    term: u64,
    #[prost(uint64, tag = "2")]
    node: u64,
    #[prost(uint64, tag = "3")]
    index: u64,
    /// Empty if the message only identifies an entry.
    #[prost(bytes = "bytes", tag = "4")]
    body: Bytes,
}

#[derive(Clone, PartialEq, Message)]
struct WireAppend {
    #[prost(message, optional, tag = "1")]
    vote: Option<WireVote>,
    #[prost(message, optional, tag = "2")]
    previous: Option<WireEntry>,
    #[prost(message, repeated, tag = "3")]
    entries: Vec<WireEntry>,
    #[prost(message, optional, tag = "4")]
    commit: Option<WireEntry>,
}

/// An AppendEntries response. The request was accepted unless `conflict` or `higher` is set.
#[derive(Clone, PartialEq, Message)]
struct WireAppendResponse {
    /// The last entry that matches the leader's log, if any.
    #[prost(message, optional, tag = "1")]
    matched: Option<WireEntry>,
    /// The entry that is missing or differs.
    #[prost(message, optional, tag = "2")]
    conflict: Option<WireEntry>,
    /// The follower has seen a higher vote.
    #[prost(message, optional, tag = "3")]
    higher: Option<WireVote>,
}

/// Returns an `InvalidData` error.
pub(crate) fn invalid(reason: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}

pub(crate) fn entry_id(id: &LogId) -> EntryId {
    EntryId { term: id.leader_id.term, node: id.leader_id.node_id, index: id.index }
}

pub(crate) fn log_id(id: EntryId) -> LogId {
    LogId { leader_id: LeaderId { term: id.term, node_id: id.node }, index: id.index }
}

pub(crate) fn saved_vote(vote: &Vote) -> SavedVote {
    SavedVote { term: vote.leader_id.term, node: vote.leader_id.node_id, committed: vote.committed }
}

pub(crate) fn vote(saved: SavedVote) -> Vote {
    Vote { leader_id: LeaderId { term: saved.term, node_id: saved.node }, committed: saved.committed }
}

/// Encodes an entry for the log or a peer.
pub(crate) fn encode_entry(entry: &Entry) -> io::Result<LogEntry> {
    let body = match &entry.payload {
        EntryPayload::Blank => Bytes::from_static(&[BLANK]),
        EntryPayload::Normal(proposal) => proposal.body().clone(),
        EntryPayload::Membership(membership) => {
            let mut body = vec![MEMBERSHIP];
            serde_json::to_writer(&mut body, membership)?;
            body.into()
        }
    };
    Ok(LogEntry { id: entry_id(&entry.log_id), body })
}

/// Decodes an entry. A proposal shares the body's bytes.
pub(crate) fn decode_entry(entry: LogEntry) -> io::Result<Entry> {
    let payload = match entry.body.first() {
        Some(&BLANK) => EntryPayload::Blank,
        Some(&NORMAL) => EntryPayload::Normal(decode_proposal(entry.body)?),
        Some(&MEMBERSHIP) => {
            let membership: Membership<u64, MemberNode> = serde_json::from_slice(&entry.body[1..])?;
            EntryPayload::Membership(membership)
        }
        _ => return Err(invalid("unknown log entry kind")),
    };
    Ok(Entry { log_id: log_id(entry.id), payload })
}

fn decode_proposal(body: Bytes) -> io::Result<Proposal> {
    Proposal::from_body(body).ok_or_else(|| invalid("the proposal has no timestamp"))
}

/// Encodes an AppendEntries request.
pub(crate) fn encode_append(request: &AppendEntriesRequest<TypeConfig>) -> io::Result<Bytes> {
    let id_only = |id: &LogId| wire_entry(LogEntry { id: entry_id(id), body: Bytes::new() });
    let entries = request.entries.iter().map(|entry| encode_entry(entry).map(wire_entry));
    let message = WireAppend {
        vote: Some(wire_vote(&request.vote)),
        previous: request.prev_log_id.as_ref().map(id_only),
        entries: entries.collect::<io::Result<_>>()?,
        commit: request.leader_commit.as_ref().map(id_only),
    };
    Ok(message.encode_to_vec().into())
}

/// Decodes the output of [`encode_append`]. Bodies are copied, so that a cached entry does not keep the whole message
/// alive.
pub(crate) fn decode_append(bytes: Bytes) -> io::Result<AppendEntriesRequest<TypeConfig>> {
    let message = WireAppend::decode(bytes).map_err(invalid)?;
    let vote = message.vote.ok_or_else(|| invalid("no vote"))?;
    let full = |entry: &WireEntry| {
        let id = EntryId { term: entry.term, node: entry.node, index: entry.index };
        decode_entry(LogEntry { id, body: Bytes::copy_from_slice(&entry.body) })
    };
    Ok(AppendEntriesRequest {
        vote: vote_from_wire(vote),
        prev_log_id: message.previous.as_ref().map(log_id_from_wire),
        entries: message.entries.iter().map(full).collect::<io::Result<_>>()?,
        leader_commit: message.commit.as_ref().map(log_id_from_wire),
    })
}

/// Encodes a follower's response to an AppendEntries request.
pub(crate) fn encode_append_response(response: &StreamAppendResult<TypeConfig>) -> Bytes {
    let id_only = |id: &LogId| wire_entry(LogEntry { id: entry_id(id), body: Bytes::new() });
    let message = match response {
        Ok(matched) => WireAppendResponse { matched: matched.as_ref().map(id_only), ..WireAppendResponse::default() },
        Err(StreamAppendError::Conflict(id)) => {
            WireAppendResponse { conflict: Some(id_only(id)), ..WireAppendResponse::default() }
        }
        Err(StreamAppendError::HigherVote(vote)) => {
            WireAppendResponse { higher: Some(wire_vote(vote)), ..WireAppendResponse::default() }
        }
    };
    message.encode_to_vec().into()
}

/// Decodes the output of [`encode_append_response`].
pub(crate) fn decode_append_response(bytes: Bytes) -> io::Result<StreamAppendResult<TypeConfig>> {
    let WireAppendResponse { matched, conflict, higher } = WireAppendResponse::decode(bytes).map_err(invalid)?;
    Ok(match (conflict, higher) {
        (Some(id), _) => Err(StreamAppendError::Conflict(log_id_from_wire(&id))),
        (_, Some(vote)) => Err(StreamAppendError::HigherVote(vote_from_wire(vote))),
        _ => Ok(matched.as_ref().map(log_id_from_wire)),
    })
}

fn log_id_from_wire(entry: &WireEntry) -> LogId {
    log_id(EntryId { term: entry.term, node: entry.node, index: entry.index })
}

fn vote_from_wire(WireVote { term, node, committed }: WireVote) -> Vote {
    vote(SavedVote { term, node, committed })
}

fn wire_vote(vote: &Vote) -> WireVote {
    let SavedVote { term, node, committed } = saved_vote(vote);
    WireVote { term, node, committed }
}

fn wire_entry(entry: LogEntry) -> WireEntry {
    WireEntry { term: entry.id.term, node: entry.id.node, index: entry.id.index, body: entry.body }
}

/// Encodes a rare message as JSON.
pub(crate) fn encode_json(message: &impl Serialize) -> io::Result<Bytes> {
    Ok(serde_json::to_vec(message)?.into())
}

/// Decodes the output of [`encode_json`].
pub(crate) fn decode_json<T: DeserializeOwned>(bytes: &[u8]) -> io::Result<T> {
    Ok(serde_json::from_slice(bytes)?)
}
