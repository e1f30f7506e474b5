//! Slow and failing disk syncs.

use std::time::Duration;

use super::cluster::{Cluster, ClusterOptions};
use super::ledger::Ledger;
use super::load::under_load;
use super::scheduling;

/// Duration of each period of slow syncs.
const SLOW_PERIOD: Duration = Duration::from_secs(4);

#[test]
fn slow_syncs_cause_no_election_storm_and_a_failed_sync_exits_the_process() {
    let _turn = scheduling::exclusive();
    let (cluster, ledger) = (Cluster::start(ClusterOptions::default()), Ledger::default());
    under_load(&cluster, &ledger, || {
        ledger.await_acks(20);
        let leader = cluster.leader();
        for (role, at) in [("the leader", leader), ("a follower", (leader + 1) % 3)] {
            let (acks, changes) = measure_with_slow_disk(&cluster, &ledger, at);
            println!("200 ms syncs on {role}: {acks} writes in {} s, {changes} leader changes", SLOW_PERIOD.as_secs());
            assert!(changes <= 1, "election storm: {changes} leader changes");
            assert!(acks > 0, "writes continue");
        }
        let leader = cluster.leader();
        cluster.expect(leader, "fault sync eio 1");
        assert!(cluster.has_exited(leader, Duration::from_secs(5)), "the member kept running after its disk failed");
        ledger.await_acks(20);
        cluster.run(leader).expect("the member restarts with a healthy disk");
        ledger.await_acks(20);
    });
    ledger.verify(&cluster);
}

/// Slows down a member's disk for a while, and returns the number of acknowledgements and leader changes in that time.
fn measure_with_slow_disk(cluster: &Cluster, ledger: &Ledger, at: usize) -> (u64, u64) {
    let (acks, term) = (ledger.acks(), cluster.term());
    cluster.expect(at, "fault sync slow 200");
    std::thread::sleep(SLOW_PERIOD);
    let counts = (ledger.acks() - acks, cluster.term() - term);
    cluster.expect(at, "fault none none 0");
    ledger.await_acks(20);
    counts
}
