//! `cargo xtask bench cluster`: benchmarks the control plane against Kubernetes'. See [`xebec_bench::cluster`].

use anyhow::Result;
use clap::Parser;
use xebec_bench::cluster::{Plan, compare};

/// Benchmark Xebec against a whole Kubernetes control plane, in turns, under KWOK and a client-go load. All results
/// are verified. Fails if Xebec is behind in any row
#[derive(Parser)]
#[command(name = "cargo xtask bench cluster", args_override_self = true)]
struct Arguments {
    #[command(flatten)]
    plan: Plan,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let Arguments { plan } = Arguments::parse();
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_max_level(tracing::Level::WARN).init();
    compare(&plan).await
}
