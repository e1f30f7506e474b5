//! The environment of one run: a new master with simulated nodes and a scheduler that is ready.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::wait;

use super::shape::{self, Shape, URGENT};
use super::{Binaries, Plan};
use crate::api::load::{ClientPool, Pods};
use crate::api::rig::{Candidate, Cluster, ServerKind};
use crate::nodes::{self, CLUSTER_CIDR};
use crate::rig::{Process, write_private};

/// Timeout for each setup step.
const SETUP_TIMEOUT: Duration = Duration::from_secs(120);
/// The display name and the `schedulerName` of its pods.
const KUBE_SCHEDULER: &str = "kube-scheduler";
const LOG: &str = "kube-scheduler.log";

/// The scheduler under test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Scheduler<'a> {
    Xebec,
    /// kube-scheduler, with the path of its binary.
    Kubernetes(&'a Path),
}

impl Scheduler<'_> {
    /// The display name.
    pub(super) fn name(self) -> &'static str {
        match self {
            Scheduler::Xebec => "xebec",
            Scheduler::Kubernetes(_) => KUBE_SCHEDULER,
        }
    }

    /// Assigns the pod to this scheduler.
    pub(super) fn assign(self, mut pod: Value) -> Value {
        if let Scheduler::Kubernetes(_) = self {
            pod["spec"]["schedulerName"] = json!(KUBE_SCHEDULER);
        }
        pod
    }
}

/// The processes of one run. Dropping it stops the scheduler first, then the master.
pub(super) struct Environment {
    pub(super) callers: ClientPool,
    process: Option<Process>,
    cluster: Cluster,
}

impl Environment {
    /// Sets everything up and waits until the scheduler has placed its first pod.
    pub(super) async fn set_up(
        plan: &Plan,
        binaries: &Binaries,
        scheduler: Scheduler<'_>,
        shape: Shape,
        dir: &Path,
    ) -> Result<Environment> {
        let cluster = Cluster::start(&master(binaries), dir).await?;
        let callers = ClientPool::connect(&cluster, plan.clients.max(1)).await?;
        let mut environment = Environment { callers, process: None, cluster };
        environment.add_nodes(plan.nodes).await.context("simulate nodes")?;
        if shape == Shape::Preemption {
            environment.fill(plan.nodes).await.context("fill the nodes")?;
        }
        let mut log = None;
        if let Scheduler::Kubernetes(binary) = scheduler {
            let kubeconfig = environment.cluster.write_kubeconfig()?;
            environment.process = Some(start(binary, &kubeconfig)?);
            log = Some(kubeconfig.with_file_name(LOG));
        }
        // The log is deleted with the environment, so quote it in the error.
        environment
            .warm_up(scheduler)
            .await
            .with_context(|| log.map_or_else(|| "warm up the Xebec scheduler".to_owned(), |log| log_tail(&log)))?;
        Ok(environment)
    }

    /// Returns the CPU time that the master and the scheduler have used so far.
    pub(super) fn cpu(&self) -> Result<Duration> {
        let scheduler = self.process.as_ref().map(Process::usage).transpose()?.unwrap_or_default();
        Ok(self.cluster.usage()?.cpu + scheduler.cpu)
    }

    async fn add_nodes(&self, count: usize) -> Result<()> {
        let node = |number: usize| {
            let mut node = nodes::node(number);
            node["status"]["conditions"] = nodes::conditions(true);
            node
        };
        self.create("/api/v1/nodes", (0..count).map(node)).await?;
        self.until("all nodes have a pod CIDR and no taints", "/api/v1/nodes", |nodes| {
            let items = nodes["items"].as_array().into_iter().flatten();
            items.filter(|node| is_initialized(node)).count() == count
        })
        .await
    }

    /// Puts a pod on each node that the high-priority pods must preempt.
    async fn fill(&self, nodes: usize) -> Result<()> {
        let class = json!({"metadata": {"name": URGENT}, "value": 1000});
        self.create("/apis/scheduling.k8s.io/v1/priorityclasses", [class].into_iter()).await?;
        let pods = Pods::new("before");
        pods.create_namespace(self.callers.connection(0)).await?;
        self.create(&pods.collection(), (0..nodes).map(shape::victim_pod)).await
    }

    /// Waits until the scheduler has placed a pod, which shows that it has synced the nodes.
    async fn warm_up(&self, scheduler: Scheduler<'_>) -> Result<()> {
        let pods = Pods::new("rehearsal");
        pods.create_namespace(self.callers.connection(0)).await?;
        let mut pod = scheduler.assign(Shape::Basic.pod(0));
        pod["metadata"]["name"] = json!("first");
        self.create(&pods.collection(), [pod].into_iter()).await?;
        let path = format!("{}/first", pods.collection());
        let description = format!("{} places a pod", scheduler.name());
        self.until(&description, &path, |pod| pod["spec"]["nodeName"].is_string()).await
    }

    async fn create(&self, path: &str, bodies: impl Iterator<Item = Value>) -> Result<()> {
        self.callers.create_all(path, bodies.map(|body| body.to_string())).await.map(drop)
    }

    /// Waits until the object at `path` satisfies the condition.
    async fn until(&self, description: &str, path: &str, condition: impl Fn(&Value) -> bool) -> Result<()> {
        wait::until_async(description, SETUP_TIMEOUT, async || {
            let object = self.callers.connection(0).get(path).await;
            let object: Value = object.map_err(|error| wait::PermanentError(format!("{error:#}")))?;
            ensure!(condition(&object), "timed out");
            Ok(())
        })
        .await
    }
}

/// Whether the controllers have finished initializing the node.
fn is_initialized(node: &Value) -> bool {
    node["spec"]["podCIDR"].is_string() && node["spec"]["taints"].is_null()
}

/// Configures a master with a long grace period, so that nodes stay Ready although they send no heartbeats.
fn master(binaries: &Binaries) -> Candidate {
    let flags = ["--node-monitor-grace", "24h", "--cluster-cidr", CLUSTER_CIDR].map(str::to_owned).to_vec();
    let binary = ServerKind::Xebec { path: binaries.xebec.clone(), masters: 1, flags };
    Candidate { name: "xebec".to_owned(), program: binary }
}

fn start(binary: &Path, kubeconfig: &Path) -> Result<Process> {
    let file = kubeconfig.with_file_name("kube-scheduler.json");
    write_private(&file, &configuration(kubeconfig).to_string())?;
    let mut command = Command::new(binary);
    command.arg("--config").arg(&file).args(["--secure-port", "0"]);
    Process::start(&command, &kubeconfig.with_file_name(LOG))
}

fn log_tail(log: &Path) -> String {
    let text = std::fs::read_to_string(log).unwrap_or_default();
    let newest: Vec<&str> = text.lines().rev().take(5).collect();
    format!("last lines of the scheduler's log, newest first: {newest:#?}")
}

/// Returns the default configuration with a higher client rate limit. The default of 50 QPS would be the only thing
/// measured.
fn configuration(kubeconfig: &Path) -> Value {
    json!({
        "apiVersion": "kubescheduler.config.k8s.io/v1", "kind": "KubeSchedulerConfiguration",
        "clientConnection": {"kubeconfig": kubeconfig, "qps": 100_000, "burst": 100_000},
        "leaderElection": {"leaderElect": false},
        "profiles": [{"schedulerName": KUBE_SCHEDULER}],
    })
}
