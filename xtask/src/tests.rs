//! Runs all tests of the workspace. Tests that use containers mostly wait, so they run in parallel with the others.

use std::io::Write;
use std::thread;

use anyhow::{Context, Result, ensure};
use cargo_metadata::{MetadataCommand, Package, TargetKind};
use xebec_integration_tests::artifacts::workspace;
use xebec_integration_tests::skip;

use crate::{cargo, sim};

const SCENARIOS: &str = "cluster";
/// The cargo arguments that run the cluster scenarios.
pub(crate) const SCENARIO_ARGS: [&str; 5] = ["test", "--workspace", "--no-fail-fast", "--test", SCENARIOS];
const POD_TESTS: &str = "pods::tests::real_node::";
/// The cargo arguments that run the pod tests.
pub(crate) const POD_TEST_ARGS: [&str; 6] = ["test", "--workspace", "--no-fail-fast", "--lib", "--", POD_TESTS];
/// Enables the tests that run pods on a dedicated containerd. They need root.
pub(crate) const REAL_CONTAINERD_ENV: [(&str, &str); 1] = [("XEBEC_REAL_CONTAINERD", "1")];

/// Builds the tests of the whole workspace.
pub(crate) fn build() -> Result<()> {
    cargo::step("build tests", &["test", "--workspace", "--no-run"])
}

/// Runs all tests, the product lints and rustdoc. Prints the total that passed, because the last output of a step may
/// be from a crate without tests.
pub(crate) fn run() -> Result<()> {
    let members = members()?;
    let other_args = other_test_args(&["--workspace"], &test_targets(&members));
    let doc_tests = cargo::concurrent_test_step("doc tests", &["test", "--workspace", "--doc"], &[]);
    let passed = thread::scope(|scope| {
        let with_containers = scope.spawn(with_containers);
        let simulation = scope.spawn(sim::build_when_idle);
        let tests = cargo::concurrent_test_step("tests", &other_args, &[]);
        let simulation = simulation.join().expect("waiting for cargo does not panic").and_then(|()| sim::tests());
        // These use the CPU time that the scenarios leave. They come last, because they lock the target directory.
        let checks = cargo::product_lints().and_then(|()| cargo::documentation()).map(|()| 0);
        let with_containers = with_containers.join().expect("waiting for tests does not panic");
        combine_results([doc_tests, tests, simulation, checks, with_containers])
    })?;
    let summary = format!("Tests that CI may skip:\n{}\n{passed} passed, 0 failed", skip::allowed());
    writeln!(std::io::stdout(), "{summary}").context("print the summary")
}

/// Runs the cluster scenarios, then the standalone pod tests. Run concurrently, they would make each other time out.
fn with_containers() -> Result<usize> {
    let scenarios = cargo::concurrent_test_step("scenarios", &SCENARIO_ARGS, &[]);
    if !nix::unistd::geteuid().is_root() {
        return scenarios;
    }
    combine_results([scenarios, cargo::filtered_test_step("pods", &POD_TEST_ARGS, &REAL_CONTAINERD_ENV)])
}

/// Returns the total number of passed tests, or an error that lists every failed step.
pub(crate) fn combine_results(steps: impl IntoIterator<Item = Result<usize>>) -> Result<usize> {
    let (mut passed, mut errors) = (0, Vec::new());
    for step in steps {
        match step {
            Ok(tests) => passed += tests,
            Err(error) => errors.push(format!("{error:#}")),
        }
    }
    ensure!(errors.is_empty(), "{}", errors.join("\n\n"));
    Ok(passed)
}

/// Runs the tests of some crates, except the scenarios, pod tests and simulation. Returns how many passed.
pub(crate) fn run_for_crates(crates: &[&Package]) -> Result<usize> {
    let mut selection = vec!["--package", "xebec-features"];
    selection.extend(crates.iter().flat_map(|package| ["--package", package.name.as_str()]));
    let targets = test_targets(crates.iter().copied());
    let mut passed = 0;
    if !targets.is_empty() {
        passed += cargo::concurrent_test_step("tests", &other_test_args(&selection, &targets), &[])?;
    }
    if targets.contains(&"--lib") {
        passed += cargo::concurrent_test_step("doc tests", &[&["test", "--doc"], selection.as_slice()].concat(), &[])?;
    }
    Ok(passed)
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
