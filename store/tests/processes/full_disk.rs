//! Full disks: an alarm is raised before space runs out, reads and deletes keep working, and writes resume as soon as
//! space is available.

use std::fs::File;
use std::io::Write;
use std::path::Path;

use nix::sys::statvfs::statvfs;
use xebec_test_support::machine::Need;
use xebec_test_support::skip;

use super::cluster::{ALL, Cluster, ClusterOptions, until};
use super::ledger::Ledger;
use super::load::under_load;
use super::machine::Volume;
use super::scheduling;

const MIB: u64 = 1 << 20;

#[test]
fn a_full_disk_raises_an_alarm_and_loses_nothing() {
    if skip::unless(Need::Mounts) {
        return;
    }
    let _turn = scheduling::shared();
    let temp_dir = tempfile::tempdir().expect("create a temporary directory");
    let volumes = ["a", "b", "c"].map(|name| Volume::tmpfs(temp_dir.path(), name, 48 * MIB));
    let dirs = [0, 1, 2].map(|at: usize| volumes[at].mount_point().to_owned());
    let segments = || vec![("MEMBER_SEGMENT".to_owned(), MIB.to_string())];
    let variables = [segments(), segments(), segments()];
    let options = ClusterOptions { dirs: Some(dirs), reserve: 12 * MIB, variables, ..ClusterOptions::default() };
    let (cluster, ledger) = (Cluster::start(options), Ledger::default());
    under_load(&cluster, &ledger, || ledger.await_acks(100));

    // A leader that is the only member low on space transfers leadership.
    let full = cluster.leader();
    add_ballast(volumes[full].mount_point(), 8 * MIB);
    until("a member with free space becomes the leader", || cluster.leader() != full);
    under_load(&cluster, &ledger, || ledger.await_acks(100));
    remove_ballast(volumes[full].mount_point());

    let written = write_until_no_space(&cluster);
    assert!(written > 0, "the alarm was raised before anything was written");
    // A follower that took its snapshot later has a larger one than the leader, and may have run out of space for some
    // entries.
    volumes.iter().for_each(|volume| volume.grow(96 * MIB));
    cluster.settle();
    until("each log has a spare segment", || volumes.iter().all(|volume| has_spare(volume.mount_point())));
    // Use up the remaining space, including any freed by an aborted checkpoint or snapshot. Only the log's preallocated
    // space remains.
    until("writes are rejected with NoSpace", || {
        volumes.iter().for_each(|volume| add_ballast(volume.mount_point(), 0));
        cluster.try_command(cluster.leader(), "put /more x").expect("the leader is running").contains("NoSpace")
    });
    for n in 0..written / 2 {
        cluster.expect(cluster.leader(), &format!("delete /fill/{n:04}"));
    }
    ALL.iter().for_each(|at| drop(cluster.expect(*at, "barrier")));
    assert!(!cluster.expect(cluster.leader(), "range /fill/").contains("/fill/0000"));

    for volume in &volumes {
        remove_ballast(volume.mount_point());
        volume.grow(192 * MIB);
    }
    until("writes are accepted again", || {
        cluster.try_command(cluster.leader(), "put /more x").is_some_and(|response| response.starts_with("ok"))
    });
    under_load(&cluster, &ledger, || ledger.await_acks(100));
    ledger.verify(&cluster);
}

/// Writes until the leader reports `NoSpace`, and returns the number of earlier writes.
fn write_until_no_space(cluster: &Cluster) -> usize {
    for n in 0.. {
        let answer =
            cluster.try_command(cluster.leader(), &format!("fill /fill/{n:04} 200000")).expect("the leader is running");
        if answer.contains("NoSpace") {
            return n;
        }
        assert!(n < 10_000, "the alarm was never raised");
    }
    unreachable!("the loop ends only by returning")
}

/// Whether the log of the member in `mount_point` has preallocated its next segment.
fn has_spare(mount_point: &Path) -> bool {
    let mut files = std::fs::read_dir(mount_point.join("store/wal")).expect("the log directory exists").flatten();
    files.any(|file| file.path().extension().is_none() && file.file_name().to_string_lossy().starts_with("spare-"))
}

/// Grows a ballast file until only `free_bytes` bytes are free.
fn add_ballast(mount_point: &Path, free_bytes: u64) {
    let free = || {
        statvfs(mount_point)
            .map(|stats| stats.blocks_available() * stats.fragment_size())
            .expect("the mount point exists")
    };
    let mut ballast = File::options()
        .create(true)
        .append(true)
        .open(mount_point.join("ballast"))
        .expect("creating an empty file needs no space");
    let chunk = vec![1; 4096];
    // A failed write means that the disk is full: other processes may have used the space that was just free.
    while free() > free_bytes && ballast.write_all(&chunk).is_ok() {}
}

fn remove_ballast(mount_point: &Path) {
    std::fs::remove_file(mount_point.join("ballast")).expect("remove the ballast file");
}
