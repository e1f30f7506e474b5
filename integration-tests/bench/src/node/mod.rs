//! Benchmarks pod startup and image pulls against containerd's CRI plugin, on the same containerd.
//!
//! ```text
//!               ┌─ pods ── API ──► master ──► agent ──┐
//!  rounds, rows ┤                                     ├─► containerd ──► registry, a large image
//!               └─ cri ──────────────► CRI plugin ────┘        ctr ─┘
//! ```
//!
//! The agent, containerd and the registry run on their own host, a network namespace. The plugin is called as a kubelet
//! would call it; Xebec's pods are created through the API, so their times include the master's work.

mod containerd;
mod cri;
mod pods;
mod registry;

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;
use tokio::time::sleep;
use xebec_integration_tests::artifacts::Artifacts;
use xebec_integration_tests::cluster::{Cluster, START_TIMEOUT};
use xebec_integration_tests::plans;

use crate::api::administrator::admin_tls_config;
use crate::api::client::Connection;
use crate::load::RunStats;
use crate::report::machine::load_average;
use crate::report::measurement::{self, Measurement};
use crate::report::row::{Column, Goal, Row, Value};
use crate::report::{megabytes, table};
use crate::rig::Usage;
use containerd::Containerd;
use cri::Cri;
use pods::{Pods, StartupTimes};
use registry::Registry;

/// Time for the agent to finish background work before its memory is measured.
const SETTLE_TIME: Duration = Duration::from_secs(10);
/// The containerd namespace of Xebec's pods.
const XEBEC_NAMESPACE: &str = "xebec";

/// Command-line options.
#[derive(Args, Clone, Debug)]
pub struct Plan {
    /// Number of rounds
    #[arg(long, default_value_t = 3)]
    pub rounds: usize,
    /// Pods started sequentially in each round
    #[arg(long, default_value_t = 20)]
    pub singles: usize,
    /// Pods started concurrently in each round
    #[arg(long, default_value_t = 50)]
    pub at_once: usize,
    /// Size of the files in the pulled image, in megabytes
    #[arg(long, default_value_t = 1024)]
    pub megabytes: u64,
}

/// Runs the plan, printing results as they complete and tables at the end. Returns the number of missed targets.
/// Requires a multi-threaded runtime: one thread blocks on processes that pull from the in-process registry.
pub async fn compare(plan: &Plan, artifacts: Artifacts) -> Result<usize> {
    let mut cluster = Cluster::prepare(plans::node(), artifacts)?;
    let result = run(plan, &mut cluster).await;
    cluster.save_logs_and_stop(&|message| eprintln!("{message}"));
    let (figures, rows) = result?;
    measurement::print(&figures);
    // The last row compares with `ctr`, the others with the CRI plugin.
    let (cri_rows, ctr_rows) = rows.split_at(rows.len() - 1);
    [cri_rows, ctr_rows].into_iter().for_each(table::print);
    Ok(table::missed(&rows))
}

/// Returns the standalone results and the comparison rows.
async fn run(plan: &Plan, cluster: &mut Cluster) -> Result<(Vec<Measurement>, Vec<Row>)> {
    let mut node = Node::start(plan, cluster).await?;
    let (mut singles, mut at_once) = (Rounds::default(), Rounds::default());
    let mut memory_per_pod = Vec::new();
    for _ in 0..plan.rounds.max(1) {
        singles.add(node.start_sequentially(plan.singles).await.context("start single pods")?);
        let (xebec, baseline, memory) =
            node.start_concurrently(plan.at_once).await.context("start pods concurrently")?;
        at_once.add((xebec, baseline));
        memory_per_pod.push(memory);
    }
    let mut figures = node.idle_memory().await?;
    let memory = memory_per_pod.iter().sum::<f64>() / memory_per_pod.len() as f64;
    figures.push(Measurement::new("agent: PSS per running pod", memory, "kB", None));
    figures.iter().for_each(measurement::print_measurement);
    let mut rows =
        vec![singles.times("one pod, created to running"), at_once.times("concurrent pods, created to running")];
    rows.push(at_once.rate("concurrent pods started per second"));
    rows.extend(node.pull(plan).await.context("pull an image")?);
    rows.iter().for_each(table::print_row);
    Ok((figures, rows))
}

/// The node under test.
struct Node {
    agent: u32,
    containerd: Containerd,
    pods: Pods,
    cri: Cri,
    registry: Registry,
}

impl Node {
    async fn start(plan: &Plan, cluster: &mut Cluster) -> Result<Node> {
        let (host, directory) = (cluster.plan.worker(1), cluster.plan.directory());
        let containerd = Containerd::start(&host, &directory.join("containerd"))?;
        containerd.import_images()?;
        let registry = Registry::start(&host, &directory.join("registry"), plan.megabytes)?;
        let settings = [
            ("XEBEC_CONTAINERD_ADDRESS", containerd.socket().display().to_string()),
            ("XEBEC_PRIVATE_REGISTRY", write_registries(&directory.join("registries.yaml"))?),
        ];
        cluster.add_master()?;
        cluster.add_worker_with(&settings)?;
        cluster.wait_until_nodes_are_ready(START_TIMEOUT)?;
        let connection = Connection::open(cluster.masters[0].api_address(), &admin_tls_config(cluster)?).await?;
        let cgroup = format!("/{}-cri", cluster.plan.prefix);
        let cri = Cri::connect(&containerd.socket(), directory.join("cri-logs"), cgroup).await?;
        let agent = u32::try_from(cluster.workers[0].process()?.pid()).context("invalid process id")?;
        Ok(Node { agent, containerd, pods: Pods::prepare(connection).await?, cri, registry })
    }

    fn containerd(&self) -> Result<u32> {
        u32::try_from(self.containerd.process.pid()).context("invalid process id")
    }

    /// Returns the resource usage of the idle agent.
    async fn idle_usage(&self) -> Result<Usage> {
        sleep(SETTLE_TIME).await;
        Usage::of(self.agent)
    }

    /// Returns the memory of the agent and each of its helper processes after its pods are deleted.
    async fn idle_memory(&self) -> Result<Vec<Measurement>> {
        let mut processes = vec![("agent".to_owned(), self.idle_usage().await?)];
        processes.extend(Usage::of_children(self.agent)?);
        let total: Usage = processes.iter().map(|(_, usage)| *usage).sum();
        processes.push(("agent and helpers".to_owned(), total));
        let to_figures = |(name, usage): (String, Usage)| {
            [
                Measurement::new(format!("{name}: PSS after pods have run"), megabytes(usage.proportional), "MB", None),
                Measurement::new(format!("{name}: anonymous part"), megabytes(usage.anonymous), "MB", None),
            ]
        };
        Ok(processes.into_iter().flat_map(to_figures).collect())
    }

    /// Starts `count` pods sequentially with Xebec, then with the CRI plugin.
    async fn start_sequentially(&mut self, count: usize) -> Result<(StartupTimes, StartupTimes)> {
        let (mut xebec, mut baseline) = (StartupTimes::default(), StartupTimes::default());
        for _ in 0..count {
            xebec = xebec.merge(self.pods.run(1).await?);
        }
        self.pods.clear().await?;
        for _ in 0..count {
            baseline = baseline.merge(self.cri.run(1).await?);
        }
        self.cri.clear().await?;
        Ok((xebec, baseline))
    }

    /// Starts `count` pods concurrently with each. Also returns the agent's memory per pod in kilobytes.
    async fn start_concurrently(&mut self, count: usize) -> Result<(StartupTimes, StartupTimes, f64)> {
        let before = self.idle_usage().await?;
        let xebec = self.pods.run(count).await?;
        let memory = self.idle_usage().await?.proportional.saturating_sub(before.proportional);
        self.pods.clear().await?;
        let baseline = self.cri.run(count).await?;
        self.cri.clear().await?;
        Ok((xebec, baseline, memory as f64 / 1024.0 / count.max(1) as f64))
    }

    /// Xebec's time lasts until a pod of the image is running. The last row compares with `ctr`.
    async fn pull(&mut self, plan: &Plan) -> Result<[Row; 3]> {
        let image = Registry::image();
        let rate = |elapsed: Duration| Value::plain(plan.megabytes as f64 / elapsed.as_secs_f64());
        let [mut xebec, mut cri, mut ctr, mut memory, mut cri_memory] = <[Vec<Value>; 5]>::default();
        for _ in 0..plan.rounds.max(1) {
            ctr.push(rate(self.containerd.pull(&image)?));
            self.registry.check_pulled("ctr")?;
            let containerd = [self.containerd()?];
            let (elapsed, peak_memory) = peak(&containerd, self.cri.pull(&image)).await?;
            self.registry.check_pulled("the CRI plugin")?;
            cri.push(rate(elapsed));
            cri_memory.push(peak_memory);
            let processes = [containerd[0], self.agent];
            let (started, peak_memory) = peak(&processes, self.pods.run_image(&image, 1)).await?;
            self.registry.check_pulled("the agent")?;
            xebec.push(rate(started.elapsed));
            memory.push(peak_memory);
            self.pods.clear().await?;
            self.containerd.remove(XEBEC_NAMESPACE, &image)?;
        }
        let columns = |other: &str, xebec: &[Value], baseline: Vec<Value>| {
            vec![Column::of("xebec", xebec.iter().copied()), Column::of(other, baseline)]
        };
        let label = format!("pull of {} MB, with the start of a pod", plan.megabytes);
        Ok([
            row(
                "peak RSS of containerd and agent during the pull",
                "MB",
                columns("CRI", &memory, cri_memory),
                Goal::None,
            ),
            row(&label, "MB/s", columns("CRI", &xebec, cri), Goal::None),
            row(&label, "MB/s", columns("ctr", &xebec, ctr), Goal::AtLeast(1.0)),
        ])
    }
}

/// Runs `work` and also returns the peak memory of the processes during it.
async fn peak<T>(processes: &[u32], work: impl Future<Output = Result<T>>) -> Result<(T, Value)> {
    processes.iter().try_for_each(|process| Usage::reset_peak(*process))?;
    let output = work.await?;
    let used: Usage = processes.iter().map(|process| Usage::of(*process)).sum::<Result<Usage>>()?;
    Ok((output, Value::plain(megabytes(used.peak))))
}

/// Writes a registry configuration under which only the benchmark's registry is contacted.
fn write_registries(path: &Path) -> Result<String> {
    let image = Registry::image();
    let registry = image.split('/').next().unwrap_or_default();
    let text = format!("mirrors:\n  \"{registry}\": {{endpoint: [\"http://{registry}\"]}}\n  \"*\": {{}}\n");
    std::fs::write(path, text).with_context(|| format!("write {}", path.display()))?;
    Ok(path.display().to_string())
}

/// The results of each round: Xebec's, then the CRI plugin's.
#[derive(Default)]
struct Rounds(Vec<(RunStats, RunStats)>);

impl Rounds {
    fn add(&mut self, (xebec, baseline): (StartupTimes, StartupTimes)) {
        self.0.push((xebec.figures(), baseline.figures()));
    }

    fn columns(&self, value: fn(&RunStats) -> Value) -> Vec<Column> {
        let (xebec, baseline) =
            self.0.iter().map(|(xebec, baseline)| (value(xebec), value(baseline))).unzip::<_, _, Vec<_>, Vec<_>>();
        vec![Column::of("xebec", xebec), Column::of("CRI", baseline)]
    }

    fn times(&self, label: &str) -> Row {
        let times = |stats: &RunStats| Value { quantiles: Some((stats.p50, stats.p99)), ..Value::default() };
        row(label, "", self.columns(times), Goal::None)
    }

    fn rate(&self, label: &str) -> Row {
        row(label, "/s", self.columns(|stats| Value::plain(stats.rate)), Goal::AtLeast(1.8))
    }
}

fn row(label: &str, unit: &'static str, columns: Vec<Column>, goal: Goal) -> Row {
    Row { load_average: load_average(), ..Row::new(label.to_owned(), unit, columns, goal) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pod_rate_target_is_1_8_times_the_cri_plugin() {
        let started = |millis: u64| StartupTimes { latencies: vec![1_000; 9], elapsed: Duration::from_millis(millis) };
        let missed = |xebec: u64, baseline: u64| {
            let mut rounds = Rounds::default();
            rounds.add((started(xebec), started(baseline)));
            table::missed(&[rounds.rate("pods"), rounds.times("one")])
        };
        assert_eq!((missed(100, 190), missed(100, 170)), (0, 1));
    }
}
