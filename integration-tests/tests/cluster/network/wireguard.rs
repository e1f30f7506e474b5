//! Turns node-to-node encryption on and off while pods communicate. Nodes whose kernel lacks WireGuard report that and
//! continue unencrypted.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::Value;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::command;
use xebec_integration_tests::{shop, skip, wait};

/// An unresponsive peer node is reported after 30 seconds.
const CONDITION_TIMEOUT: Duration = Duration::from_secs(60);
const NAMESPACE: &str = "kube-system";

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let host = cluster.plan.worker(1).namespace;
    let has_wireguard = command::run("ip", &["-n", &host, "link", "add", "probe", "type", "wireguard"]).is_ok();
    if has_wireguard {
        command::run("ip", &["-n", &host, "link", "delete", "probe"])?;
    } else {
        skip::named("network::wireguard", "WireGuard")?;
    }
    client.run(&["create", "configmap", "xebec-network", "-n", NAMESPACE, "--from-literal=encryption=wireguard"])?;
    let expect = if has_wireguard { ("True", "is encrypted") } else { ("False", "no WireGuard") };
    let turned_on = wait_for_condition(&client, Some(expect));
    client.run(&["delete", "configmap", "xebec-network", "-n", NAMESPACE])?;
    turned_on?;
    wait_for_condition(&client, None)
}

/// Waits until every node's `NetworkEncrypted` condition has the expected status and message, or is absent for `None`.
/// Meanwhile a pod sends requests to shop pods on both nodes.
fn wait_for_condition(client: &Client, expect: Option<(&str, &str)>) -> Result<()> {
    wait::until("the nodes to report their encryption state", CONDITION_TIMEOUT, || {
        shop::get_from_pod(client)?;
        for node in client.list(&["nodes"])? {
            let conditions = node["status"]["conditions"].as_array().into_iter().flatten();
            let reported: Vec<&Value> =
                conditions.filter(|condition| condition["type"] == "NetworkEncrypted").collect();
            let matches = match (expect, reported.as_slice()) {
                (None, []) => true,
                (Some((status, fragment)), [reported]) => {
                    reported["status"] == status
                        && reported["message"].as_str().is_some_and(|text| text.contains(fragment))
                }
                _ => false,
            };
            ensure!(matches, "{} reports {reported:?}", node["metadata"]["name"]);
        }
        Ok(())
    })
}
