//! Tests that saved snapshots are restored and corrupt ones are rejected.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use xebec_kv::{Body, Command, Op, RequestId, State, Txn};

use super::SnapshotDir;
use crate::disk::Disk;
use crate::disk::memory::MemoryDisk;
use crate::error::StoreError;
use crate::protocol::codec::log_id;
use crate::state::StateImage;
use crate::wal::EntryId;

fn image(index: u64) -> StateImage {
    let mut state = State::default();
    for n in 0..index {
        let key = Bytes::from(format!("/registry/core/pods/{}", n % 7));
        let put = Op::Put { key, value: Bytes::from(vec![n as u8; 300]), lease: 0 };
        let body = Body::Txn(Txn { success: vec![put], ..Txn::default() });
        state.apply(&Command { request_id: RequestId::default(), time_ms: n, body });
    }
    let applied = Some(log_id(EntryId { term: 1, node: 1, index }));
    StateImage { state: Arc::new(state), applied, ..StateImage::default() }
}

fn open(disk: &MemoryDisk) -> (SnapshotDir, Option<StateImage>) {
    SnapshotDir::open(Arc::new(disk.clone()), Path::new("snap"), "test").expect("the directory opens")
}

#[test]
fn two_snapshots_are_retained_and_the_newest_is_restored() {
    let disk = MemoryDisk::default();
    let (snapshots, none) = open(&disk);
    assert!(none.is_none() && snapshots.purgeable_index().is_none());
    for index in [10, 20, 30] {
        snapshots.save(&image(index)).unwrap();
    }
    assert_eq!(snapshots.purgeable_index(), Some(20));
    let (reopened, newest) = open(&disk.after_power_cut(|| false));
    let newest = newest.expect("there is a snapshot");
    assert_eq!(newest.applied_index(), 30);
    assert_eq!(newest.state.hash(), image(30).state.hash());
    assert_eq!(reopened.purgeable_index(), Some(20));
}

/// Writes have stopped, but much was compacted since the older snapshot.
#[test]
fn two_snapshots_at_one_index_replace_a_larger_one() {
    let disk = MemoryDisk::default();
    let (snapshots, _) = open(&disk);
    snapshots.save(&image(10)).unwrap();
    let large = snapshots.largest_state_bytes();
    let mut small = image(20);
    Arc::make_mut(&mut small.state).advance(21);
    (0..3).for_each(|_| drop(snapshots.save(&small).unwrap()));
    assert_eq!((snapshots.purgeable_index(), disk.paths().len()), (Some(20), 2));
    assert!(snapshots.largest_state_bytes() < large && snapshots.largest_state_bytes() == small.state.bytes());
    let first = disk.paths().into_iter().max().expect("there are files");
    disk.damage(&first, 100, |byte| *byte ^= 1);
    let (reopened, newest) = open(&disk);
    assert_eq!(newest.map(|image| image.state.hash()), Some(small.state.hash()));
    assert_eq!(reopened.purgeable_index(), None, "nothing is purgeable until there are two snapshots again");
}

#[test]
fn every_bit_flip_is_detected() {
    let disk = MemoryDisk::default();
    open(&disk).0.save(&image(12)).unwrap();
    let path = disk.paths().pop().expect("there is a file");
    let length = { crate::disk::Disk::open(&disk, &path).unwrap().length().unwrap() as usize };
    for offset in 0..length {
        let copy = disk.after_power_cut(|| true);
        copy.damage(&path, offset, |byte| *byte ^= 1 << (offset % 8));
        assert!(open(&copy).1.is_none(), "a bit flip at offset {offset} of {length} was not detected");
    }
}

#[test]
fn verify_detects_corruption_and_truncation() {
    let disk = MemoryDisk::default();
    open(&disk).0.save(&image(12)).unwrap();
    let path = disk.paths().pop().expect("there is a file");
    let verified = || super::file::verify(&*disk.open(&path).unwrap()).is_ok();
    assert!(verified());
    disk.damage(&path, 100, |byte| *byte ^= 1);
    assert!(!verified());
    disk.damage(&path, 100, |byte| *byte ^= 1);
    let length = disk.open(&path).unwrap().length().unwrap() as usize;
    disk.truncate(&path, length - 8);
    assert!(!verified(), "the last frame is missing");
}

#[test]
fn corrupt_snapshot_falls_back_to_the_older_one() {
    let disk = MemoryDisk::default();
    let (snapshots, _) = open(&disk);
    snapshots.save(&image(10)).unwrap();
    snapshots.save(&image(20)).unwrap();
    let newest = disk.paths().into_iter().max().expect("there are files");
    disk.damage(&newest, 100, |byte| *byte ^= 1);
    assert_eq!(open(&disk).1.map(|image| image.applied_index()), Some(10));
}

#[test]
fn unfinished_files_are_removed() {
    let disk = MemoryDisk::default();
    let (snapshots, _) = open(&disk);
    snapshots.receive().unwrap().write(b"half").unwrap();
    drop(open(&disk));
    assert!(disk.paths().is_empty());
}

#[test]
fn older_snapshot_that_completes_late_is_not_the_newest() {
    let disk = MemoryDisk::default();
    let (snapshots, _) = open(&disk);
    snapshots.save(&image(30)).unwrap();
    snapshots.save(&image(10)).unwrap();
    let newest = snapshots.newest().and_then(|snapshot| snapshot.meta.last_log_id);
    assert_eq!(newest.map(|id| id.index), Some(30));
    assert_eq!(snapshots.purgeable_index(), Some(10));
}

#[test]
fn invalid_snapshots_from_a_peer_are_rejected() {
    let disk = MemoryDisk::default();
    let (snapshots, _) = open(&disk);
    snapshots.save(&image(12)).unwrap();
    let path = disk.paths().pop().expect("there is a file");
    let file = crate::disk::Disk::open(&disk, &path).unwrap();
    let mut contents = vec![0; file.length().unwrap() as usize];
    file.read_at(0, &mut contents).unwrap();
    let accept = |bytes: &[u8]| {
        let mut incoming = snapshots.receive().unwrap();
        incoming.write(bytes).unwrap();
        snapshots.accept(incoming, &image(12).meta())
    };
    for length in 0..contents.len() {
        assert!(accept(&contents[..length]).is_err(), "truncated at {length} of {}", contents.len());
    }
    for at in versions_of(&contents) {
        let mut tampered = contents.clone();
        tampered[at] ^= 1;
        fix_checksums(&mut tampered);
        assert!(accept(&tampered).is_err(), "the state does not match its hash after flipping byte {at}");
    }
    let mut incoming = snapshots.receive().unwrap();
    incoming.write(&contents).unwrap();
    assert!(
        snapshots.accept(incoming, &image(11).meta()).is_err(),
        "the snapshot does not match the announced metadata"
    );
    assert_eq!(disk.paths(), std::slice::from_ref(&path), "rejected files are removed");
    let received = accept(&contents).unwrap();
    snapshots.discard(&received);
    snapshots.discard(&received);
    assert_eq!(disk.paths(), [path]);
}

/// The same process may reopen the directory, as recovery does. Late work would remove the new user's files.
#[tokio::test]
async fn no_snapshot_is_written_after_close() {
    let disk = MemoryDisk::default();
    let snapshots = Arc::new(open(&disk).0);
    snapshots.save(&image(10)).unwrap();
    snapshots.close().await;
    let late = snapshots.save_in_background(Arc::new(image(20))).await;
    assert_eq!(late.err().map(|error| error.kind()), Some(std::io::ErrorKind::Interrupted));
    assert!(snapshots.work(|_| Ok(())).await.is_err(), "a peer's snapshot is not installed either");
    assert_eq!(disk.paths().len(), 1);
}

/// A downgrade must not touch the newer version's files.
#[test]
fn snapshot_of_a_newer_format_fails_startup() {
    let disk = MemoryDisk::default();
    let (snapshots, _) = open(&disk);
    snapshots.save(&image(10)).unwrap();
    let mut later = snapshots.receive().unwrap();
    let meta = br#"{"format":2,"what":"is not known yet"}"#;
    later.write(b"XBSNAP01").unwrap();
    later.write(&(meta.len() as u32).to_le_bytes()).unwrap();
    later.write(&crc32c::crc32c(meta).to_le_bytes()).unwrap();
    later.write(meta).unwrap();
    let received = snapshots.received(later);
    Disk::rename(&disk, &received.path, Path::new("snap/00000000000000ff.snap")).unwrap();
    let error =
        SnapshotDir::open(Arc::new(disk.clone()), Path::new("snap"), "test").err().expect("the snapshot is rejected");
    assert!(matches!(&error, StoreError::Io { source, .. } if source.to_string().contains("version 2")), "{error:?}");
    assert_eq!(disk.paths().len(), 2, "nothing is removed");
}

/// Returns the start and end offset of each frame in a file, including its header.
fn frames(file: &[u8]) -> Vec<(usize, usize)> {
    let mut frames = Vec::new();
    let mut at = 8;
    while at < file.len() {
        let length = u32::from_le_bytes(file[at..at + 4].try_into().unwrap()) as usize;
        frames.push((at, at + 8 + length));
        at += 8 + length;
    }
    frames
}

/// Returns the payload range of the third frame, which holds versions.
fn versions_of(file: &[u8]) -> std::ops::Range<usize> {
    let (start, end) = frames(file)[2];
    start + 8..end
}

/// Recomputes the frame checksums.
fn fix_checksums(file: &mut [u8]) {
    for (start, end) in frames(file) {
        let sum = crc32c::crc32c(&file[start + 8..end]);
        file[start + 4..start + 8].copy_from_slice(&sum.to_le_bytes());
    }
}
