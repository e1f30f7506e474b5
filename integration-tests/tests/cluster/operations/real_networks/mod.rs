//! The life of one cluster on a network that changes: it forms unattended, masters die, a worker sits behind a load
//! balancer, another is cloned and deleted, and all masters get new addresses.

mod balancer;
mod masters;
mod owners;
mod workers;

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::cluster::{Cluster, Daemon, START_TIMEOUT, Worker};
use xebec_integration_tests::hosts::ClusterPlan;
use xebec_integration_tests::{images, plans, wait};

const STOP_TIMEOUT: Duration = Duration::from_secs(15);

type Step = (&'static str, fn(&mut Cluster) -> Result<()>);

const STEPS: [Step; 10] = [
    ("unattended bootstrap", masters::bootstrap_unattended),
    ("API address", masters::fail_over),
    ("reinstalled first master", owners::reinstall_first_master),
    ("second owner of the API address", owners::contest_api_address),
    ("leader that cannot hold it", owners::hand_over_address),
    ("overlapping LAN", workers::refuse_overlapping_lan),
    ("cloned worker", workers::clone),
    ("deleted worker", workers::delete_and_rejoin),
    ("renumbered masters", masters::renumber),
    ("load balancer", balancer::join_through),
];

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let mut cluster = cluster.prepare_another(ClusterPlan { workers: 3, ..plans::upgrade() })?;
    let result = STEPS.iter().try_for_each(|(name, step)| {
        let started = Instant::now();
        step(&mut cluster).context(*name).inspect(|()| eprintln!("  {name}: {:.1?}", started.elapsed()))
    });
    cluster.finish(result, &|message| eprintln!("  {message}"))
}

fn api_url(cluster: &Cluster) -> String {
    format!("https://{}:6443", cluster.plan.api_address())
}

fn start_worker(cluster: &Cluster, index: u8, server: String, token: &str) -> Result<Worker> {
    let mut worker = Worker::new(&cluster.plan, index);
    images::busybox()?.save(&worker.images())?;
    worker.start(cluster.binary(), &[server], Some(token), &[])?;
    Ok(worker)
}

/// Runs a pod that is named after its node.
fn run_pod(cluster: &Cluster, node: &str) -> Result<()> {
    let image = format!("--image={}", images::BUSYBOX);
    let overrides =
        format!(r#"--overrides={{"spec":{{"nodeName":"{node}","tolerations":[{{"operator":"Exists"}}]}}}}"#);
    cluster.client().run(&["run", node, &image, &overrides, "--command", "--", "sleep", "3600"])?;
    cluster.client().run(&["wait", "pod", node, "--for=condition=Ready", "--timeout=60s"]).map(drop)
}

fn log(daemon: &Daemon) -> Result<String> {
    Ok(std::fs::read_to_string(daemon.directory().with_extension("log"))?)
}

/// Waits until the daemon has exited with this text in its last lines.
fn expect_refusal(daemon: &mut Daemon, text: &str) -> Result<()> {
    let exit =
        wait::until("the process to exit", START_TIMEOUT, || daemon.check_running().err().context("it still runs"))?;
    ensure!(exit.to_string().contains(text), "{exit}");
    Ok(())
}
