//! The values stored in the log. Entry bodies are opaque at this level.

use bytes::Bytes;

/// The size of the prefix of an entry's payload: term and node.
const PREFIX_BYTES: usize = 16;

/// Identifies an entry by the leader that proposed it and its position in the log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EntryId {
    pub(crate) term: u64,
    pub(crate) node: u64,
    pub(crate) index: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LogEntry {
    pub(crate) id: EntryId,
    pub(crate) body: Bytes,
}

/// The candidate that this member voted for, or the leader that it follows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct SavedVote {
    pub(crate) term: u64,
    pub(crate) node: u64,
    pub(crate) committed: bool,
}

impl EntryId {
    pub(crate) fn encode(self) -> [u8; 24] {
        let mut bytes = [0; 24];
        bytes[..8].copy_from_slice(&self.term.to_le_bytes());
        bytes[8..16].copy_from_slice(&self.node.to_le_bytes());
        bytes[16..].copy_from_slice(&self.index.to_le_bytes());
        bytes
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<EntryId> {
        Some(EntryId { term: read_u64(bytes, 0)?, node: read_u64(bytes, 8)?, index: read_u64(bytes, 16)? })
    }
}

impl LogEntry {
    /// Returns the payload prefix that precedes the body. The index is stored in the record header.
    pub(super) fn prefix(&self) -> [u8; PREFIX_BYTES] {
        let mut bytes = [0; PREFIX_BYTES];
        bytes[..8].copy_from_slice(&self.id.term.to_le_bytes());
        bytes[8..].copy_from_slice(&self.id.node.to_le_bytes());
        bytes
    }

    /// The length of the entry's record payload.
    pub(super) fn length(&self) -> usize {
        PREFIX_BYTES + self.body.len()
    }

    pub(super) fn decode(index: u64, bytes: &[u8]) -> Option<LogEntry> {
        let id = EntryId { term: read_u64(bytes, 0)?, node: read_u64(bytes, 8)?, index };
        Some(LogEntry { id, body: Bytes::copy_from_slice(bytes.get(PREFIX_BYTES..)?) })
    }
}

impl SavedVote {
    pub(super) fn encode(self) -> [u8; 17] {
        let mut bytes = [0; 17];
        bytes[..8].copy_from_slice(&self.term.to_le_bytes());
        bytes[8..16].copy_from_slice(&self.node.to_le_bytes());
        bytes[16] = u8::from(self.committed);
        bytes
    }

    pub(super) fn decode(bytes: &[u8]) -> Option<SavedVote> {
        let committed = *bytes.get(16)? != 0;
        Some(SavedVote { term: read_u64(bytes, 0)?, node: read_u64(bytes, 8)?, committed })
    }
}

fn read_u64(bytes: &[u8], offset: usize) -> Option<u64> {
    Some(u64::from_le_bytes(bytes.get(offset..offset + 8)?.try_into().ok()?))
}
