//! `cargo xtask`: development tasks as named commands.
//!
//! It depends on no product crate, so it builds in seconds and works even when the product does not compile.

// Modules in layers, lowest first: each uses only earlier groups.

mod cargo;
mod checksum;
mod codegen;
mod fuzz;
mod setup;
mod tidy;

mod console;
mod tools;
mod up;

mod bench;
mod book;
mod churn;
mod compatibility;
mod conformance;
mod deny;
mod exports;
mod kustomize;
mod package;
mod programs;
mod sim;
mod upgrade;

mod tests;

mod check;
mod endurance;
mod firewalls;
mod release_check;
mod runtimes;
mod vm;

#[cfg(test)]
mod documented_commands;

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context, Result};
use clap::{Parser, Subcommand};
use tests::tiers;
use xebec_integration_tests::artifacts;

/// Development tasks for Xebec.
#[derive(Parser)]
#[command(name = "cargo xtask", disable_help_subcommand = true)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Install the required Debian packages and build the clients used by the scenarios; prompts first, unless CI=true
    /// or --yes
    Setup {
        /// Install packages without prompting
        #[arg(long)]
        yes: bool,
    },
    /// Start a local cluster, deploy the sample shop, and run until Ctrl-C; where pods cannot run, start only masters
    Up {
        /// Install packages without prompting
        #[arg(long)]
        yes: bool,
        /// Use an optimized build, which takes longer to compile
        #[arg(long)]
        release: bool,
        /// Stop as soon as the shop has responded or, where pods cannot run, the masters have
        #[arg(long)]
        once: bool,
    },
    /// Clean up everything left behind by a killed `up` or test run
    Down,
    /// Before a commit: format, lint and test the changed crates, lint their dependents, and run the named scenarios
    Check(check::Options),
    /// Run the Rust tests and the main cluster scenarios; those that this machine cannot run are skipped and named
    Test(tiers::Options),
    /// Check the format, project rules, licences, the manual and the console, and run clippy
    Lint,
    /// Run all checks without changing files: format, tidy, licences, lints, documentation, tests, cluster scenarios,
    /// and pod tests on other runtimes
    Verify {
        /// Fail if crun or a newer containerd is unavailable
        #[arg(long)]
        runtimes: bool,
        /// Skip the pod tests on other runtimes
        #[arg(long, conflicts_with = "runtimes")]
        no_runtimes: bool,
        /// Also fuzz every decoder for a minute
        #[arg(long)]
        fuzz: bool,
    },
    /// Run the pod tests on crun and on containerd 1.7 and 2, which are built from source
    Runtimes(runtimes::Options),
    /// Run the network tests with the nft, iptables, ufw and firewalld of Debian 11, 12 and 13
    Firewalls {
        /// Install packages without prompting
        #[arg(long)]
        yes: bool,
    },
    /// Fuzz every decoder for a minute; installs cargo-fuzz and a nightly compiler if they are missing
    Fuzz {
        /// Fuzz only these targets
        targets: Vec<String>,
        /// Seconds to fuzz each target
        #[arg(long, default_value_t = fuzz::DEFAULT_SECONDS)]
        seconds: u32,
    },
    /// Format the code and apply clippy's automatic fixes
    Fix,
    /// Run seeded cluster simulations with fault injection
    Sim(sim::Arguments),
    /// Benchmark Xebec against other implementations on this machine
    Bench {
        #[command(subcommand)]
        comparison: bench::Comparison,
    },
    /// Build the release into target/package: a Debian package, an archive, and their checksums
    Package(package::Options),
    /// Install the package on Debian under QEMU, and test it with systemd, cgroup v2, AppArmor, a reboot and a power cut
    Vm(vm::Options),
    /// Check the exports, then run the scenarios, conformance tests, upgrades, runtimes and virtual machines on the
    /// packaged binary; resumes where it stopped
    ReleaseCheck(release_check::Options),
    /// Check with cargo-semver-checks that the crates still export what the last release did
    Exports,
    /// Run the tests of ID tokens against kube-apiserver
    Tokens,
    /// Regenerate the API schema table after k8s-openapi or the supplement has changed
    Codegen,
    /// Regenerate docs/kubernetes-compatibility.md and its lists from upstream Kubernetes and from test coverage
    Compatibility {
        /// Instead, build kube-apiserver, send the same requests to it and to a master, and write the differences to
        /// target/differences.md
        #[arg(long)]
        peer: bool,
    },
    /// Run the Kubernetes conformance tests on a local cluster and write the results to
    /// docs/compatibility/conformance.tsv
    Conformance(conformance::Options),
    /// Build every kustomization in directory trees with Xebec and with kubectl, and compare the objects
    Kustomize(kustomize::Options),
    /// Build third-party software such as cert-manager, install it on a local cluster, and check that it works
    Programs(programs::Options),
    /// Upgrade a cluster under load from one version to another, and report the impact on its clients
    Upgrade(upgrade::Options),
    /// Replace pods repeatedly while sending traffic to them over every available path, and count the failed requests
    #[command(alias = "turnover")]
    Churn(churn::Options),
    /// Run ten thousand commands and hundreds of containers on a node, and check that nothing is lost or leaked
    Endurance {
        /// Install packages without prompting
        #[arg(long)]
        yes: bool,
    },
    /// Check rules that the compiler cannot: layering, module docs, length limits, unfinished work
    Tidy,
    /// Build the manual with mdBook, into target/book
    Book,
}

fn main() -> ExitCode {
    match run(Arguments::parse().command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(command: Command) -> Result<()> {
    if matches!(command, Command::Up { .. } | Command::Test(_) | Command::Lint) {
        cargo::use_cheap_settings()?;
    }
    match command {
        Command::Setup { yes } => setup::run(yes).and_then(|()| setup::clients()),
        Command::Up { yes, release, once } => up::run(profile(release), yes, once),
        Command::Down => up::down(),
        Command::Check(options) => check::run(&options),
        Command::Test(options) => tiers::test(&options),
        Command::Lint => tiers::lint().map(drop),
        Command::Verify { runtimes, no_runtimes, fuzz } => {
            tiers::all()?;
            let on_other_runtimes = match (runtimes, no_runtimes) {
                (true, _) => runtimes::run(&runtimes::Options::default()),
                (_, true) => Ok(()),
                _ => runtimes::run_where_possible(),
            };
            on_other_runtimes.and_then(|()| if fuzz { fuzz::run(&[], fuzz::DEFAULT_SECONDS) } else { Ok(()) })
        }
        Command::Firewalls { yes } => firewalls::run(yes),
        Command::Runtimes(options) => runtimes::run(&options),
        Command::Fuzz { targets, seconds } => fuzz::run(&targets, seconds),
        Command::Fix => fix(),
        Command::Sim(arguments) => sim::run(&arguments),
        Command::Bench { comparison } => bench::run(&comparison),
        Command::Package(options) => package::run(&options),
        Command::Vm(options) => vm::run(&options),
        Command::ReleaseCheck(options) => release_check::run(&options),
        Command::Exports => exports::run(),
        Command::Tokens => compatibility::tokens::run(),
        Command::Codegen => codegen::run(),
        Command::Compatibility { peer: true } => compatibility::compare_with_kube_apiserver(),
        Command::Compatibility { peer: false } => compatibility::run(),
        Command::Conformance(options) => conformance::run(&options),
        Command::Kustomize(options) => kustomize::run(&options),
        Command::Programs(options) => programs::run(&options),
        Command::Upgrade(options) => upgrade::run(&options),
        Command::Churn(options) => churn::run(&options),
        Command::Endurance { yes } => endurance::run(yes),
        Command::Tidy => tidy::run(),
        Command::Book => book::run(),
    }
}

fn profile(release: bool) -> artifacts::Profile {
    if release { artifacts::Profile::Release } else { artifacts::Profile::Dev }
}

/// Returns the given xebec binary, or builds one.
fn xebec(explicit_path: Option<&Path>, profile: artifacts::Profile) -> Result<PathBuf> {
    match explicit_path {
        Some(binary) => binary.canonicalize().with_context(|| format!("find {}", binary.display())),
        None => artifacts::xebec(profile),
    }
}

fn fix() -> Result<()> {
    cargo::step("lints", &["clippy", "--workspace", "--all-targets", "--fix", "--allow-dirty", "--allow-staged"])?;
    cargo::step("format", &["fmt", "--all"]).context("format after clippy's fixes")
}
