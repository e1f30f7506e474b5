//! `cargo xtask bench scale`: benchmarks three masters with thousands of simulated nodes. See [`xebec_bench::scale`].

use std::path::PathBuf;

use anyhow::Result;
use clap::Parser;
use xebec_bench::rig::binary_path;
use xebec_bench::scale::{Plan, measure, measure_console};

/// Resources that the simulated nodes save are available to the masters.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Benchmark three masters with simulated nodes: joining, idle load, pod startup and node loss
#[derive(Parser)]
#[command(name = "cargo xtask bench scale")]
struct Arguments {
    #[command(flatten)]
    plan: Plan,
    /// Once the pods run, measure the web console instead; needs Chromium
    #[arg(long, conflicts_with_all = ["singles", "lost", "rest"])]
    console: bool,
    /// Path of the xebec binary; defaults to the one next to this executable
    #[arg(long)]
    xebec: Option<PathBuf>,
    /// Data directory
    #[arg(long, default_value = "target/bench-scale/data")]
    dir: PathBuf,
}

#[tokio::main]
async fn main() -> Result<()> {
    let Arguments { plan, console, xebec, dir } = Arguments::parse();
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_max_level(tracing::Level::WARN).init();
    let xebec = binary_path(xebec, "xebec")?;
    if console { measure_console(&plan, xebec, &dir).await } else { measure(&plan, xebec, &dir).await.map(drop) }
}
