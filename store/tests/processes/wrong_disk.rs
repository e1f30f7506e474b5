//! Disks that were swapped between members or wiped.

use super::cluster::{Cluster, ClusterOptions};
use super::ledger::Ledger;
use super::load::under_load;
use super::scheduling;

#[test]
fn swapped_and_wiped_disks_are_rejected() {
    let _turn = scheduling::shared();
    let (cluster, ledger) = (Cluster::start(ClusterOptions::default()), Ledger::default());
    under_load(&cluster, &ledger, || ledger.await_acks(50));

    [1, 2].iter().for_each(|at| cluster.kill(*at));
    cluster.swap_dirs(1, 2);
    for at in [1, 2] {
        let error = cluster.run(at).expect_err("a member must not start on another member's disk");
        assert!(error.contains("WrongDisk"), "{error}");
    }
    cluster.swap_dirs(1, 2);
    [1, 2].iter().for_each(|at| cluster.run(*at).expect("a member starts on its own disk"));

    cluster.kill(1);
    std::fs::remove_dir_all(cluster.dir(1)).expect("remove the member's directory");
    let error = cluster.run(1).expect_err("a member must not start on a wiped disk");
    assert!(error.contains("Emptied"), "{error}");
    cluster.rebuild(1);
    under_load(&cluster, &ledger, || ledger.await_acks(50));
    ledger.verify(&cluster);
}
