//! The history and the users that release aab67e90 stored. The control plane's `release_compatibility` checks the rest.

use std::fs::File;

use flate2::read::GzDecoder;
use serde_json::{Value, json};
use xebec_integration_tests::command;
use xebec_test_support::machine::Need;
use xebec_test_support::skip;

use crate::harness::Masters;

const RELEASE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../integration-tests/released/aab67e90");
const NAMESPACE: &str = "--namespace=at-aab67e90";

/// Returns variables that set the clock to the day after the release, because its users expire within a year.
fn clock_of_the_release() -> Vec<(&'static str, String)> {
    let variable = |name| {
        let value = command::run("faketime", &["-m", "2027-01-01 12:00 UTC", "printenv", name]).expect("run faketime");
        (name, value.trim().to_owned())
    };
    vec![variable("LD_PRELOAD"), variable("FAKETIME"), ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned())]
}

fn start(environment: Vec<(&'static str, String)>) -> Masters {
    let mut masters = Masters::empty();
    masters.environment = environment;
    let data = File::open(format!("{RELEASE}/data.tar.gz")).expect("open the release's data");
    tar::Archive::new(GzDecoder::new(data)).unpack(masters.dir("m1")).expect("unpack the data");
    // It names the release's port, which this test does not own.
    std::fs::remove_file(masters.dir("m1").join("admin.kubeconfig")).expect("remove the kubeconfig");
    let listeners = [(); 2].map(|()| std::net::TcpListener::bind("127.0.0.1:0").expect("find a free port"));
    let [api, peers] = listeners.map(|listener| listener.local_addr().expect("an address").to_string());
    masters.restart_with("m1", &["--listen", &api, "--peer-listen", &peers, "--history-retention=36500d"]);
    masters.wait_for_voters("m1", 1);
    masters
}

#[test]
fn history_of_the_release_is_listed_and_read() {
    let masters = start(Vec::new());
    let stored: Value = serde_json::from_reader(File::open(format!("{RELEASE}/history.json")).unwrap()).unwrap();
    let stored = stored["entries"].as_array().unwrap();
    // The safe rollout has no node to run on, so it may add entries.
    let shown = masters.json("m1", &["history", NAMESPACE]);
    assert_eq!(shown["entries"].as_array().unwrap().get(..stored.len()), Some(stored.as_slice()));
    assert_eq!(shown["gaps"], json!([]));
    let at = |object, revision| masters.json("m1", &["get", NAMESPACE, object, "--at", revision]);
    assert_eq!(at("configmap/settings", "778")["data"]["colour"], "red");
    assert_eq!(at("configmap/settings", "779")["data"]["colour"], "blue");
    assert_eq!(at("secret/login", "805")["data"]["password"], "Zmlyc3Q=");
    assert_eq!(at("configmap/gone", "806")["metadata"]["name"], "gone");
}

#[test]
fn users_of_the_release_keep_their_access_or_stay_revoked() {
    if skip::unless(Need::Program("faketime")) {
        return;
    }
    let masters = start(clock_of_the_release());
    let get = |user: &str, namespace| {
        let kubeconfig = masters.dir("m1").join(format!("{user}-aab67e90.kubeconfig"));
        masters.try_run_as(&kubeconfig, &["get", "configmaps", namespace, "--server", &masters.api_url("m1")])
    };
    let allowed = get("kept", NAMESPACE);
    assert!(allowed.stdout.contains("settings"), "{}", allowed.stderr);
    for (user, namespace, expected) in
        [("kept", "--namespace=default", "cannot list"), ("revoked", NAMESPACE, "Unauthorized")]
    {
        let refused = get(user, namespace);
        assert!(!refused.success && refused.stderr.contains(expected), "{user}: {}", refused.stderr);
    }
}
