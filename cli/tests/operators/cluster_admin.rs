//! Tests of leadership transfer, member removal, state hash checks, Secret encryption and CA rotation.

use serde_json::Value;

use super::harness::{Masters, cells, until};

#[test]
fn cluster_commands_show_members_and_transfer_leadership() {
    let masters = Masters::start_three();
    let status = masters.run("m2", &["cluster", "status"]);
    let (head, table) = status.split_once("\n\n").expect("a header and a table");
    let names: Vec<&str> = head.lines().filter_map(|line| line.split(':').next()).collect();
    assert_eq!(names, ["Cluster", "Leader", "Term", "Revision", "Answered"], "{status}");
    let table = cells(table);
    assert_eq!(table[0], ["NAME", "ROLE", "STATE", "MATCHED", "LAG"]);
    let rows: Vec<&[String]> = table[1..].iter().map(|row| &row[..3]).collect();
    assert_eq!(rows, [["m1", "leader", "reachable"], ["m2", "voter", "reachable"], ["m3", "voter", "reachable"]]);

    let members = cells(&masters.run("m3", &["cluster", "members"]));
    assert_eq!(members[0], ["ID", "NAME", "ROLE", "API", "PEER"]);
    assert!(members[1..].iter().all(|row| row.len() == 5 && row[3].starts_with("127.0.0.1:")), "{members:?}");

    for to in ["m2", "m3", "m1"] {
        // On an overloaded machine, another election may happen before all members have observed this one.
        until("all members agree on the leader", || {
            assert_eq!(masters.run("m2", &["cluster", "transfer-leader", to]), format!("{to} is now the leader\n"));
            check_leader(&masters, to)
        });
    }
    let rejected = masters.try_run("m1", &["cluster", "transfer-leader", "m9"]);
    assert!(!rejected.success && rejected.stderr.contains("there is no master \"m9\"; the masters are m1, m2, m3"));
    masters.create_config_map("m3", "after");

    let compared = masters.run("m1", &["cluster", "hash-check"]);
    let (_, table) = compared.split_once("\n\n").expect("a revision and a table");
    let table = cells(table);
    assert_eq!(table[0], ["NAME", "HASH", "STATE"]);
    assert!(table[1..].iter().all(|row| row[1] == table[1][1] && row[2] == "equal"), "{compared}");
    let compared = masters.json("m2", &["cluster", "hash-check"]);
    assert_eq!((&compared["equal"], compared["members"].as_array().map(Vec::len)), (&Value::from(true), Some(3)));
}

fn check_leader(masters: &Masters, expected: &str) -> Result<(), String> {
    for master in ["m1", "m2", "m3"] {
        let status = masters.json(master, &["cluster", "status"]);
        let members = status["members"].as_array().ok_or("no members")?;
        let current_leader = members.iter().find(|member| member["leader"] == true).ok_or("no leader")?;
        if current_leader["name"] != expected || current_leader["id"] != status["leaderId"] {
            return Err(format!("{master}: {status}"));
        }
    }
    Ok(())
}

/// Even the leader can be removed. Its process logs the reason and exits, and does so on every restart until it is
/// given a join token.
#[test]
fn removed_master_logs_the_reason_and_exits() {
    let mut masters = Masters::start_three();
    masters.run("m1", &["cluster", "transfer-leader", "m3"]);
    let removed = until("m3 is removed", || {
        let result = masters.try_run("m1", &["cluster", "remove-member", "m3"]);
        if result.success { Ok(result.stdout) } else { Err(result.stderr) }
    });
    assert_eq!(removed, "m3 removed; remaining masters: m1, m2\n");
    let assert_removed = |(status, last): (std::process::ExitStatus, String)| {
        assert!(!status.success() && last.contains("this master was removed from its cluster"), "{status}: {last}");
    };
    assert_removed(masters.wait_for_exit("m3"));
    masters.restart("m3");
    assert_removed(masters.wait_for_exit("m3"));
    let rejected = masters.try_run("m2", &["cluster", "remove-member", "m3"]);
    assert!(!rejected.success && rejected.stderr.contains("there is no master \"m3\""), "{}", rejected.stderr);
    masters.join("m3");
    masters.wait_for_voters("m2", 3);
    masters.create_config_map("m3", "after");
}

#[test]
fn secrets_encryption_can_be_inspected_rotated_and_disabled() {
    let mut masters = Masters::empty();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    let status = || masters.json("m1", &["secrets-encryption", "status"]);
    let before = status();
    assert_eq!(before["encrypted"], true, "{before}");
    let rotated = masters.run("m1", &["secrets-encryption", "rotate-keys"]);
    assert!(rotated.starts_with("Secrets:   encrypted\nKey:       "), "{rotated}");
    let after = status();
    assert!(after["key"] != before["key"] && rotated.contains(after["key"].as_str().unwrap_or("none")), "{after}");
    let clear = masters.run("m1", &["secrets-encryption", "disable"]);
    assert!(clear.starts_with("Secrets:   in clear text\nKey:       -\n"), "{clear}");
    let rejected = masters.try_run("m1", &["secrets-encryption", "rotate-keys"]);
    assert!(!rejected.success && rejected.stderr.contains("Secrets are not encrypted"), "{}", rejected.stderr);
}

#[test]
fn certificate_authorities_can_be_rotated() {
    let mut masters = Masters::empty();
    masters.start("m1", &["--cluster-init"]);
    masters.wait_for_voters("m1", 1);
    let command = ["certificate", "rotate-authority"];
    let stage = || masters.json("m1", &[&command[..], &["--status"]].concat())["stage"].clone();
    assert_eq!(stage(), Value::Null);
    let early = masters.try_run("m1", &[&command[..], &["--finish"]].concat());
    assert!(!early.success && early.stderr.contains("no CA rotation is in progress"), "{}", early.stderr);

    let renewed = masters.run("m1", &command);
    assert!(renewed.starts_with("Stage 1 of 3") && renewed.ends_with("--finish\n"), "{renewed}");
    assert_eq!(stage(), "renew");
    let finished = masters.run("m1", &[&command[..], &["--finish"]].concat());
    assert!(finished.contains("the old CAs are no longer trusted"), "{finished}");
    assert_eq!(stage(), Value::Null);
    masters.create_config_map("m1", "after");
}
