//! The store comparison: runs the workloads in order and reports their results.
//!
//! The contestants run side by side and take turns, so that background load on the machine affects all of them. Each
//! workload runs for several rounds; the reported ratio is the median of the per-round ratios.

pub(crate) mod machine;
pub(crate) mod measurement;
mod plan;
pub(crate) mod row;
pub(crate) mod table;
pub(crate) mod turns;

pub use plan::{Benchmark, Plan, PlanOptions};

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::load::{self, ClientPool, KeySpace, RunDuration, RunStats};
use crate::rig::{Cluster, Contestant};
use machine::load_average;
use row::{Column, Goal, Row, Value};
use turns::{Contender, Turns};

const WARM_UP: Duration = Duration::from_millis(400);
/// Number of keys that single reads and writes are spread over.
const KEYS: usize = 10_000;
const SMALL_VALUE_BYTES: usize = 256;
const WATCHERS: usize = 1000;
const BURST_WRITES: usize = 200;
const STEADY_WRITES: usize = 60;
/// Time for a store to finish background work before its memory is measured.
const SETTLE_TIME: Duration = Duration::from_secs(3);
const IDLE_PERIOD: Duration = Duration::from_secs(5);
const RESTARTS: usize = 3;

/// Runs the plan; the first contestant is Xebec. Prints each result as it arrives, and a table at the end.
pub async fn compare(plan: &Plan, contestants: &[Contestant], dir: &Path) -> Result<()> {
    std::fs::create_dir_all(dir).with_context(|| format!("create {}", dir.display()))?;
    let mut comparison = Comparison { plan, contestants, dir, rows: Vec::new() };
    for size in &plan.nodes {
        comparison.side_by_side(*size).await.with_context(|| format!("with {size} nodes"))?;
    }
    for keys in plan.restart_keys() {
        comparison.one_by_one(keys).await.with_context(|| format!("with {keys} keys"))?;
    }
    table::print(&comparison.rows);
    Ok(())
}

struct Comparison<'a> {
    plan: &'a Plan,
    contestants: &'a [Contestant],
    dir: &'a Path,
    rows: Vec<Row>,
}

impl Comparison<'_> {
    /// Runs the benchmarks that need a cluster of every contestant at the same time.
    async fn side_by_side(&mut self, size: usize) -> Result<()> {
        let benchmarks = [Benchmark::Puts, Benchmark::Gets, Benchmark::Ranges, Benchmark::Watch, Benchmark::Idle];
        if !benchmarks.iter().any(|part| self.plan.has(*part, size)) {
            return Ok(());
        }
        let mut clusters = Vec::new();
        for contestant in self.contestants {
            clusters.push(Cluster::start(contestant, size, self.dir).await?);
        }
        let turns = Turns { contenders: clusters, rounds: self.plan.rounds };
        if self.plan.has(Benchmark::Idle, size) {
            self.idle(&turns).await?;
        }
        if self.plan.has(Benchmark::Puts, size) {
            self.puts(&turns).await?;
        }
        if self.plan.has(Benchmark::Gets, size) {
            self.gets(&turns).await?;
        }
        if self.plan.has(Benchmark::Ranges, size) {
            self.ranges(&turns).await?;
        }
        if self.plan.has(Benchmark::Watch, size) {
            self.watch(&turns).await?;
        }
        Ok(())
    }

    async fn puts(&mut self, turns: &Turns<Cluster>) -> Result<()> {
        for bytes in self.plan.sizes.clone() {
            for clients in self.plan.clients.clone() {
                let label = format!("put {bytes} B, {}, {}", format_nodes(size(turns)), format_clients(clients));
                let goal = Goal::puts(size(turns), clients);
                let (space, span) = (space("put", KEYS, bytes), self.span());
                self.measure_rates(&label, goal, turns, clients, async |fleet| load::puts(fleet, &space, span).await)
                    .await?;
            }
        }
        Ok(())
    }

    async fn gets(&mut self, turns: &Turns<Cluster>) -> Result<()> {
        let (space, span) = (space("get", KEYS, SMALL_VALUE_BYTES), self.span());
        fill(turns, &space).await?;
        for (kind, serializable) in [("linearizable", false), ("serializable", true)] {
            for clients in self.plan.clients.clone() {
                let label = format!("{kind} get, {}, {}", format_nodes(size(turns)), format_clients(clients));
                let goal = Goal::gets(serializable, clients);
                let run = async |fleet: &ClientPool| load::gets(fleet, &space, serializable, span).await;
                self.measure_rates(&label, goal, turns, clients, run).await?;
            }
        }
        Ok(())
    }

    async fn ranges(&mut self, turns: &Turns<Cluster>) -> Result<()> {
        let (space, span) = (space("range", KEYS, SMALL_VALUE_BYTES), self.span());
        fill(turns, &space).await?;
        for clients in [1, 8] {
            let label = format!("range of {KEYS}, {}, {}", format_nodes(size(turns)), format_clients(clients));
            let run = async |fleet: &ClientPool| load::ranges(fleet, &space, span).await;
            self.measure_rates(&label, Goal::None, turns, clients, run).await?;
        }
        Ok(())
    }

    async fn watch(&mut self, turns: &Turns<Cluster>) -> Result<()> {
        let space = space("watch", BURST_WRITES, SMALL_VALUE_BYTES);
        let run =
            async |_: &Cluster, fleet: ClientPool| load::watchers(&fleet, &space, BURST_WRITES, STEADY_WRITES).await;
        let runs = turns.run(async |cluster| connect(cluster, WATCHERS).await, run).await?;
        let column = |pick: fn(&load::WatchResult) -> RunStats| {
            runs.columns(|watched, _| Value { cpu: None, ..Value::of(&pick(watched), Duration::ZERO) })
        };
        let label = format!("{WATCHERS} watchers, {}, no gaps", format_nodes(size(turns)));
        self.record(Row::new(format!("events to {label}"), "/s", column(|watched| watched.burst), Goal::None));
        let steady = column(|watched| RunStats { rate: 0.0, ..watched.steady });
        self.record(Row::new(format!("delay to {label}"), "", steady, Goal::None));
        Ok(())
    }

    async fn idle(&mut self, turns: &Turns<Cluster>) -> Result<()> {
        let before = turns.contenders.iter().map(Cluster::usage).collect::<Result<Vec<_>>>()?;
        tokio::time::sleep(IDLE_PERIOD).await;
        let mut columns = Vec::new();
        for (cluster, before) in turns.contenders.iter().zip(before) {
            let used = cluster.usage()?.cpu - before.cpu;
            let percent = 100.0 * used.as_secs_f64() / IDLE_PERIOD.as_secs_f64();
            columns.push(Column::of(&cluster.contestant.name, [Value::plain(percent)]));
        }
        self.record(Row::new(format!("idle CPU, {}", format_nodes(size(turns))), "% of a core", columns, Goal::None));
        Ok(())
    }

    /// Runs the memory and restart benchmarks, with one contestant on the machine at a time.
    async fn one_by_one(&mut self, keys: usize) -> Result<()> {
        let bytes = if keys > 100_000 { SMALL_VALUE_BYTES } else { 1024 };
        let (mut memory, mut anonymous, mut restart) = (Vec::new(), Vec::new(), Vec::new());
        for contestant in self.contestants {
            let mut cluster = Cluster::start(contestant, 1, self.dir).await?;
            let space = space("keep", keys, bytes);
            load::fill(&ClientPool::connect(&cluster.client_addresses(), 256).await?, &space).await?;
            tokio::time::sleep(SETTLE_TIME).await;
            let usage = cluster.usage()?;
            memory.push(Column::of(&contestant.name, [Value::plain(megabytes(usage.proportional))]));
            anonymous.push(Column::of(&contestant.name, [Value::plain(megabytes(usage.anonymous))]));
            if self.plan.has(Benchmark::Restart, 1) {
                restart.push(Column::of(&contestant.name, measure_restarts(&mut cluster, &space).await?));
            }
        }
        let dataset = format!("{keys} keys of {bytes} B, 1 node");
        self.record(Row::new(format!("memory (PSS), {dataset}"), "MB", memory, Goal::memory(keys)));
        self.record(Row::new(format!("anonymous memory, {dataset}"), "MB", anonymous, Goal::None));
        if !restart.is_empty() {
            self.record(Row::new(format!("restart to ready, {dataset}"), "s", restart, Goal::None));
        }
        Ok(())
    }

    async fn measure_rates(
        &mut self,
        label: &str,
        goal: Goal,
        turns: &Turns<Cluster>,
        clients: usize,
        run: impl AsyncFn(&ClientPool) -> Result<RunStats>,
    ) -> Result<()> {
        let connect = async |cluster: &Cluster| connect(cluster, clients).await;
        let runs = turns.run(connect, async |_, fleet| run(&fleet).await).await.with_context(|| label.to_owned())?;
        let columns = runs.columns(Value::of);
        self.record(Row::new(label.to_owned(), "/s", columns, goal));
        Ok(())
    }

    fn span(&self) -> RunDuration {
        RunDuration { warm_up: WARM_UP, measured: self.plan.measured }
    }

    fn record(&mut self, row: Row) {
        let row = Row { load_average: load_average(), ..row };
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

/// Returns the number of nodes in each cluster.
fn size(turns: &Turns<Cluster>) -> usize {
    turns.contenders.first().map_or(0, |cluster| cluster.nodes.len())
}

/// Fills every cluster with the same keys.
async fn fill(turns: &Turns<Cluster>, space: &KeySpace) -> Result<()> {
    for cluster in &turns.contenders {
        load::fill(&connect(cluster, 256).await?, space).await?;
    }
    Ok(())
}

async fn connect(cluster: &Cluster, clients: usize) -> Result<ClientPool> {
    ClientPool::connect(&cluster.client_addresses(), clients).await
}

/// Kills and restarts the cluster several times, and verifies each time that all keys exist. Returns the restart times.
async fn measure_restarts(cluster: &mut Cluster, space: &KeySpace) -> Result<Vec<Value>> {
    let mut durations = Vec::new();
    for _ in 0..RESTARTS {
        durations.push(Value::plain(cluster.restart().await?.as_secs_f64()));
        let fleet = ClientPool::connect(&cluster.client_addresses(), 1).await?;
        load::verify(&fleet, space, &vec![Some(0); space.keys]).await?;
    }
    Ok(durations)
}

fn space(name: &str, keys: usize, value_bytes: usize) -> KeySpace {
    KeySpace { prefix: format!("/bench/{name}/{value_bytes}/"), keys, value_bytes }
}

fn format_nodes(count: usize) -> String {
    format!("{count} {}", if count == 1 { "node" } else { "nodes" })
}

pub(crate) fn format_clients(count: usize) -> String {
    format!("{count} {}", if count == 1 { "client" } else { "clients" })
}

pub(crate) fn megabytes(bytes: u64) -> f64 {
    bytes as f64 / f64::from(1 << 20)
}
