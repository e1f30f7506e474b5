//! Masters whose addresses, flags or files have changed since their first start.

use std::fs;

use super::disaster_recovery::free_address;
use super::harness::{Masters, until};

fn wait_for_warning(masters: &Masters, name: &str, parts: &[&str]) {
    until(&format!("{name} warns about {parts:?}"), || {
        let log = masters.read_log(name);
        let is_found = log.lines().any(|line| line.contains("WARN") && parts.iter().all(|part| line.contains(part)));
        if is_found { Ok(()) } else { Err(log) }
    });
}

fn single_master(flags: &[&str]) -> Masters {
    let mut masters = Masters::empty();
    masters.start("m1", &[&["--cluster-init"], flags].concat());
    masters.create_config_map("m1", "kept");
    until("m1 has started", || {
        Some(()).filter(|()| masters.read_log("m1").contains("join with")).ok_or_else(String::new)
    });
    masters
}

#[test]
fn renumbered_master_rejoins_and_a_copy_of_a_running_one_is_refused() {
    let mut masters = Masters::start_three();
    masters.kill("m2");
    let copied = std::process::Command::new("cp").arg("-a").args([masters.dir("m2"), masters.dir("copy")]).status();
    assert!(copied.unwrap().success());
    masters.restart("m2");
    masters.wait_for_voters("m2", 3);
    let flags = ["--advertise-address=127.0.0.2"];
    masters.restart_with("copy", &flags);
    let (status, _) = masters.wait_for_exit("copy");
    assert!(!status.success() && masters.read_log("copy").contains("master m2 already runs at 127.0.0.1:"));

    masters.kill("m2");
    masters.restart_with("m2", &flags);
    masters.wait_for_voters("m2", 3);
    until("the new address is saved", || {
        let saved = fs::read_to_string(masters.dir("m2").join("master.json")).unwrap();
        if saved.contains("127.0.0.2") { Ok(()) } else { Err(saved) }
    });
    masters.kill("m1");
    masters.create_config_map("m3", "needs-the-vote-of-m2");

    masters.run("m3", &["cluster", "transfer-leader", "m2"]);
    masters.kill("m2");
    let status = until("the loss of quorum is reported", || {
        let status = masters.run("m3", &["cluster", "status"]);
        if status.contains("quorum is lost: m3 cannot reach m1 and m2") { Ok(status) } else { Err(status) }
    });
    assert!(status.contains("Leader:    none") && status.contains("`xebec cluster recover` on m3"), "{status}");
}

#[test]
fn restore_takes_the_data_directory_and_a_new_address_from_its_settings() {
    let mut masters = single_master(&["--api-host", "localhost"]);
    masters.run("m1", &["snapshot", "save", "backup.snap"]);
    masters.kill("m1");
    fs::write(masters.path("server.yaml"), format!("data-dir: {}\nname: other\n", masters.dir("m1").display()))
        .unwrap();
    let flags = ["--advertise-address=127.0.0.3"];
    let restore = [&["snapshot", "restore", "backup.snap", "--config", "server.yaml"], &flags[..]].concat();
    let restored = masters.try_run("m1", &restore);
    assert!(
        restored.success && restored.stderr.contains("--name other is ignored, and m1 stays"),
        "{}",
        restored.stderr
    );
    masters.restart("m1");
    masters.wait_for_voters("m1", 1);
    assert!(masters.run("m1", &["cluster", "members"]).contains("127.0.0.3:") && masters.has_config_map("m1", "kept"));
    assert!(masters.api_url("m1").starts_with("https://localhost:"));

    let [api, peers] = [free_address(), free_address()];
    let flags = ["--advertise-address=127.0.0.1", "--listen", &api, "--peer-listen", &peers];
    masters.run(
        "m1",
        &[&["snapshot", "restore", "backup.snap", "--data-dir=drill", "--pki=m1/pki", "--name=drill"], &flags[..]]
            .concat(),
    );
    masters.restart("drill");
    masters.create_config_map("drill", "written");
    std::thread::sleep(std::time::Duration::from_secs(1));
    assert!(masters.api_url("drill").starts_with("https://127.0.0.1:"), "a copy must not take the original's name");
}

#[test]
fn differing_flags_and_lost_files_do_not_keep_a_master_from_starting() {
    let mut masters = single_master(&[]);
    fs::write(masters.path("token"), masters.run("m1", &["token", "create", "--role", "server"])).unwrap();
    let server = masters.api_url("m1");
    let join = ["--server", &server, "--token-file", "token"];
    masters.start("m2", &[&join[..], &["--cluster-cidr", "10.60.0.0/16"]].concat());
    masters.wait_for_voters("m2", 2);
    wait_for_warning(&masters, "m2", &["--cluster-cidr 10.60.0.0/16", "10.42.0.0/16"]);
    until("m2 has started", || fs::metadata(masters.path("m2/masters.json")).map_err(|error| error.to_string()));
    masters.kill("m2");
    for lost in ["token", "m2/pki/serving.pem", "m2/admin.kubeconfig"] {
        fs::remove_file(masters.path(lost)).unwrap();
    }
    for truncated in ["m2/masters.json", "m2/pki/peer.pem"] {
        fs::write(masters.path(truncated), "").unwrap();
    }
    let stale = ["--name=other", "--service-cidr=10.61.0.0/16", "--advertise-address=192.0.2.9"];
    masters.restart_with("m2", &[&join[..], &stale].concat());
    masters.create_config_map("m2", "after");
    wait_for_warning(&masters, "m2", &["--name other", "m2 stays"]);
    wait_for_warning(&masters, "m2", &["--service-cidr 10.61.0.0/16", "10.43.0.0/16"]);
    wait_for_warning(&masters, "m2", &["--advertise-address 192.0.2.9", "stays at 127.0.0.1"]);
}

#[test]
fn master_that_the_leader_cannot_reach_gets_the_cause_and_joins_once_it_is_corrected() {
    let mut masters = single_master(&[]);
    let token = masters.run("m1", &["token", "create", "--role", "server"]);
    let server = masters.api_url("m1");
    let join = [
        "--name=m2",
        "--listen=127.0.0.1:0",
        "--peer-listen=127.0.0.1:0",
        "--server",
        &server,
        "--token",
        token.trim(),
    ];
    masters.restart_with("m2", &[&join[..], &["--advertise-address=127.0.0.5"]].concat());
    wait_for_warning(&masters, "m2", &["the leader cannot reach", "127.0.0.5:", "--advertise-address"]);
    until("the event exists", || {
        let events = masters.run("m1", &["get", "events"]);
        if events.contains("MasterUnreachable") { Ok(()) } else { Err(events) }
    });
    masters.wait_for_voters("m1", 1);
    masters.kill("m2");
    masters.restart_with("m2", &[&join[..], &["--advertise-address=127.0.0.1"]].concat());
    masters.wait_for_voters("m2", 2);
}
