//! Packs key versions into blocks, because sled's overhead is per row and most versions are much smaller than the
//! maximum row size.
//!
//! A block holds consecutive versions in name order and is named after its first one. Only a version that is too large
//! for one row spans several. A block changes only by removing versions. Removed versions are listed in a separate row
//! until they make up half the block, which is then rewritten without them.
//!
//! ```text
//! name | chunk u16 BE  ->  records, each a length u32 LE and a version (protobuf)
//! name | 0xffff        ->  indexes of the removed records, u16 BE each
//! name: mod_revision u64 BE | length of key u16 BE | key
//! ```

use std::collections::BTreeSet;
use std::io;

use bytes::{Buf, Bytes};
use sled::Batch;
use xebec_kv::{Revision, VersionRecord, wire};

use super::chunks::{CHUNK_BYTES, Rows, check_row, chunks, read_value, row, row_key};
use crate::protocol::codec::invalid;

/// Chunk number of the row of removed indexes. It sorts after all data chunks of a block.
const REMOVED_CHUNK: u16 = u16::MAX;
/// Size of each record's length prefix.
const LENGTH_PREFIX_BYTES: usize = 4;

/// Identifies a version. A key's later versions sort after its earlier ones.
pub(super) type VersionName = Vec<u8>;

/// Returns the name of a key's version.
pub(super) fn name(key: &[u8], revision: Revision) -> VersionName {
    [&revision.to_be_bytes()[..], &(key.len() as u16).to_be_bytes(), key].concat()
}

/// Consumes a name from the front of `bytes` and returns its key and revision.
pub(super) fn split_name(bytes: &mut Bytes) -> io::Result<(Bytes, Revision)> {
    let revision = bytes.try_get_u64().map_err(invalid)?;
    let length = usize::from(bytes.try_get_u16().map_err(invalid)?);
    if length > bytes.len() {
        return Err(invalid("a version name is truncated"));
    }
    Ok((bytes.split_to(length), revision))
}

/// A stored block.
pub(super) struct Block {
    name: VersionName,
    /// Number of rows that hold its records.
    chunks: usize,
    records: Vec<VersionRecord>,
    removed: BTreeSet<u16>,
}

impl Block {
    /// Reads the next block.
    pub(super) fn read(rows: &mut Rows) -> io::Result<Option<Block>> {
        let Some((name, bytes)) = read_value(rows)? else { return Ok(None) };
        let chunks = bytes.len().div_ceil(CHUNK_BYTES);
        let removed = read_removed(rows, &name)?;
        Ok(Some(Block { name, chunks, records: unpack(bytes)?, removed }))
    }

    /// Returns the versions that were not removed.
    pub(super) fn into_records(self) -> impl Iterator<Item = VersionRecord> {
        let Block { records, removed, .. } = self;
        (0..).zip(records).filter(move |(index, _)| !removed.contains(index)).map(|(_, record)| record)
    }

    /// Marks the leading `names` that fall within this block's range as removed, and returns how many names that
    /// consumed.
    pub(super) fn mark_removed(&mut self, names: &[VersionName]) -> usize {
        let indexes: Vec<VersionName> =
            self.records.iter().map(|record| name(&record.key, record.mod_revision)).collect();
        let covered = names.iter().take_while(|name| indexes.last().is_some_and(|last| *name <= last));
        let indexes = |name| indexes.binary_search(name).ok().and_then(|index| u16::try_from(index).ok());
        covered.map(|name| self.removed.extend(indexes(name))).count()
    }

    /// Adds the changes that persist this block's removals to `batch`. Returns the number of blocks touched, which is
    /// always one.
    pub(super) fn store(self, batch: &mut Batch) -> usize {
        let removed = row_key(&self.name, REMOVED_CHUNK);
        if self.removed.len() * 2 < self.records.len() {
            let indexes: Vec<u8> = self.removed.iter().flat_map(|index| index.to_be_bytes()).collect();
            let (key, value) = row(removed, &indexes, true);
            batch.insert(key, value);
            return 1;
        }
        batch.remove(removed);
        (0..self.chunks).for_each(|chunk| batch.remove(row_key(&self.name, chunk as u16)));
        let mut repacked = Packer { name: self.name.clone(), bytes: Vec::new() };
        self.into_records().for_each(|record| repacked.append(&wire::encode_record(&record)));
        repacked.finish(batch);
        1
    }
}

/// Reads the removed indexes of the named block, if their row is next.
fn read_removed(rows: &mut Rows, name: &[u8]) -> io::Result<BTreeSet<u16>> {
    let expected = row_key(name, REMOVED_CHUNK);
    let Some(found) = rows.next_if(|row| row.as_ref().is_ok_and(|(key, _)| *key == expected)) else {
        return Ok(BTreeSet::new());
    };
    let (key, value) = found?;
    let (_, indexes) = check_row(&key, &value)?;
    Ok(indexes.chunks_exact(2).map(|index| u16::from_be_bytes([index[0], index[1]])).collect())
}

fn unpack(mut bytes: Bytes) -> io::Result<Vec<VersionRecord>> {
    let mut records = Vec::new();
    while bytes.has_remaining() {
        let length = bytes.try_get_u32_le().map_err(invalid)? as usize;
        if length > bytes.len() {
            return Err(invalid("a block ends in the middle of a version"));
        }
        records.push(wire::decode_record(&bytes.split_to(length)).map_err(invalid)?);
    }
    Ok(records)
}

/// Packs versions into blocks, in name order.
#[derive(Default)]
pub(super) struct Packer {
    name: VersionName,
    bytes: Vec<u8>,
}

impl Packer {
    /// Adds a version, first flushing the current block to `batch` if the version does not fit. Returns the number of
    /// blocks flushed.
    pub(super) fn add(&mut self, record: &VersionRecord, batch: &mut Batch) -> usize {
        let encoded = wire::encode_record(record);
        let has_room = self.bytes.len() + LENGTH_PREFIX_BYTES + encoded.len() <= CHUNK_BYTES;
        let finished = if has_room { 0 } else { self.finish(batch) };
        if self.bytes.is_empty() {
            self.name = name(&record.key, record.mod_revision);
        }
        self.append(&encoded);
        finished
    }

    /// Flushes the current block, if any, to `batch`. Returns the number of blocks flushed.
    pub(super) fn finish(&mut self, batch: &mut Batch) -> usize {
        if self.bytes.is_empty() {
            return 0;
        }
        chunks(&self.name, &self.bytes).for_each(|(key, value)| batch.insert(key, value));
        self.bytes.clear();
        1
    }

    fn append(&mut self, encoded: &[u8]) {
        self.bytes.extend_from_slice(&(encoded.len() as u32).to_le_bytes());
        self.bytes.extend_from_slice(encoded);
    }
}
