//! Tests that the sled checkpoint can be loaded wherever the last save was interrupted.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use xebec_kv::{Body, Command, Op, RequestId, State, Txn};

use super::{SledBackend, StateBackend};
use crate::error::StoreError;
use crate::protocol::codec::log_id;
use crate::state::StateImage;
use crate::wal::EntryId;

fn put(state: &mut State, n: u64) {
    let value = Bytes::from(vec![n as u8; 20 + (n as usize % 5) * 3_000]);
    let op = Op::Put { key: Bytes::from(format!("/registry/core/pods/{}", n % 11)), value, lease: 0 };
    let body = Body::Txn(Txn { success: vec![op], ..Txn::default() });
    state.apply(&Command { request_id: RequestId { session: 9, sequence: n, settled_below: n }, time_ms: n, body });
}

fn compact(state: &mut State, revision: u64) {
    let body = Body::Compact { revision };
    state.apply(&Command { request_id: RequestId::default(), time_ms: 0, body });
}

fn image(state: &State, index: u64) -> StateImage {
    let applied = Some(log_id(EntryId { term: 1, node: 1, index }));
    StateImage { state: Arc::new(state.clone()), applied, ..StateImage::default() }
}

fn load(dir: &Path) -> (SledBackend, Option<StateImage>) {
    let mut backend = SledBackend::new(dir);
    let image = backend.load().expect("the directory is usable");
    (backend, image)
}

#[test]
fn every_checkpoint_is_loaded_after_reopen() {
    let dir = tempfile::tempdir().unwrap();
    let mut state = State::default();
    let mut stored = StateImage::default();
    for round in 0..12 {
        let (mut backend, found) = load(dir.path());
        assert_eq!(found.map_or(State::default().hash(), |found| found.state.hash()), stored.state.hash());
        for step in 0..2 {
            (0..15).for_each(|n| put(&mut state, round * 30 + step * 15 + n));
            if round % 3 == 2 {
                let recent = state.revision() - 5;
                compact(&mut state, recent);
            }
            let now = image(&state, round * 2 + step);
            backend.save(&stored, &now).unwrap();
            stored = now;
        }
    }
    let blobs = std::fs::read_dir(dir.path().join("blobs")).unwrap().count();
    assert_eq!(blobs, 0, "no value goes to an unsynced blob file");
}

/// Puts a small value, or deletes the key if `value` is `None`.
fn write(state: &mut State, key: u64, value: Option<u64>) {
    let key = Bytes::from(format!("/registry/core/pods/{key}"));
    let op = match value {
        Some(value) => Op::Put { key, value: value.to_string().into(), lease: 0 },
        None => Op::Delete { key },
    };
    let body = Body::Txn(Txn { success: vec![op], ..Txn::default() });
    state.apply(&Command { request_id: RequestId::default(), time_ms: 0, body });
}

/// Versions are removed from blocks in any order, including tombstones before or after the versions that they replace.
/// A block is rewritten once half of it is removed.
#[test]
fn blocks_stay_compact_as_versions_are_removed() {
    let dir = tempfile::tempdir().unwrap();
    let mut state = State::default();
    let (mut backend, _) = load(dir.path());
    let mut stored = StateImage::default();
    let mut random = 7_u64;
    for round in 1..60 {
        for n in 0..70 {
            random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            write(&mut state, (random >> 33) % 97, Some(round * 70 + n).filter(|_| random >> 62 != 0));
        }
        let recent = state.revision().saturating_sub((random >> 40) % 200).max(state.compact_revision());
        compact(&mut state, recent);
        let now = image(&state, round);
        backend.save(&stored, &now).unwrap();
        stored = now;
        if round % 7 == 0 {
            drop(backend);
            let (reloaded, found) = load(dir.path());
            stored = found.expect("the checkpoint exists");
            assert_eq!(stored.state.hash(), state.hash(), "in round {round}");
            backend = reloaded;
        }
    }
    let now = image(&state, 60);
    backend.save(&stored, &now).unwrap();
    assert_eq!(backend.rows() as u64, state.versions(), "no obsolete versions remain");
    let (blocks, min_blocks) = (backend.blocks(), state.versions() as usize / 40);
    assert!(blocks <= 6 * min_blocks, "{blocks} blocks hold {} small versions", state.versions());
}

/// A save that adds versions but does not write its metadata leaves the previous state.
#[test]
fn interrupted_save_leaves_previous_state() {
    let dir = tempfile::tempdir().unwrap();
    let mut state = State::default();
    (0..40).for_each(|n| put(&mut state, n));
    let (mut backend, _) = load(dir.path());
    let stored = image(&state, 40);
    backend.save(&StateImage::default(), &stored).unwrap();
    (40..60).for_each(|n| put(&mut state, n));
    compact(&mut state, 50);
    backend.add_versions_only(&stored, &image(&state, 60)).unwrap();
    drop(backend);
    let found = load(dir.path()).1.expect("the previous state is loaded");
    assert_eq!(found.state.hash(), stored.state.hash());
    assert_eq!(found.applied_index(), 40);
}

#[test]
fn damage_discards_the_database() {
    let dir = tempfile::tempdir().unwrap();
    let mut state = State::default();
    (0..40).for_each(|n| put(&mut state, n));
    let (mut backend, _) = load(dir.path());
    backend.save(&StateImage::default(), &image(&state, 40)).unwrap();
    drop(backend);
    let path = dir.path().join("db");
    let mut bytes = std::fs::read(&path).unwrap();
    let middle = bytes.len() / 8;
    bytes[middle..middle + 4_000].fill(0xa5);
    std::fs::write(&path, bytes).unwrap();
    if let Some(found) = load(dir.path()).1 {
        assert_eq!(
            found.state.hash(),
            state.hash(),
            "damage may hit unused data, but must never change the loaded state"
        );
    }
    assert!(load(dir.path()).1.is_none_or(|found| found.state.hash() == state.hash()));
}

/// Versions that a checkpoint did not remove before the process ended are removed by a later one.
#[test]
fn crash_leftovers_are_removed_by_later_save() {
    let dir = tempfile::tempdir().unwrap();
    let mut state = State::default();
    (0..40).for_each(|n| put(&mut state, n));
    let (mut backend, _) = load(dir.path());
    let first = image(&state, 40);
    backend.save(&StateImage::default(), &first).unwrap();
    compact(&mut state, 41);
    let second = image(&state, 41);
    backend.save(&first, &second).unwrap();
    (40..50).for_each(|n| put(&mut state, n));
    backend.add_versions_only(&second, &image(&state, 51)).unwrap();
    assert_eq!(backend.rows(), 50, "includes 29 obsolete and 10 uncommitted versions");
    drop(backend);
    let (mut backend, found) = load(dir.path());
    let found = found.expect("the second state is loaded");
    assert_eq!((found.state.hash(), found.state.versions()), (second.state.hash(), 11));
    compact(&mut state, 51);
    let third = image(&state, 52);
    backend.save(&found, &third).unwrap();
    assert_eq!(backend.rows(), 21, "the crash leftovers are removed");
    put(&mut state, 50);
    let fourth = image(&state, 53);
    backend.save(&third, &fourth).unwrap();
    assert_eq!(backend.rows() as u64, fourth.state.versions(), "no obsolete versions remain");
    drop(backend);
    assert_eq!(load(dir.path()).1.map(|found| found.state.hash()), Some(state.hash()));
}

/// A downgrade or an OS error leaves the database untouched.
#[test]
fn newer_format_fails_load_without_discarding() {
    let dir = tempfile::tempdir().unwrap();
    let mut state = State::default();
    put(&mut state, 1);
    let (mut backend, _) = load(dir.path());
    backend.save(&StateImage::default(), &image(&state, 1)).unwrap();
    backend.write_newer_meta();
    drop(backend);
    let error = SledBackend::new(dir.path()).load().unwrap_err();
    assert!(
        matches!(&error, StoreError::Io { source, .. } if source.to_string().contains("of version 3")),
        "{error:?}"
    );
    assert!(dir.path().join("db").exists());
}

/// Session outcomes are written with every checkpoint, once a second, so they must take their own size and not four
/// times that.
#[test]
fn the_header_is_written_as_bytes() {
    let mut state = State::default();
    (1..=500).for_each(|sequence| {
        let op = Op::Put { key: Bytes::from_static(b"/k"), value: Bytes::new(), lease: 0 };
        let body = Body::Txn(Txn { success: vec![op], ..Txn::default() });
        state.apply(&Command { request_id: RequestId { session: 9, sequence, settled_below: 0 }, time_ms: 1, body });
    });
    let dir = tempfile::tempdir().unwrap();
    let (mut backend, _) = load(dir.path());
    backend.save(&StateImage::default(), &image(&state, 500)).unwrap();
    let header = xebec_kv::wire::encode_header(&state.header()).len();
    let meta = backend.meta_bytes();
    assert!(meta < header + 1_000, "{meta} bytes for a header of {header}");
}

#[test]
fn bloated_database_is_detected() {
    let cases = [(0, 0, false), (8 << 20, 1000, false), ((8 << 20) + 1, 1000, true), (30 << 20, 10 << 20, false)];
    for (occupied, stored, expect) in cases {
        assert_eq!(super::is_bloated(occupied, stored), expect, "{occupied} {stored}");
    }
    assert!(super::is_bloated(31 << 20, 10 << 20));
}

#[test]
fn delay_grows_with_checkpoint_duration() {
    let delay_ms = |took| super::next_delay(Duration::from_millis(took), Duration::from_secs(1)).as_millis();
    assert_eq!([0, 20, 200, 5_000].map(delay_ms), [1_000, 1_000, 3_800, 20_000]);
}
