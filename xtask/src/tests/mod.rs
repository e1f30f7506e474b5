//! The tests of the workspace, as steps from which `tiers` and `check` choose.

pub(crate) mod tiers;

use anyhow::{Context, Result};
use cargo_metadata::{MetadataCommand, Package, TargetKind};
use xebec_integration_tests::artifacts::workspace;
use xebec_integration_tests::console::ConsoleTools;
use xebec_integration_tests::skip::Missing;

use crate::cargo;
use crate::cargo::Report;

/// Makes a build of some crates share its artifacts with one of the workspace.
const FEATURES: &str = "--package=xebec-features";
const SCENARIOS: &str = "cluster";
/// The cargo arguments that run the cluster scenarios.
pub(crate) const SCENARIO_ARGS: [&str; 5] =
    ["test", FEATURES, "--package=xebec-integration-tests", "--test", SCENARIOS];
const POD_TESTS: &str = "pods::tests::real_node::";
/// The cargo arguments that run the pod tests.
pub(crate) const POD_TEST_ARGS: [&str; 6] = ["test", FEATURES, "--package=xebec-node-agent", "--lib", "--", POD_TESTS];
/// Enables the tests that run pods on a dedicated containerd. They need root.
pub(crate) const REAL_CONTAINERD_ENV: [(&str, &str); 1] = [("XEBEC_REAL_CONTAINERD", "1")];

/// Builds the tests of some crates, and the scenarios.
pub(crate) fn build(crates: &[&Package]) -> Result<()> {
    let targets = test_targets(crates.iter().copied());
    cargo::step("build tests", &[&["test", "--no-run", "--test", SCENARIOS], &*selection(crates), &targets].concat())
}

/// Runs the cluster scenarios that the harness's `options` select.
pub(crate) fn scenarios(options: &[&str]) -> Result<Report> {
    cargo::concurrent_test_step("scenarios", &[SCENARIO_ARGS.as_slice(), &["--"], options].concat(), &[])
}

pub(crate) fn pods() -> Result<Report> {
    cargo::filtered_test_step("pods", &POD_TEST_ARGS, &REAL_CONTAINERD_ENV)
}

pub(crate) fn sign_in() -> Result<Report> {
    if let Err(error) = ConsoleTools::with_browser() {
        return Report::skip("sign_in", error.downcast::<Missing>()?.what());
    }
    let arguments = ["test", FEATURES, "--package=xebec", "--test=operators", "--", "--ignored", "sign_in::"];
    cargo::filtered_test_step("sign-in", &arguments, &[])
}

/// Runs the tests of some crates, except the scenarios, pod tests and simulation.
pub(crate) fn run_for_crates(crates: &[&Package]) -> Result<Report> {
    let selection = selection(crates);
    let targets = test_targets(crates.iter().copied());
    let mut steps = Vec::new();
    if !targets.is_empty() {
        steps.push(cargo::concurrent_test_step("tests", &other_test_args(&selection, &targets), &[]));
    }
    if targets.contains(&"--lib") {
        steps.push(cargo::concurrent_test_step("doc tests", &[&["test", "--doc"], selection.as_slice()].concat(), &[]));
    }
    Report::combine(steps)
}

fn selection<'a>(crates: &[&'a Package]) -> Vec<&'a str> {
    std::iter::once(FEATURES).chain(crates.iter().flat_map(|package| ["-p", package.name.as_str()])).collect()
}

/// Returns the crates of the workspace.
pub(crate) fn members() -> Result<Vec<Package>> {
    let metadata = MetadataCommand::new().current_dir(workspace()).no_deps().exec();
    Ok(metadata.context("list the crates with cargo metadata")?.packages)
}

pub(crate) fn scenario_names() -> Result<Vec<String>> {
    let list = cargo::output("list scenarios", &[SCENARIO_ARGS.as_slice(), &["--", "--list"]].concat())?;
    Ok(list.lines().filter_map(|line| line.strip_suffix(": test")).map(str::to_owned).collect())
}

/// Returns the cargo arguments for all tests except the scenarios, pod tests, simulation and doc tests.
fn other_test_args<'a>(selection: &[&'a str], targets: &[&'a str]) -> Vec<&'a str> {
    [&["test", "--no-fail-fast"], selection, targets, &["--", "--skip", POD_TESTS]].concat()
}

/// Returns the flags that select the targets with tests. By name, because `--bins` would include the fuzz targets.
fn test_targets<'a>(packages: impl IntoIterator<Item = &'a Package>) -> Vec<&'a str> {
    let mut flags = Vec::new();
    let targets = packages.into_iter().flat_map(|package| &package.targets);
    for target in targets.filter(|target| target.test && target.name != SCENARIOS) {
        match target.kind.as_slice() {
            [TargetKind::Bin] => flags.extend(["--bin", &target.name]),
            [TargetKind::Example] => flags.extend(["--example", &target.name]),
            [TargetKind::Test] => flags.extend(["--test", &target.name]),
            [TargetKind::Lib] if !flags.contains(&"--lib") => flags.push("--lib"),
            _ => {}
        }
    }
    flags
}
