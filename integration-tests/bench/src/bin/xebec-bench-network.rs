//! `cargo xtask bench network`: benchmarks node networking against a bare veth, kube-proxy, CoreDNS and nginx. See
//! [`xebec_bench::network`].

use std::path::PathBuf;

use anyhow::{Result, ensure};
use clap::Parser;
use xebec_bench::network::{Baselines, Plan, compare, compare_ingress};
use xebec_bench::rig::binary_path;
use xebec_integration_tests::artifacts::Artifacts;

/// Benchmark node networking against a bare veth, kube-proxy, CoreDNS and nginx
#[derive(Parser)]
#[command(name = "cargo xtask bench network")]
struct Arguments {
    #[command(flatten)]
    plan: Plan,
    /// Path of the kube-proxy binary; if omitted, only Xebec's service proxy is measured
    #[arg(long, requires = "coredns")]
    kube_proxy: Option<PathBuf>,
    /// Path of the CoreDNS binary; if omitted, only Xebec's DNS is measured
    #[arg(long, requires = "kube_proxy")]
    coredns: Option<PathBuf>,
    /// Path of the xebec binary; defaults to the one next to this executable
    #[arg(long)]
    xebec: Option<PathBuf>,
    /// Measure only the ingress proxy and nginx
    #[arg(long)]
    only_ingress: bool,
}

#[tokio::main]
async fn main() -> Result<()> {
    let Arguments { plan, kube_proxy, coredns, xebec, only_ingress } = Arguments::parse();
    tracing_subscriber::fmt().with_writer(std::io::stderr).with_max_level(tracing::Level::WARN).init();
    ensure!(nix::unistd::geteuid().is_root(), "network namespaces and containers need root");
    let baselines = kube_proxy.zip(coredns).map(|(kube_proxy, coredns)| Baselines { kube_proxy, coredns });
    let artifacts = Artifacts { xebec: binary_path(xebec, "xebec")?, till: None };
    if only_ingress {
        return compare_ingress(&plan, artifacts).await.map(drop);
    }
    compare(&plan, artifacts, baselines.as_ref()).await.map(drop)
}
