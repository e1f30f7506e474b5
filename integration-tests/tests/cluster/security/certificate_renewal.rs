//! Renews all certificates twice, so that no node still has the key that its sessions started with. Open sessions stay
//! open and new requests succeed.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{shop, wait};

/// A loaded master may respond slowly.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(60);
const CA_COUNT: usize = 4;
/// A script that keeps an exec session open until the test creates `/renewed`.
const WAIT_SCRIPT: &str = "until [ -e /renewed ]; do sleep 1; done; rm /renewed; echo still here";

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let exec_args = ["exec", "visitor", "-n", shop::NAMESPACE, "--"];
    let mut session = client.follow(&[&exec_args[..], &["sh", "-c", WAIT_SCRIPT]].concat())?;
    let leaf_count = 5 * cluster.masters.len() + cluster.workers.len();
    for _ in 0..2 {
        wait::until("all certificates to be renewed", RENEWAL_TIMEOUT, || {
            let renewed = client.run(&["certificate", "renew", "--all"])?;
            ensure!(
                renewed.matches(" renewed, valid until ").count() == leaf_count,
                "expected {leaf_count} renewed certificates:\n{renewed}"
            );
            Ok(())
        })?;
    }
    client.run(&[&exec_args[..], &["touch", "/renewed"]].concat())?;
    session.line_with("still here")?;
    wait::until("all certificates to be listed", RENEWAL_TIMEOUT, || {
        let listed: Value = serde_json::from_str(&client.run(&["certificate", "list", "-o", "json"])?)?;
        let certificates = listed["certificates"].as_array().context("the output has no certificate list")?;
        let valid = certificates.iter().filter(|certificate| certificate["state"] == "valid").count();
        ensure!(valid == leaf_count + CA_COUNT, "{valid} certificates are valid: {listed}");
        Ok(())
    })
}
