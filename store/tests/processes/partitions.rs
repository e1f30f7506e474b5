//! Asymmetric and partial network partitions.

use std::time::Duration;

use xebec_test_support::machine::Need;
use xebec_test_support::skip;

use super::cluster::{ALL, Cluster, ClusterOptions};
use super::ledger::Ledger;
use super::load::under_load;
use super::machine::Hosts;
use super::scheduling;

/// Maximum time without an acknowledged write.
const MAX_OUTAGE: Duration = Duration::from_secs(2);
/// Duration of each partition.
const PARTITION_DURATION: Duration = Duration::from_millis(2500);

#[test]
fn one_way_partitions_stop_writes_for_at_most_two_seconds() {
    if skip::unless(Need::Networks) {
        return;
    }
    let _turn = scheduling::exclusive();
    let hosts = Hosts::new();
    let options = ClusterOptions { namespaces: Some(hosts.namespaces()), ..ClusterOptions::default() };
    let (cluster, ledger) = (Cluster::start(options), Ledger::default());
    under_load(&cluster, &ledger, || {
        for (from, to) in ALL.into_iter().flat_map(|from| ALL.map(|to| (from, to))).filter(|(from, to)| from != to) {
            let leader = cluster.leader();
            let cuts = [(from, to)];
            check_partition(
                &hosts,
                &cluster,
                &ledger,
                &cuts,
                &format!("{from} cannot reach {to}, leader was {leader}"),
            );
        }
        for middle in ALL {
            let (first, second) = ((middle + 1) % 3, (middle + 2) % 3);
            let leader = cluster.leader();
            let cuts = [(first, second), (second, first)];
            check_partition(
                &hosts,
                &cluster,
                &ledger,
                &cuts,
                &format!("only {middle} reaches both others, leader was {leader}"),
            );
        }
    });
    ledger.verify(&cluster);
}

/// Pre-vote: an isolated member first checks whether it could win an election. Its term therefore stays the same, and
/// it does not depose the leader when it reconnects.
#[test]
fn isolated_member_does_not_increase_its_term() {
    if skip::unless(Need::Networks) {
        return;
    }
    let _turn = scheduling::exclusive();
    let hosts = Hosts::new();
    let options = ClusterOptions { namespaces: Some(hosts.namespaces()), ..ClusterOptions::default() };
    let (cluster, ledger) = (Cluster::start(options), Ledger::default());
    under_load(&cluster, &ledger, || {
        ledger.await_acks(30);
        let leader = cluster.leader();
        let (isolated, term) = ((leader + 1) % 3, cluster.expect((leader + 1) % 3, "term"));
        for peer in ALL.into_iter().filter(|peer| *peer != isolated) {
            hosts.cut(isolated, peer);
            hosts.cut(peer, isolated);
        }
        std::thread::sleep(PARTITION_DURATION);
        assert_eq!(cluster.expect(isolated, "term"), term, "the isolated member started an election");
        hosts.heal();
        ledger.await_acks(30);
    });
    ledger.verify(&cluster);
}

fn check_partition(hosts: &Hosts, cluster: &Cluster, ledger: &Ledger, cuts: &[(usize, usize)], description: &str) {
    ledger.await_acks(30);
    ledger.start_measuring_pauses();
    cuts.iter().for_each(|(from, to)| hosts.cut(*from, *to));
    std::thread::sleep(PARTITION_DURATION);
    let outage = ledger.longest_pause();
    hosts.heal();
    println!("{description}: {} ms without a write", outage.as_millis());
    assert!(outage <= MAX_OUTAGE, "{description}: {} ms without a write", outage.as_millis());
    cluster.leader();
}
