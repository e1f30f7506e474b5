//! Fuzzing of the log's record format, exported by `crate::fuzzing`.

use std::hint::black_box;

use super::record::{self, RecordKind};
use super::{EntryId, LogEntry, SavedVote};

const SEGMENT: u64 = 7;
const KINDS: [RecordKind; 5] =
    [RecordKind::Entry, RecordKind::Vote, RecordKind::Purged, RecordKind::Truncate, RecordKind::Committed];

/// Writes each input line as a record, with the kind selected by its first byte, and reads it back. Then reads the raw
/// input as a corrupt segment. Entries are passed to `decode_entry`.
pub(crate) fn segment(bytes: &[u8], decode_entry: fn(LogEntry)) {
    let mut contents = Vec::new();
    for line in bytes.split(|byte| *byte == b'\n') {
        let Some((choice, payload)) = line.split_first() else { continue };
        let (kind, start) = (KINDS[usize::from(*choice) % KINDS.len()], contents.len());
        record::write(&mut contents, SEGMENT, start as u32, kind, u64::from(*choice), &[payload]);
        let found = record::read(SEGMENT, &contents, start).expect("a written record can be read");
        assert_eq!((found.kind, found.payload, found.end), (kind, payload, contents.len()));
        decode_payload(kind, u64::from(*choice), payload, decode_entry);
    }
    assert!(record::read(SEGMENT, bytes, 0).is_none_or(|found| found.payload.len() < bytes.len()));
    black_box(record::was_durable(SEGMENT, bytes, 0));
}

fn decode_payload(kind: RecordKind, index: u64, payload: &[u8], decode_entry: fn(LogEntry)) {
    match kind {
        RecordKind::Entry => {
            let Some(entry) = LogEntry::decode(index, payload) else { return };
            assert_eq!([&entry.prefix()[..], &entry.body[..]].concat(), payload);
            decode_entry(entry);
        }
        RecordKind::Vote => {
            black_box(SavedVote::decode(payload));
        }
        _ => {
            black_box(EntryId::decode(payload));
        }
    }
}
