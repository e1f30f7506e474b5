//! Kills a container's process with SIGKILL. The same pod gets a new process, and its restart count increases by one.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{containers, shop, wait};

const RESTART_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let pod = shop::server_pods(&client)?.into_iter().next().context("no shop pod")?;
    let name = pod["metadata"]["name"].as_str().context("the pod has no name")?.to_owned();
    let (before, restarts) = (containers::pids(&pod, "/till")?, containers::restarts(&pod));
    let victim = *before.first().context("the pod has no process")?;
    containers::kill_hard(victim)?;
    wait::until("the container to be restarted", RESTART_TIMEOUT, || {
        let pod = client.get(&["pod", &name, "-n", shop::NAMESPACE])?;
        ensure!(containers::restarts(&pod) == restarts + 1, "the restart count is {}", containers::restarts(&pod));
        ensure!(shop::is_ready(&pod), "the pod is not ready");
        let after = containers::pids(&pod, "/till")?;
        ensure!(after.len() == 1 && after.is_disjoint(&before), "the pod's processes are {after:?}");
        Ok(())
    })
}
