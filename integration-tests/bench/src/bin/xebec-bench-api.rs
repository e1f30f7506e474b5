//! `cargo xtask bench api`: benchmarks the API against kube-apiserver. See [`xebec_bench::api`].

use std::path::PathBuf;

use anyhow::Result;
use clap::Parser;
use xebec_bench::api::report::{PlanOptions, compare};
use xebec_bench::api::rig::{Candidate, ServerKind};
use xebec_bench::rig::binary_path;

/// Benchmark Xebec masters against kube-apiserver, in turns, on the same disk and under the same load. All reads are
/// verified
#[derive(Parser)]
#[command(name = "cargo xtask bench api")]
struct Arguments {
    #[command(flatten)]
    plan: PlanOptions,
    /// Path of the kube-apiserver binary; if omitted, only Xebec is measured
    #[arg(long, requires = "etcd")]
    kube_apiserver: Option<PathBuf>,
    /// Path of the etcd binary
    #[arg(long, requires = "kube_apiserver")]
    etcd: Option<PathBuf>,
    /// Path of the xebec binary; defaults to the one next to this executable
    #[arg(long)]
    xebec: Option<PathBuf>,
    /// Numbers of Xebec masters, one cluster for each. Performance targets apply to the first
    #[arg(long, value_delimiter = ',', default_values_t = [1, 3])]
    masters: Vec<usize>,
    /// Also run each Xebec cluster with --history-size off
    #[arg(long)]
    history_cost: bool,
    /// Instead of the comparison, measure queries of a history with this many entries
    #[arg(long, conflicts_with_all = ["history_cost", "kube_apiserver", "masters", "PlanOptions"])]
    history_entries: Option<usize>,
    /// Data directory, on the disk to be measured
    #[arg(long, default_value = "target/bench-api/data")]
    dir: PathBuf,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let Arguments { plan, kube_apiserver, etcd, xebec, masters, history_cost, history_entries, dir } =
        Arguments::parse();
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_max_level(tracing::Level::WARN).init();
    let path = binary_path(xebec, "xebec")?;
    if let Some(entries) = history_entries {
        return xebec_bench::api::history::queries(&path, entries, &dir).await;
    }
    let mut candidates: Vec<Candidate> =
        masters.iter().map(|masters| xebec_candidate(path.clone(), *masters)).collect();
    for masters in masters.into_iter().filter(|_| history_cost) {
        let name = format!("{}, no history", xebec_candidate(path.clone(), masters).name);
        let flags = vec!["--history-size=off".to_owned()];
        candidates.push(Candidate { name, program: ServerKind::Xebec { path: path.clone(), masters, flags } });
    }
    if let (Some(apiserver), Some(etcd)) = (kube_apiserver, etcd) {
        let kind = ServerKind::Kubernetes { apiserver, etcd };
        candidates.push(Candidate { name: "kube-apiserver".to_owned(), program: kind });
    }
    compare(&plan.plan(), &candidates, &dir).await
}

fn xebec_candidate(path: PathBuf, masters: usize) -> Candidate {
    let name = if masters == 1 { "xebec, 1 master".to_owned() } else { format!("xebec, {masters} masters") };
    Candidate { name, program: ServerKind::xebec(path, masters) }
}
