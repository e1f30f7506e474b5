//! Wall-clock jumps of hours must not expire leases early, keep them from expiring, or affect anything else.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use xebec_test_support::machine::Need;
use xebec_test_support::skip;

use super::cluster::{ALL, Cluster, ClusterOptions, until};
use super::ledger::Ledger;
use super::load::under_load;
use super::scheduling;

#[test]
fn clock_jumps_do_not_affect_lease_expiry() {
    if skip::unless(Need::Program("faketime")) {
        return;
    }
    let _turn = scheduling::shared();
    let temp_dir = tempfile::tempdir().expect("create a temporary directory");
    let clocks = [0, 1, 2].map(|at: usize| temp_dir.path().join(format!("clock-{at}")));
    clocks.iter().for_each(|clock| set_clock_offset(clock, "+0"));
    let variables = [0, 1, 2].map(|at: usize| faketime_env(&clocks[at]));
    let (cluster, ledger) =
        (Cluster::start(ClusterOptions { variables, ..ClusterOptions::default() }), Ledger::default());
    cluster.expect(cluster.leader(), &format!("lease 7 {}", Duration::from_secs(1800).as_millis()));
    cluster.expect(cluster.leader(), "put /long kept 7");
    under_load(&cluster, &ledger, || {
        for (n, jump) in ["+3600", "-7200", "+0"].into_iter().enumerate() {
            // Shift the leader's clock first, then all clocks.
            set_clock_offset(&clocks[cluster.leader()], jump);
            assert_leases_expire_on_time(&cluster, &ledger, 100 + n);
            clocks.iter().for_each(|clock| set_clock_offset(clock, jump));
            assert_leases_expire_on_time(&cluster, &ledger, 200 + n);
        }
    });
    ledger.verify(&cluster);
}

/// Asserts that a short lease expires within seconds and that the long lease does not.
fn assert_leases_expire_on_time(cluster: &Cluster, ledger: &Ledger, lease: usize) {
    ledger.await_acks(20);
    let leader = cluster.leader();
    cluster.expect(leader, &format!("lease {lease} 500"));
    cluster.expect(leader, &format!("put /short x {lease}"));
    until("the short lease expires", || cluster.expect(leader, "range /short").is_empty());
    // The short lease expired, so the expiry check has run since the jump.
    for at in ALL {
        cluster.expect(at, "barrier");
        assert_eq!(cluster.expect(at, "range /long"), "/long=kept", "a clock jump expired a lease");
    }
}

/// Returns environment variables for Debian's libfaketime, which shifts a process's wall clock by the offset in a file
/// and leaves its other clocks unchanged.
fn faketime_env(clock: &Path) -> Vec<(String, String)> {
    let variables = [
        ("LD_PRELOAD", faketime_library().display().to_string()),
        ("FAKETIME_TIMESTAMP_FILE", clock.display().to_string()),
        ("FAKETIME_NO_CACHE", "1".to_owned()),
        ("DONT_FAKE_MONOTONIC", "1".to_owned()),
        ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
    ];
    variables.map(|(name, value)| (name.to_owned(), value)).to_vec()
}

fn faketime_library() -> PathBuf {
    let files = Command::new("dpkg").args(["--listfiles", "libfaketime"]).output().expect("dpkg is available");
    let files = String::from_utf8_lossy(&files.stdout).into_owned();
    let found = files.lines().find(|line| line.ends_with("/libfaketimeMT.so.1"));
    found.expect("this test needs the Debian package faketime (`cargo xtask setup`)").into()
}

fn set_clock_offset(clock: &Path, jump: &str) {
    // Replace the file atomically, because members may read it at any time.
    let temp_path = clock.with_extension("new");
    std::fs::write(&temp_path, jump)
        .and_then(|()| std::fs::rename(&temp_path, clock))
        .expect("write the clock offset file");
}
