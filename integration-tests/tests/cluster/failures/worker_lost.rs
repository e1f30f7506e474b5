//! A worker hangs or loses power. Stand-ins serve on the other worker. When it returns, the replicas are where they
//! were, and no request fails on the way back.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::load::shop_traffic::ShopTraffic;
use xebec_integration_tests::{containers, shop, wait};

/// 4 s until the node is considered lost, 10 s until stand-ins start, and pod startup. The rest is margin for a busy
/// machine.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_secs(60);
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(120);

type Fault = fn(&mut Cluster, usize) -> Result<()>;

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    lose_and_recover(cluster, Cluster::power_off, Cluster::power_on)
}

pub(crate) fn reboot(cluster: &mut Cluster) -> Result<()> {
    lose_and_recover(cluster, Cluster::crash_worker, Cluster::boot_worker)
}

/// The shop's client is a bare pod that no controller would replace, so outages hit the other worker.
pub(super) fn worker_without_visitor(cluster: &Cluster) -> Result<usize> {
    let visitor = cluster.client().get(&["pod", "visitor", "-n", shop::NAMESPACE])?;
    let index = cluster.workers.iter().position(|worker| visitor["spec"]["nodeName"] != worker.host.name.as_str());
    index.context("the cluster has no second worker")
}

fn lose_and_recover(cluster: &mut Cluster, lose: Fault, recover: Fault) -> Result<()> {
    let client = cluster.client();
    let lost = worker_without_visitor(cluster)?;
    let lost_node = cluster.workers[lost].host.name.clone();
    let is_lost = |pod: &Value| pod["spec"]["nodeName"] == lost_node.as_str();
    let names = |pods: &[Value]| pods.iter().map(|pod| pod["metadata"]["name"].clone()).collect::<Vec<_>>();
    shop::wait_until_ready(&client, RECOVERY_TIMEOUT)?;
    let before: Vec<Value> = shop::server_pods(&client)?.into_iter().filter(shop::is_ready).collect();
    ensure!(before.iter().any(is_lost), "no shop pod ran on {lost_node}");
    lose(cluster, lost)?;
    let covered = wait::until("stand-ins to serve", REPLACEMENT_TIMEOUT, || {
        let pods = shop::server_pods(&client)?;
        let ready = pods.iter().filter(|pod| shop::is_ready(pod) && !is_lost(pod)).count();
        ensure!(ready == shop::REPLICAS, "{ready} of {} are ready on the other worker", shop::REPLICAS);
        Ok(pods)
    });
    let response = shop::get_via_node_port(cluster.workers[1 - lost].host.address);
    recover(cluster, lost)?;
    let during = covered?;
    response.context("request the shop's page after the node loss")?;

    let mut traffic = ShopTraffic::start_without(cluster, Some(lost))?;
    let recovered = traffic.during("the way back", |_| {
        wait::until("only the original pods to remain", RECOVERY_TIMEOUT, || {
            let pods = shop::server_pods(&client)?;
            ensure!(names(&pods) == names(&before) && pods.iter().all(shop::is_ready), "there are {:?}", names(&pods));
            Ok(())
        })
    });
    let (table, failures) = traffic.finish()?;
    eprint!("{table}");
    recovered?;
    ensure!(failures.is_empty(), "requests failed: {failures:#?}");
    for pod in during.iter().filter(|pod| !names(&before).contains(&pod["metadata"]["name"])) {
        let pids = containers::pids(pod, "/till")?;
        ensure!(pids.is_empty(), "{} still runs as {pids:?}", pod["metadata"]["name"]);
    }
    Ok(())
}
