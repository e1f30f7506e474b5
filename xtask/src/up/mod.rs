//! `up` and `down`: a complete demo cluster on one machine.

mod child;
mod console;
mod masters_only;
pub(crate) mod progress;
pub(crate) mod signals;
mod tour;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use progress::Progress;
use signals::Signals;
use xebec_integration_tests::artifacts::{self, Profile, workspace};
use xebec_integration_tests::cluster::{Cluster, START_TIMEOUT};
use xebec_integration_tests::hosts::{self, ClusterPlan};
use xebec_integration_tests::machine::Need;
use xebec_integration_tests::{cleanup, plans, shop, wait};

use crate::setup;

/// Timeout for six small pods whose images are already present. Generous, to allow for a busy machine.
const SHOP_TIMEOUT: Duration = Duration::from_secs(120);
/// The Service CIDR that `xebec server` uses.
const SERVICE_CIDR: &str = "10.43.0.0/16";
/// Number of requests that must succeed through each worker before the shop counts as ready.
const CHECK_REQUESTS: usize = 24;

/// Builds and starts the cluster, deploys the shop, prints example commands, and runs until Ctrl-C. With `once`, it
/// stops immediately.
pub(crate) fn run(profile: Profile, yes: bool, once: bool) -> Result<()> {
    if let Some(missing) = setup::for_pods(yes)? {
        ensure!(
            !(once && artifacts::in_ci()),
            "with CI=true, --once must reach the shop, but this machine lacks {missing}"
        );
        return masters_only::run(profile, missing, once);
    }
    let progress = Progress::start();
    progress.step("building");
    let artifacts = artifacts::build(profile)?;
    let signals = Signals::catch()?;
    let plan = plans::up();
    progress.step("creating hosts: network namespaces on a bridge");
    let mut cluster = Cluster::prepare(plan.clone(), artifacts)?;
    cluster.use_api_address();
    let started = start_cluster_and_shop(&mut cluster, &progress);
    let outcome = started.and_then(|()| run_until_interrupted(&cluster, &progress, &signals, once));
    shut_down(cluster, &plan, &progress, outcome)
}

/// Removes everything left behind by a killed run of any plan.
pub(crate) fn down() -> Result<()> {
    masters_only::down()?;
    let missing = Need::Networks.missing();
    for plan in plans::all().into_iter().chain(plans::scenarios().split_off(1)) {
        if let Some(missing) = missing {
            let directory = plan.directory();
            ensure!(!directory.exists(), "cannot remove {}: this machine lacks {missing}", directory.display());
            continue;
        }
        cleanup::ensure_not_in_use(&plan)?;
        cleanup::remove_everything(&plan)?;
    }
    eprintln!("Cleanup complete.");
    Ok(())
}

fn start_cluster_and_shop(cluster: &mut Cluster, progress: &Progress) -> Result<()> {
    for index in 1..=cluster.plan.masters {
        progress.step(&format!("starting master m{index}"));
        cluster.add_master()?;
    }
    for index in 1..=cluster.plan.workers {
        progress.step(&format!("starting worker w{index}"));
        cluster.add_worker()?;
    }
    cluster.wait_until_nodes_are_ready(START_TIMEOUT)?;
    cluster.allow_ingress_proxy()?;
    progress.step("deploying the shop");
    let client = cluster.client();
    shop::deploy(&client)?;
    shop::wait_until_ready(&client, SHOP_TIMEOUT)?;
    progress.step("sending requests to the shop");
    check_shop(cluster)
}

/// Sends requests through each worker's NodePort until every worker routes them to a shop pod.
fn check_shop(cluster: &Cluster) -> Result<()> {
    for worker in &cluster.workers {
        let node_address = worker.host.address;
        let description = format!("the shop to respond on {}", worker.host.name);
        wait::until(&description, START_TIMEOUT, || shop::get_via_node_port(node_address))?;
        for _ in 0..CHECK_REQUESTS {
            shop::get_via_node_port(node_address).context("a request to the shop failed")?;
        }
    }
    // Add a route so that this machine can also reach Services by their cluster IPs.
    hosts::route_through(&cluster.plan, SERVICE_CIDR, &cluster.workers[0].host)
}

fn run_until_interrupted(cluster: &Cluster, progress: &Progress, signals: &Signals, once: bool) -> Result<()> {
    progress.step("the shop is ready");
    let console = console::Console::start(cluster.binary(), &cluster.kubeconfig())?;
    eprintln!("{}", tour::text(cluster, console.link.trim())?);
    if !once {
        signals.wait();
    }
    Ok(())
}

/// Stops everything regardless of the outcome, and saves the logs after a failure.
fn shut_down(cluster: Cluster, plan: &ClusterPlan, progress: &Progress, outcome: Result<()>) -> Result<()> {
    let outcome = match outcome {
        Err(error) if wait::is_interrupted() => Err(error),
        Err(error) => {
            let logs = save_logs(plan)?;
            Err(error.context(format!("the cluster did not come up; its logs are in {}", logs.display())))
        }
        success => success,
    };
    wait::resume();
    progress.step("stopping everything");
    match cluster.stop() {
        Ok(()) => progress.step("stopped and cleaned up"),
        Err(error) => eprintln!("failed to stop everything: {error:#}\nrun `cargo xtask down` to retry"),
    }
    outcome
}

fn save_logs(plan: &ClusterPlan) -> Result<PathBuf> {
    let dir = workspace().join("target").join(format!("{}-logs", plan.prefix));
    xebec_integration_tests::hosts::record::save_logs(&plan.directory(), &dir)?;
    Ok(dir)
}
