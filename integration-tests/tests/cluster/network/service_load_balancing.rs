//! The shop (the sample application) runs six pods on two workers, and a client pod reaches each of them through the
//! Service's cluster IP.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{shop, wait};

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let workers: BTreeSet<_> = cluster.workers.iter().map(|worker| worker.host.name.clone()).collect();
    ensure!(shop::nodes(&client)? == workers, "the shop's pods run only on {:?}", shop::nodes(&client)?);
    let shop_pods: BTreeSet<_> = shop::server_pods(&client)?
        .iter()
        .filter_map(|pod| Some(pod["metadata"]["name"].as_str()?.to_owned()))
        .collect();
    let mut reached = BTreeSet::new();
    wait::until("the client pod to reach every shop pod", WAIT_TIMEOUT, || {
        let greeting = shop::get_from_pod(&client)?;
        reached.insert(shop::pod_name_in(&greeting).context("the response has no pod name")?.to_owned());
        ensure!(reached.len() == shop_pods.len(), "reached {reached:?} of {shop_pods:?}");
        Ok(())
    })?;
    ensure!(reached == shop_pods, "{reached:?} responded, but the shop's pods are {shop_pods:?}");
    for worker in &cluster.workers {
        shop::get_via_node_port(worker.host.address)
            .with_context(|| format!("the node port on {}", worker.host.name))?;
    }
    Ok(())
}
