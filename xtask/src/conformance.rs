//! `cargo xtask conformance`: runs the Kubernetes e2e tests against a local cluster and updates the results table.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Args;
use xebec_integration_tests::artifacts::workspace;
use xebec_integration_tests::conformance::gateways::GatewaySuite;
use xebec_integration_tests::conformance::{self, Outcome, SpecState, Table, TestBinaries, TestSelection};
use xebec_integration_tests::machine::Need;

use crate::setup;
use crate::up::progress::Progress;
use crate::up::signals::Signals;

/// Results of the conformance tests, one line per test.
const CONFORMANCE_TABLE: &str = "docs/compatibility/conformance.tsv";
/// Results of the Kubernetes e2e tests that are not conformance tests.
const NON_CONFORMANCE_TABLE: &str = "docs/compatibility/beyond.tsv";
/// The SIGs whose non-conformance tests are run.
const SIGS: &str = r"\[sig-(api-machinery|apps|auth|cli|instrumentation|network|node|storage)\]";
/// Patterns of the non-conformance tests to skip.
const SKIPPED: [&str; 5] = [
    // Tests that are slow, need the cluster to themselves, or need a feature that is off by default.
    // DynamicResourceAllocation is on.
    r"\[(Slow|Serial|Disruptive|Flaky|Alpha|Beta)\]|\[Feature:([^D]|D[^y])|with v1beta. API",
    // Tests that need a cloud provider or internet access.
    "LoadBalancers|should provide Internet|Dynamic Provisioning",
    // Tests that need a shell on the node or a process named kubelet.
    "SSH|Mount propagation|PersistentVolumes-|Flexvolumes",
    // Drivers and servers whose images are not built here: all except emptydir and hostPath.
    r"CSI (Mock|Volumes)|PersistentVolumes NFS|\[Driver: ([^eh]|hostPathSymlink)",
    // These two drivers do not support claims, so these tests would skip themselves.
    r"\[Testpattern: (Dynamic PV|Pre-provisioned PV|Generic Ephemeral)",
];
/// The quick subset, which covers every SIG. One test per line.
const QUICK_LIST: &str = "docs/compatibility/conformance-quick.txt";
/// The time limit of the quick tests, including the start of their cluster.
const QUICK_LIMIT: Duration = Duration::from_secs(600);

#[derive(Args)]
pub(crate) struct Options {
    /// Run only tests whose name matches this regular expression; can be repeated
    #[arg(long, value_name = "WORD")]
    focus: Vec<String>,
    /// Skip tests whose name matches this regular expression
    #[arg(long, value_name = "WORD")]
    skip: Vec<String>,
    /// Run only the tests listed in this file, one per line; lines from the results table are accepted
    #[arg(long, value_name = "FILE", conflicts_with = "focus")]
    list: Option<PathBuf>,
    /// Run a quick subset that covers every SIG, on a binary that builds quickly; do not update the results table
    #[arg(long, conflicts_with_all = ["focus", "skip", "list"])]
    quick: bool,
    /// Run non-conformance e2e tests: those without special requirements, or those selected by `--focus` or `--list`
    #[arg(long, conflicts_with = "quick")]
    beyond: bool,
    /// Number of tests to run in parallel
    #[arg(long, value_name = "N", default_value_t = 10, value_parser = clap::value_parser!(u8).range(1..))]
    procs: u8,
    /// Run the Gateway API conformance tests instead; they have no results table
    #[arg(long, conflicts_with_all = ["skip", "list", "quick", "beyond", "procs"])]
    gateways: bool,
    /// Use this xebec binary instead of building one
    #[arg(long, value_name = "FILE")]
    xebec: Option<PathBuf>,
    /// Install packages without prompting
    #[arg(long)]
    yes: bool,
}

/// Builds everything, starts a cluster, runs the tests, and reports improvements and regressions. A regression is an
/// error.
pub(crate) fn run(options: &Options) -> Result<()> {
    setup::require(Need::Mounts)?;
    let selection = test_selection(options)?;
    let programs = if options.quick { TestBinaries::build_for_quick_tests } else { TestBinaries::build };
    setup::run(options.yes)?;
    setup::install(&setup::E2E_TOOLS, options.yes)?;
    let progress = Progress::start();
    progress.step("building the tests and the workloads of their pods; the first build is slow");
    let report = |message: &str| progress.step(message);
    if options.gateways {
        let (suite, xebec) = (GatewaySuite::build()?, xebec(options)?);
        let _signals = Signals::catch()?;
        return suite.run_on_new_cluster(xebec, &options.focus, &report);
    }
    let (programs, xebec) = (programs()?, xebec(options)?);
    let _signals = Signals::catch()?;
    let started = Instant::now();
    let outcomes = conformance::run_on_new_cluster(&programs, xebec, &selection, &report)?;
    let took = started.elapsed();
    eprintln!("the tests and their cluster took {}", format_duration(took));
    match (options.quick, options.beyond) {
        (true, _) => {
            all_passed(&names(&workspace().join(QUICK_LIST))?, &outcomes).and_then(|()| check_time_limit(took))
        }
        (false, true) => update_table(NON_CONFORMANCE_TABLE, &outcomes),
        (false, false) => update_table(CONFORMANCE_TABLE, &outcomes),
    }
}

fn xebec(options: &Options) -> Result<PathBuf> {
    crate::xebec(options.xebec.as_deref(), crate::profile(!options.quick))
}

fn test_selection(options: &Options) -> Result<TestSelection> {
    let list = if options.quick { Some(workspace().join(QUICK_LIST)) } else { options.list.clone() };
    let focus = match list {
        Some(list) => names(&list)?.iter().map(|name| conformance::exact_name_regex(name)).collect(),
        None => options.focus.clone(),
    };
    let mut selection =
        TestSelection { focus, skip: options.skip.clone(), beyond: options.beyond, procs: options.procs };
    if selection.beyond && selection.focus.is_empty() {
        selection.focus.push(SIGS.to_owned());
        selection.skip.extend(SKIPPED.map(str::to_owned));
    }
    Ok(selection)
}

/// Returns the test names listed in a file.
fn names(list: &Path) -> Result<Vec<String>> {
    let text = std::fs::read_to_string(list).with_context(|| format!("read {}", list.display()))?;
    let names = text.lines().filter_map(|line| line.split('\t').next()).map(str::trim);
    let names: Vec<String> = names.filter(|name| !name.is_empty()).map(str::to_owned).collect();
    ensure!(!names.is_empty(), "{} lists no tests", list.display());
    Ok(names)
}

/// Checks that all named tests ran and passed. The error lists the others, each with the first line of its failure.
fn all_passed(names: &[String], outcomes: &[Outcome]) -> Result<()> {
    ensure!(!names.is_empty(), "no test matches the selection");
    let failure = |name: &String| match outcomes.iter().find(|outcome| outcome.name == *name) {
        Some(outcome) if outcome.state == SpecState::Passed => None,
        Some(outcome) => Some(format!("{name}\n        {}", outcome.reason)),
        None => Some(format!("{name}\n        there is no such test")),
    };
    let failures: Vec<String> = names.iter().filter_map(failure).collect();
    let (count, total) = (failures.len(), names.len());
    ensure!(failures.is_empty(), "{count} of {total} tests did not pass:\n  {}", failures.join("\n  "));
    eprintln!("all {total} passed");
    Ok(())
}

fn format_duration(time: Duration) -> String {
    format!("{} min {} s", time.as_secs() / 60, time.as_secs() % 60)
}

/// Checks that the quick tests finished within their time limit.
fn check_time_limit(took: Duration) -> Result<()> {
    let (took_text, limit) = (format_duration(took), format_duration(QUICK_LIMIT));
    ensure!(
        took <= QUICK_LIMIT,
        "the quick tests took {took_text}, but the limit is {limit}: remove slow tests from {QUICK_LIST}"
    );
    Ok(())
}

/// Merges the outcomes into the results table, and fails on regressions.
fn update_table(file: &str, outcomes: &[Outcome]) -> Result<()> {
    ensure!(!outcomes.is_empty(), "no test matches the selection");
    let path = workspace().join(file);
    let mut table = Table::read(&path)?;
    let changes = table.merge(outcomes);
    table.write(&path)?;
    for outcome in outcomes.iter().filter(|outcome| outcome.state != SpecState::Passed) {
        eprintln!("{:?}: {}\n        {}", outcome.state, outcome.name, outcome.reason);
    }
    let passed = outcomes.iter().filter(|outcome| outcome.state == SpecState::Passed).count();
    eprintln!(
        "{passed} of {} passed, {} of them for the first time. In {file}: {} passed, {} failed.",
        outcomes.len(),
        changes.better.len(),
        table.count(SpecState::Passed),
        table.count(SpecState::Failed),
    );
    let worse: Vec<&str> = changes.worse.iter().map(|(name, _)| name.as_str()).collect();
    ensure!(worse.is_empty(), "{} tests that passed before did not pass:\n  {}", worse.len(), worse.join("\n  "));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn outcome(name: &str, state: SpecState, reason: &str) -> Outcome {
        Outcome { name: name.to_owned(), state, seconds: 1, reason: reason.to_owned() }
    }

    #[test]
    fn quick_tests_cover_every_sig_and_are_known_to_pass() {
        let read = |file: &str| std::fs::read_to_string(workspace().join(file)).unwrap();
        let (quick, table) = (read(QUICK_LIST), read(CONFORMANCE_TABLE));
        let sig = |line: &str| line.split(' ').next().unwrap().to_owned();
        let sigs = |lines: &str| lines.lines().map(sig).collect::<std::collections::BTreeSet<String>>();
        let is_known = |name: &str| table.lines().any(|line| line.starts_with(&format!("{name}\tpassed\t")));
        assert_eq!(quick.lines().find(|name| !is_known(name)), None);
        assert_eq!(sigs(&quick), sigs(&table));
        assert!(quick.lines().count() >= 60);
    }

    #[test]
    fn quick_tests_that_take_too_long_are_an_error() {
        assert!(check_time_limit(Duration::from_secs(600)).is_ok());
        let message = check_time_limit(Duration::from_secs(665)).unwrap_err().to_string();
        assert!(message.starts_with("the quick tests took 11 min 5 s, but the limit is 10 min 0 s"), "{message}");
    }

    #[test]
    fn each_test_that_did_not_pass_is_named_with_its_reason() {
        let names = ["a", "b", "c"].map(str::to_owned);
        let mut outcomes = vec![outcome("a", SpecState::Passed, ""), outcome("b", SpecState::Failed, "too late")];
        let message = all_passed(&names, &outcomes).unwrap_err().to_string();
        let expected = "2 of 3 tests did not pass:\n  b\n        too late\n  c\n        there is no such test";
        assert_eq!(message, expected);
        outcomes[1].state = SpecState::Passed;
        outcomes.push(outcome("c", SpecState::Passed, ""));
        assert!(all_passed(&names, &outcomes).is_ok());
    }
}
