//! A worker loses power. Its pods are replaced on the other worker, and none of their processes remain on it after it
//! returns.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{containers, shop, wait};

/// 4 s until the node is considered lost, 10 s of toleration, and pod startup. The rest is margin for a busy machine.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_secs(60);
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    // The client is a bare pod that no controller would replace, so power off the other worker.
    let client_pod = client.get(&["pod", "visitor", "-n", shop::NAMESPACE])?;
    let surviving_node = client_pod["spec"]["nodeName"].as_str().context("the client pod has no node")?.to_owned();
    let lost = cluster
        .workers
        .iter()
        .position(|worker| worker.host.name != surviving_node)
        .context("the cluster has no second worker")?;
    let lost_node = cluster.workers[lost].host.name.clone();
    let before = shop::server_pods(&client)?
        .into_iter()
        .filter(|pod| pod["spec"]["nodeName"] == lost_node.as_str())
        .collect::<Vec<_>>();
    ensure!(!before.is_empty(), "no shop pod ran on {lost_node}");
    cluster.power_off(lost)?;
    let replaced = wait::until("the lost pods to be replaced", REPLACEMENT_TIMEOUT, || {
        let shop_pods = shop::server_pods(&client)?;
        let ready = shop_pods
            .iter()
            .filter(|pod| shop::is_ready(pod) && pod["spec"]["nodeName"] == surviving_node.as_str())
            .count();
        ensure!(ready == shop::REPLICAS, "{ready} of {} are ready on {surviving_node}", shop::REPLICAS);
        Ok(())
    });
    let survivor = cluster
        .workers
        .iter()
        .find(|worker| worker.host.name == surviving_node)
        .context("find the surviving worker")?;
    let response = replaced.and_then(|()| shop::get_via_node_port(survivor.host.address));
    cluster.power_on(lost)?;
    response.context("request the shop's page after the node loss")?;
    cluster.wait_until_nodes_are_ready(RECOVERY_TIMEOUT)?;
    wait::until("the processes of the replaced pods to exit", RECOVERY_TIMEOUT, || {
        for pod in &before {
            let pids = containers::pids(pod, "/till")?;
            ensure!(pids.is_empty(), "{} still runs as {pids:?}", pod["metadata"]["name"]);
        }
        Ok(())
    })
}
