//! Kills an agent with SIGKILL. Its containers keep running, and the restarted agent adopts them.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{containers, shop, wait};

const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let node = cluster.workers[0].host.name.clone();
    let before = pod_states_on(&shop::server_pods(&client)?, &node)?;
    ensure!(!before.is_empty(), "no shop pod runs on {node}");
    cluster.workers[0].kill()?;
    cluster.restart_worker(0)?;
    // Reading the logs of a pod on that node works only once the agent has adopted the pod.
    let (name, _) = before.first_key_value().context("no shop pod")?;
    let name = name.clone();
    wait::until("the agent to adopt its pods", RECOVERY_TIMEOUT, || {
        client.run(&["logs", &name, "-n", shop::NAMESPACE, "--tail", "1"])?;
        let pods = shop::server_pods(&client)?;
        ensure!(pods.iter().all(shop::is_ready), "not all shop pods are ready");
        Ok(())
    })?;
    let after = pod_states_on(&shop::server_pods(&client)?, &node)?;
    ensure!(before == after, "before: {before:?}, after: {after:?}");
    Ok(())
}

/// Returns the process IDs and restart count of each shop pod on `node`, by pod name.
fn pod_states_on(pods: &[Value], node: &str) -> Result<BTreeMap<String, (Vec<i32>, i64)>> {
    let on_node = pods.iter().filter(|pod| pod["spec"]["nodeName"] == node);
    let describe = |pod: &Value| {
        let name = pod["metadata"]["name"].as_str().context("the pod has no name")?.to_owned();
        Ok((name, (containers::pids(pod, "/till")?.into_iter().collect(), containers::restarts(pod))))
    };
    on_node.map(describe).collect()
}
