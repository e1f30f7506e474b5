//! Tests that old disks, lost quorums and restores never give clients two states of one cluster.

use std::fs;
use std::process::Command;

use super::harness::{Masters, until, xebec_command};

const STALE_LIST: &str = "/api/v1/configmaps?resourceVersion=0";

fn wait_for_output(masters: &Masters, master: &str, args: &[&str], text: &str) {
    until(text, || {
        let result = masters.try_run(master, args);
        let output = result.stdout + &result.stderr;
        if output.contains(text) { Ok(()) } else { Err(output) }
    });
}

#[test]
fn master_with_another_history_is_shut_out_and_keeps_its_writes() {
    let mut masters = Masters::start_three();
    masters.create_config_map("m1", "common");
    assert!(masters.has_config_map("m2", "common") && masters.has_config_map("m3", "common"));
    masters.kill("m2");
    assert!(Command::new("cp").arg("-a").args([masters.dir("m2"), masters.path("old")]).status().unwrap().success());
    masters.restart("m2");
    masters.kill("m3");
    masters.create_config_map("m1", "only-on-m1");
    // A later write records that the first is committed.
    masters.create_config_map("m1", "last-on-m1");
    masters.kill("m1");
    masters.kill("m2");
    fs::remove_dir_all(masters.dir("m2")).unwrap();
    fs::rename(masters.path("old"), masters.dir("m2")).unwrap();
    masters.restart("m2");
    masters.restart("m3");
    masters.create_config_map("m2", "after");
    masters.restart("m1");

    let alarm = "master m1 has diverged from the majority";
    wait_for_output(&masters, "m2", &["cluster", "status"], alarm);
    wait_for_output(&masters, "m2", &["get", "events", "-A"], alarm);
    wait_for_output(&masters, "m2", &["get", "--raw", "/metrics"], "xebec_store_diverged_members 1");
    wait_for_output(&masters, "m1", &["get", "--raw", STALE_LIST], alarm);
    assert_eq!(masters.try_run("m2", &["cluster", "hash-check"]).code, Some(1));
    let kept =
        until("the export", || fs::read(masters.dir("m1").join("diverged.snap")).map_err(|error| error.to_string()));
    assert!(String::from_utf8_lossy(&kept).contains("only-on-m1"));
    assert!(String::from_utf8_lossy(&kept).contains("last-on-m1"));
    masters.run("m2", &["cluster", "remove-member", "m1"]);
    wait_for_output(&masters, "m2", &["cluster", "status", "-o", "json"], r#""divergence": null"#);
}

#[test]
fn watch_ends_on_a_master_without_a_quorum() {
    let mut masters = Masters::start_three();
    masters.create_config_map("m1", "seen");
    let mut command = xebec_command(&masters.path(""));
    command.args(["get", "--raw", "/api/v1/configmaps?watch=true", "--request-timeout=10m", "--kubeconfig"]);
    command.arg(masters.dir("m1").join("admin.kubeconfig")).stdout(fs::File::create(masters.path("watch")).unwrap());
    let mut watch = command.spawn().unwrap();
    until("the first event", || {
        let events = fs::read_to_string(masters.path("watch")).unwrap();
        if events.contains("seen") { Ok(()) } else { Err(events) }
    });
    masters.kill("m2");
    masters.kill("m3");
    until("the watch to end", || watch.try_wait().unwrap().ok_or_else(|| "it is open".to_owned()));
    assert!(watch.wait().unwrap().success());
}

#[test]
fn leader_exits_if_it_cannot_read_its_log() {
    let mut masters = Masters::start_three();
    masters.kill("m3");
    masters.create_config_map("m1", "first");
    // More than the log keeps in memory, and less than causes a snapshot.
    fs::write(masters.path("value"), "x".repeat(900_000)).unwrap();
    for n in 0..8 {
        masters.run("m1", &["create", "configmap", &format!("c{n}"), "--from-file=value"]);
    }
    masters.kill("m2");
    let segment = fs::File::options().write(true).open(masters.dir("m1").join("store/wal/0000000000000001.seg"));
    std::os::unix::fs::FileExt::write_all_at(&segment.unwrap(), b"damage", 2_500_000).unwrap();
    masters.restart("m3");
    let (status, last_line) = masters.wait_for_exit("m1");
    assert!(!status.success() && last_line.contains("damaged"), "{last_line}");
}

#[test]
fn second_restore_of_a_snapshot_reuses_no_revision() {
    let mut masters = Masters::empty();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    masters.run("m1", &["snapshot", "save", "./backup.snap"]);
    let [first, second] = [(); 2].map(|()| {
        masters.kill("m1");
        masters.run("m1", &["snapshot", "restore", "./backup.snap", "--data-dir", "m1"]);
        masters.restart("m1");
        masters.create_config_map("m1", "after");
        masters.json("m1", &["cluster", "status"])["revision"].as_u64().unwrap()
    });
    assert!(second > first + 10_000, "{first}, then {second}");
}
