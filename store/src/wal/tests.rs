//! Tests of the write-ahead log under power loss, torn writes and corruption.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::oneshot;
use xebec_test_support::wait;

use super::record::{self, RecordKind};
use super::{EntryId, LogEntry, SavedVote, Wal, WalOptions};
use crate::disk::memory::MemoryDisk;
use crate::error::StoreError;

const SMALL_LIMITS: WalOptions = WalOptions { segment_bytes: 4096, cache_bytes: 600 };

fn dir() -> PathBuf {
    PathBuf::from("wal")
}

fn open(disk: &MemoryDisk) -> Result<Wal, StoreError> {
    Wal::open(Arc::new(disk.clone()), &dir(), SMALL_LIMITS)
}

fn id(term: u64, index: u64) -> EntryId {
    EntryId { term, node: 1, index }
}

fn entry(term: u64, index: u64) -> LogEntry {
    LogEntry { id: id(term, index), body: Bytes::from(format!("entry {term}/{index} ").repeat(5)) }
}

async fn append(wal: &Wal, entries: Vec<LogEntry>) {
    let (done, wait) = oneshot::channel();
    wal.append(entries, move || done.send(()).expect("the test is waiting for the callback"))
        .await
        .expect("the log is open");
    wait.await.expect("the writer runs the callback");
}

async fn append_each(wal: &Wal, term: u64, indexes: std::ops::Range<u64>) {
    for index in indexes {
        append(wal, vec![entry(term, index)]).await;
    }
}

/// Returns the term and index of every entry, and asserts that each entry is identical to what was written.
fn contents(wal: &Wal) -> Vec<(u64, u64)> {
    let entries = wal.read(0, u64::MAX, usize::MAX).expect("all entries are readable");
    entries.iter().for_each(|found| assert_eq!(*found, entry(found.id.term, found.id.index)));
    entries.iter().map(|entry| (entry.id.term, entry.id.index)).collect()
}

fn numbered(term: u64, indexes: std::ops::Range<u64>) -> Vec<(u64, u64)> {
    indexes.map(|index| (term, index)).collect()
}

fn first_segment(disk: &MemoryDisk) -> PathBuf {
    segments(disk).into_iter().next().expect("at least one segment exists")
}

fn segments(disk: &MemoryDisk) -> Vec<PathBuf> {
    let is_segment = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "seg");
    disk.paths().into_iter().filter(is_segment).collect()
}

/// Returns a deterministic pseudo-random number generator.
fn seeded_rng(mut seed: u64) -> impl FnMut() -> u64 {
    move || {
        seed = seed.wrapping_mul(6364136223846793005).wrapping_add(1442695040888963407);
        seed >> 33
    }
}

#[tokio::test]
async fn entries_vote_and_commit_index_survive_restart() {
    let disk = MemoryDisk::default();
    let wal = open(&disk).unwrap();
    wal.save_vote(SavedVote { term: 3, node: 2, committed: true }).await.unwrap();
    append_each(&wal, 3, 0..100).await;
    wal.save_committed(id(3, 80));
    wal.close().await;

    let wal = open(&disk).unwrap();
    assert!(wal.segment_count() > 1, "the log spans segments");
    assert_eq!(contents(&wal), numbered(3, 0..100));
    assert_eq!(wal.vote(), Some(SavedVote { term: 3, node: 2, committed: true }));
    assert_eq!(wal.committed(), Some(id(3, 80)));
    assert_eq!(wal.extent().last, Some(id(3, 99)));
}

#[tokio::test]
async fn truncated_entries_stay_replaced_after_restart() {
    let disk = MemoryDisk::default();
    let wal = open(&disk).unwrap();
    append_each(&wal, 1, 0..20).await;
    wal.truncate(10).await.unwrap();
    append_each(&wal, 2, 10..15).await;
    wal.close().await;
    let expected = [numbered(1, 0..10), numbered(2, 10..15)].concat();
    assert_eq!(contents(&open(&disk).unwrap()), expected);
}

#[tokio::test]
async fn purge_frees_segments_and_survives_restart() {
    let disk = MemoryDisk::default();
    let wal = open(&disk).unwrap();
    wal.save_vote(SavedVote { term: 1, node: 1, committed: true }).await.unwrap();
    append_each(&wal, 1, 0..200).await;
    let before = wal.segment_count();
    wal.purge(id(1, 179)).await.unwrap();
    assert!(wal.segment_count() < before / 2, "{} of {before} segments are left", wal.segment_count());
    wal.close().await;

    let wal = open(&disk).unwrap();
    assert_eq!(contents(&wal), numbered(1, 180..200));
    assert_eq!(wal.extent().purged, Some(id(1, 179)));
    assert_eq!(wal.vote(), Some(SavedVote { term: 1, node: 1, committed: true }), "segment headers repeat the vote");
    append_each(&wal, 1, 200..210).await;
}

#[tokio::test]
async fn a_snapshot_beyond_the_log_purges_all_of_it() {
    let disk = MemoryDisk::default();
    let wal = open(&disk).unwrap();
    append_each(&wal, 1, 0..5).await;
    wal.purge(id(4, 100)).await.unwrap();
    append_each(&wal, 4, 101..103).await;
    wal.close().await;
    assert_eq!(contents(&open(&disk).unwrap()), numbered(4, 101..103));
}

#[tokio::test]
async fn append_that_leaves_a_gap_is_rejected() {
    let wal = open(&MemoryDisk::default()).unwrap();
    append_each(&wal, 1, 0..2).await;
    assert!(wal.append(vec![entry(1, 5)], || ()).await.is_err());
}

/// The central guarantee: every acknowledged entry survives, whichever unsynced sectors reached the disk.
#[tokio::test]
async fn power_loss_keeps_acknowledged_entries() {
    for seed in 0..60 {
        let mut random = seeded_rng(seed);
        let disk = MemoryDisk::default();
        let wal = open(&disk).unwrap();
        let count = random() % 40;
        append_each(&wal, 1, 0..count).await;
        // This batch is in flight when the power is cut.
        let batch = (count..count + random() % 20).map(|index| entry(1, index)).collect();
        wal.append(batch, || ()).await.unwrap();
        let after = disk.after_power_cut(|| random().is_multiple_of(2));

        let wal = open(&after).unwrap_or_else(|error| panic!("seed {seed}: {error:?}"));
        let found = contents(&wal);
        assert!(found.len() as u64 >= count, "seed {seed}: {} of {count} acknowledged entries", found.len());
        let next = found.len() as u64;
        append_each(&wal, 1, next..next + 3).await;
        wal.close().await;
        assert_eq!(contents(&open(&after).unwrap()), numbered(1, 0..next + 3), "seed {seed}");
    }
}

/// Writes three records as one batch and corrupts only the first, as a torn write would. No part of a torn batch has
/// been acknowledged.
#[tokio::test]
async fn torn_batch_is_discarded_even_if_its_last_record_is_intact() {
    let disk = MemoryDisk::default();
    let wal = open(&disk).unwrap();
    append_each(&wal, 1, 0..3).await;
    let position = end_of_records(&disk);
    append(&wal, vec![entry(1, 3), entry(1, 4), entry(1, 5)]).await;
    wal.close().await;
    disk.damage(&first_segment(&disk), position + record::HEADER_BYTES + 20, |byte| *byte ^= 1);
    assert_eq!(contents(&open(&disk).unwrap()), numbered(1, 0..3));
}

/// Returns the offset at which the first segment's records end.
fn end_of_records(disk: &MemoryDisk) -> usize {
    let bytes = read_file(disk, &first_segment(disk));
    let mut offset = 0;
    while let Some(found) = record::read(1, &bytes, offset).filter(|found| found.kind != RecordKind::End) {
        offset = found.end;
    }
    offset
}

fn read_file(disk: &MemoryDisk, path: &Path) -> Vec<u8> {
    use crate::disk::Disk;
    let file = disk.open(path).unwrap();
    let mut bytes = vec![0; file.length().unwrap() as usize];
    file.read_at(0, &mut bytes).unwrap();
    bytes
}

/// Every single-bit flip before the last batch is either detected or harmless.
#[tokio::test]
async fn corruption_before_the_last_batch_is_detected() {
    let disk = MemoryDisk::default();
    let wal = open(&disk).unwrap();
    append_each(&wal, 1, 0..12).await;
    let position = end_of_records(&disk);
    append(&wal, vec![entry(1, 12)]).await;
    wal.close().await;
    let path = first_segment(&disk);
    let mut detected = 0;
    for offset in 0..position {
        disk.damage(&path, offset, |byte| *byte ^= 1 << (offset % 8));
        match open(&disk.after_power_cut(|| true)) {
            Err(StoreError::Corrupt { .. }) => detected += 1,
            Err(error) => panic!("offset {offset}: {error:?}"),
            // Padding between records belongs to no record.
            Ok(wal) => assert_eq!(contents(&wal), numbered(1, 0..13), "offset {offset}"),
        }
        disk.damage(&path, offset, |byte| *byte ^= 1 << (offset % 8));
    }
    assert!(detected * 10 > position * 9, "{detected} of {position} bit flips were detected");
}

/// The only record written after the corrupted batch is the commit index.
#[tokio::test]
async fn corruption_of_the_last_batch_is_detected_once_its_commit_is_recorded() {
    let disk = MemoryDisk::default();
    let wal = open(&disk).unwrap();
    append_each(&wal, 1, 0..3).await;
    let position = end_of_records(&disk);
    append(&wal, vec![entry(1, 3)]).await;
    let after_damage = |disk: &MemoryDisk| {
        let copy = disk.after_power_cut(|| true);
        copy.damage(&first_segment(&copy), position + record::HEADER_BYTES + 20, |byte| *byte ^= 1);
        open(&copy).map(|wal| contents(&wal))
    };
    assert_eq!(
        after_damage(&disk).unwrap(),
        numbered(1, 0..3),
        "without a commit record, the corruption looks like a torn batch"
    );
    wal.save_committed(id(1, 3));
    wal.persist_committed();
    let is_commit_recorded = || end_of_records(&disk) != position + record::size_on_disk(16 + entry(1, 3).body.len());
    assert!(
        wait::becomes_true_async(Duration::from_secs(60), is_commit_recorded).await,
        "the commit record is written"
    );
    assert!(matches!(after_damage(&disk), Err(StoreError::Corrupt { .. })));
}

#[tokio::test]
async fn corruption_in_an_earlier_segment_is_detected() {
    let disk = MemoryDisk::default();
    let wal = open(&disk).unwrap();
    append_each(&wal, 1, 0..100).await;
    wal.close().await;
    disk.damage(&first_segment(&disk), 2000, |byte| *byte ^= 0xff);
    assert!(matches!(open(&disk), Err(StoreError::Corrupt { .. })));
}

/// This includes the last segment, at any length: the lost entries may have been acknowledged.
#[tokio::test]
async fn truncated_segment_file_is_detected() {
    let disk = MemoryDisk::default();
    let wal = open(&disk).unwrap();
    append_each(&wal, 1, 0..40).await;
    wal.close().await;
    for path in segments(&disk) {
        for length in (0..4096).step_by(61) {
            let copy = disk.after_power_cut(|| true);
            copy.truncate(&path, length);
            assert!(matches!(open(&copy), Err(StoreError::Corrupt { .. })), "{} at {length}", path.display());
        }
    }
}

#[tokio::test]
async fn missing_segment_is_detected() {
    use crate::disk::Disk;
    let disk = MemoryDisk::default();
    let wal = open(&disk).unwrap();
    append_each(&wal, 1, 0..150).await;
    wal.close().await;
    disk.remove(&segments(&disk)[1]).unwrap();
    assert!(matches!(open(&disk), Err(StoreError::Corrupt { .. })));
}

/// Old entries are evicted from the cache and verified again when they are read from disk.
#[tokio::test]
async fn reads_from_disk_detect_corruption() {
    let disk = MemoryDisk::default();
    let wal = open(&disk).unwrap();
    append_each(&wal, 1, 0..50).await;
    assert_eq!(contents(&wal), numbered(1, 0..50));
    disk.damage(&first_segment(&disk), 300, |byte| *byte ^= 1);
    assert!(wal.read(0, 50, usize::MAX).is_err());
    let limited = wal.read(40, 50, 1).unwrap();
    assert_eq!(limited.len(), 1, "at least one entry, however small the limit");
}

/// The log runs indefinitely on a few recycled files, and their stale contents are never read as entries.
#[tokio::test]
async fn purged_segments_are_recycled() {
    let disk = MemoryDisk::default();
    let wal = open(&disk).unwrap();
    let mut end = 0;
    // Whether a given segment is a recycled file or a new one depends on the timing of the pool's thread.
    while end < 1200 || !has_stale_records(&disk, &segments(&disk).pop().unwrap()) {
        assert!(end < 3000, "no segment is a recycled file");
        append_each(&wal, 1, end..end + 30).await;
        wal.purge(id(1, end + 19)).await.unwrap();
        end += 30;
    }
    wal.close().await;
    assert!(disk.paths().len() <= 10, "files: {:?}", disk.paths());
    let number = segment_number(&segments(&disk).pop().unwrap());
    assert!(number > 20, "{number} segments were written");
    assert_eq!(contents(&open(&disk).unwrap()), numbered(1, end - 10..end));
}

fn segment_number(path: &Path) -> u64 {
    u64::from_str_radix(path.file_stem().unwrap().to_str().unwrap(), 16).unwrap()
}

fn has_stale_records(disk: &MemoryDisk, segment: &Path) -> bool {
    let bytes = &read_file(disk, segment)[..];
    (1..segment_number(segment)).any(|old| (0..bytes.len()).step_by(8).any(|at| record::read(old, bytes, at).is_some()))
}

/// All records have the same size, so the stale records of a recycled file are exactly aligned with the new ones.
#[tokio::test]
async fn power_loss_keeps_acknowledged_entries_in_recycled_files() {
    for seed in 0..40 {
        let mut random = seeded_rng(seed);
        let mut disk = MemoryDisk::default();
        let mut expected_log = ExpectedLog::default();
        for _ in 0..4 {
            let wal = open(&disk).unwrap_or_else(|error| panic!("seed {seed}: {error:?}"));
            expected_log.check(&contents(&wal), seed);
            expected_log.append_and_purge(&wal, random() % 5, &mut random).await;
            let torn = expected_log.next..expected_log.next + random() % 20;
            wal.append(torn.map(|index| entry(1, index)).collect(), || ()).await.unwrap();
            disk = disk.after_power_cut(|| random().is_multiple_of(2));
        }
    }
}

/// The expected bounds of the log, according to the acknowledged appends and purges.
#[derive(Default)]
struct ExpectedLog {
    next: u64,
    purged: u64,
}

impl ExpectedLog {
    fn check(&mut self, found: &[(u64, u64)], seed: u64) {
        let first = found.first().map_or(self.next, |(_, index)| *index);
        assert_eq!(first, self.purged, "seed {seed}");
        let end = self.purged + found.len() as u64;
        assert!(end >= self.next, "seed {seed}: the log ends at {end}, but {} entries were acknowledged", self.next);
        self.next = end;
    }

    async fn append_and_purge(&mut self, wal: &Wal, steps: u64, random: &mut impl FnMut() -> u64) {
        for _ in 0..steps {
            let (count, retained) = (random() % 60, random() % 30);
            append_each(wal, 1, self.next..self.next + count).await;
            self.next += count;
            self.purged = self.purged.max((self.next + 1).saturating_sub(retained)).min(self.next);
            if self.purged > 0 {
                wal.purge(id(1, self.purged - 1)).await.unwrap();
            }
        }
    }
}

/// The process was killed between a write and its sync. Its successor acknowledges what it finds.
#[tokio::test]
async fn tail_found_in_the_page_cache_survives_a_later_power_cut() {
    use crate::disk::Disk;
    let written = MemoryDisk::default();
    let wal = open(&written).unwrap();
    append_each(&wal, 1, 0..3).await;
    let disk = written.after_power_cut(|| true);
    append_each(&wal, 1, 3..4).await;
    let path = first_segment(&disk);
    disk.open(&path).unwrap().write_at(0, &read_file(&written, &path)).unwrap();
    let reopened = open(&disk).unwrap();
    assert_eq!(contents(&reopened), numbered(1, 0..4));
    assert_eq!(contents(&open(&disk.after_power_cut(|| false)).unwrap()), numbered(1, 0..4));
}
