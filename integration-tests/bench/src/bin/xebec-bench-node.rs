//! `cargo xtask bench node`: benchmarks a node against containerd's CRI plugin. See [`xebec_bench::node`].

use std::path::PathBuf;

use anyhow::{Result, ensure};
use clap::Parser;
use xebec_bench::node::{Plan, compare};
use xebec_bench::rig::binary_path;
use xebec_integration_tests::artifacts::Artifacts;

/// Benchmark a node's pod operations and image pulls against containerd's CRI plugin, on the same containerd
#[derive(Parser)]
#[command(name = "cargo xtask bench node", args_override_self = true)]
struct Arguments {
    #[command(flatten)]
    plan: Plan,
    /// Path of the xebec binary; defaults to the one next to this executable
    #[arg(long)]
    xebec: Option<PathBuf>,
}

#[tokio::main]
async fn main() -> Result<()> {
    let Arguments { plan, xebec } = Arguments::parse();
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_max_level(tracing::Level::WARN).init();
    ensure!(nix::unistd::geteuid().is_root(), "network namespaces and containers need root");
    compare(&plan, Artifacts { xebec: binary_path(xebec, "xebec")?, till: None }).await.map(drop)
}
