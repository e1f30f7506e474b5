//! Reads the log at startup and distinguishes a torn tail from corruption.
//!
//! Every segment but the last must be entirely valid, because it was synced before the next one was started. In the
//! last segment, the first invalid record is either where writing stopped or corruption. In the first case nothing from
//! there on was acknowledged, so it is zeroed and writing resumes there. Corruption is proven by a later valid record
//! (see `record.rs`) or by the end mark. A corrupt log is not opened: serving without entries that this member has
//! acknowledged could lose them for the whole cluster.

use std::collections::BTreeMap;
use std::path::Path;

use super::end_mark::LogEnd;
use super::entry::{EntryId, LogEntry, SavedVote};
use super::record::{self, Record, RecordKind};
use super::view::{RecordLocation, View};
use super::writer::{FORMAT_VERSION, HEADER_PAYLOAD_BYTES, Tail};
use super::{Segment, WalOptions, segment};
use crate::disk::corruption::too_new;
use crate::disk::{Disk, DiskFile, io_error};
use crate::error::StoreError;

/// The state recovered from a log directory.
pub(super) struct Recovered {
    pub(super) view: View,
    pub(super) segments: BTreeMap<u64, Segment>,
    /// The number of the next new segment, and where to resume in the last one if it is still open.
    pub(super) tail: (u64, Option<Tail>),
}

/// How a segment ends.
enum SegmentEnd {
    /// With an end record.
    Closed,
    /// Without an end record; valid data stops at this offset.
    Open(usize),
}

/// Reads all segments, which must reach `synced`.
pub(super) fn recover(
    disk: &dyn Disk,
    dir: &Path,
    options: WalOptions,
    synced: LogEnd,
) -> Result<Recovered, StoreError> {
    disk.create_dir(dir).map_err(io_error("create", dir))?;
    let numbers = segment::list(disk, dir).map_err(io_error("list", dir))?;
    let mut recovery = Recovered { view: View::new(options.cache_bytes), segments: BTreeMap::new(), tail: (1, None) };
    for (position, number) in numbers.iter().copied().enumerate() {
        let path = segment::path(dir, number);
        let scan = SegmentScan { number, path: &path, is_last: position + 1 == numbers.len(), synced };
        if position > 0 && numbers[position - 1] + 1 != number {
            return Err(scan.corrupt(0, "the previous segment is missing"));
        }
        recovery.add(disk, &scan)?;
    }
    recovery.check_complete(dir)?;
    disk.sync_dir(dir).map_err(io_error("sync", dir))?;
    Ok(recovery)
}

impl Recovered {
    fn add(&mut self, disk: &dyn Disk, scan: &SegmentScan<'_>) -> Result<(), StoreError> {
        let file = disk.open(scan.path).map_err(io_error("open", scan.path))?;
        let contents = read_all(&*file).map_err(io_error("read", scan.path))?;
        let (segment_end, highest_index) = scan.replay(&contents, &mut self.view)?;
        if scan.is_last {
            scan.check_end(&segment_end)?;
            sync_last_batch(&*file, scan.number, &contents).map_err(io_error("sync", scan.path))?;
        }
        self.segments.insert(scan.number, Segment { file: file.clone(), highest_index });
        self.tail = (scan.number + 1, None);
        match segment_end {
            // The segment's head was never written, so it is created again with the same number.
            SegmentEnd::Open(0) => {
                self.segments.remove(&scan.number);
                self.tail = (scan.number, None);
            }
            SegmentEnd::Open(end) => {
                zero_from(&*file, &contents, end).map_err(io_error("repair the tail of", scan.path))?;
                let (capacity, position) = (contents.len() as u64, end as u64);
                let tail = Tail { segment: scan.number, file, capacity, position, durable: position };
                self.tail = (scan.number + 1, Some(tail));
            }
            SegmentEnd::Closed => {}
        }
        Ok(())
    }

    /// Checks that there is no gap between the purged entries and the first entry.
    fn check_complete(&self, dir: &Path) -> Result<(), StoreError> {
        let expected = self.view.purged.map_or(0, |purged| purged.index + 1);
        let first = self.view.first_index();
        if first == expected {
            return Ok(());
        }
        let reason = format!("the log starts at entry {first}, but the first unpurged entry is {expected}");
        Err(StoreError::Corrupt { path: dir.to_owned(), reason })
    }
}

/// A segment that is being scanned.
struct SegmentScan<'a> {
    number: u64,
    path: &'a Path,
    is_last: bool,
    synced: LogEnd,
}

impl SegmentScan<'_> {
    fn replay(&self, contents: &[u8], view: &mut View) -> Result<(SegmentEnd, Option<u64>), StoreError> {
        let mut offset = 0;
        let mut highest_index = None;
        // No segment is ever this small, even before it is first written.
        if contents.len() < record::size_on_disk(HEADER_PAYLOAD_BYTES) {
            return Err(self.corrupt(contents.len(), "the segment is truncated"));
        }
        while let Some(found) = record::read(self.number, contents, offset) {
            if (found.kind == RecordKind::Head) != (offset == 0) {
                return Err(self.corrupt(offset, "a segment must have exactly one head record, at its start"));
            }
            match found.kind {
                RecordKind::End => return Ok((SegmentEnd::Closed, highest_index)),
                RecordKind::Entry => highest_index = highest_index.max(Some(found.index)),
                _ => {}
            }
            let next = found.end;
            if found.kind == RecordKind::Head {
                self.check_head(found.payload, contents.len())?;
            }
            self.apply_record(found, offset, view)?;
            offset = next;
        }
        if !self.is_last {
            return Err(self.corrupt(offset, "a record in the middle of the log is invalid"));
        }
        if record::was_durable(self.number, contents, offset) {
            return Err(self.corrupt(offset, "an invalid record is followed by valid ones"));
        }
        Ok((SegmentEnd::Open(offset), highest_index))
    }

    fn check_end(&self, end: &SegmentEnd) -> Result<(), StoreError> {
        let LogEnd { segment, offset } = self.synced;
        let reason = match end {
            _ if self.number < segment => format!("the segments after it, up to {segment:016x}, are missing"),
            SegmentEnd::Open(end) if self.number == segment && (*end as u64) < offset => {
                format!("it ends at offset {end}, but was synced up to {offset}")
            }
            _ => return Ok(()),
        };
        Err(StoreError::Corrupt { path: self.path.to_owned(), reason })
    }

    /// Checks the format version and the file size. The missing part of a truncated file may have been synced, and
    /// would look like data that was never written.
    fn check_head(&self, payload: &[u8], length: usize) -> Result<(), StoreError> {
        let (format, size) = payload.split_first().ok_or_else(|| self.corrupt(0, "the head record is empty"))?;
        if *format != FORMAT_VERSION {
            return Err(io_error("read", self.path)(too_new("a log", u32::from(*format), u32::from(FORMAT_VERSION))));
        }
        match size.try_into().map(u64::from_le_bytes) {
            Ok(size) if size > length as u64 => Err(self.corrupt(length, "the segment is truncated")),
            // Older segments have no size in their head record.
            _ => Ok(()),
        }
    }

    fn apply_record(&self, found: Record<'_>, offset: usize, view: &mut View) -> Result<(), StoreError> {
        let unreadable = || self.corrupt(offset, "a record has a valid checksum but cannot be decoded");
        match found.kind {
            RecordKind::Head | RecordKind::End => {}
            RecordKind::Vote => view.vote = Some(SavedVote::decode(found.payload).ok_or_else(unreadable)?),
            RecordKind::Committed => view.committed = Some(EntryId::decode(found.payload).ok_or_else(unreadable)?),
            RecordKind::Purged => view.purge(EntryId::decode(found.payload).ok_or_else(unreadable)?),
            RecordKind::Truncate => view.truncate(found.index),
            RecordKind::Entry => {
                let entry = LogEntry::decode(found.index, found.payload).ok_or_else(unreadable)?;
                if !view.is_empty() && !view.is_next_index(found.index) {
                    return Err(self.corrupt(offset, "entries are missing before this one"));
                }
                let (segment, offset, length) = (self.number, offset as u64, found.payload.len() as u32);
                view.push(entry, Some(RecordLocation { segment, offset, length }));
            }
        }
        Ok(())
    }

    fn corrupt(&self, offset: usize, reason: &str) -> StoreError {
        StoreError::Corrupt { path: self.path.to_owned(), reason: format!("{reason} (offset {offset})") }
    }
}

fn read_all(file: &dyn DiskFile) -> std::io::Result<Vec<u8>> {
    let mut contents = vec![0; file.length()? as usize];
    file.read_at(0, &mut contents)?;
    Ok(contents)
}

/// Makes durable what the previous process may have left only in the page cache. It is written again, because the kernel
/// takes pages for clean after a failed sync.
fn sync_last_batch(file: &dyn DiskFile, segment: u64, contents: &[u8]) -> std::io::Result<()> {
    let records =
        std::iter::successors(record::read(segment, contents, 0), |found| record::read(segment, contents, found.end));
    let Some(last) = records.last() else { return Ok(()) };
    let batch = contents.get(last.durable as usize..last.end).unwrap_or_default();
    if !batch.is_empty() {
        file.write_at(last.durable.into(), batch)?;
    }
    file.sync()
}

/// Zeroes a torn tail, so that no part of it can later be mistaken for a record.
fn zero_from(file: &dyn DiskFile, contents: &[u8], end: usize) -> std::io::Result<()> {
    let Some(last) = contents[end..].iter().rposition(|byte| *byte != 0) else { return Ok(()) };
    file.write_at(end as u64, &vec![0; last + 1])?;
    file.sync()
}
