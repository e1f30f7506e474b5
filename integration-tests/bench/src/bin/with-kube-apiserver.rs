//! Runs a command against a temporary kube-apiserver. See `cargo xtask compatibility --peer`.

use std::path::PathBuf;
use std::process::Stdio;

use anyhow::{Context, Result, ensure};
use clap::Parser;
use tokio::process::Command;
use xebec_bench::api::rig::{Candidate, Cluster, ServerKind};

/// Start kube-apiserver and etcd, run a command with the path of an admin kubeconfig in XEBEC_PEER, and stop both
#[derive(Parser)]
#[command(name = "with-kube-apiserver")]
struct Arguments {
    /// Path of the kube-apiserver binary
    #[arg(long)]
    kube_apiserver: PathBuf,
    /// Path of the etcd binary
    #[arg(long)]
    etcd: PathBuf,
    /// Data directory
    #[arg(long, default_value = "target/bench-api/data")]
    dir: PathBuf,
    /// The command and its arguments
    #[arg(last = true, required = true)]
    command: Vec<String>,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let Arguments { kube_apiserver, etcd, dir, command } = Arguments::parse();
    let kind = ServerKind::Kubernetes { apiserver: kube_apiserver, etcd };
    let candidate = Candidate { name: "kube-apiserver".to_owned(), program: kind };
    let cluster = Cluster::start(&candidate, &dir).await?;
    let kubeconfig = cluster.write_kubeconfig()?;
    let kubeconfig = kubeconfig.canonicalize().context("find the kubeconfig")?;
    let mut child = Command::new(&command[0]);
    child.args(&command[1..]).env("XEBEC_PEER", kubeconfig).stdin(Stdio::null());
    let status = child.status().await.with_context(|| format!("start {}", command[0]))?;
    ensure!(status.success(), "{} failed ({status})", command.join(" "));
    Ok(())
}
