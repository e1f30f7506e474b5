//! `cargo xtask bench scale`: three masters with thousands of simulated nodes, see [`xebec_bench::scale`].

use std::path::PathBuf;

use anyhow::Result;
use clap::Parser;
use xebec_bench::rig::program;
use xebec_bench::scale::{Plan, measure};

/// What the simulated nodes save is left to the masters.
#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

/// Three masters with simulated nodes: joining, rest, the start of a pod, lost nodes
#[derive(Parser)]
#[command(name = "cargo xtask bench scale")]
struct Arguments {
    #[command(flatten)]
    plan: Plan,
    /// Our program; the one beside this by default
    #[arg(long)]
    xebec: Option<PathBuf>,
    /// Where the data goes
    #[arg(long, default_value = "target/bench-scale/data")]
    dir: PathBuf,
}

#[tokio::main]
async fn main() -> Result<()> {
    let Arguments { plan, xebec, dir } = Arguments::parse();
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_max_level(tracing::Level::WARN).init();
    measure(&plan, program(xebec, "xebec")?, &dir).await.map(drop)
}
