//! Watches on members that stop and restart.

use std::collections::BTreeMap;
use std::time::Duration;

use xebec_kv::{KeyRange, Revision};

use super::test_cluster::{TestCluster, test_deadline};
use crate::{Store, Tuning, Watch, WatchBatch, WatchError, WatchOptions};

const OPTIONS: WatchOptions = WatchOptions { previous: true, progress: Some(Duration::from_millis(50)) };

fn watch(store: &Store, from: Revision) -> Watch {
    store.watch(KeyRange::prefix("/k/"), from, OPTIONS).expect("the revision is not compacted")
}

/// Reads up to `revision` and asserts that batches arrive in order, exactly once and without gaps.
async fn read_to(watch: &mut Watch, revision: Revision, mut seen: Vec<WatchBatch>) -> Vec<WatchBatch> {
    while watch.progress() < revision {
        let batch = tokio::time::timeout_at(test_deadline(), watch.next())
            .await
            .expect("the watch makes progress")
            .expect("the revision is not compacted");
        if batch.events.is_empty() {
            continue;
        }
        if let Some(last) = seen.last() {
            assert_eq!(batch.revision, last.revision + 1, "every revision writes under /k/");
        }
        assert!(batch.events.iter().all(|event| event.revision == batch.revision));
        seen.push(batch);
    }
    seen
}

/// Reads the remaining batches of a watch whose store has stopped.
async fn read_to_end(watch: &mut Watch, seen: &mut Vec<WatchBatch>) {
    let ended = loop {
        match watch.next().await {
            Ok(batch) => seen.extend(Some(batch).filter(|batch| !batch.events.is_empty())),
            Err(error) => break error,
        }
    };
    assert_eq!(ended, WatchError::Stopped);
}

/// Watches on all members deliver the same events, even when a member loses its leader, or is restarted and its watch
/// is resumed.
#[tokio::test(flavor = "multi_thread")]
async fn all_members_deliver_the_same_events() {
    let mut cluster = TestCluster::with_voters(3, Tuning { watch_bytes: 2_000, ..Tuning::default() }).await;
    let mut watches: BTreeMap<u64, Watch> = (1..=3).map(|id| (id, watch(cluster.store(id), 2))).collect();
    let mut seen: BTreeMap<u64, Vec<WatchBatch>> = (1..=3).map(|id| (id, Vec::new())).collect();
    for round in 0..3 {
        let leader = cluster.leader().await;
        let client = leader % 3 + 1;
        for n in 0..30 {
            cluster.write(client, &format!("/k/{}", n % 4), &format!("{round}/{n}")).await.unwrap();
        }
        cluster.kill(leader).await;
        let mut interrupted = watches.remove(&leader).unwrap();
        read_to_end(&mut interrupted, seen.get_mut(&leader).unwrap()).await;
        cluster.write(client, "/k/meanwhile", "x").await.unwrap();
        let store = cluster.start(leader).await.unwrap();
        watches.insert(leader, watch(&store, interrupted.progress() + 1));
        cluster.converge().await;
        let revision = cluster.store(client).state().revision();
        for (id, watch) in &mut watches {
            let before = seen.remove(id).unwrap();
            seen.insert(*id, read_to(watch, revision, before).await);
        }
    }
    assert_eq!(seen[&1].len(), 93);
    assert!(seen[&1] == seen[&2] && seen[&2] == seen[&3], "the same events, in the same order");
}

/// A watcher that falls behind compaction is cancelled with the revision to resume from, and misses nothing from there.
#[tokio::test(flavor = "multi_thread")]
async fn slow_watcher_is_cancelled_and_resumes_from_the_reported_revision() {
    let cluster = TestCluster::with_voters(1, Tuning { watch_bytes: 2_000, ..Tuning::default() }).await;
    let store = cluster.store(1);
    let mut slow = watch(store, 0);
    for n in 0..50 {
        cluster.write(1, &format!("/k/{n}"), "x").await.unwrap();
    }
    assert_eq!(slow.next().await.unwrap().revision, 2, "the event has left the ring buffer but is still in history");
    store.compact(40, test_deadline()).await.unwrap();
    assert_eq!(slow.next().await, Err(WatchError::Compacted { requested: 3, resume_from: 41 }));
    assert!(store.watch(KeyRange::all(), 40, OPTIONS).is_err());
    let seen = read_to(&mut watch(store, 41), 51, Vec::new()).await;
    assert_eq!(seen.iter().map(|batch| batch.revision).collect::<Vec<_>>(), (41..=51).collect::<Vec<_>>());
}

/// After a member installs a snapshot, its watches deliver the events that led to it, as far as history is retained.
#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_from_the_leader_leaves_no_gap() {
    let tuning = Tuning { segment_bytes: 64 << 10, snapshot_entries: 150, ..Tuning::default() };
    let mut cluster = TestCluster::with_voters(1, tuning).await;
    let deadline = test_deadline();
    let mut n = 0;
    while cluster.store(1).status().purged_index == 0 {
        assert!(tokio::time::Instant::now() < deadline, "nothing was purged: {:?}", cluster.store(1).status());
        n += 1;
        cluster.write(1, &format!("/k/{}", n % 50), &"x".repeat(500)).await.unwrap();
    }
    let newcomer = cluster.start(2).await.unwrap();
    let mut early = watch(&newcomer, 2);
    let leader = cluster.leader().await;
    cluster.store(leader).add_member(cluster.member(2), test_deadline()).await.unwrap();
    assert!(newcomer.status().snapshot_index > 0, "the new member must have needed a snapshot");
    let revision = cluster.store(1).state().revision();
    let seen = read_to(&mut early, revision, Vec::new()).await;
    assert_eq!(seen.len() as u64, revision - 1, "every revision but that of the empty store");
}
