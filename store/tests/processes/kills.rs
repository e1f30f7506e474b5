//! Repeated SIGKILL of the leader, a follower, and all members.

use std::time::Duration;

use super::cluster::{ALL, Cluster, ClusterOptions};
use super::ledger::Ledger;
use super::load::under_load;
use super::scheduling;

/// Limit for the median write pause after the leader is killed. Allows for a machine that is busy with other tests.
const MAX_MEDIAN_PAUSE: Duration = Duration::from_secs(2);
/// Limit for the 99th percentile. On a two-core machine busy with other tests, a candidate may be late once or twice; a
/// dedicated machine needs one second.
const MAX_P99_PAUSE: Duration = Duration::from_secs(5);

#[test]
fn sigkill_loses_nothing_acknowledged() {
    let _turn = scheduling::shared();
    let (cluster, ledger) = (Cluster::start(ClusterOptions::default()), Ledger::default());
    let cycles = scheduling::iterations("XEBEC_KILLS", 30);
    let mut pauses = Vec::new();
    under_load(&cluster, &ledger, || {
        for cycle in 0..cycles {
            ledger.await_acks(20);
            match cycle % 3 {
                0 => pauses.push(kill_leader(&cluster, &ledger)),
                1 => kill_follower(&cluster, &ledger, cycle),
                _ => kill_all(&cluster),
            }
        }
        ledger.await_acks(20);
    });
    ledger.verify(&cluster);
    pauses.sort_unstable();
    // Round up, so that with few samples the 99th percentile is the maximum.
    let percentile = |percent: usize| pauses[((pauses.len() - 1) * percent).div_ceil(100)];
    let summary_ms = [50, 90, 99, 100].map(|percent| percentile(percent).as_millis());
    println!("{cycles} kills; write pause after killing the leader (median, p90, p99, max): {summary_ms:?} ms");
    assert!(percentile(50) < MAX_MEDIAN_PAUSE && percentile(99) < MAX_P99_PAUSE, "{pauses:?}");
}

fn kill_leader(cluster: &Cluster, ledger: &Ledger) -> Duration {
    let leader = cluster.leader();
    ledger.start_measuring_pauses();
    cluster.kill(leader);
    ledger.await_acks(1);
    let pause = ledger.longest_pause();
    cluster.run(leader).expect("the member restarts");
    pause
}

fn kill_follower(cluster: &Cluster, ledger: &Ledger, cycle: usize) {
    let follower = (cluster.leader() + 1 + cycle % 2) % 3;
    cluster.kill(follower);
    ledger.await_acks(10);
    cluster.run(follower).expect("the member restarts");
}

fn kill_all(cluster: &Cluster) {
    ALL.iter().for_each(|at| cluster.kill(*at));
    ALL.iter().for_each(|at| cluster.run(*at).expect("the member restarts"));
}
