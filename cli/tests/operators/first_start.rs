//! Tests of a new master's log output, and of `xebec check` against a running master.

use std::os::unix::fs::MetadataExt;

use serde_json::Value;

use super::harness::{Masters, until, xebec_command};

#[test]
fn new_master_logs_join_instructions_and_no_permission_errors() {
    let mut masters = Masters::empty();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    masters.create_config_map("m1", "settled");
    let log = until("the join instructions", || {
        let log = masters.read_log("m1");
        if log.contains("More masters join with:\n") { Ok(log) } else { Err(log) }
    });
    assert!(!log.contains("forbidden"), "{log}");
}

#[test]
fn new_master_keeps_running_when_its_output_pipe_is_closed() {
    let mut masters = Masters::empty();
    masters.start_with_closed_output("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    masters.create_config_map("m1", "unheard");
}

#[test]
fn check_reaches_a_master_and_names_the_error_of_a_wrong_port() {
    let mut masters = Masters::empty();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    let home = masters.path("");
    let check = |listen: &str, server: &str| {
        std::fs::write(home.join("check.yaml"), format!("listen: {listen}\npeer-listen: 127.0.0.1:0\n"))
            .expect("write the configuration file");
        let args = ["check", "server", "--config", "check.yaml", "--server", server, "-o", "json"];
        let output = xebec_command(&home).args(args).output().expect("the binary starts");
        let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("no JSON: {output:?}"));
        assert_eq!(report["passed"], output.status.success());
        (output.status.code(), report["checks"].to_string())
    };
    let api = masters.api_url("m1");
    let (code, checks) = check(api.trim_start_matches("https://"), &api);
    assert!(code == Some(0) && checks.contains("agrees with") && checks.contains("running xebec server"), "{checks}");
    let taken = std::net::TcpListener::bind("127.0.0.1:0").expect("a free port");
    let (code, checks) = check(&taken.local_addr().expect("it is bound").to_string(), &api);
    assert!(code == Some(1) && checks.contains("--listen"), "{checks}");
    masters.kill("m1");
    let (code, checks) = check("127.0.0.1:0", &api);
    assert!(code == Some(1) && checks.contains("cannot connect to"), "{checks}");
}

#[test]
fn fatal_error_has_its_priority_in_the_journal() {
    let home = tempfile::tempdir().expect("create a temporary directory");
    let log = |inode_offset: u64| {
        let path = home.path().join("log");
        let file = std::fs::File::create(&path).expect("create the log file");
        let metadata = file.metadata().expect("it is open");
        let stream = format!("{}:{}", metadata.dev(), metadata.ino() + inode_offset);
        let args = ["server", "--listen", "nowhere"];
        xebec_command(home.path())
            .args(args)
            .env("JOURNAL_STREAM", stream)
            .stderr(file)
            .status()
            .expect("the binary starts");
        std::fs::read_to_string(path).expect("it was written")
    };
    assert!(log(0).starts_with("<3>error: --listen"), "{}", log(0));
    assert!(log(1).starts_with("error: --listen"), "a JOURNAL_STREAM inherited for another stream must be ignored");
}
