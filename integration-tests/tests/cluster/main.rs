//! End-to-end scenarios on real clusters: inject every failure of the failure model, recover, and check the result.
//!
//! Scenarios share a cluster and run on it in sequence, so this binary has its own test harness.
//! `cargo test -p xebec-integration-tests --test cluster -- WORD…` runs the scenarios whose names contain one of the
//! words; `--core` and `--remaining` select a tier. A name starts with the scenario's feature area, which is also its
//! directory, so `network::` selects all network scenarios. Where pods cannot run, all are skipped, which is a failure
//! in CI.

#![allow(clippy::print_stdout, reason = "the test harness reports on standard output")]

mod api;
mod cli;
mod clients;
mod failures;
mod network;
mod node;
mod operations;
mod scenarios;
mod security;
mod storage;
mod workloads;

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::process::ExitCode;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow, ensure};
use scenarios::{Scenario, Selection};
use xebec_integration_tests::artifacts::{self, Artifacts, BINARY_VARIABLE, Profile, workspace};
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::hosts::{ClusterPlan, record};
use xebec_integration_tests::machine::Need;
use xebec_integration_tests::skip::Missing;
use xebec_integration_tests::{plans, shop, skip};

/// How long to wait for a healthy cluster before each scenario.
const HEALTHY_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Outcome {
    Passed,
    Failed,
    Skipped,
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    run(&arguments).unwrap_or_else(|error| {
        eprintln!("error: {error:#}");
        ExitCode::FAILURE
    })
}

fn run(arguments: &[String]) -> Result<ExitCode> {
    let selection = Selection::parse(arguments)?;
    if arguments.iter().any(|word| word == "--list") {
        for scenario in selection.scenarios {
            println!("{}: test", scenario.name);
        }
        return Ok(ExitCode::SUCCESS);
    }
    let outcomes = match Need::Pods.missing() {
        Some(missing) => {
            selection.scenarios.iter().map(|scenario| report(scenario, || Err(Missing::new(missing).into()))).collect()
        }
        None if selection.scenarios.is_empty() => Vec::new(),
        None => run_all(&selection)?,
    };
    let [passed, failed, skipped] = [Outcome::Passed, Outcome::Failed, Outcome::Skipped]
        .map(|wanted| outcomes.iter().filter(|outcome| **outcome == wanted).count());
    let (verdict, code) = if failed == 0 { ("ok", ExitCode::SUCCESS) } else { ("FAILED", ExitCode::FAILURE) };
    println!("\ntest result: {verdict}. {passed} passed; {failed} failed; {skipped} ignored");
    Ok(code)
}

fn run_all(selection: &Selection) -> Result<Vec<Outcome>> {
    let artifacts = match std::env::var_os(BINARY_VARIABLE) {
        Some(xebec) => Artifacts { xebec: xebec.into(), till: Some(artifacts::till(Profile::Dev)?) },
        None => artifacts::build(Profile::Dev)?,
    };
    thread::scope(|scope| {
        let mut clusters = Vec::new();
        for (index, plan) in plans::scenarios().into_iter().enumerate() {
            let scenarios = selection.on_cluster(index);
            let artifacts = artifacts.clone();
            if !scenarios.is_empty() {
                clusters.push(scope.spawn(move || run_on_cluster(&plan, artifacts, &scenarios).context(plan.prefix)));
            }
        }
        let mut outcomes = Vec::new();
        for cluster in clusters {
            outcomes.extend(cluster.join().map_err(|_| anyhow!("the harness panicked"))??);
        }
        ensure!(outcomes.len() == selection.scenarios.len(), "a scenario names a cluster that does not exist");
        Ok(outcomes)
    })
}

fn run_on_cluster(plan: &ClusterPlan, artifacts: Artifacts, scenarios: &[&Scenario]) -> Result<Vec<Outcome>> {
    let started = Instant::now();
    let mut cluster = Cluster::prepare(plan.clone(), artifacts)?;
    let built = build(&mut cluster).context("set up the cluster");
    let run = |scenario: &&Scenario| {
        report(scenario, || wait_until_healthy(&mut cluster).and_then(|()| (scenario.run)(&mut cluster)))
    };
    let outcomes: Result<Vec<Outcome>> = built.map(|()| scenarios.iter().map(run).collect());
    if outcomes.as_ref().map_or(true, |outcomes| outcomes.contains(&Outcome::Failed)) {
        let logs = workspace().join("target").join(format!("{}-logs", plan.prefix));
        record::save_logs(&plan.directory(), &logs)?;
        eprintln!("the logs of all processes are in {}", logs.display());
    }
    cluster.stop().context("clean up the host")?;
    eprintln!("the cluster {} ran for {} s", plan.prefix, started.elapsed().as_secs());
    outcomes
}

fn build(cluster: &mut Cluster) -> Result<()> {
    let started = Instant::now();
    cluster.add_all()?;
    shop::deploy(&cluster.client())?;
    eprintln!("three masters and two workers are ready after {:.1} s", started.elapsed().as_secs_f64());
    Ok(())
}

fn report(scenario: &Scenario, run: impl FnOnce() -> Result<()>) -> Outcome {
    let name = scenario.name;
    let started = Instant::now();
    let result = catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|_| Err(anyhow!("the scenario panicked")));
    let seconds = started.elapsed().as_secs_f64();
    let Err(error) = result else {
        println!("test {name} ... ok ({seconds:.1} s)");
        return Outcome::Passed;
    };
    if let Err(error) = error.downcast::<Missing>().and_then(|missing| skip::named(name, missing.what())) {
        println!("test {name} ... FAILED ({seconds:.1} s)\n  {error:#}");
        return Outcome::Failed;
    }
    println!("test {name} ... ignored");
    Outcome::Skipped
}

/// Waits for the state that every scenario starts from: all nodes and the shop are ready.
fn wait_until_healthy(cluster: &mut Cluster) -> Result<()> {
    cluster.wait_until_nodes_are_ready(HEALTHY_TIMEOUT).context("before the scenario")?;
    shop::wait_until_ready(&cluster.client(), HEALTHY_TIMEOUT).context("before the scenario")
}
