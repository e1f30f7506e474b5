//! `cargo xtask test` in its three tiers, and `cargo xtask lint`.
//!
//! Tests with containers mostly wait, so each tier runs other work beside them.

use std::io::Write;
use std::thread;

use anyhow::{Context, Result};
use cargo_metadata::Package;
use clap::Args;
use xebec_integration_tests::machine::Need;
use xebec_integration_tests::wait;

use crate::cargo::Report;
use crate::{book, cargo, console, deny, setup, sim, tests, tidy};

const BENCHMARKS: &str = "xebec-bench";
/// Their tests mostly wait too, and follow those with containers so that both halves take equally long.
const WAITING_CRATES: [&str; 2] = ["xebec-node-network", "xebec-store"];
const LEFT_OUT_OF_CORE: &str = "
  cargo xtask lint              format, clippy, project rules, licences, the manual, the console's checks
  cargo xtask test --remaining  the other scenarios, the store's simulation, sign-in with a browser";
const LEFT_OUT_OF_CI: &str = "
  cargo xtask test --all        everything, also compiled clients, long outages, rustdoc and the tests of the benchmarks";

#[derive(Args)]
pub(crate) struct Options {
    /// Install packages without prompting
    #[arg(long)]
    yes: bool,
    /// Instead, run the other tests of CI: the other scenarios, the store's simulation, and sign-in with a browser
    #[arg(long)]
    remaining: bool,
    /// Run everything: also the lints, the remaining tests, compiled clients, long outages, rustdoc and the tests of the benchmarks
    #[arg(long, conflicts_with = "remaining")]
    all: bool,
}

pub(crate) fn test(options: &Options) -> Result<()> {
    setup::for_tests(options.yes, options.all || options.remaining)?;
    if options.all {
        all()
    } else if options.remaining {
        print(&format!("{}\n\nNot run:{LEFT_OUT_OF_CI}", remaining(&["--remaining"])?))
    } else {
        print(&format!("{}\n\nNot run:{LEFT_OUT_OF_CORE}{LEFT_OUT_OF_CI}", core()?))
    }
}

/// Runs the checks that execute no Rust test, cheapest first.
pub(crate) fn lint() -> Result<Report> {
    cargo::step("format", &["fmt", "--all", "--check"])?;
    tidy::run()?;
    deny::run()?;
    book::run()?;
    let report = console::check()?;
    cargo::lints()?;
    cargo::product_lints()?;
    Ok(report)
}

fn core() -> Result<Report> {
    let members = tests::members()?;
    let crates: Vec<&Package> = members.iter().filter(|package| package.name != BENCHMARKS).collect();
    tests::build(&crates)?;
    let (waiting, others): (Vec<_>, Vec<_>) =
        crates.iter().partition(|package| WAITING_CRATES.contains(&package.name.as_str()));
    // Run concurrently, the scenarios and the pod tests would make each other time out.
    let first_half =
        || Report::combine([tests::scenarios(&["--core"]), tests::pods(), tests::run_for_crates(&waiting)]);
    Report::combine(concurrently(first_half, || tests::run_for_crates(&others)))
}

fn remaining(scenario_options: &[&str]) -> Result<Report> {
    let build_simulation = || sim::build_when_idle().map(|()| Report::default());
    let first = concurrently(build_simulation, || tests::scenarios(scenario_options));
    Report::combine(first.into_iter().chain(concurrently(sim::tests, tests::sign_in)))
}

pub(crate) fn all() -> Result<()> {
    let members = tests::members()?;
    let crates: Vec<&Package> = members.iter().collect();
    let build_clients = || {
        // Only scenarios use them.
        if Need::Pods.is_met() {
            setup::clients()?;
        }
        Ok(Report::default())
    };
    let check = || {
        let report = lint()?;
        cargo::documentation()?;
        tests::build(&crates)?;
        anyhow::Ok(report)
    };
    // The last crates of each build leave a core to the clients.
    let [clients, checked] = concurrently(build_clients, || check().inspect_err(|_| wait::interrupt()));
    let checked = checked?;
    clients?;
    let [pods, others] = concurrently(tests::pods, || tests::run_for_crates(&crates));
    print(&Report::combine([Ok(checked), pods, others, remaining(&[])])?.to_string())
}

/// Runs `background` on a thread of its own.
fn concurrently<T: Send>(background: impl FnOnce() -> T + Send, foreground: impl FnOnce() -> T) -> [T; 2] {
    thread::scope(|scope| {
        let background = scope.spawn(background);
        let foreground = foreground();
        [background.join().expect("waiting for a command does not panic"), foreground]
    })
}

fn print(summary: &str) -> Result<()> {
    writeln!(std::io::stdout(), "\n{summary}").context("print the summary")
}
