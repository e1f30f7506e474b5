//! Runs the API benchmarks in order and reports the comparison.
//!
//! Creates, gets and watches run against each candidate in turn while all of them are up. Memory-heavy benchmarks run
//! against one freshly started candidate at a time, alone on the machine.

mod plan;

pub use plan::{Benchmark, Plan, PlanOptions};

use std::cell::Cell;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};

use super::load::{self, ClientPool, ListResult, Pods, WatchResult};
use super::rig::{Candidate, Cluster, ServerKind};
use crate::load::RunStats;
use crate::report::machine::load_average;
use crate::report::row::{Column, Goal, Row, Value};
use crate::report::turns::{Contender, Turns};
use crate::report::{format_clients, megabytes, table};
use crate::rig::Usage;

/// Number of clients that fill a namespace.
const FILL_CLIENTS: usize = 64;
/// Number of consecutive lists; the first may build state that the others reuse.
const LISTS: usize = 15;
/// Time for a server to finish background work before its memory is measured.
const SETTLE_TIME: Duration = Duration::from_secs(3);

/// Runs the plan. Xebec candidates must come first. Prints each row as it completes, and a table at the end.
pub async fn compare(plan: &Plan, candidates: &[Candidate], dir: &Path) -> Result<()> {
    let xebec_count =
        candidates.iter().filter(|candidate| matches!(candidate.program, ServerKind::Xebec { .. })).count();
    let mut comparison = Comparison { plan, candidates, dir, xebec_count, rows: Vec::new(), namespaces: Cell::new(0) };
    comparison.run_side_by_side().await?;
    if plan.has(Benchmark::Lists) {
        for pods in &plan.listed {
            comparison.run_isolated(*pods).await.with_context(|| format!("with {pods} pods"))?;
        }
    }
    table::print(&comparison.rows);
    Ok(())
}

struct Comparison<'a> {
    plan: &'a Plan,
    candidates: &'a [Candidate],
    dir: &'a Path,
    xebec_count: usize,
    rows: Vec<Row>,
    /// Number of namespaces used so far.
    namespaces: Cell<usize>,
}

/// One candidate's results with many pods.
struct PodLoadResult {
    /// Memory of all its processes: before creating the pods, with the pods, and at the peak while listing them.
    before: Usage,
    with_pods: Usage,
    listing: Usage,
    lists: Vec<ListResult>,
    /// Pods created per second.
    create_rate: f64,
}

/// A metric derived from a [`PodLoadResult`].
struct PodLoadMetric {
    name: &'static str,
    unit: &'static str,
    goal: Goal,
    values: fn(&PodLoadResult, usize) -> Vec<f64>,
}

const POD_LOAD_METRICS: [PodLoadMetric; 5] = [
    PodLoadMetric {
        name: "list",
        unit: "ms",
        goal: Goal::AtMost(1.0),
        values: |result, _| result.lists.iter().map(|list| list.took.as_secs_f64() * 1000.0).collect(),
    },
    PodLoadMetric {
        name: "list response size",
        unit: "MB",
        goal: Goal::None,
        values: |result, _| result.lists.iter().map(|list| megabytes(list.bytes as u64)).collect(),
    },
    PodLoadMetric {
        name: "memory for the list",
        unit: "MB",
        goal: Goal::AtMost(1.0),
        values: |result, _| vec![megabytes(result.listing.peak.saturating_sub(result.with_pods.resident))],
    },
    PodLoadMetric {
        name: "memory per pod",
        unit: "bytes",
        goal: Goal::AtMost(1.0),
        values: |result, pods| {
            vec![result.with_pods.anonymous.saturating_sub(result.before.anonymous) as f64 / pods as f64]
        },
    },
    PodLoadMetric {
        name: "create a pod, 64 clients",
        unit: "/s",
        goal: Goal::None,
        values: |result, _| vec![result.create_rate],
    },
];

impl Comparison<'_> {
    /// Runs the benchmarks for which all candidates are up and take turns.
    async fn run_side_by_side(&mut self) -> Result<()> {
        if ![Benchmark::Creates, Benchmark::Gets, Benchmark::Watch].iter().any(|part| self.plan.has(*part)) {
            return Ok(());
        }
        let mut contenders = Vec::new();
        for candidate in self.candidates {
            contenders.push(Cluster::start(candidate, self.dir).await?);
        }
        let turns = Turns { contenders, rounds: self.plan.rounds };
        if self.plan.has(Benchmark::Creates) {
            self.creates(&turns).await?;
        }
        if self.plan.has(Benchmark::Gets) {
            self.gets(&turns).await?;
        }
        if self.plan.has(Benchmark::Watch) {
            self.watch(&turns).await?;
        }
        Ok(())
    }

    async fn creates(&mut self, turns: &Turns<Cluster>) -> Result<()> {
        for clients in self.plan.clients.clone() {
            let label = format!("create a pod, {}", format_clients(clients));
            let connect = async |cluster: &Cluster| ClientPool::connect(cluster, clients).await;
            let create = async |_: &Cluster, pool: ClientPool| {
                load::creates(&pool, &self.new_namespace("create"), self.plan.span).await
            };
            let runs = turns.run(connect, create).await.with_context(|| label.clone())?;
            self.add_row(Row::new(label, "/s", runs.columns(Value::of), Goal::AtLeast(1.5)));
        }
        Ok(())
    }

    async fn gets(&mut self, turns: &Turns<Cluster>) -> Result<()> {
        let (pods, count) = (self.new_namespace("get"), self.plan.read);
        for cluster in &turns.contenders {
            fill(cluster, &pods, count).await?;
        }
        for clients in self.plan.clients.clone() {
            let label = format!("get a pod, {}", format_clients(clients));
            let connect = async |cluster: &Cluster| ClientPool::connect(cluster, clients).await;
            let get = async |_: &Cluster, pool: ClientPool| load::gets(&pool, &pods, count, self.plan.span).await;
            let runs = turns.run(connect, get).await.with_context(|| label.clone())?;
            self.add_row(Row::new(label, "/s", runs.columns(Value::of), Goal::AtLeast(1.0)));
        }
        Ok(())
    }

    async fn watch(&mut self, turns: &Turns<Cluster>) -> Result<()> {
        let watch_load = self.plan.pace;
        let label = format!("{} watchers, {} events per second, no gaps", watch_load.watchers, watch_load.per_second);
        let watch =
            async |cluster: &Cluster, ()| load::watchers(cluster, &self.new_namespace("watch"), watch_load).await;
        let runs = turns.run(async |_: &Cluster| Ok(()), watch).await.with_context(|| label.clone())?;
        let delay =
            runs.columns(|watched: &WatchResult, cpu| Value::of(&RunStats { rate: 0.0, ..watched.figures }, cpu));
        let resumed = runs.columns(|watched, _| Value::plain(watched.resumed as f64));
        let rate = runs.columns(|watched, _| Value::plain(watched.figures.rate));
        self.add_row(Row::new(format!("delay, {label}"), "", delay, Goal::None));
        self.add_row(Row::new(format!("events delivered, {label}"), "/s", rate, Goal::None));
        self.add_row(Row::new(format!("watches ended by the server, {label}"), "", resumed, Goal::None));
        Ok(())
    }

    /// Runs the list benchmark on each candidate, freshly started and alone on the machine.
    async fn run_isolated(&mut self, pods: usize) -> Result<()> {
        let mut all_rows = Vec::new();
        for candidate in self.candidates {
            all_rows.push(self.result(candidate, pods).await.with_context(|| candidate.name.clone())?);
        }
        for PodLoadMetric { name: metric_name, unit, goal, values } in POD_LOAD_METRICS {
            let named = self.candidates.iter().zip(&all_rows);
            let columns = named
                .map(|(candidate, result)| {
                    Column::of(&candidate.name, values(result, pods).into_iter().map(Value::plain))
                })
                .collect();
            self.add_row(Row::new(format!("{metric_name}, {pods} pods"), unit, columns, goal));
        }
        Ok(())
    }

    async fn result(&self, candidate: &Candidate, count: usize) -> Result<PodLoadResult> {
        let cluster = Cluster::start(candidate, self.dir).await?;
        let pods = self.new_namespace("list");
        tokio::time::sleep(SETTLE_TIME).await;
        let (before, start) = (cluster.usage()?, tokio::time::Instant::now());
        fill(&cluster, &pods, count).await?;
        let create_rate = count as f64 / start.elapsed().as_secs_f64();
        tokio::time::sleep(SETTLE_TIME).await;
        let with_pods = cluster.usage()?;
        cluster.reset_peaks()?;
        let mut lists = Vec::new();
        for _ in 0..LISTS {
            let connection = cluster.connect(0).await?;
            lists.push(load::list(&connection, &pods, count).await?);
        }
        Ok(PodLoadResult { before, with_pods, listing: cluster.usage()?, lists, create_rate })
    }

    /// Returns the pods of a new, unused namespace.
    fn new_namespace(&self, prefix: &str) -> Pods {
        self.namespaces.set(self.namespaces.get() + 1);
        Pods::new(format!("{prefix}-{}", self.namespaces.get()))
    }

    fn add_row(&mut self, row: Row) {
        let row = Row { load_average: load_average(), xebec_columns: self.xebec_count, ..row };
        table::print_row(&row);
        self.rows.push(row);
    }
}

impl Contender for Cluster {
    fn name(&self) -> &str {
        &self.contestant.name
    }

    fn cpu(&self) -> Result<Duration> {
        Ok(self.usage()?.cpu)
    }
}

async fn fill(cluster: &Cluster, pods: &Pods, count: usize) -> Result<()> {
    let pool = ClientPool::connect(cluster, FILL_CLIENTS).await?;
    pods.create_namespace(pool.connection(0)).await?;
    pods.fill(&pool, count).await
}
