//! `cargo xtask bench busy`: benchmarks a whole cluster under CPU load. See [`xebec_bench::busy`].

use std::path::PathBuf;

use anyhow::{Result, ensure};
use clap::Parser;
use xebec_bench::busy::{Plan, compare};
use xebec_bench::rig::binary_path;
use xebec_integration_tests::artifacts::{self, Artifacts, Profile};

/// Benchmark three masters and two workers under CPU load, with a three-member etcd as the baseline
#[derive(Parser)]
#[command(name = "cargo xtask bench busy")]
struct Arguments {
    #[command(flatten)]
    plan: Plan,
    /// Path of the etcd binary; if omitted, only Xebec is measured
    #[arg(long)]
    etcd: Option<PathBuf>,
    /// Path of the xebec binary; defaults to the one next to this executable
    #[arg(long)]
    xebec: Option<PathBuf>,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let Arguments { plan, etcd, xebec } = Arguments::parse();
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_max_level(tracing::Level::WARN).init();
    ensure!(nix::unistd::geteuid().is_root(), "network namespaces and containers need root");
    let xebec = binary_path(xebec, "xebec")?;
    compare(&plan, Artifacts { xebec, till: Some(artifacts::till(Profile::Dev)?) }, etcd).await.map(drop)
}
