//! `cargo xtask bench node`: a node beside containerd's CRI plugin, see [`xebec_bench::node`].

use std::path::PathBuf;

use anyhow::{Result, ensure};
use clap::Parser;
use xebec_bench::node::{Plan, compare};
use xebec_bench::rig::program;
use xebec_integration_tests::artifacts::Artifacts;

/// Pods and pulls of a node beside those of containerd's own CRI plugin, on the same containerd
#[derive(Parser)]
#[command(name = "cargo xtask bench node", args_override_self = true)]
struct Arguments {
    #[command(flatten)]
    plan: Plan,
    /// Our program; the one beside this by default
    #[arg(long)]
    xebec: Option<PathBuf>,
}

#[tokio::main]
async fn main() -> Result<()> {
    let Arguments { plan, xebec } = Arguments::parse();
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_max_level(tracing::Level::WARN).init();
    ensure!(nix::unistd::geteuid().is_root(), "network namespaces and containers need root");
    compare(&plan, Artifacts { xebec: program(xebec, "xebec")?, till: None }).await.map(drop)
}
