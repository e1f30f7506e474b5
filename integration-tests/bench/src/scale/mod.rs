//! Scale benchmark: three masters with thousands of simulated nodes, which use the agent protocol but run no
//! containers.
//!
//! ```text
//!  workload ── client ──HTTP/2──► three masters ◄──gRPC sessions── fleet ── agent, one task per node
//!      └─ Deployments, single pods                                   └─ tracks running pods as their nodes see them
//! ```
//!
//! All nodes run in this process. The masters are separate processes, whose memory and CPU time are measured.

mod agent;
mod fleet;
mod readers;
mod workload;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use clap::Args;
use serde_json::Value;
use tokio::time::{Instant, sleep};
use xebec_integration_tests::console::{ConsoleTools, REQUIREMENT};
use xebec_proto::endpoint::Endpoint;

use crate::api::load::ClientPool;
use crate::api::rig::{Candidate, Cluster, ServerKind};
use crate::nodes::CLUSTER_CIDR;
use crate::report::measurement::{self, Measurement};
use crate::report::megabytes;
use fleet::Fleet;
use readers::Readers;

/// The default number of masters.
const MASTERS: usize = 3;
const CLIENTS: usize = 30;
/// Used unless `--pods` is set.
const PODS_PER_NODE: usize = 30;
/// Base timeout for a step that involves all nodes or pods. The next constant is added per thousand pods.
const BASE_STEP_TIMEOUT: Duration = Duration::from_secs(120);
const TIMEOUT_PER_THOUSAND_PODS: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Time for the masters to finish background work before they are measured.
const SETTLE_TIME: Duration = Duration::from_secs(5);

/// Command-line options of the scale benchmark.
#[derive(Args, Clone, Debug)]
pub struct Plan {
    /// Run 5,000 nodes with 150,000 pods and a heartbeat every 4 s
    #[arg(long, conflicts_with_all = ["nodes", "pods", "heartbeat"])]
    pub full: bool,
    /// Number of simulated nodes
    #[arg(long, default_value_t = 1_000)]
    pub nodes: usize,
    /// Total number of pods [default: 30 per node]
    #[arg(long)]
    pub pods: Option<usize>,
    /// Heartbeat interval of each node, in seconds
    #[arg(long, default_value_t = 1)]
    pub heartbeat: u64,
    /// Number of single pods whose startup is timed
    #[arg(long, default_value_t = 300)]
    pub singles: usize,
    /// Number of nodes that fail at the same time
    #[arg(long, default_value_t = 50)]
    pub lost: usize,
    /// Duration of the idle measurement, in seconds
    #[arg(long, default_value_t = 30)]
    pub rest: u64,
}

impl Plan {
    fn nodes(&self) -> usize {
        if self.full { 5_000 } else { self.nodes }
    }

    fn heartbeat(&self) -> u64 {
        if self.full { 4 } else { self.heartbeat }
    }

    fn pods(&self) -> usize {
        self.pods.unwrap_or(self.nodes() * PODS_PER_NODE)
    }

    fn step_timeout(&self) -> Duration {
        BASE_STEP_TIMEOUT + TIMEOUT_PER_THOUSAND_PODS.mul_f64(self.pods() as f64 / 1_000.0)
    }
}

/// Runs the plan. Prints each result as it arrives, and a table at the end. Returns the number of missed targets.
pub async fn measure(plan: &Plan, xebec: PathBuf, dir: &Path) -> Result<usize> {
    ensure!(
        plan.lost < plan.nodes(),
        "the cluster has {} nodes, so {} cannot fail: set --lost to a smaller number",
        plan.nodes(),
        plan.lost
    );
    let mut scale = start_and_fill(plan, xebec, dir).await?;
    scale.rest().await.context("measure the idle masters")?;
    scale.start_single_pods().await.context("start single pods")?;
    scale.lose_nodes().await.context("replace the pods of lost nodes")?;
    measurement::print(&scale.figures);
    Ok(scale.figures.iter().filter(|figure| figure.is_met() == Some(false)).count())
}

/// Fills the cluster as [`measure`] does, then measures the web console in Chromium.
pub async fn measure_console(plan: &Plan, xebec: PathBuf, dir: &Path) -> Result<()> {
    let tools = ConsoleTools::find()?.with_context(|| format!("--console needs {REQUIREMENT}"))?;
    let scale = start_and_fill(plan, xebec.clone(), dir).await?;
    let kubeconfig = scale.cluster.write_kubeconfig()?;
    let env = [("PODS", plan.pods().to_string())];
    sleep(SETTLE_TIME).await;
    tokio::task::spawn_blocking(move || tools.test("scale", &xebec, &kubeconfig, &env)).await?
}

async fn start_and_fill<'a>(plan: &'a Plan, xebec: PathBuf, dir: &Path) -> Result<Scale<'a>> {
    let flags =
        vec![format!("--cluster-cidr={CLUSTER_CIDR}"), format!("--node-heartbeat-interval={}s", plan.heartbeat())];
    let binary = ServerKind::Xebec { path: xebec, masters: MASTERS, flags };
    let cluster = Cluster::start(&Candidate { name: "xebec".to_owned(), program: binary }, dir).await?;
    let callers = ClientPool::connect(&cluster, CLIENTS).await?;
    let masters = cluster.addresses().iter().map(|address| Endpoint::new(address.ip().to_string(), address.port()));
    let readers = Readers::start(&cluster).await?;
    let fleet = Fleet::launch(plan.nodes(), masters.collect(), cluster.agent_token()?)?;
    let mut scale = Scale { plan, cluster, callers, fleet, figures: Vec::new() };
    let joined = scale.join().await.context("join the nodes")?;
    scale.fill().await.context("fill the nodes with pods")?;
    scale.check_overload(readers, &joined).await.context("check the effects of overload")?;
    Ok(scale)
}

struct Scale<'a> {
    plan: &'a Plan,
    fleet: Fleet,
    callers: ClientPool,
    cluster: Cluster,
    figures: Vec<Measurement>,
}

impl Scale<'_> {
    /// Waits until the API reports all nodes as Ready.
    async fn join(&mut self) -> Result<ReadySince> {
        let (nodes, start, before) = (self.plan.nodes(), Instant::now(), self.cluster.usage()?.cpu);
        self.fleet.wait_for_count("nodes have joined", Fleet::joined, nodes, self.plan.step_timeout()).await?;
        self.reconnect().await?;
        let mut ready = self.ready_nodes().await?;
        while ready.len() < nodes {
            ensure!(start.elapsed() < self.plan.step_timeout(), "timed out waiting for all nodes to be ready");
            sleep(POLL_INTERVAL).await;
            ready = self.ready_nodes().await?;
        }
        let limit = 5.0 * nodes as f64 / 1_000.0;
        self.record(format!("{nodes} nodes join"), start.elapsed().as_secs_f64(), "s", Some(limit));
        self.record_cpu("node", before, nodes)?;
        Ok(ready)
    }

    /// Reconnects, because masters close connections that have been idle for long.
    async fn reconnect(&mut self) -> Result<()> {
        self.callers = ClientPool::connect(&self.cluster, CLIENTS).await?;
        Ok(())
    }

    async fn ready_nodes(&self) -> Result<ReadySince> {
        let nodes: Value = self.callers.connection(0).get("/api/v1/nodes").await?;
        Ok(nodes["items"].as_array().into_iter().flatten().filter_map(ready_since).collect())
    }

    async fn fill(&mut self) -> Result<()> {
        let pods = self.plan.pods();
        let (start, before) = (Instant::now(), self.cluster.usage()?.cpu);
        workload::deploy(&self.callers, pods).await?;
        self.wait_all_running().await?;
        let rate = pods as f64 / start.elapsed().as_secs_f64();
        self.record(format!("{pods} pods of Deployments, created to running"), rate, "/s", None);
        self.record_cpu("pod", before, pods)
    }

    /// Checks that the overload made the masters slow at worst, and caused no failures.
    async fn check_overload(&mut self, readers: Readers, joined: &ReadySince) -> Result<()> {
        let (reads, failed) = readers.stop().await;
        self.record("reads from each master under load, p99", millis(reads.p99), "ms", None);
        self.record(format!("failed reads out of {}", reads.count), failed as f64, "", Some(0.0));
        self.record("node sessions that ended under load", self.fleet.sessions_ended() as f64, "", Some(0.0));
        self.reconnect().await?;
        let ready = self.ready_nodes().await?;
        self.record("nodes falsely NotReady under load", joined.difference(&ready).count() as f64, "", Some(0.0));
        Ok(())
    }

    /// Records the CPU time that the masters used since `before`, divided by `count`.
    fn record_cpu(&mut self, object: &str, before: Duration, count: usize) -> Result<()> {
        let cpu_millis = millis(self.cluster.usage()?.cpu - before) / count.max(1) as f64;
        self.record(format!("total CPU time of the masters per {object}"), cpu_millis, "ms", None);
        Ok(())
    }

    async fn wait_all_running(&mut self) -> Result<Duration> {
        self.fleet.wait_for_count("pods run", Fleet::running, self.plan.pods(), self.plan.step_timeout()).await
    }

    async fn rest(&mut self) -> Result<()> {
        sleep(SETTLE_TIME).await;
        let (before, start) = (self.cluster.usage()?, Instant::now());
        sleep(Duration::from_secs(self.plan.rest.max(1))).await;
        let usage = self.cluster.usage()?;
        let percent = 100.0 * (usage.cpu - before.cpu).as_secs_f64() / start.elapsed().as_secs_f64();
        self.record("total CPU of the idle masters", percent, "% of a core", Some(30.0));
        self.record("total memory (PSS) of the idle masters", megabytes(usage.proportional), "MB", Some(3_072.0));
        Ok(())
    }

    async fn start_single_pods(&mut self) -> Result<()> {
        self.reconnect().await?;
        let figures = workload::start_each(&self.callers, &self.fleet.shared.pending_pods, self.plan.singles).await?;
        self.record("one pod from created to running, p50", millis(figures.p50), "ms", Some(150.0));
        self.record("one pod from created to running, p99", millis(figures.p99), "ms", Some(400.0));
        self.wait_all_running().await.map(drop)
    }

    async fn lose_nodes(&mut self) -> Result<()> {
        let before = self.fleet.running();
        self.fleet.lose(self.plan.lost);
        let (nodes, pods) = (self.plan.lost, before - self.fleet.running());
        let took = self.wait_all_running().await?;
        // A node may miss four heartbeats before it counts as lost.
        let limit = 26.0 + 4.0 * self.plan.heartbeat() as f64;
        self.record(
            format!("{nodes} nodes lost until their {pods} pods run elsewhere"),
            took.as_secs_f64(),
            "s",
            Some(limit),
        );
        Ok(())
    }

    fn record(&mut self, label: impl Into<String>, number: f64, unit: &'static str, limit: Option<f64>) {
        let figure = Measurement::new(label, number, unit, limit);
        measurement::print_measurement(&figure);
        self.figures.push(figure);
    }
}

/// The name of each ready node and the time at which it became ready.
type ReadySince = BTreeSet<(String, String)>;

fn ready_since(node: &Value) -> Option<(String, String)> {
    let ready = node["status"]["conditions"].as_array()?.iter().find(|condition| condition["type"] == "Ready")?;
    let is_ready = node["spec"]["taints"].is_null() && ready["status"] == "True";
    is_ready.then(|| (node["metadata"]["name"].to_string(), ready["lastTransitionTime"].to_string()))
}

fn millis(duration: Duration) -> f64 {
    duration.as_secs_f64() * 1_000.0
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(clap::Parser)]
    struct Cli {
        #[command(flatten)]
        plan: Plan,
    }

    #[test]
    fn pod_count_defaults_to_thirty_per_node() {
        let sizes = |line: &str| {
            let plan = Cli::parse_from(format!("bench {line}").split_whitespace()).plan;
            (plan.nodes(), plan.pods())
        };
        assert_eq!(sizes(""), (1_000, 30_000));
        assert_eq!(sizes("--nodes 10 --pods 7"), (10, 7));
        assert_eq!(sizes("--full"), (5_000, 150_000));
    }
}
