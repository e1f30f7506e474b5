//! `cargo xtask bench`: benchmarks Xebec against other implementations on this machine.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result, ensure};
use cargo_metadata::Message;
use clap::{Args, Subcommand};
use xebec_integration_tests::artifacts::{dist_build, workspace};
use xebec_integration_tests::binaries::peers;
use xebec_integration_tests::binaries::peers::{Kwok, Peers};

use crate::{cargo, setup};

/// The available benchmarks.
#[derive(Subcommand)]
pub(crate) enum Comparison {
    /// Compare the store with etcd: writes, reads, watches, memory, restart
    Store(StoreOptions),
    /// Compare the API server with kube-apiserver: creates, reads, lists, watches, memory
    Api(ApiOptions),
    /// Compare the scheduler with kube-scheduler on Xebec's API server: pods per second for each workload, skew, and
    /// Xebec's decision speed in isolation
    Scheduler(SchedulerOptions),
    /// Compare the whole control plane with Kubernetes', under KWOK and client-go: start, rest, pod density, churn,
    /// informers
    Cluster(ClusterOptions),
    /// Measure three masters with thousands of simulated nodes: joining, idle load, pod startup, node loss
    Scale(ScaleOptions),
    /// Measure a whole cluster under CPU load, with etcd as the baseline: leader changes, write gaps, rollouts, node
    /// loss
    Busy(BusyOptions),
    /// Compare a node with containerd's CRI plugin on the same containerd: pod startup, image pulls, memory
    Node(NodeOptions),
    /// Compare networking with a bare veth, kube-proxy, CoreDNS and nginx: pods, Services, DNS, requests over TLS
    Network(NetworkOptions),
}

#[derive(Args)]
pub(crate) struct StoreOptions {
    /// Install packages without prompting
    #[arg(long)]
    yes: bool,
    /// Measure only Xebec
    #[arg(long)]
    alone: bool,
    /// Also compare with a newer etcd, built from its Go modules
    #[arg(long)]
    newer: bool,
    /// Benchmark options, after `--`: `-- --help` lists them; `-- --full` takes fifteen minutes
    #[arg(last = true)]
    options: Vec<String>,
}

#[derive(Args)]
pub(crate) struct ApiOptions {
    /// Measure only Xebec; do not build kube-apiserver
    #[arg(long)]
    alone: bool,
    /// Benchmark options, after `--`: `-- --help` lists them; `-- --full` takes twenty minutes
    #[arg(last = true)]
    options: Vec<String>,
}

#[derive(Args)]
pub(crate) struct SchedulerOptions {
    /// Measure only Xebec; do not build kube-scheduler
    #[arg(long)]
    alone: bool,
    /// Benchmark options, such as `--nodes 1000`; `-- --help` lists them
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    options: Vec<String>,
}

impl SchedulerOptions {
    /// Returns whether `--alone` was given, in any position, and the remaining options.
    fn split(&self) -> (bool, Vec<String>) {
        let (alone, others): (Vec<_>, Vec<_>) = self.options.iter().cloned().partition(|option| option == "--alone");
        (self.alone || !alone.is_empty(), others)
    }
}

#[derive(Args)]
pub(crate) struct ClusterOptions {
    /// Benchmark options, such as `--alone`, `--nodes 1000` or `--charts`; `-- --help` lists them
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    options: Vec<String>,
}

impl ClusterOptions {
    fn has(&self, flag: &str) -> bool {
        self.options.iter().any(|option| option.split('=').next() == Some(flag))
    }
}

#[derive(Args)]
pub(crate) struct ScaleOptions {
    /// Benchmark options: `--full` uses 5,000 nodes and 150,000 pods; `-- --help` lists them
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    options: Vec<String>,
}

#[derive(Args)]
pub(crate) struct BusyOptions {
    /// Install packages without prompting
    #[arg(long)]
    yes: bool,
    /// Measure only Xebec
    #[arg(long)]
    alone: bool,
    /// Benchmark options, after `--`: `-- --help` lists them. The default run takes half an hour
    #[arg(last = true)]
    options: Vec<String>,
}

#[derive(Args)]
pub(crate) struct NodeOptions {
    /// Install packages without prompting
    #[arg(long)]
    yes: bool,
    /// Benchmark options, after `--`: `-- --help` lists them
    #[arg(last = true)]
    options: Vec<String>,
}

#[derive(Args)]
pub(crate) struct NetworkOptions {
    /// Install packages without prompting
    #[arg(long)]
    yes: bool,
    /// Do not build kube-proxy or CoreDNS
    #[arg(long)]
    alone: bool,
    /// Benchmark options, after `--`: `-- --help` lists them
    #[arg(last = true)]
    options: Vec<String>,
}

/// The release profile with symbols for profilers.
const PROFILE: [&str; 2] = ["--profile", "bench-store"];
/// The packages needed by benchmarks that run masters.
const WITH_XEBEC: [&str; 4] = ["--package", "xebec-bench", "--package", "xebec"];

pub(crate) fn run(comparison: &Comparison) -> Result<()> {
    match comparison {
        Comparison::Store(options) => store(options),
        Comparison::Api(options) => api(options),
        Comparison::Scheduler(options) => scheduler(options),
        Comparison::Cluster(options) => cluster(options),
        Comparison::Scale(options) => scale(options),
        Comparison::Busy(options) => busy(options),
        Comparison::Node(options) => node(options),
        Comparison::Network(options) => network(options),
    }
}

fn store(options: &StoreOptions) -> Result<()> {
    let mut baselines: Vec<PathBuf> = Vec::new();
    if !options.alone {
        setup::install(&setup::ETCD, options.yes)?;
        baselines.push(PathBuf::from("/usr/bin/etcd"));
    }
    if options.newer && !options.alone {
        baselines.push(peers::etcd()?);
    }
    let baselines = baselines.iter().map(|path| format!("--etcd={}", path.display()));
    compare("xebec-bench-store", &["--package", "xebec-bench"], baselines.chain(options.options.iter().cloned()))
}

fn api(options: &ApiOptions) -> Result<()> {
    let mut binary_flags = Vec::new();
    if !options.alone {
        eprintln!("── building kube-apiserver and etcd into target/peers; the first build is slow");
        let Peers { apiserver, etcd } = Peers::build()?;
        binary_flags
            .extend([format!("--kube-apiserver={}", apiserver.display()), format!("--etcd={}", etcd.display())]);
    }
    compare("xebec-bench-api", &WITH_XEBEC, binary_flags.into_iter().chain(options.options.iter().cloned()))
}

fn scheduler(options: &SchedulerOptions) -> Result<()> {
    let (is_alone, options) = options.split();
    let mut binary_flags = Vec::new();
    if !is_alone {
        eprintln!("── building kube-scheduler into target/peers; the first build is slow");
        binary_flags.push(format!("--kube-scheduler={}", peers::scheduler()?.display()));
    }
    compare("xebec-bench-scheduler", &WITH_XEBEC, binary_flags.into_iter().chain(options))?;
    let throughput_example = ["run", "--quiet", "--package", "xebec-scheduler", "--example", "throughput"];
    cargo::step("scheduler in isolation", &[&throughput_example[..], &PROFILE].concat())
}

fn cluster(options: &ClusterOptions) -> Result<()> {
    eprintln!("── building KWOK, the load and etcd into target/peers; the first build is slow");
    let kwok = Kwok::build()?;
    let mut paths = vec![("--kwok", kwok.binary), ("--kwok-module", kwok.module), ("--load", kwok.load)];
    if !options.has("--alone") && !options.has("--kubernetes") {
        let bin = peers::control_plane().context("install Kubernetes, or pass `--kubernetes DIR`")?;
        paths.push(("--kubernetes", bin));
    }
    // conda-forge has only etcd 3.4, with which kube-apiserver cannot serve lists from its cache.
    if !options.has("--alone") && !options.has("--etcd") {
        paths.push(("--etcd", peers::etcd()?));
    }
    let binary_flags = paths.iter().map(|(flag, path)| format!("{flag}={}", path.display()));
    compare("xebec-bench-cluster", &WITH_XEBEC, binary_flags.chain(options.options.iter().cloned()))
}

fn scale(options: &ScaleOptions) -> Result<()> {
    compare("xebec-bench-scale", &WITH_XEBEC, options.options.iter().cloned())
}

fn busy(options: &BusyOptions) -> Result<()> {
    setup::run(options.yes)?;
    if !options.alone {
        setup::install(&setup::ETCD, options.yes)?;
    }
    let etcd = (!options.alone).then(|| "--etcd=/usr/bin/etcd".to_owned());
    compare("xebec-bench-busy", &WITH_XEBEC, etcd.into_iter().chain(options.options.iter().cloned()))
}

fn node(options: &NodeOptions) -> Result<()> {
    setup::run(options.yes)?;
    // Memory is measured on the binary that users run.
    let xebec = format!("--xebec={}", dist_build()?.display());
    let arguments = std::iter::once(xebec).chain(options.options.iter().cloned());
    compare("xebec-bench-node", &["--package", "xebec-bench"], arguments)
}

fn network(options: &NetworkOptions) -> Result<()> {
    setup::run(options.yes)?;
    setup::install(&setup::NGINX, options.yes)?;
    let mut binary_flags = Vec::new();
    if !options.alone {
        eprintln!("── building kube-proxy and CoreDNS into target/peers; the first build is slow");
        binary_flags.push(format!("--kube-proxy={}", peers::proxy()?.display()));
        binary_flags.push(format!("--coredns={}", peers::coredns()?.display()));
    }
    compare("xebec-bench-network", &WITH_XEBEC, binary_flags.into_iter().chain(options.options.iter().cloned()))
}

/// Builds the binaries of `packages` and runs the given benchmark binary.
fn compare(binary: &str, packages: &[&str], arguments: impl Iterator<Item = String>) -> Result<()> {
    let build = ["build", "--bins", "--message-format=json-render-diagnostics"];
    let messages = cargo::output("build", &[&build[..], &PROFILE, packages].concat())?;
    // `cargo run` selects one package, which enables other features and so would compile everything again.
    let path = executable(&messages, binary).with_context(|| format!("cargo did not build {binary}"))?;
    let mut command = Command::new(&path);
    command.args(arguments).current_dir(workspace());
    eprintln!("── compare: {command:?}");
    let status = command.status().with_context(|| format!("start {}", path.display()))?;
    ensure!(status.success(), "{binary} failed ({status})");
    Ok(())
}

/// Finds the path of a binary in cargo's JSON messages.
fn executable(messages: &str, binary: &str) -> Option<PathBuf> {
    Message::parse_stream(messages.as_bytes()).find_map(|message| match message {
        Ok(Message::CompilerArtifact(artifact)) if artifact.target.name == binary => {
            artifact.executable.map(Into::into)
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Scheduler {
        #[command(flatten)]
        options: SchedulerOptions,
    }

    #[test]
    fn cluster_flags_are_recognized_with_and_without_a_value() {
        let options = ClusterOptions { options: ["--etcd=/e", "--alone", "--kwok-module"].map(str::to_owned).to_vec() };
        assert_eq!(["--etcd", "--alone", "--kwok"].map(|flag| options.has(flag)), [true, true, false]);
    }

    #[test]
    fn scheduler_alone_flag_is_accepted_in_any_position() {
        let check = |line: &str, is_alone: bool, others: &[&str]| {
            let Scheduler { options } = Scheduler::parse_from(["scheduler"].into_iter().chain(line.split_whitespace()));
            assert_eq!(options.split(), (is_alone, others.iter().map(|other| (*other).to_owned()).collect()), "{line}");
        };
        check("", false, &[]);
        check("--nodes 1000", false, &["--nodes", "1000"]);
        for line in ["--alone --nodes 1000", "--nodes 1000 --alone", "-- --alone --nodes 1000"] {
            check(line, true, &["--nodes", "1000"]);
        }
    }
}
