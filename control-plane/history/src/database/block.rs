//! Records are compressed in blocks, because the two sides of a change, and changes in a row, are much alike.

use bytes::Bytes;
use prost::Message;
use redb::ReadableTable;
use xebec_proto::v1::{JournalChunk, JournalRecord};

use crate::error::{JournalError, Result};

/// LZ4 finds no repetition that is further apart.
const MAX_BYTES: usize = 64 << 10;
const MAX_RECORDS: usize = 256;
/// A block expires as a whole.
const MAX_SPAN_MS: u64 = 3_600_000;

#[derive(Default)]
pub(crate) struct Block {
    /// The revision of the first record.
    pub(crate) id: u64,
    pub(crate) records: Vec<JournalRecord>,
    /// The size of its row, or 0 if it is new.
    pub(super) stored_bytes: usize,
}

impl Block {
    pub(super) fn has_room_for(&self, record: &JournalRecord) -> bool {
        let bytes: usize =
            self.records.iter().chain([record]).map(|record| record.before.len() + record.after.len()).sum();
        let is_recent = self.records.first().is_some_and(|first| first.time_ms.abs_diff(record.time_ms) < MAX_SPAN_MS);
        bytes <= MAX_BYTES && self.records.len() < MAX_RECORDS && is_recent
    }

    pub(super) fn encode(&mut self) -> Vec<u8> {
        let chunk = JournalChunk { range: None, records: std::mem::take(&mut self.records) };
        let mut row = lz4_flex::block::compress_prepend_size(&chunk.encode_to_vec());
        row.extend(crc32c::crc32c(&row).to_le_bytes());
        self.records = chunk.records;
        self.stored_bytes = row.len();
        row
    }

    /// The last block that starts at or before the revision.
    pub(super) fn at(table: &impl ReadableTable<u64, &'static [u8]>, revision: u64) -> Result<Option<Block>> {
        let row = table.range(..=revision)?.next_back().transpose()?;
        row.map(|(id, row)| Block::decode(id.value(), row.value())).transpose()
    }

    /// The first block that starts after the revision.
    pub(super) fn after(table: &impl ReadableTable<u64, &'static [u8]>, revision: u64) -> Result<Option<Block>> {
        let row = table.range(revision.saturating_add(1)..)?.next().transpose()?;
        row.map(|(id, row)| Block::decode(id.value(), row.value())).transpose()
    }

    pub(super) fn decode(id: u64, row: &[u8]) -> Result<Block> {
        let intact = row.split_last_chunk().filter(|(data, checksum)| crc32c::crc32c(data).to_le_bytes() == **checksum);
        let encoded = intact.and_then(|(data, _)| lz4_flex::block::decompress_size_prepended(data).ok());
        match encoded.and_then(|encoded| JournalChunk::decode(Bytes::from(encoded)).ok()) {
            Some(JournalChunk { records, .. }) if records.first().is_some_and(|first| first.revision == id) => {
                Ok(Block { id, records, stored_bytes: row.len() })
            }
            _ => Err(JournalError::Damaged(format!("the block at revision {id} cannot be decoded"))),
        }
    }
}
