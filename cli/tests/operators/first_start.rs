//! What a new master says, that it needs no listener, and what `xebec check` finds of it.

use std::os::unix::fs::MetadataExt;

use serde_json::Value;

use super::rig::{Masters, program};

#[test]
fn a_new_master_tells_how_others_join_and_complains_of_nothing() {
    let mut masters = Masters::none();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    masters.write("m1", "settled");
    let said = masters.said("m1");
    assert!(said.contains("More masters join with:\n") && !said.contains("forbidden"), "{said}");
}

#[test]
fn a_new_master_goes_on_when_nobody_reads_its_log() {
    let mut masters = Masters::none();
    masters.start_unheard("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    masters.write("m1", "unheard");
}

#[test]
fn check_reaches_a_master_and_names_the_error_of_a_wrong_port() {
    let mut masters = Masters::none();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    let home = masters.path("");
    let check = |listen: &str, server: &str| {
        std::fs::write(home.join("check.yaml"), format!("listen: {listen}\npeer-listen: 127.0.0.1:0\n"))
            .expect("there is room");
        let words = ["check", "server", "--config", "check.yaml", "--server", server, "-o", "json"];
        let output = program(&home).args(words).output().expect("the program starts");
        let report: Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("no JSON: {output:?}"));
        assert_eq!(report["passed"], output.status.success());
        (output.status.code(), report["checks"].to_string())
    };
    let api = masters.api_of("m1");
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
fn a_fatal_error_has_its_priority_in_the_journal() {
    let home = tempfile::tempdir().expect("there is room");
    let log = |inode_offset: u64| {
        let path = home.path().join("log");
        let file = std::fs::File::create(&path).expect("there is room");
        let metadata = file.metadata().expect("it is open");
        let stream = format!("{}:{}", metadata.dev(), metadata.ino() + inode_offset);
        let words = ["server", "--listen", "nowhere"];
        program(home.path()).args(words).env("JOURNAL_STREAM", stream).stderr(file).status().expect("it starts");
        std::fs::read_to_string(path).expect("it was written")
    };
    assert!(log(0).starts_with("<3>error: --listen"), "{}", log(0));
    assert!(log(1).starts_with("error: --listen"), "the variable was inherited");
}
