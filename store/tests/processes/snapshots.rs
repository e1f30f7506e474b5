//! Snapshot transfer to a new member: it is sent in chunks while writes continue, and is installed only when complete.

use std::path::PathBuf;
use std::time::Duration;

use super::cluster::{Cluster, ClusterOptions, until};
use super::ledger::Ledger;
use super::load::under_load;
use super::scheduling;

/// The member that receives the snapshot.
const NEW_MEMBER: usize = 2;
/// Enough data for the transfer to take a while.
const VALUE_COUNT: usize = 200;
const VALUE_BYTES: usize = 250_000;
/// A snapshot transfer blocks no writes; this allows for brief stalls of the machine.
const MAX_PAUSE: Duration = Duration::from_secs(1);

#[test]
fn snapshot_transfer_blocks_no_writes_and_is_installed_only_when_complete() {
    let _turn = scheduling::exclusive();
    let (cluster, ledger) = (Cluster::start(ClusterOptions::default()), Ledger::default());
    for n in 0..VALUE_COUNT {
        cluster.expect(cluster.leader(), &format!("fill /large/{n:04} {VALUE_BYTES}"));
    }
    under_load(&cluster, &ledger, || {
        until("the start of the log is purged", || purged(&cluster) > 0);
        cluster.kill(NEW_MEMBER);
        ledger.await_acks(20);
        ledger.start_measuring_pauses();
        cluster.rebuild(NEW_MEMBER);
        println!("{} ms without a write during the snapshot transfer", ledger.longest_pause().as_millis());
        assert!(ledger.longest_pause() < MAX_PAUSE, "{:?}", ledger.longest_pause());
        assert!(
            query_number(&cluster, NEW_MEMBER, "snapshot") > 0,
            "the member caught up from the log instead of a snapshot"
        );

        cluster.kill(NEW_MEMBER);
        kill_during_transfer(&cluster);
        ledger.await_acks(20);
    });
    ledger.verify(&cluster);
    until("no partial snapshot remains", || partial_snapshots(&cluster).is_empty());
}

/// Kills the new member once it has a partial snapshot, and restarts it.
fn kill_during_transfer(cluster: &Cluster) {
    std::thread::scope(|scope| {
        let joined = scope.spawn(|| cluster.rebuild(NEW_MEMBER));
        until("a partial snapshot exists", || {
            cluster.member(NEW_MEMBER).is_some() && !partial_snapshots(cluster).is_empty()
        });
        cluster.kill(NEW_MEMBER);
        assert!(!partial_snapshots(cluster).is_empty(), "the transfer finished before the kill");
        cluster.run(NEW_MEMBER).expect("the member starts despite the partial snapshot");
        joined.join().expect("the member still joins");
    });
}

/// Returns the new member's partial snapshot files.
fn partial_snapshots(cluster: &Cluster) -> Vec<PathBuf> {
    let files = std::fs::read_dir(cluster.dir(NEW_MEMBER).join("snap")).into_iter().flatten();
    let paths = files.filter_map(Result::ok).map(|file| file.path());
    paths.filter(|path| path.extension().is_some_and(|extension| extension == "part")).collect()
}

/// Returns the index up to which all members except the new one have purged their log.
fn purged(cluster: &Cluster) -> u64 {
    [0, 1].map(|at| query_number(cluster, at, "purged")).into_iter().min().unwrap_or_default()
}

fn query_number(cluster: &Cluster, at: usize, command: &str) -> u64 {
    cluster.expect(at, command).parse().expect("the member replies with a number")
}
