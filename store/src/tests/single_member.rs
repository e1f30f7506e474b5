//! Tests with a single-member cluster.

use std::time::Duration;

use bytes::Bytes;
use xebec_kv::{Compare, Op, OpResponse, State, Txn};

use super::test_cluster::{TestCluster, put, test_deadline, wait_until};
use crate::{StoreError, Tuning};

#[tokio::test(flavor = "multi_thread")]
async fn writes_are_read_back_and_survive_restarts() {
    let mut cluster = TestCluster::with_voters(1, Tuning::default()).await;
    assert_eq!(cluster.store(1).state().revision(), 1);
    for round in 0..3 {
        for n in 0..40 {
            let outcome = cluster.write(1, &format!("/a/{n}"), &format!("{round}")).await.unwrap();
            assert_eq!(outcome.revision, cluster.store(1).state().revision(), "a proposer sees its own write");
        }
        let (revision, hash) = (cluster.store(1).state().revision(), cluster.store(1).state().hash());
        if round == 1 {
            cluster.kill(1).await
        } else {
            cluster.shutdown(1).await
        }
        let store = cluster.start(1).await.unwrap();
        assert!(store.is_initialized());
        assert_eq!((store.state().revision(), store.state().hash()), (revision, hash));
        assert_eq!(store.read_barrier(test_deadline()).await.unwrap(), revision);
    }
    assert_eq!(cluster.store(1).state().count(b"/a/"), 40);
    assert!(matches!(cluster.store(1).initialize().await, Err(StoreError::AlreadyInitialized)));
}

/// Such a read needs no quorum round trip, yet sees writes that were acknowledged before a restart.
#[tokio::test(flavor = "multi_thread")]
async fn sole_member_serves_reads_from_its_applied_state() {
    let mut cluster = TestCluster::with_voters(1, Tuning::default()).await;
    let sole_index = |cluster: &TestCluster| cluster.store(1).core().reader.sole_member_read_index();
    for restarts in 0..3 {
        wait_until("the member is the leader", || sole_index(&cluster).is_some()).await;
        assert_eq!(cluster.store(1).state().revision(), 1 + restarts, "all writes from before the restart are present");
        cluster.write(1, "/k", &restarts.to_string()).await.unwrap();
        let applied = cluster.store(1).status().applied_index;
        assert!(sole_index(&cluster) >= Some(applied));
        cluster.kill(1).await;
        cluster.start(1).await.unwrap();
    }
    wait_until("the member is the leader", || sole_index(&cluster).is_some()).await;
    cluster.start(2).await.unwrap();
    let second = cluster.member(2);
    cluster.store(1).core().node.raft.add_learner(2, second.node(), false).await.unwrap();
    assert_eq!(sole_index(&cluster), None, "a learner may expose entries that are not applied here yet");
    cluster.store(1).add_member(second, test_deadline()).await.unwrap();
    for store in cluster.stores() {
        assert_eq!(store.core().reader.sole_member_read_index(), None, "the cluster has two voters");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_comparison_returns_the_current_value() {
    let cluster = TestCluster::with_voters(1, Tuning::default()).await;
    cluster.write(1, "/k", "old").await.unwrap();
    let key = Bytes::from_static(b"/k");
    let guarded = Txn {
        compares: vec![Compare::unchanged(key.clone(), 77)],
        success: vec![Op::Put { key: key.clone(), value: Bytes::from_static(b"new"), lease: 0 }],
        failure: vec![Op::Get { key }],
    };
    let outcome = cluster.store(1).txn(guarded, test_deadline()).await.unwrap();
    assert!(!outcome.succeeded);
    assert_eq!(outcome.revision, 2, "nothing changed");
    let [OpResponse::Get { current: Some(current) }] = &outcome.responses[..] else { panic!("{outcome:?}") };
    assert_eq!((&current.value[..], current.mod_revision), (&b"old"[..], 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_requests_return_specific_errors() {
    let cluster = TestCluster::with_voters(1, Tuning::default()).await;
    let store = cluster.store(1);
    let large = store.txn(put("/k", vec![0; 2 << 20]), test_deadline()).await.unwrap_err();
    assert_eq!(large.to_string(), "a value is 2097152, more than the limit of 1572864");
    let empty = store.txn(put("", "x"), test_deadline()).await.unwrap_err();
    assert!(matches!(empty, StoreError::Rejected(xebec_kv::Rejection::EmptyKey)), "{empty:?}");
    assert!(matches!(store.transfer_leader(9, test_deadline()).await, Err(StoreError::UnknownMember { id: 9 })));
    assert_eq!(store.state().revision(), 1, "nothing was stored");
}

#[tokio::test(flavor = "multi_thread")]
async fn lease_expiry_deletes_attached_keys() {
    let cluster = TestCluster::with_voters(1, Tuning::default()).await;
    let store = cluster.store(1);
    store.lease_grant(7, Duration::from_millis(10), test_deadline()).await.unwrap();
    let op = Op::Put { key: Bytes::from_static(b"/leased"), value: Bytes::from_static(b"x"), lease: 7 };
    store.txn(Txn { success: vec![op], ..Txn::default() }, test_deadline()).await.unwrap();
    wait_until("the key is deleted", || store.state().get(b"/leased").is_none()).await;
}

/// The log, history and disk usage stay bounded while ten keys are overwritten repeatedly.
#[tokio::test(flavor = "multi_thread")]
async fn log_and_history_are_bounded() {
    let tuning = Tuning {
        segment_bytes: 64 << 10,
        snapshot_entries: 500,
        history_revisions: 300,
        checkpoint_interval: Duration::from_millis(200),
        ..Tuning::default()
    };
    let mut cluster = TestCluster::with_voters(1, tuning).await;
    let deadline = test_deadline();
    let bounded = |cluster: &TestCluster| {
        let status = cluster.store(1).status();
        status.purged_index > 500 && status.compact_revision > 300
    };
    let mut n = 0;
    while !bounded(&cluster) {
        assert!(tokio::time::Instant::now() < deadline, "nothing was purged: {:?}", cluster.store(1).status());
        n += 1;
        cluster.write(1, &format!("/k/{}", n % 10), &"x".repeat(200)).await.unwrap();
    }
    // The state hash covers history, which may be compacted at any time, so compare the current keys and values
    // instead.
    let contents = |state: &State| (state.revision(), state.range(b"", None).collect::<Vec<_>>());
    let before = contents(&cluster.store(1).state());
    cluster.kill(1).await;
    let segments = std::fs::read_dir(cluster.data_dir(1).join("wal")).unwrap().count();
    assert!(segments * (64 << 10) < 4 << 20, "{segments} segments remain after {n} writes");
    let store = cluster.start(1).await.unwrap();
    assert_eq!(contents(&store.state()), before);
}

/// A member that restarts often still takes snapshots, because log growth from before a restart counts.
#[tokio::test(flavor = "multi_thread")]
async fn repeatedly_killed_member_still_takes_snapshots() {
    let tuning = Tuning { snapshot_bytes: 256 << 10, ..Tuning::default() };
    let mut cluster = TestCluster::with_voters(1, tuning).await;
    for restarts in 0..5 {
        assert_eq!(cluster.store(1).status().snapshot_index, 0, "after {restarts} restarts");
        cluster.write(1, "/k", &"x".repeat(60 << 10)).await.unwrap();
        cluster.kill(1).await;
        cluster.start(1).await.unwrap();
    }
    wait_until("a snapshot is taken", || cluster.store(1).status().snapshot_index > 0).await;
}

/// Without its checkpoint, a member recovers from the snapshot and the log. Without both checkpoint and snapshot, it
/// reports corruption.
#[tokio::test(flavor = "multi_thread")]
async fn member_recovers_without_either_checkpoint_or_snapshot() {
    let tuning = Tuning { segment_bytes: 64 << 10, snapshot_entries: 200, ..Tuning::default() };
    let mut cluster = TestCluster::with_voters(1, tuning).await;
    let deadline = test_deadline();
    while cluster.store(1).status().purged_index == 0 {
        assert!(tokio::time::Instant::now() < deadline, "nothing was purged: {:?}", cluster.store(1).status());
        cluster.write(1, "/k", &"x".repeat(500)).await.unwrap();
    }
    let hash = cluster.store(1).state().hash();
    cluster.shutdown(1).await;
    std::fs::remove_dir_all(cluster.data_dir(1).join("state.sled")).unwrap();
    assert_eq!(cluster.start(1).await.unwrap().state().hash(), hash);
    cluster.shutdown(1).await;
    std::fs::remove_dir_all(cluster.data_dir(1).join("snap")).unwrap();
    assert_eq!(cluster.start(1).await.unwrap().state().hash(), hash);
    cluster.kill(1).await;
    std::fs::remove_dir_all(cluster.data_dir(1).join("snap")).unwrap();
    std::fs::remove_dir_all(cluster.data_dir(1).join("state.sled")).unwrap();
    assert!(matches!(cluster.start(1).await, Err(StoreError::Corrupt { .. })));
}

#[tokio::test(flavor = "multi_thread")]
async fn opening_a_locked_directory_fails() {
    let cluster = TestCluster::with_voters(1, Tuning::default()).await;
    let first = cluster.store(1).clone();
    // The second store listens on another port but uses the same directory.
    let locked = cluster.open_same_directory(1).await;
    assert!(matches!(locked, Err(StoreError::Io { operation: "lock", .. })), "{:?}", locked.err());
    drop(first);
}

#[tokio::test(flavor = "multi_thread")]
async fn checkpoint_reveals_an_old_log_without_an_end_mark() {
    let mut cluster = TestCluster::with_voters(1, Tuning::default()).await;
    let segment = cluster.data_dir(1).join("wal/0000000000000001.seg");
    let old = std::fs::read(&segment).unwrap();
    cluster.write(1, "/k", "acknowledged").await.unwrap();
    cluster.shutdown(1).await;
    std::fs::write(&segment, old).unwrap();
    std::fs::remove_file(cluster.data_dir(1).join("log-end")).unwrap();
    let error = cluster.start(1).await.map(drop).unwrap_err();
    assert!(matches!(&error, StoreError::Corrupt { reason, .. } if reason.starts_with("the log ends")), "{error:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_member_starts_without_its_end_mark() {
    let mut cluster = TestCluster::with_voters(1, Tuning::default()).await;
    cluster.write(1, "/k", "acknowledged").await.unwrap();
    cluster.shutdown(1).await;
    std::fs::remove_file(cluster.data_dir(1).join("log-end")).unwrap();
    for _ in 0..2 {
        assert!(cluster.start(1).await.unwrap().state().get(b"/k").is_some());
        cluster.shutdown(1).await;
    }
}
