//! A leader that is suspended for several seconds and then resumes, unaware that time has passed.

use std::time::Duration;

use super::cluster::{ALL, Cluster, ClusterOptions, until};
use super::ledger::Ledger;
use super::load::under_load;
use super::scheduling;

/// How long the leader is suspended.
const FREEZE_DURATION: Duration = Duration::from_secs(10);
/// Maximum time without an acknowledged write: one election on a busy machine.
const MAX_OUTAGE: Duration = Duration::from_secs(4);
/// Number of reads queued at the old leader before it resumes, so that it handles them before it learns of the new
/// leader.
const READS: usize = 50;

#[test]
fn a_frozen_leader_steps_down_and_serves_no_stale_read() {
    let _turn = scheduling::exclusive();
    let (cluster, ledger) = (Cluster::start(ClusterOptions::default()), Ledger::default());
    under_load(&cluster, &ledger, || {
        ledger.await_acks(50);
        let old_leader = cluster.leader();
        let (frozen, term) = (cluster.member(old_leader).expect("the leader is running"), cluster.term());
        ledger.start_measuring_pauses();
        frozen.freeze();
        until("another member becomes the leader", || {
            ALL.into_iter().any(|at| at != old_leader && is_leader(&cluster, at))
        });
        std::thread::sleep(FREEZE_DURATION);
        let outage = ledger.longest_pause();
        let fresh = read_during_resume(&cluster, &ledger, old_leader);
        until("the old leader steps down", || !is_leader(&cluster, old_leader));
        println!(
            "{} ms without a write; of {READS} reads at the old leader {fresh} were answered, none of them stale",
            outage.as_millis()
        );
        assert!(outage < MAX_OUTAGE, "{} ms without a write", outage.as_millis());
        assert!(cluster.term() > term, "no new leader was elected");
        ledger.await_acks(50);
    });
    ledger.verify(&cluster);
}

fn is_leader(cluster: &Cluster, at: usize) -> bool {
    cluster.try_command(at, "leads").is_some_and(|answer| answer == "ok true")
}

/// Resumes the old leader with reads queued, and returns how many succeeded. Asserts that each reflects all writes
/// acknowledged before it was sent.
fn read_during_resume(cluster: &Cluster, ledger: &Ledger, old_leader: usize) -> usize {
    let before = ledger.highest_revision();
    let read = || {
        let answer = cluster.try_command(old_leader, "barrier").expect("the old leader is running");
        let revision =
            answer.strip_prefix("ok ").map(|text| text.parse::<u64>().expect("the member replies with a number"));
        assert!(
            revision.is_none_or(|read_revision| read_revision >= before),
            "stale read: revision {revision:?} after {before} was acknowledged"
        );
        usize::from(revision.is_some())
    };
    std::thread::scope(|scope| {
        let reads: Vec<_> = (0..READS).map(|_| scope.spawn(read)).collect();
        // Let the read commands queue up in the pipe.
        std::thread::sleep(Duration::from_millis(200));
        cluster.member(old_leader).expect("the old leader was not killed").thaw();
        reads.into_iter().map(|read| read.join().expect("no read was stale")).sum()
    })
}
