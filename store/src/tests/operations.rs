//! Operator tasks: export and restore, disaster recovery, removing and replacing members, and a full disk.

use std::io::Write;
use std::time::Duration;

use bytes::Bytes;
use prometheus_client::registry::Registry;
use xebec_kv::{KeyRange, Op, RevisionError, Txn};

use super::test_cluster::{TestCluster, put, test_deadline, wait_until};
use crate::{Member, RebuildOptions, Store, StoreError, Tuning, WatchOptions, inspect, recover, restore};

const SKIPPED_REVISIONS: u64 = 1_000_000;

fn rebuild(cluster: &TestCluster, old_id: u64, id: u64) -> RebuildOptions {
    RebuildOptions {
        data_dir: cluster.data_dir(old_id),
        cluster_id: "new-cluster".to_owned(),
        member: Member { id, ..cluster.member(old_id) },
        skip_revisions: SKIPPED_REVISIONS,
    }
}

fn first_segment(key: &[u8]) -> String {
    let text = String::from_utf8_lossy(key);
    text.split('/').nth(1).unwrap_or_default().to_owned()
}

async fn save(store: &Store, path: &std::path::Path) {
    let mut file = std::fs::File::create(path).unwrap();
    let mut chunks = store.export();
    while let Some(chunk) = chunks.recv().await {
        file.write_all(&chunk.unwrap()).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_exported_state_is_inspected_and_restored() {
    let mut cluster = TestCluster::with_voters(1, Tuning::default()).await;
    for n in 0..300 {
        cluster.write(1, &format!("/{}/{n}", if n % 3 == 0 { "a" } else { "b" }), &"x".repeat(5_000)).await.unwrap();
    }
    let path = cluster.data_dir(1).with_file_name("export");
    save(cluster.store(1), &path).await;
    cluster.write(1, "/late", "lost").await.unwrap();
    let summary = inspect(&path, first_segment).unwrap();
    assert_eq!((summary.cluster_id.as_str(), summary.revision, summary.total.keys), ("fleet", 301, 300));
    assert_eq!(summary.groups.keys().collect::<Vec<_>>(), ["a", "b"]);
    assert_eq!(summary.groups["a"].keys, 100);
    assert!(summary.total.bytes > 1_500_000 && summary.file_bytes > 1_500_000);
    let locked = restore(&path, &rebuild(&cluster, 1, 77)).await;
    assert!(matches!(locked, Err(StoreError::Io { operation: "lock", .. })), "{:?}", locked.err());
    cluster.shutdown(1).await;
    restore(&path, &rebuild(&cluster, 1, 77)).await.unwrap();
    cluster.reassign(1, 77, "new-cluster");
    let store = cluster.start(77).await.unwrap();
    wait_until("the restored member is the leader", || store.leadership().borrow().is_leader).await;
    let state = store.state();
    assert_eq!((state.revision(), state.count(b"/"), state.get(b"/late")), (301 + SKIPPED_REVISIONS, 300, None));
    assert!(matches!(state.events_after(302), Err(RevisionError::Compacted { .. })), "watchers must relist");
    assert_eq!(cluster.write(77, "/new", "x").await.unwrap().revision, 302 + SKIPPED_REVISIONS);
    cluster.kill(77).await;
    let restarted = cluster.start(77).await.unwrap();
    assert_eq!(restarted.state().revision(), 302 + SKIPPED_REVISIONS);
    assert!(cluster.data_dir(77).with_file_name("store.old").exists(), "the previous data directory is retained");
}

#[tokio::test(flavor = "multi_thread")]
async fn corrupt_export_file_is_rejected() {
    let cluster = TestCluster::with_voters(1, Tuning::default()).await;
    cluster.write(1, "/k", &"x".repeat(1000)).await.unwrap();
    let path = cluster.data_dir(1).with_file_name("export");
    save(cluster.store(1), &path).await;
    let mut bytes = std::fs::read(&path).unwrap();
    let middle = bytes.len() - 200;
    bytes[middle] ^= 1;
    std::fs::write(&path, &bytes).unwrap();
    assert!(matches!(inspect(&path, first_segment), Err(StoreError::Corrupt { .. })));
    bytes[middle] ^= 1;
    bytes.truncate(middle);
    std::fs::write(&path, &bytes).unwrap();
    assert!(matches!(inspect(&path, first_segment), Err(StoreError::Corrupt { .. })));
}

/// Two of three members are lost permanently. The third is recovered as a single-member cluster, and others join it.
#[tokio::test(flavor = "multi_thread")]
async fn surviving_member_is_recovered_and_others_join_it() {
    let mut cluster = TestCluster::with_voters(3, Tuning::default()).await;
    for n in 0..50 {
        cluster.write(n % 3 + 1, &format!("/k/{n}"), "x").await.unwrap();
    }
    cluster.converge().await;
    let revision = cluster.store(1).state().revision();
    for id in 1..=3 {
        cluster.kill(id).await;
    }
    let summary = recover(&rebuild(&cluster, 2, 22)).await.unwrap();
    assert_eq!((summary.cluster_id.as_str(), summary.members.len()), ("fleet", 3));
    cluster.reassign(2, 22, "new-cluster");
    cluster.start(22).await.unwrap();
    assert_eq!(cluster.leader().await, 22);
    assert_eq!(cluster.store(22).state().revision(), revision + SKIPPED_REVISIONS);
    assert_eq!(cluster.store(22).state().count(b"/k/"), 50);
    cluster.write(22, "/k/after", "x").await.unwrap();
    // An old member restarts. It finds no quorum and does not disturb the new cluster.
    cluster.start(1).await.unwrap();
    cluster.reassign(3, 33, "new-cluster");
    std::fs::remove_dir_all(cluster.data_dir(33)).unwrap();
    cluster.clear_history(33);
    cluster.join(33).await.expect("a member with an empty disk joins");
    cluster.kill(1).await;
    cluster.write(33, "/k/later", "x").await.unwrap();
    cluster.converge().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn recovering_an_empty_directory_fails() {
    let cluster = TestCluster::with_voters(1, Tuning::default()).await;
    let to = RebuildOptions { data_dir: cluster.data_dir(1).with_file_name("nothing"), ..rebuild(&cluster, 1, 5) };
    assert!(matches!(recover(&to).await, Err(StoreError::Corrupt { .. })));
    assert!(!to.data_dir.exists());
}

/// A member with a wiped disk and its old ID would vote without knowing what it has acknowledged.
#[tokio::test(flavor = "multi_thread")]
async fn member_with_wiped_disk_needs_a_new_id() {
    let mut cluster = TestCluster::with_voters(3, Tuning::default()).await;
    let leader = cluster.leader().await;
    let lost = leader % 3 + 1;
    cluster.kill(lost).await;
    std::fs::remove_dir_all(cluster.data_dir(lost).join("wal")).unwrap();
    let rejected = cluster.start(lost).await;
    assert!(matches!(rejected, Err(StoreError::Emptied { .. })), "{:?}", rejected.err());
    std::fs::remove_dir_all(cluster.data_dir(lost)).unwrap();
    let rejected = cluster.start(lost).await;
    assert!(matches!(rejected, Err(StoreError::Emptied { .. })), "{:?}", rejected.err());
    cluster.store(leader).remove_member(lost, test_deadline()).await.unwrap();
    std::fs::remove_dir_all(cluster.data_dir(lost)).unwrap();
    cluster.reassign(lost, 44, "fleet");
    cluster.clear_history(44);
    cluster.join(44).await.expect("the member joins with a new ID");
    cluster.converge().await;
    let members = cluster.store(44).status().committed_members;
    assert!(members.contains(&44) && !members.contains(&lost), "{members:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_leader_transfers_leadership_first() {
    let mut cluster = TestCluster::with_voters(3, Tuning::default()).await;
    let leader = cluster.leader().await;
    let result = cluster.store(leader).remove_member(leader, test_deadline()).await;
    let Err(StoreError::NotLeader { leader: Some(next) }) = result else { panic!("{result:?}") };
    let store = cluster.store(next).clone();
    wait_until("the successor is the leader", || store.leadership().borrow().is_leader).await;
    store.remove_member(leader, test_deadline()).await.unwrap();
    assert_eq!(store.status().members.len(), 2);
    cluster.kill(leader).await;
    cluster.write(next, "/k", "x").await.unwrap();
}

/// The no-space alarm rejects writes that grow the store, through whichever member they were proposed, and nothing
/// else. It clears automatically.
#[tokio::test(flavor = "multi_thread")]
async fn full_disk_accepts_only_deletes() {
    let tuning = Tuning { space_reserve: 1 << 20, ..Tuning::default() };
    let cluster = TestCluster::with_voters(3, tuning).await;
    let (leader, follower) = (cluster.leader().await, cluster.leader().await % 3 + 1);
    cluster.write(follower, "/k", "x").await.unwrap();
    (1..=3).for_each(|id| cluster.store(id).pretend_free_space(1000));
    assert!(cluster.store(leader).status().no_space);
    for member in [leader, follower] {
        let rejected = cluster.store(member).txn(put("/new", "x"), test_deadline()).await;
        assert!(matches!(rejected, Err(StoreError::NoSpace)), "{rejected:?}");
        cluster
            .store(member)
            .txn_freeing(put("/k", "going"), test_deadline())
            .await
            .expect("a write that precedes a delete is accepted");
        cluster.store(member).read_barrier(test_deadline()).await.unwrap();
    }
    let delete = Txn { success: vec![Op::Delete { key: Bytes::from_static(b"/k") }], ..Txn::default() };
    cluster.store(follower).txn(delete, test_deadline()).await.unwrap();
    (1..=3).for_each(|id| cluster.store(id).pretend_free_space(u64::MAX));
    cluster.write(follower, "/new", "x").await.expect("writes succeed once space is available");
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_with_full_disk_transfers_leadership_to_member_with_space() {
    let cluster = TestCluster::with_voters(3, Tuning { space_reserve: 1 << 20, ..Tuning::default() }).await;
    let full = cluster.leader().await;
    let (with_space, also_full) = (full % 3 + 1, (full + 1) % 3 + 1);
    [full, also_full].iter().for_each(|id| cluster.store(*id).pretend_free_space(1000));
    let store = cluster.store(with_space).clone();
    wait_until("the member with free space is the leader", || store.leadership().borrow().is_leader).await;
    cluster.write(full, "/k", "x").await.expect("writes succeed through any member");
    cluster.store(with_space).pretend_free_space(1000);
    let rejected = cluster.store(with_space).txn(put("/new", "x"), test_deadline()).await;
    assert!(matches!(rejected, Err(StoreError::NoSpace)), "no member has free space: {rejected:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_use_etcd_names() {
    let cluster = TestCluster::with_voters(1, Tuning::default()).await;
    for n in 0..5 {
        cluster.write(1, "/k", &n.to_string()).await.unwrap();
    }
    let mut watch = cluster.store(1).watch(KeyRange::all(), 6, WatchOptions::default()).unwrap();
    watch.next().await.unwrap();
    cluster.store(1).compact(4, test_deadline()).await.unwrap();
    let store = cluster.store(1);
    store.lease_grant(7, Duration::from_secs(60), test_deadline()).await.unwrap();
    store.lease_renew(7, test_deadline()).await.unwrap();
    store.lease_revoke(7, test_deadline()).await.unwrap();
    store.lease_renew(7, test_deadline()).await.expect_err("the lease was revoked");
    let mut registry = Registry::default();
    cluster.store(1).register_metrics(&mut registry);
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &registry).unwrap();
    let version = concat!("etcd_server_version{server_version=\"", env!("CARGO_PKG_VERSION"), "\"} 1");
    for label in ["etcd_server_id{server_id=\"1\"} 1", version] {
        assert!(text.lines().any(|line| line == label), "{label} is missing:\n{text}");
    }
    let value = |name: &str| {
        let line = text.lines().find(|line| line.split(' ').next() == Some(name));
        let value = line.unwrap_or_else(|| panic!("{name} is missing:\n{text}")).rsplit(' ').next().unwrap();
        value.parse::<f64>().unwrap()
    };
    assert!(value("etcd_disk_wal_fsync_duration_seconds_count") >= 5.0);
    assert!(value("etcd_server_proposals_applied_total") >= 5.0);
    assert!(value("etcd_server_proposals_committed_total") >= 5.0);
    assert!(value("etcd_mvcc_db_total_size_in_bytes") > 0.0);
    assert!(value("etcd_disk_wal_write_bytes_total") > 0.0);
    let exact = [
        ("etcd_server_has_leader", 1.0),
        ("etcd_server_is_leader", 1.0),
        ("etcd_server_is_learner", 0.0),
        ("etcd_server_leader_changes_seen_total", 1.0),
        ("etcd_server_proposals_pending", 0.0),
        ("etcd_server_proposals_failed_total", 1.0),
        ("etcd_debugging_mvcc_current_revision", 6.0),
        ("etcd_debugging_mvcc_keys_total", 1.0),
        ("etcd_debugging_mvcc_watcher_total", 1.0),
        ("etcd_debugging_mvcc_events_total", 1.0),
        ("etcd_debugging_mvcc_db_compaction_keys_total", 2.0),
        ("etcd_mvcc_txn_total", 5.0),
        ("etcd_mvcc_put_total", 5.0),
        ("etcd_mvcc_delete_total", 0.0),
        ("etcd_server_read_indexes_failed_total", 0.0),
        ("etcd_debugging_lease_granted_total", 1.0),
        ("etcd_debugging_lease_renewed_total", 1.0),
        ("etcd_debugging_lease_revoked_total", 1.0),
        ("etcd_debugging_server_lease_expired_total", 0.0),
        ("etcd_server_heartbeat_send_failures_total", 0.0),
        ("xebec_store_no_space", 0.0),
    ];
    for (name, expected) in exact {
        assert_eq!(value(name), expected, "{name}");
    }
}
