//! Power loss during writes: each member's directory is on its own ext4 file system, which is shut down without
//! flushing.

use std::time::Duration;

use xebec_test_support::machine::Need;
use xebec_test_support::skip;

use super::cluster::{ALL, Cluster, ClusterOptions};
use super::ledger::Ledger;
use super::load::under_load;
use super::machine::Volume;
use super::scheduling;

/// How long to wait for a member to exit by itself after its disk fails. A member that happens not to write is then
/// killed.
const EXIT_GRACE_PERIOD: Duration = Duration::from_millis(300);

#[test]
fn power_cuts_lose_nothing_acknowledged() {
    if skip::unless(Need::LoopDevices) {
        return;
    }
    let _turn = scheduling::shared();
    let temp_dir = tempfile::tempdir().expect("create a temporary directory");
    let volumes = ["a", "b", "c"].map(|name| Volume::ext4(temp_dir.path(), name, 128 << 20));
    let dirs = [0, 1, 2].map(|at: usize| volumes[at].mount_point().to_owned());
    let (cluster, ledger) =
        (Cluster::start(ClusterOptions { dirs: Some(dirs), ..ClusterOptions::default() }), Ledger::default());
    let cuts = scheduling::iterations("XEBEC_POWER_CUTS", 9);
    under_load(&cluster, &ledger, || {
        for cut in 0..cuts {
            ledger.await_acks(30);
            // Cut power to one, two and all members in turn. The two may include the leader.
            let members: Vec<usize> = ALL.into_iter().map(|at| (at + cut) % 3).take(1 + cut % 3).collect();
            cut_power(&cluster, &ledger, &volumes, &members);
        }
        ledger.await_acks(30);
    });
    ledger.verify(&cluster);
    println!("{cuts} power cuts");
}

/// Acknowledgements are ignored from just before the cut until the members are dead, because an in-flight sync may be
/// falsely reported as complete.
fn cut_power(cluster: &Cluster, ledger: &Ledger, volumes: &[Volume; 3], members: &[usize]) {
    ledger.set_recording(false);
    members.iter().for_each(|at| volumes[*at].cut_power());
    for at in members {
        if !cluster.has_exited(*at, EXIT_GRACE_PERIOD) {
            cluster.kill(*at);
        }
    }
    ledger.set_recording(true);
    members.iter().for_each(|at| volumes[*at].restore_power());
    members
        .iter()
        .for_each(|at| cluster.run(*at).unwrap_or_else(|error| panic!("member {at} does not start: {error}")));
}
