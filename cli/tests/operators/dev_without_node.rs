//! `xebec dev` where pods cannot run, and with `--no-node`.

use std::net::TcpListener;

use crate::harness::{Masters, until};

/// The master's default directory, below the home directory.
const SERVER: &str = ".local/share/xebec/dev/no-node";

fn wait_for_output(masters: &Masters, name: &str, expected: &str) {
    until(expected, || {
        let log = masters.read_log(name);
        if log.contains(expected) { Ok(()) } else { Err(log) }
    });
}

#[test]
fn machine_that_cannot_run_pods_gets_the_reason_a_master_and_the_console() {
    let mut masters = Masters::empty();
    std::fs::write(masters.path("a.yaml"), "{apiVersion: v1, kind: ConfigMap, metadata: {name: a}}").unwrap();
    masters.start_dev("m1", &["--data-dir=data", "--keep", "-f=a.yaml"]);
    for expected in ["not found: containerd", "ignoring --keep", "pods stay Pending", "#code=", "All objects are ready"]
    {
        wait_for_output(&masters, "m1", expected);
    }
    assert!(masters.has_config_map("data/no-node", "a"));
}

#[test]
fn data_survives_a_second_start_and_the_loss_of_the_port() {
    let mut masters = Masters::empty();
    masters.start_dev("m1", &["--no-node"]);
    masters.create_config_map(SERVER, "kept");
    let url = masters.api_url(SERVER);
    masters.start_dev("m2", &["--no-node"]);
    let (status, error) = masters.wait_for_exit("m2");
    assert!(!status.success() && error.contains("another `xebec dev` is using"), "{error}");
    assert!(masters.has_config_map(SERVER, "kept"));

    masters.kill("m1");
    let _taken = until("the port", || TcpListener::bind(&url["https://".len()..]).map_err(|error| error.to_string()));
    masters.start_dev("m3", &["--no-node"]);
    wait_for_output(&masters, "m3", "#code=");
    assert_ne!(masters.api_url(SERVER), url);
    assert!(masters.has_config_map(SERVER, "kept"));
}

#[test]
fn cluster_with_a_node_is_not_started_without_it() {
    let mut masters = Masters::empty();
    std::fs::create_dir_all(masters.path("data/server")).unwrap();
    for flags in [&["--data-dir=data"][..], &["--data-dir=data", "--no-node"]] {
        masters.start_dev("m1", flags);
        let (status, error) = masters.wait_for_exit("m1");
        assert!(!status.success() && error.contains("has a node"), "{error}");
        assert!(!masters.path("data/no-node").exists());
    }
}
