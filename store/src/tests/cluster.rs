//! Tests of a three-member cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use openraft::{EntryPayload, Membership};
use tokio::time::{Instant, sleep};

use super::test_cluster::{TestCluster, put, test_deadline, wait_until};
use crate::recovery::wal_options;
use crate::wal::Wal;
use crate::{RealDisk, Store, StoreError, Tuning};

#[tokio::test(flavor = "multi_thread")]
async fn any_member_serves_writes_and_linearizable_reads() {
    let fleet = TestCluster::with_voters(3, Tuning::default()).await;
    for n in 0..30_u64 {
        let (writer, reader) = (n % 3 + 1, (n + 1) % 3 + 1);
        let written = fleet.write(writer, "/k", &format!("{n}")).await.unwrap();
        let seen = fleet.store(reader).read_barrier(test_deadline()).await.unwrap();
        assert!(seen >= written.revision, "read {seen} after {} was written", written.revision);
        assert_eq!(fleet.store(reader).state().get(b"/k").unwrap().value, format!("{n}"));
    }
    fleet.converge().await;
    let status = fleet.store(fleet.leader().await).status();
    assert_eq!(status.members.iter().filter(|member| member.voter).count(), 3);
    assert!(status.members.iter().all(|member| member.reachable == Some(true)), "{status:?}");
    assert!(fleet.stores().all(|store| store.status().members.len() == 3), "every member knows all API addresses");
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_read_needs_no_heartbeat_round_with_three_members() {
    let fleet = TestCluster::with_voters(3, Tuning::default()).await;
    fleet.write(1, "/k", "v").await.unwrap();
    let read_index = async |follower: u64, term_offset: u64| {
        let core = fleet.store(fleet.leader().await).core();
        let (applied, vote) = (core.applied_state.image().applied_index(), core.wal.vote().unwrap());
        let index = core.reader.read_index_without_round(follower, vote.term + term_offset, test_deadline()).await?;
        assert!(index >= applied, "{index} is before {applied}, which was acknowledged");
        Some(index)
    };
    let deadline = test_deadline();
    // A newly elected leader must commit an entry first.
    while read_index(fleet.leader().await % 3 + 1, 0).await.is_none() {
        assert!(Instant::now() < deadline, "the read still needs a round");
    }
    assert_eq!(
        read_index(fleet.leader().await % 3 + 1, 1).await,
        None,
        "the follower has since voted for another leader"
    );
    assert_eq!(read_index(9, 0).await, None, "the member is not a voter");
}

/// Clients on all surviving members write continuously while the leader is killed. Every acknowledged write must exist
/// afterwards, none may be applied twice, and the interruption is short.
#[tokio::test(flavor = "multi_thread")]
async fn killing_the_leader_loses_no_acknowledged_write() {
    let mut fleet = TestCluster::with_voters(3, Tuning::default()).await;
    for round in 0..3 {
        let leader = fleet.leader().await;
        let survivors: Vec<u64> = (1..=3).filter(|id| *id != leader).collect();
        let stop = Arc::new(AtomicBool::new(false));
        let longest = Arc::new(AtomicU64::new(0));
        let mut clients = Vec::new();
        for (client, member) in survivors.iter().cycle().take(6).enumerate() {
            let (store, stop, longest) = (fleet.store(*member).clone(), stop.clone(), longest.clone());
            clients.push(tokio::spawn(write_until(store, format!("/r{round}/c{client}"), stop, longest)));
        }
        sleep(Duration::from_millis(300)).await;
        fleet.kill(leader).await;
        sleep(Duration::from_millis(1500)).await;
        stop.store(true, Ordering::Relaxed);
        let mut acknowledged = Vec::new();
        for client in clients {
            acknowledged.extend(client.await.unwrap());
        }
        let next = fleet.leader().await;
        fleet.store(next).read_barrier(test_deadline()).await.unwrap();
        let state = fleet.store(next).state();
        for key in &acknowledged {
            let found = state.get(key.as_bytes()).unwrap_or_else(|| panic!("{key} was acknowledged and is lost"));
            assert_eq!(found.version, 1, "{key} was applied twice");
        }
        let count = acknowledged.len();
        println!("round {round}: {count} acknowledged writes, the longest took {} ms", longest.load(Ordering::Relaxed));
        fleet.start(leader).await.unwrap();
        fleet.converge().await;
    }
}

/// Writes new keys until stopped, and returns those that were acknowledged.
async fn write_until(store: Store, prefix: String, stop: Arc<AtomicBool>, longest: Arc<AtomicU64>) -> Vec<String> {
    let mut acknowledged = Vec::new();
    while !stop.load(Ordering::Relaxed) {
        let (key, start) = (format!("{prefix}/{}", acknowledged.len()), Instant::now());
        store.txn(put(&key, "v"), test_deadline()).await.unwrap_or_else(|error| panic!("{key}: {error:?}"));
        longest.fetch_max(start.elapsed().as_millis() as u64, Ordering::Relaxed);
        acknowledged.push(key);
    }
    acknowledged
}

#[tokio::test(flavor = "multi_thread")]
async fn state_survives_a_restart_of_all_members() {
    let mut fleet = TestCluster::with_voters(3, Tuning::default()).await;
    for n in 0..50 {
        fleet.write(n % 3 + 1, &format!("/k/{}", n % 7), &format!("{n}")).await.unwrap();
    }
    fleet.converge().await;
    let (revision, hash) = (fleet.store(1).state().revision(), fleet.store(1).state().hash());
    for id in 1..=3 {
        fleet.kill(id).await;
    }
    for id in 1..=3 {
        fleet.start(id).await.unwrap();
    }
    assert!(fleet.store(fleet.leader().await).read_barrier(test_deadline()).await.unwrap() >= revision);
    fleet.converge().await;
    assert_eq!((fleet.store(2).state().revision(), fleet.store(2).state().hash()), (revision, hash));
    fleet.write(2, "/k/after", "x").await.unwrap();
}

/// Simulates corruption at the end of the log, which cannot always be distinguished from a batch that was never synced.
#[tokio::test(flavor = "multi_thread")]
async fn lost_last_entry_is_replicated_again() {
    let mut fleet = TestCluster::with_voters(3, Tuning::default()).await;
    for n in 0..20 {
        fleet.write(1, "/k", &format!("{n}")).await.unwrap();
    }
    fleet.converge().await;
    let leader = fleet.leader().await;
    let follower = leader % 3 + 1;
    fleet.kill(follower).await;
    let dir = fleet.data_dir(follower);
    std::fs::remove_dir_all(dir.join("state.sled")).unwrap();
    let log = Wal::open(Arc::new(RealDisk), &dir.join("wal"), wal_options(&fleet.tuning)).unwrap();
    log.truncate(log.extent().last.unwrap().index).await.unwrap();
    log.close().await;
    fleet.start(follower).await.unwrap();
    fleet.write(leader, "/k", "after").await.unwrap();
    fleet.converge().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn late_member_joins_by_snapshot() {
    let tuning = Tuning { segment_bytes: 64 << 10, snapshot_entries: 150, ..Tuning::default() };
    let mut fleet = TestCluster::with_voters(1, tuning).await;
    let mut n = 0;
    let deadline = test_deadline();
    while fleet.store(1).status().purged_index == 0 {
        assert!(Instant::now() < deadline, "nothing was purged: {:?}", fleet.store(1).status());
        n += 1;
        fleet.write(1, &format!("/k/{}", n % 50), &"x".repeat(500)).await.unwrap();
    }
    fleet.join(2).await.unwrap();
    assert!(fleet.store(2).status().snapshot_index > 0, "the log alone was not enough");
    fleet.join(3).await.unwrap();
    fleet.write(3, "/k/after", "x").await.unwrap();
    fleet.converge().await;
    let leader = fleet.leader().await;
    fleet.kill(leader).await;
    let other = fleet.leader().await;
    fleet.write(other, "/k/later", "x").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn adding_a_member_is_idempotent_and_removal_works() {
    let mut fleet = TestCluster::with_voters(3, Tuning::default()).await;
    let leader = fleet.leader().await;
    let member = fleet.member(2);
    fleet.store(leader).add_member(member.clone(), test_deadline()).await.expect("adding a member again is a no-op");
    let conflicting = crate::Member { peer_address: "127.0.0.1:1".to_owned(), ..member };
    let result = fleet.store(leader).add_member(conflicting, test_deadline()).await;
    assert!(matches!(result, Err(StoreError::MemberConflict { id: 2, .. })), "{result:?}");
    let follower = (1..=3).find(|id| *id != leader).unwrap();
    let result = fleet.store(follower).add_member(fleet.member(2), test_deadline()).await;
    assert!(matches!(result, Err(StoreError::NotLeader { leader: Some(known) }) if known == leader), "{result:?}");
    fleet.store(leader).remove_member(follower, test_deadline()).await.unwrap();
    assert_eq!(fleet.store(leader).status().members.len(), 2);
    fleet.kill(follower).await;
    fleet.write(leader, "/k", "x").await.unwrap();
}

/// A leader that dies during a membership change leaves its successor in the joint configuration. Regression test for a
/// bug found by simulation: a successor that was itself being removed started another change and removed itself in the
/// middle of it.
#[tokio::test(flavor = "multi_thread")]
async fn interrupted_membership_change_completes_and_departing_leader_hands_over() {
    let mut fleet = TestCluster::with_voters(3, Tuning::default()).await;
    let leader = fleet.leader().await;
    let (leaving, staying) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    let core = fleet.store(leader).core();
    // Hold the lock so that the leader does not complete the change, as if it had died here.
    let change_guard = core.membership.lock.lock().await;
    let nodes: BTreeMap<_, _> = (1..=3).map(|id| (id, fleet.member(id).node())).collect();
    let joint_voters = vec![BTreeSet::from([1, 2, 3]), BTreeSet::from([leader, staying])];
    let joint_membership = Membership::new(joint_voters, nodes).unwrap();
    core.node.raft.append_membership(joint_membership, EntryPayload::Blank, []).await.unwrap();
    fleet.store(leader).transfer_leader(leaving, test_deadline()).await.unwrap();
    drop(change_guard);
    fleet.start(4).await.unwrap();
    let added = fleet.store(leaving).add_member(fleet.member(4), test_deadline()).await;
    assert!(
        matches!(added, Err(StoreError::NotLeader { .. })),
        "a leader that is being removed must not add members: {added:?}"
    );
    let remaining = BTreeSet::from([leader, staying]);
    let finished = |store: &Store| BTreeSet::from_iter(store.status().committed_members) == remaining;
    wait_until("the change is finished", || [leader, staying].iter().all(|id| finished(fleet.store(*id)))).await;
    fleet.kill(leaving).await;
    let next = fleet.leader().await;
    fleet.store(next).add_member(fleet.member(4), test_deadline()).await.unwrap();
    fleet.write(4, "/k", "x").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_transfers_leadership_before_shutdown() {
    let mut fleet = TestCluster::with_voters(3, Tuning::default()).await;
    let leader = fleet.leader().await;
    let client = (1..=3).find(|id| *id != leader).unwrap();
    let store = fleet.store(client).clone();
    let stop = Arc::new(AtomicBool::new(false));
    let stopped = stop.clone();
    let writing = tokio::spawn(async move {
        let mut longest = Duration::ZERO;
        while !stopped.load(Ordering::Relaxed) {
            let start = Instant::now();
            store.txn(put("/k", "x"), test_deadline()).await.unwrap();
            longest = longest.max(start.elapsed());
        }
        longest
    });
    sleep(Duration::from_millis(200)).await;
    fleet.shutdown(leader).await;
    sleep(Duration::from_millis(300)).await;
    stop.store(true, Ordering::Relaxed);
    let longest = writing.await.unwrap();
    println!("the longest write during a handover took {} ms", longest.as_millis());
    assert!(longest < Duration::from_millis(1500), "{longest:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn leadership_can_be_transferred() {
    let fleet = TestCluster::with_voters(3, Tuning::default()).await;
    let leader = fleet.leader().await;
    let next = leader % 3 + 1;
    fleet.store(leader).transfer_leader(next, test_deadline()).await.unwrap();
    let store = fleet.store(next).clone();
    wait_until("the chosen member is the leader", || store.leadership().borrow().is_leader).await;
}

/// All members are compared at the same log index while writes continue. Unreachable members are reported.
#[tokio::test(flavor = "multi_thread")]
async fn hash_check_compares_all_members() {
    let mut fleet = TestCluster::with_voters(3, Tuning::default()).await;
    let (leader, stop) = (fleet.leader().await, Arc::new(AtomicBool::new(false)));
    let client = fleet.store(leader % 3 + 1).clone();
    let longest = Arc::new(AtomicU64::new(0));
    let writer = tokio::spawn(write_until(client.clone(), "/k".to_owned(), stop.clone(), longest));
    for member in 1..=3 {
        let report = fleet.store(member).hash_check(test_deadline()).await.unwrap();
        assert_eq!((report.differing().count(), report.unresponsive().count()), (0, 0), "{report:?}");
        assert_eq!(report.members.iter().map(|entry| entry.member.id).collect::<Vec<_>>(), [1, 2, 3]);
        assert!(report.members.iter().all(|entry| entry.hash == Some(report.hash)));
    }
    stop.store(true, Ordering::Relaxed);
    writer.await.unwrap();
    let stopped_member = (leader + 1) % 3 + 1;
    fleet.kill(stopped_member).await;
    let report = client.hash_check(test_deadline()).await.unwrap();
    assert_eq!(report.unresponsive().map(|member| member.id).collect::<Vec<_>>(), [stopped_member]);
    assert_eq!(report.differing().count(), 0);
}

/// Without a majority, writes fail and the survivor does not claim to be the leader, but local reads still work.
#[tokio::test(flavor = "multi_thread")]
async fn minority_rejects_writes() {
    let mut fleet = TestCluster::with_voters(3, Tuning::default()).await;
    fleet.write(1, "/k", "x").await.unwrap();
    fleet.converge().await;
    let leader = fleet.leader().await;
    for id in (1..=3).filter(|id| *id != leader) {
        fleet.kill(id).await;
    }
    let store = fleet.store(leader).clone();
    wait_until("the leader steps down", || !store.leadership().borrow().is_leader).await;
    sleep(Duration::from_secs(2)).await;
    let started = Instant::now();
    let (written, read) = tokio::join!(store.txn(put("/k", "y"), test_deadline()), store.read_barrier(test_deadline()));
    assert!(matches!(written, Err(StoreError::NoQuorum)), "the write was definitely not applied: {written:?}");
    assert!(matches!(read, Err(StoreError::NoQuorum)), "{read:?}");
    assert!(started.elapsed() < Duration::from_secs(2), "requests fail fast: {:?}", started.elapsed());
    assert_eq!(store.state().get(b"/k").unwrap().value, "x");
    let unchecked = store.hash_check(Instant::now() + Duration::from_millis(300)).await;
    assert!(matches!(unchecked, Err(StoreError::NoQuorum | StoreError::Timeout)), "{unchecked:?}");
    for id in (1..=3).filter(|id| *id != leader) {
        fleet.start(id).await.unwrap();
    }
    fleet.leader().await;
    fleet.write(leader, "/k", "z").await.unwrap();
    fleet.converge().await;
}

/// Writes until a write fails, and returns its error and duration.
async fn write_until_error(store: Store) -> (StoreError, Duration) {
    loop {
        let started = Instant::now();
        if let Err(error) = store.txn(put("/k", "x"), test_deadline()).await {
            return (error, started.elapsed());
        }
    }
}

/// A write in flight when quorum is lost may still be committed once members return, so its client promptly gets a
/// timeout (unknown outcome). An isolated follower has forwarded nothing and reports a definite failure.
#[tokio::test(flavor = "multi_thread")]
async fn write_in_flight_at_quorum_loss_has_an_unknown_outcome() {
    let mut fleet = TestCluster::with_voters(3, Tuning::default()).await;
    let leader = fleet.leader().await;
    let store = fleet.store(leader).clone();
    let writing = tokio::spawn(write_until_error(store.clone()));
    for id in (1..=3).filter(|id| *id != leader) {
        fleet.kill(id).await;
    }
    let (error, took) = writing.await.unwrap();
    assert!(matches!(error, StoreError::Timeout), "{error:?}");
    assert!(took < Duration::from_secs(5), "{took:?}");
    let restarted = leader % 3 + 1;
    fleet.start(restarted).await.unwrap();
    fleet.write(fleet.leader().await, "/k", "y").await.unwrap();
    let leader = fleet.leader().await;
    let isolated = if leader == restarted { store } else { fleet.store(restarted).clone() };
    fleet.converge().await;
    fleet.kill(leader).await;
    sleep(Duration::from_secs(2)).await;
    let started = Instant::now();
    let written = isolated.txn(put("/k", "z"), test_deadline()).await;
    assert!(matches!(written, Err(StoreError::NoQuorum)), "{written:?}");
    assert!(started.elapsed() < Duration::from_secs(2), "{:?}", started.elapsed());
}

/// A removed member's certificate stays valid for a long time, but the leader no longer serves it, and the member finds
/// out why.
#[tokio::test(flavor = "multi_thread")]
async fn removed_member_rejects_requests_with_a_removed_error() {
    let fleet = TestCluster::with_voters(3, Tuning::default()).await;
    let leader = fleet.leader().await;
    let removed_id = leader % 3 + 1;
    fleet.write(removed_id, "/before", "x").await.expect("its stream to the leader is open");
    fleet.store(leader).remove_member(removed_id, test_deadline()).await.unwrap();
    let mut outcome = fleet.write(removed_id, "/after", "x").await.unwrap_err();
    if matches!(outcome, StoreError::Timeout) {
        // On a busy machine, the write may time out before the member detects its removal.
        outcome = fleet.write(removed_id, "/after", "x").await.unwrap_err();
    }
    let expected =
        format!("member {removed_id} was removed from the cluster: it no longer accepts writes or linearizable reads");
    assert_eq!(outcome.to_string(), expected);
    let outcome = fleet.store(removed_id).read_barrier(test_deadline()).await;
    assert!(matches!(outcome, Err(StoreError::Removed { id }) if id == removed_id), "{outcome:?}");
    assert!(fleet.store(removed_id).status().removed && fleet.store(removed_id).state().get(b"/before").is_some());
    assert!(!fleet.store(leader).status().removed);
    fleet.write(leader, "/later", "x").await.unwrap();
    let state = fleet.store(leader).state();
    assert!(state.get(b"/before").is_some() && state.get(b"/after").is_none());
}

/// A member that was down when it was removed learns of it when it restarts.
#[tokio::test(flavor = "multi_thread")]
async fn member_removed_while_down_detects_it_after_restart() {
    let mut fleet = TestCluster::with_voters(3, Tuning::default()).await;
    let leader = fleet.leader().await;
    let removed_id = leader % 3 + 1;
    fleet.kill(removed_id).await;
    fleet.store(leader).remove_member(removed_id, test_deadline()).await.unwrap();
    let restarted = fleet.start(removed_id).await.expect("the member restarts from its own data directory");
    let result = restarted.txn(put("/k", "x"), test_deadline()).await;
    assert!(matches!(result, Err(StoreError::Removed { id }) if id == removed_id), "{result:?}");
}

/// An unresponsive new member stays in the membership as a learner and does not count towards the quorum. Adding it
/// again once it is back promotes it to voter.
#[tokio::test(flavor = "multi_thread")]
async fn learner_that_cannot_catch_up_is_not_promoted() {
    let mut fleet = TestCluster::with_voters(3, Tuning::default()).await;
    fleet.start(4).await.unwrap();
    fleet.kill(4).await;
    let leader = fleet.leader().await;
    let deadline = Instant::now() + Duration::from_secs(1);
    let added = fleet.store(leader).add_member(fleet.member(4), deadline).await;
    assert!(matches!(added, Err(StoreError::Timeout)), "{added:?}");
    let votes =
        |store: &Store| store.status().members.iter().map(|entry| (entry.member.id, entry.voter)).collect::<Vec<_>>();
    assert_eq!(votes(fleet.store(leader)), [(1, true), (2, true), (3, true), (4, false)]);
    fleet.kill(leader % 3 + 1).await;
    let leader = fleet.leader().await;
    fleet.write(leader, "/k", "x").await.expect("two of three voters are a majority");
    fleet.start(4).await.unwrap();
    fleet.store(leader).add_member(fleet.member(4), test_deadline()).await.unwrap();
    assert!(votes(fleet.store(leader)).contains(&(4, true)));
}

/// A second membership change waits for the first. If that does not finish in time, the second is rejected and has no
/// effect.
#[tokio::test(flavor = "multi_thread")]
async fn membership_changes_are_serialized() {
    let mut fleet = TestCluster::with_voters(3, Tuning::default()).await;
    fleet.start(4).await.unwrap();
    let leader = fleet.leader().await;
    let (store, removed_id) = (fleet.store(leader), leader % 3 + 1);
    let (added, removed) = tokio::join!(
        store.add_member(fleet.member(4), test_deadline()),
        store.remove_member(removed_id, test_deadline())
    );
    assert!(added.is_ok() && removed.is_ok(), "{added:?} {removed:?}");
    let members =
        || BTreeSet::from_iter(store.status().members.iter().filter(|entry| entry.voter).map(|entry| entry.member.id));
    let remaining: BTreeSet<u64> = (1..=4).filter(|id| *id != removed_id).collect();
    assert_eq!(members(), remaining);
    let first = store.core().membership.lock.lock().await;
    let error = store.remove_member(4, Instant::now() + Duration::from_millis(300)).await.unwrap_err();
    assert_eq!(error.to_string(), "another membership change is in progress");
    drop(first);
    assert_eq!(members(), remaining);
}
