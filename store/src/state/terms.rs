//! The entries on either side of each change of leader. They outlast the log, and so reveal a fork that is older than it.

use std::collections::BTreeSet;

use crate::wal::EntryId;

const MAX_ENTRIES: usize = 2048;
const ENTRY_BYTES: usize = 24;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct TermBounds(BTreeSet<EntryId>);

impl TermBounds {
    /// Takes in two consecutive committed entries.
    pub(super) fn record(&mut self, previous: EntryId, next: EntryId) {
        if (previous.term, previous.node) != (next.term, next.node) {
            self.0.extend([previous, next]);
        }
        while self.0.len() > MAX_ENTRIES {
            self.0.pop_first();
        }
    }

    /// Drops what cannot have led to `latest`, because the rest of the directory may be older than this file.
    pub(super) fn up_to(mut self, latest: EntryId) -> TermBounds {
        self.0.retain(|id| id.index <= latest.index && !contradicts(*id, latest));
        self
    }

    pub(super) fn exclude(&self, other: EntryId) -> bool {
        self.0.iter().any(|own| contradicts(*own, other))
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut bytes: Vec<u8> = self.0.iter().flat_map(|id| id.encode()).collect();
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }

    /// Returns `None` if the bytes are damaged.
    pub(crate) fn decode(bytes: &[u8]) -> Option<TermBounds> {
        let (entries, checksum) = bytes.split_last_chunk()?;
        let ids = entries.chunks(ENTRY_BYTES).map(EntryId::decode).collect::<Option<_>>()?;
        (crc32c::crc32c(entries).to_le_bytes() == *checksum).then_some(TermBounds(ids))
    }
}

/// Within one history, IDs grow with their indexes.
pub(super) fn contradicts(one: EntryId, other: EntryId) -> bool {
    one.cmp(&other) != one.index.cmp(&other.index)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(term: u64, index: u64) -> EntryId {
        EntryId { term, node: 1, index }
    }

    #[test]
    fn only_entries_of_another_history_are_excluded() {
        let mut bounds = TermBounds::default();
        bounds.record(id(1, 9), id(3, 10));
        assert_eq!([id(1, 2), id(1, 9), id(3, 10), id(3, 99)].map(|id| bounds.exclude(id)), [false; 4]);
        assert_eq!([id(1, 10), id(2, 5), id(2, 50), id(3, 9)].map(|id| bounds.exclude(id)), [true; 4]);
        assert!(!bounds.up_to(id(1, 5)).exclude(id(2, 6)));
    }

    #[test]
    fn damaged_file_is_ignored() {
        let bounds = TermBounds([id(1, 9), id(3, 10)].into());
        let bytes = bounds.encode();
        assert_eq!(TermBounds::decode(&bytes), Some(bounds));
        for at in 0..bytes.len() {
            let mut flipped = bytes.clone();
            flipped[at] ^= 1;
            assert_eq!([TermBounds::decode(&flipped), TermBounds::decode(&bytes[..at])], [None, None]);
        }
    }
}
