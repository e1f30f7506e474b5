//! Packet loss between members.

use std::time::Duration;

use xebec_test_support::machine::Need;
use xebec_test_support::skip;

use super::cluster::{Cluster, ClusterOptions};
use super::ledger::Ledger;
use super::load::under_load;
use super::machine::Hosts;
use super::scheduling;

/// Duration of each period of packet loss.
const LOSS_DURATION: Duration = Duration::from_secs(20);

/// Test cases: loss percentage, maximum leader changes, and maximum time without an acknowledged write. TCP retransmits
/// a lost packet after 200 ms, and again after another 400 ms; by then a follower may start an election.
const LOSS_CASES: [(u32, u64, Duration); 2] = [(5, 1, Duration::from_secs(2)), (20, 6, Duration::from_secs(5))];

#[test]
fn packet_loss_loses_no_write_and_rarely_changes_the_leader() {
    if skip::unless(Need::Networks) {
        return;
    }
    let _turn = scheduling::exclusive();
    let hosts = Hosts::new();
    let options = ClusterOptions { namespaces: Some(hosts.namespaces()), ..ClusterOptions::default() };
    let (cluster, ledger) = (Cluster::start(options), Ledger::default());
    under_load(&cluster, &ledger, || {
        for (percent, max_changes, max_pause) in LOSS_CASES {
            ledger.await_acks(50);
            let (acks, term) = (ledger.acks(), cluster.term());
            ledger.start_measuring_pauses();
            hosts.drop_packets(percent);
            std::thread::sleep(LOSS_DURATION);
            let (acks, changes, pause) = (ledger.acks() - acks, cluster.term() - term, ledger.longest_pause());
            hosts.heal();
            println!(
                "{percent} % loss: {acks} writes in {} s, longest pause {} ms, {changes} leader changes",
                LOSS_DURATION.as_secs(),
                pause.as_millis()
            );
            assert!(changes <= max_changes, "{percent} % loss: {changes} leader changes");
            assert!(pause <= max_pause, "{percent} % loss: {} ms without a write", pause.as_millis());
        }
    });
    ledger.verify(&cluster);
}
