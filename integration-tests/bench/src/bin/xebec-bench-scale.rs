//! `cargo xtask bench scale`: benchmarks three masters with thousands of simulated nodes. See [`xebec_bench::scale`].

use std::path::PathBuf;

use anyhow::Result;
use clap::Parser;
use xebec_bench::rig::binary_path;
use xebec_bench::scale::{Plan, measure};

/// Resources that the simulated nodes save are available to the masters.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Benchmark three masters with simulated nodes: joining, idle load, pod startup and node loss
#[derive(Parser)]
#[command(name = "cargo xtask bench scale")]
struct Arguments {
    #[command(flatten)]
    plan: Plan,
    /// Path of the xebec binary; defaults to the one next to this executable
    #[arg(long)]
    xebec: Option<PathBuf>,
    /// Data directory
    #[arg(long, default_value = "target/bench-scale/data")]
    dir: PathBuf,
}

#[tokio::main]
async fn main() -> Result<()> {
    let Arguments { plan, xebec, dir } = Arguments::parse();
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_max_level(tracing::Level::WARN).init();
    measure(&plan, binary_path(xebec, "xebec")?, &dir).await.map(drop)
}
