//! Replaces the processes of a cluster one at a time, under load.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::invariants::violations;
use super::load::{self, Load};
use super::order::ClusterProcess;
use super::table::{Phase, Table};
use super::writes;
use crate::cluster::Cluster;
use crate::containers::running;
use crate::{shop, wait};

/// Time for a restarted agent to manage its pods again.
const AGENT_RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
/// How long the clients keep running after each step has completed.
const OBSERVATION_PERIOD: Duration = Duration::from_secs(3);

/// A process to stop, and the binary to start in its place.
#[derive(Clone, Debug)]
pub struct UpgradeStep {
    /// The process to replace.
    pub part: ClusterProcess,
    /// The display name of the new version.
    pub becomes: String,
    pub program: PathBuf,
}

/// Runs the steps while clients write, watch, and send requests to the sample shop, which must be deployed. Reports
/// progress through `log`.
pub fn roll(cluster: &mut Cluster, steps: &[UpgradeStep], log: &dyn Fn(&str)) -> Result<Table> {
    let client = cluster.client();
    let containers = || client.list(&["pods", "-n", shop::NAMESPACE]).map(|pods| running(&pods));
    let before = containers()?;
    let masters = load::clients(cluster)?;
    let load = Load::start(cluster, &masters)?;
    let mut phases = Vec::new();
    let outcome = run_steps(cluster, steps, &mut phases, &load, log);
    let results = load.stop()?;
    let stored = || masters.iter().map(|master| Ok(writes::list(master)?.0)).collect::<Result<Vec<_>>>();
    let problems = match outcome.and_then(|()| Ok((stored()?, containers()?))) {
        Ok((stored, after)) => violations(&results, &stored, &[before, after]),
        Err(error) => vec![format!("{error:#}")],
    };
    Ok(Table::new(phases, &results, problems))
}

fn run_steps(
    cluster: &mut Cluster,
    steps: &[UpgradeStep],
    phases: &mut Vec<Phase>,
    load: &Load,
    log: &dyn Fn(&str),
) -> Result<()> {
    run_phase("baseline", phases, load, || Ok(()))?;
    steps.iter().try_for_each(|step| {
        let description = format!("switch {} to {}", step.part, step.becomes);
        log(&description);
        run_phase(&description, phases, load, || apply_step(cluster, step))
    })
}

/// Runs an action, observes the cluster for a while, and records the time range.
fn run_phase(description: &str, phases: &mut Vec<Phase>, load: &Load, act: impl FnOnce() -> Result<()>) -> Result<()> {
    let from = load.now();
    let done = act().and_then(|()| observe());
    phases.push(Phase { description: description.to_owned(), during: from..load.now() });
    done.with_context(|| description.to_owned())
}

/// Waits, so that the clients observe the cluster after a step.
fn observe() -> Result<()> {
    let until = Instant::now() + OBSERVATION_PERIOD;
    while Instant::now() < until {
        ensure!(!wait::is_interrupted(), "interrupted");
        std::thread::sleep(Duration::from_millis(100));
    }
    Ok(())
}

fn apply_step(cluster: &mut Cluster, step: &UpgradeStep) -> Result<()> {
    match step.part {
        ClusterProcess::Master(index) => {
            cluster.replace_master_binary(index, &step.program)?;
            cluster.wait_until_all_masters_serve()
        }
        ClusterProcess::Worker(index) => {
            cluster.replace_worker_binary(index, &step.program)?;
            wait_for_pods_of(cluster, index)
        }
    }
}

/// Reads a pod's log, which succeeds only once the agent manages its pods again.
fn wait_for_pods_of(cluster: &mut Cluster, index: usize) -> Result<()> {
    let (client, node) = (cluster.client(), cluster.workers[index].host.name.clone());
    wait::until(&format!("{node} to manage its pods again"), AGENT_RECOVERY_TIMEOUT, || {
        cluster.check_running()?;
        let pods = shop::server_pods(&client)?;
        if let Some(pod) = pods.iter().find(|pod| pod["spec"]["nodeName"] == node.as_str()) {
            let name = pod["metadata"]["name"].as_str().context("the pod has no name")?;
            client.run(&["logs", name, "-n", shop::NAMESPACE, "--tail", "1"])?;
        }
        ensure!(pods.iter().all(shop::is_ready), "not all server pods are ready");
        Ok(())
    })?;
    cluster.wait_until_nodes_are_ready(AGENT_RECOVERY_TIMEOUT)
}
