//! The on-disk format of a log record.
//!
//! ```text
//!  0        4        8          12     13      14    16        24            24+length
//!  | length | crc32c | durable  | kind | magic | 0 0 | index   | payload ... | 0 to the next multiple of 8
//! ```
//!
//! `crc32c` covers everything from offset 8 to the end of the payload. It is salted with the segment number, so that a
//! record left over from an earlier use of the file is not valid in this segment. A CRC detects every difference no
//! wider than itself, so for numbers below 2^32 the same bytes never have the same checksum in two segments.
//!
//! `durable` is the offset up to which the segment had been synced when this record was written. It distinguishes
//! corruption from a torn tail: an invalid record below the `durable` offset of any valid record was once valid and
//! synced.

/// The size of the record header.
pub(super) const HEADER_BYTES: usize = 24;
const ALIGN: usize = 8;
const MAGIC: u8 = 0x58;
/// The largest payload. Transactions are limited to far less.
pub(super) const MAX_PAYLOAD: usize = 32 << 20;

/// The type of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RecordKind {
    /// Starts a segment. The payload contains the format version.
    Head,
    /// An entry of the Raft log; `index` is its index.
    Entry,
    Vote,
    /// Entries up to this one are purged, because snapshots contain them.
    Purged,
    /// Entries from `index` on are discarded.
    Truncate,
    /// Entries up to this one are committed. This record never causes a sync by itself.
    Committed,
    /// Closes a segment, which means that another one follows.
    End,
}

impl RecordKind {
    fn code(self) -> u8 {
        match self {
            RecordKind::Head => 1,
            RecordKind::Entry => 2,
            RecordKind::Vote => 3,
            RecordKind::Purged => 4,
            RecordKind::Truncate => 5,
            RecordKind::Committed => 6,
            RecordKind::End => 7,
        }
    }

    fn from_code(code: u8) -> Option<RecordKind> {
        [
            RecordKind::Head,
            RecordKind::Entry,
            RecordKind::Vote,
            RecordKind::Purged,
            RecordKind::Truncate,
            RecordKind::Committed,
            RecordKind::End,
        ]
        .into_iter()
        .find(|kind| kind.code() == code)
    }
}

/// A record found in a segment.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Record<'a> {
    pub(super) kind: RecordKind,
    pub(super) index: u64,
    pub(super) durable: u32,
    pub(super) payload: &'a [u8],
    /// The offset of the next record.
    pub(super) end: usize,
}

/// Returns the size in a segment of a record with this payload length, including header and padding.
pub(super) fn size_on_disk(payload: usize) -> usize {
    (HEADER_BYTES + payload).next_multiple_of(ALIGN)
}

/// Appends a record to `buffer`. The payload is the concatenation of the given parts.
pub(super) fn write(buffer: &mut Vec<u8>, segment: u64, durable: u32, kind: RecordKind, index: u64, payload: &[&[u8]]) {
    let start = buffer.len();
    let length: usize = payload.iter().map(|part| part.len()).sum();
    buffer.extend_from_slice(&(length as u32).to_le_bytes());
    buffer.extend_from_slice(&[0; 4]);
    buffer.extend_from_slice(&durable.to_le_bytes());
    buffer.extend_from_slice(&[kind.code(), MAGIC, 0, 0]);
    buffer.extend_from_slice(&index.to_le_bytes());
    payload.iter().for_each(|part| buffer.extend_from_slice(part));
    let sum = checksum(segment, &buffer[start + 8..]);
    buffer[start + 4..start + 8].copy_from_slice(&sum.to_le_bytes());
    buffer.resize(start + size_on_disk(length), 0);
}

/// Returns the record at `offset` if it is valid.
pub(super) fn read(segment: u64, contents: &[u8], offset: usize) -> Option<Record<'_>> {
    let header = contents.get(offset..offset + HEADER_BYTES)?;
    let kind = RecordKind::from_code(header[12])?;
    let length = u32::from_le_bytes(word(header, 0)) as usize;
    if header[13] != MAGIC || length > MAX_PAYLOAD {
        return None;
    }
    let body = contents.get(offset + 8..offset + HEADER_BYTES + length)?;
    if checksum(segment, body) != u32::from_le_bytes(word(header, 4)) {
        return None;
    }
    Some(Record {
        kind,
        index: u64::from_le_bytes([word(header, 16), word(header, 20)].concat().try_into().unwrap_or_default()),
        durable: u32::from_le_bytes(word(header, 8)),
        payload: &body[HEADER_BYTES - 8..],
        end: offset + size_on_disk(length),
    })
}

/// Whether a valid record after `offset` proves that `offset` had been synced.
pub(super) fn was_durable(segment: u64, contents: &[u8], offset: usize) -> bool {
    let after = (offset.next_multiple_of(ALIGN) + ALIGN..contents.len()).step_by(ALIGN);
    after
        .filter(|at| contents.get(at + 13) == Some(&MAGIC))
        .any(|at| read(segment, contents, at).is_some_and(|record| record.durable as usize > offset))
}

fn word(bytes: &[u8], at: usize) -> [u8; 4] {
    [bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]]
}

fn checksum(segment: u64, body: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&segment.to_le_bytes()), body)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Recycling segment files depends on this property.
    #[test]
    fn record_is_valid_only_in_its_own_segment() {
        for number in (0..200).chain([1 << 16, 1 << 31, u64::from(u32::MAX) - 1]) {
            let mut bytes = Vec::new();
            write(&mut bytes, number, 64, RecordKind::Entry, 7, &[b"an ", b"entry"]);
            assert!(read(number, &bytes, 0).is_some());
            let others = (0..300).chain((0..32).map(|bit| number ^ (1 << bit))).filter(|other| *other != number);
            others.for_each(|other| {
                assert_eq!(read(other, &bytes, 0), None, "written in segment {number}, read in {other}")
            });
        }
    }
}
