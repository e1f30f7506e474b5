//! Benchmarks a whole cluster under CPU load, with a three-member etcd as the baseline.
//!
//! ```text
//!  report ── row ─┬─ CPU load   a number of busy processes per core
//!                 ├─ writes ──► each master and each etcd member, ten times per second
//!                 └─ cluster ── a rollout on two workers; Raft term and node readiness, before and after
//! ```
//!
//! Everything runs at once and with equal priority in the OS scheduler, so all are equally short of resources.

mod cluster;
mod report;
mod row;
mod writes;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use clap::Args;
use xebec_integration_tests::artifacts::Artifacts;
use xebec_integration_tests::plans;

use crate::rig::{Cluster as Members, Contestant, StoreBinary};
use cluster::Cluster;
use row::Row;

/// Command-line options. The defaults take about half an hour.
#[derive(Args, Clone, Debug)]
pub struct Plan {
    /// Numbers of busy processes per core, one result row for each
    #[arg(long, value_delimiter = ',', default_values_t = [0, 2, 4, 8, 24])]
    pub processes: Vec<usize>,
    /// Duration of each row in seconds
    #[arg(long, default_value_t = 300)]
    pub seconds: u64,
    /// Number of pods in each rollout
    #[arg(long, default_value_t = 20)]
    pub pods: u32,
}

impl Plan {
    fn row_duration(&self) -> Duration {
        Duration::from_secs(self.seconds)
    }
}

/// Runs the plan, printing each row as it completes and a table at the end. Returns the number of missed targets.
/// Without `etcd`, only Xebec runs.
pub async fn compare(plan: &Plan, artifacts: Artifacts, etcd: Option<PathBuf>) -> Result<usize> {
    let mut cluster = Cluster::prepare(artifacts)?;
    let rows = run_rows(plan, &mut cluster, etcd).await;
    if rows.is_err() {
        eprintln!("the logs of all processes are in {}", cluster.save_logs()?.display());
    }
    cluster.stop()?;
    let rows = rows?;
    report::print(plan, &rows);
    Ok(rows.iter().flat_map(Row::targets).filter(|is_met| !is_met).count())
}

async fn run_rows(plan: &Plan, cluster: &mut Cluster, etcd: Option<PathBuf>) -> Result<Vec<Row>> {
    cluster.start(plan.pods).await?;
    let members = match etcd {
        Some(path) => Some(start_etcd(path, &plans::busy().directory()).await?),
        None => None,
    };
    let mut rows = Vec::new();
    for processes in &plan.processes {
        let row = row::run(plan, *processes, cluster, members.as_ref()).await;
        let row = row.with_context(|| format!("with {processes} busy processes per core"))?;
        report::print_row(plan, &row);
        rows.push(row);
    }
    Ok(rows)
}

async fn start_etcd(path: PathBuf, dir: &Path) -> Result<Members> {
    let etcd = Contestant { name: "etcd".to_owned(), program: StoreBinary::Etcd { path } };
    Members::start(&etcd, 3, dir).await
}
