//! `cargo xtask bench store`: benchmarks the store against etcd. See [`xebec_bench::report`].

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use clap::Parser;
use xebec_bench::report::{PlanOptions, compare};
use xebec_bench::rig::{Contestant, StoreBinary, binary_path};

/// Benchmark Xebec's store against etcd, in turns, on the same disk and under the same load. All reads are compared
/// with what was written
#[derive(Parser)]
#[command(name = "cargo xtask bench store")]
struct Arguments {
    #[command(flatten)]
    plan: PlanOptions,
    /// Paths of etcd binaries to compare with; if omitted, only Xebec is measured
    #[arg(long)]
    etcd: Vec<PathBuf>,
    /// Path of the xebec-store-member binary; defaults to the one next to this executable
    #[arg(long)]
    member: Option<PathBuf>,
    /// Threads per Xebec member; 0 means one per core. One is fastest here, because no work passes between threads
    #[arg(long, default_value_t = 1)]
    threads: usize,
    /// Data directory, on the disk to be measured
    #[arg(long, default_value = "target/bench-store-data")]
    dir: PathBuf,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let Arguments { plan, etcd, member, threads, dir } = Arguments::parse();
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_max_level(tracing::Level::WARN).init();
    let path = binary_path(member, "xebec-store-member")?;
    let mut candidates = vec![Contestant { name: "xebec".to_owned(), program: StoreBinary::Xebec { path, threads } }];
    for path in etcd {
        let name = format!("etcd {}", version(&path)?);
        candidates.push(Contestant { name, program: StoreBinary::Etcd { path } });
    }
    compare(&plan.plan(), &candidates, &dir).await
}

fn version(etcd: &Path) -> Result<String> {
    let output = Command::new(etcd).arg("--version").output().with_context(|| format!("run {}", etcd.display()))?;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    let version = text.lines().find_map(|line| line.strip_prefix("etcd Version: ")).map(str::to_owned);
    version.with_context(|| format!("{} did not print its version", etcd.display()))
}
