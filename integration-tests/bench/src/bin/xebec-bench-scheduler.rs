//! `cargo xtask bench scheduler`: benchmarks the scheduler against kube-scheduler. See [`xebec_bench::scheduler`].

use std::path::PathBuf;

use anyhow::Result;
use clap::Parser;
use xebec_bench::rig::binary_path;
use xebec_bench::scheduler::{Binaries, Plan, compare};

/// Benchmark Xebec's scheduler against kube-scheduler, in turns, on Xebec's API and the same simulated nodes.
/// Placements are verified
#[derive(Parser)]
#[command(name = "cargo xtask bench scheduler")]
struct Arguments {
    #[command(flatten)]
    plan: Plan,
    /// Path of the kube-scheduler binary; if omitted, only Xebec is measured
    #[arg(long)]
    kube_scheduler: Option<PathBuf>,
    /// Path of the xebec binary; defaults to the one next to this executable
    #[arg(long)]
    xebec: Option<PathBuf>,
    /// Data directory
    #[arg(long, default_value = "target/bench-scheduler/data")]
    dir: PathBuf,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let Arguments { plan, kube_scheduler, xebec, dir } = Arguments::parse();
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_max_level(tracing::Level::WARN).init();
    let binaries = Binaries { xebec: binary_path(xebec, "xebec")?, kube_scheduler };
    compare(&plan, &binaries, &dir).await.map(drop)
}
