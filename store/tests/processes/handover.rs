//! A leader that shuts down gracefully transfers leadership first.

use std::time::Duration;

use super::cluster::{Cluster, ClusterOptions};
use super::ledger::Ledger;
use super::load::under_load;
use super::scheduling;

/// An election would take at least 500 ms, the minimum time before a follower becomes a candidate.
const MAX_TRANSFER_PAUSE: Duration = Duration::from_millis(450);

#[test]
fn leader_transfers_leadership_before_shutdown() {
    let _turn = scheduling::exclusive();
    let (cluster, ledger) = (Cluster::start(ClusterOptions::default()), Ledger::default());
    let mut pauses = Vec::new();
    under_load(&cluster, &ledger, || {
        for _ in 0..5 {
            ledger.await_acks(20);
            let leader = cluster.leader();
            ledger.start_measuring_pauses();
            cluster.expect(leader, "stop");
            ledger.await_acks(5);
            pauses.push(ledger.longest_pause());
            cluster.kill(leader);
            cluster.run(leader).expect("the member restarts");
        }
    });
    ledger.verify(&cluster);
    println!("write pauses during leadership transfers: {pauses:?}");
    pauses.sort_unstable();
    assert!(
        pauses[pauses.len() / 2] < MAX_TRANSFER_PAUSE,
        "the pauses indicate elections instead of transfers: {pauses:?}"
    );
}
