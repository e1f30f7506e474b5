//! A LoadBalancer Service has a dedicated IP address. The node that announces it is powered off, and another node takes
//! the address over.

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{http, shop, wait};

/// Nodes program a change within milliseconds; the rest is slack for a loaded machine.
const REACHABLE_TIMEOUT: Duration = Duration::from_secs(30);
/// A node is considered down after 4 s without a heartbeat; the rest is slack for a loaded machine.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(30);
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
const ANNOUNCER_ANNOTATION: &str = "xebec.dev/announced-by";

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let [a, b, c] = cluster.plan.subnet;
    let address = Ipv4Addr::new(a, b, c, 200);
    let addresses = format!("--from-literal=load-balancer-addresses={address}");
    client.run(&["create", "configmap", "xebec-network", "-n", "kube-system", &addresses])?;
    let result = check_failover(cluster, &client, address);
    // Ignore the exit code: the Service may not have been created.
    client.try_run(&["delete", "service", "door", "-n", shop::NAMESPACE])?;
    client.run(&["delete", "configmap", "xebec-network", "-n", "kube-system"])?;
    result
}

fn check_failover(cluster: &mut Cluster, client: &Client, address: Ipv4Addr) -> Result<()> {
    // The client pod has no controller and would not be replaced, so power off a worker that does not run it.
    let client_pod = client.get(&["pod", "visitor", "-n", shop::NAMESPACE])?;
    let client_node = client_pod["spec"]["nodeName"].as_str().context("the client pod has no node")?.to_owned();
    let victim = cluster
        .workers
        .iter()
        .position(|worker| worker.host.name != client_node)
        .context("no worker without the client pod")?;
    let service = json!({"apiVersion": "v1", "kind": "Service",
        "metadata": {"name": "door", "namespace": shop::NAMESPACE,
            "annotations": {ANNOUNCER_ANNOTATION: cluster.workers[victim].host.name}},
        "spec": {"type": "LoadBalancer", "selector": {"app": "till"}, "ports": [{"port": 80, "targetPort": "http"}]}});
    client.run_with_input(&["apply", "-f", "-"], &service.to_string())?;
    wait_until_reachable(address, REACHABLE_TIMEOUT).context("before the node failure")?;
    wait_for_announcer(client, &cluster.workers[victim].host.name)?;
    cluster.power_off(victim)?;
    let failover =
        wait_for_announcer(client, &client_node).and_then(|()| wait_until_reachable(address, FAILOVER_TIMEOUT));
    cluster.power_on(victim)?;
    cluster.wait_until_nodes_are_ready(RECOVERY_TIMEOUT)?;
    failover.context("after the node failure")?;
    wait_until_reachable(address, REACHABLE_TIMEOUT).context("after the node recovered")
}

fn wait_until_reachable(address: Ipv4Addr, timeout: Duration) -> Result<()> {
    wait::until("the shop to respond at its load balancer address", timeout, || {
        http::get(SocketAddr::new(IpAddr::V4(address), 80), "/").map(drop)
    })
}

/// Waits until `node` announces the Service's address.
fn wait_for_announcer(client: &Client, node: &str) -> Result<()> {
    wait::until("the node to announce the address", FAILOVER_TIMEOUT, || {
        let service = client.get(&["service", "door", "-n", shop::NAMESPACE])?;
        let announcer = &service["metadata"]["annotations"][ANNOUNCER_ANNOTATION];
        ensure!(announcer == node, "the announcer is {announcer}, expected {node}");
        Ok(())
    })
}
