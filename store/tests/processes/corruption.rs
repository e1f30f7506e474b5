//! Bit flips and truncation in every file of one member (a minority). Corruption must be detected or repaired, and
//! never served.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::cluster::{Cluster, ClusterOptions, until};
use super::ledger::Ledger;
use super::load::under_load;
use super::scheduling;

/// The member whose files are corrupted.
const VICTIM: usize = 2;
/// An offset past the segment header.
const FIRST_RECORD: usize = 48;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Corruption {
    /// Bit flips near the start of the file.
    FlipAtStart,
    /// Bit flips in the middle of the file.
    FlipInMiddle,
    /// The second half of the file is removed.
    Truncate,
}

const CORRUPTIONS: [Corruption; 3] = [Corruption::FlipAtStart, Corruption::FlipInMiddle, Corruption::Truncate];

/// The kinds of file in a member's directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum StoredFile {
    Segment,
    NewestSegment,
    /// A preallocated log segment.
    Spare,
    Snapshot,
    Checkpoint,
    Identity,
}

#[test]
fn corruption_of_any_file_on_a_minority_is_detected_or_repaired() {
    let _turn = scheduling::shared();
    let segments = || vec![("MEMBER_SEGMENT".to_owned(), "16384".to_owned())];
    let options = ClusterOptions { variables: [segments(), segments(), segments()], ..ClusterOptions::default() };
    let (cluster, ledger) = (Cluster::start(options), Ledger::default());
    // Write enough to produce snapshots and full segments.
    under_load(&cluster, &ledger, || ledger.await_acks(1000));
    until("a checkpoint exists", || !files(&cluster, StoredFile::Checkpoint).is_empty());
    cluster.settle();
    cluster.kill(VICTIM);
    let mut seen = BTreeMap::new();
    let kinds = [
        StoredFile::Identity,
        StoredFile::Segment,
        StoredFile::NewestSegment,
        StoredFile::Spare,
        StoredFile::Snapshot,
        StoredFile::Checkpoint,
    ];
    let cases_for_file = |kind, file: PathBuf| CORRUPTIONS.map(|corruption| (kind, file.clone(), corruption));
    let cases_for_kind = |kind| files(&cluster, kind).into_iter().flat_map(move |file| cases_for_file(kind, file));
    for (kind, file, corruption) in kinds.into_iter().flat_map(cases_for_kind) {
        let Some(refused) = corrupt_and_start(&cluster, kind, &file, corruption) else { continue };
        let expected = must_refuse_to_start(kind, corruption);
        assert!(
            expected.is_none_or(|expected| expected == refused),
            "{corruption:?} in {}: refused: {refused}",
            file.display()
        );
        *seen.entry((kind, corruption, refused)).or_insert(0) += 1;
    }
    println!("counts by (file kind, corruption, refused to start): {seen:?}");
    assert!(
        kinds.iter().all(|kind| seen.keys().any(|(seen, ..)| seen == kind)),
        "some kinds of file were not tested: {seen:?}"
    );
    corrupt_log_and_rebuild(&cluster, &ledger);
    ledger.verify(&cluster);
}

/// Whether the member must refuse to start. `None` if either outcome is valid: the middle of the newest segment may be
/// unused, or indistinguishable from a torn tail.
fn must_refuse_to_start(kind: StoredFile, corruption: Corruption) -> Option<bool> {
    match (kind, corruption) {
        (StoredFile::NewestSegment, Corruption::FlipInMiddle) => None,
        (StoredFile::Segment | StoredFile::NewestSegment | StoredFile::Identity, _) => Some(true),
        (StoredFile::Spare | StoredFile::Snapshot | StoredFile::Checkpoint, _) => Some(false),
    }
}

/// Corrupts a file and returns whether the member refuses to start. If it refuses, the file is restored; if it starts,
/// it must reach the same state as the others. Returns `None` if the file no longer exists because the member has run
/// since it was listed.
fn corrupt_and_start(cluster: &Cluster, kind: StoredFile, file: &Path, corruption: Corruption) -> Option<bool> {
    let original = std::fs::read(file).ok()?;
    std::fs::write(file, corrupted(original.clone(), corruption)).expect("write the corrupted file");
    match cluster.run(VICTIM) {
        Ok(()) => {
            cluster.settle();
            // sled's own snapshot files have an extension and get a new name each time.
            let is_rebuilt = kind == StoredFile::Checkpoint && file.extension().is_none();
            until("the checkpoint is rebuilt", || !is_rebuilt || file.metadata().is_ok_and(|file| file.len() > 16));
            cluster.kill(VICTIM);
            if kind == StoredFile::Snapshot {
                // Restore the snapshot: no new one is taken without new entries, and a member needs at least one intact
                // copy of its state.
                std::fs::write(file, original).expect("restore the snapshot");
            }
            Some(false)
        }
        Err(reason) => {
            assert!(reason.contains("Corrupt"), "{corruption:?} in {}: {reason}", file.display());
            std::fs::write(file, original).expect("restore the file");
            Some(true)
        }
    }
}

/// A bit flip affects eight consecutive bytes, because some bytes between records are only padding.
fn corrupted(mut bytes: Vec<u8>, corruption: Corruption) -> Vec<u8> {
    let middle = bytes.len() / 2;
    let from = match corruption {
        Corruption::FlipAtStart => FIRST_RECORD.min(middle),
        Corruption::FlipInMiddle => middle,
        Corruption::Truncate => {
            bytes.truncate(middle);
            return bytes;
        }
    };
    bytes.iter_mut().skip(from).take(8).for_each(|byte| *byte ^= 4);
    bytes
}

/// Returns the victim's files of one kind, oldest first. Empty files are skipped.
fn files(cluster: &Cluster, kind: StoredFile) -> Vec<PathBuf> {
    let (prefix, suffix) = match kind {
        StoredFile::Segment | StoredFile::NewestSegment => ("wal", ".seg"),
        StoredFile::Spare => ("wal/spare-", ""),
        StoredFile::Snapshot => ("snap", ".snap"),
        StoredFile::Checkpoint => ("state.sled", ""),
        StoredFile::Identity => ("member.json", ""),
    };
    let dir = cluster.dir(VICTIM);
    let is_match = |path: &PathBuf| {
        let name = path.strip_prefix(&dir).expect("the path is inside the store directory").display().to_string();
        name.starts_with(prefix) && name.ends_with(suffix) && path.metadata().is_ok_and(|file| file.len() > 0)
    };
    let mut found: Vec<PathBuf> = all_files(&dir).into_iter().filter(is_match).collect();
    found.sort();
    match (kind, found.pop()) {
        (StoredFile::NewestSegment, newest) => newest.into_iter().collect(),
        (StoredFile::Segment, _) => found,
        (_, last) => found.into_iter().chain(last).collect(),
    }
}

fn all_files(dir: &Path) -> Vec<PathBuf> {
    let Ok(entries) = std::fs::read_dir(dir) else { return Vec::new() };
    let paths = entries.map(|entry| entry.expect("read a directory entry").path());
    paths.flat_map(|path| if path.is_dir() { all_files(&path) } else { vec![path] }).collect()
}

/// Returns the victim's oldest full segment. Segments covered by a snapshot are removed, so more writes may be needed
/// first.
fn full_segment(cluster: &Cluster) -> PathBuf {
    if files(cluster, StoredFile::Segment).is_empty() {
        cluster.run(VICTIM).expect("an intact member starts");
        until("a segment is full", || !files(cluster, StoredFile::Segment).is_empty());
        cluster.kill(VICTIM);
    }
    files(cluster, StoredFile::Segment).remove(0)
}

/// Corrupts the victim's log and rebuilds the member while the others keep serving.
fn corrupt_log_and_rebuild(cluster: &Cluster, ledger: &Ledger) {
    under_load(cluster, ledger, || {
        let oldest = full_segment(cluster);
        let bytes = std::fs::read(&oldest).expect("read the segment");
        std::fs::write(&oldest, corrupted(bytes, Corruption::FlipInMiddle)).expect("write the corrupted segment");
        cluster.run(VICTIM).expect_err("a member with a corrupted log must not start");
        cluster.rebuild(VICTIM);
        ledger.await_acks(200);
    });
}
