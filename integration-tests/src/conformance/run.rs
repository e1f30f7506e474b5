//! Runs the conformance tests against a cluster with Ginkgo.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail, ensure};

use super::TestBinaries;
use super::outcomes::{self, Outcome};
use crate::artifacts::workspace;
use crate::cluster::Cluster;
use crate::wait;

/// Longer than the whole suite takes when run serially.
const SUITE_TIMEOUT: &str = "6h";

/// Selects the tests to run and their parallelism.
#[derive(Clone, Debug)]
pub struct TestSelection {
    /// Regular expressions, of which a test name must match at least one. If empty, all tests match.
    pub focus: Vec<String>,
    /// Regular expressions that a test name must not match.
    pub skip: Vec<String>,
    /// Whether to run the e2e tests that are not part of conformance, instead of those that are.
    pub beyond: bool,
    /// The number of parallel processes. Tests that need exclusive use of the cluster run last, serially.
    pub procs: u8,
}

/// Returns a regular expression that matches only the test with this full name, as listed in the results table.
pub fn exact_name_regex(name: &str) -> String {
    format!("{}( \\[Conformance\\])?$", escape_regex(name))
}

/// Escapes the regular expression metacharacters in `text`.
fn escape_regex(text: &str) -> String {
    let is_special = |c: char| r"\.+*?()|[]{}^$".contains(c);
    text.chars().flat_map(|c| is_special(c).then_some('\\').into_iter().chain([c])).collect()
}

/// Returns the working directory of the conformance tests.
pub(super) fn dir() -> PathBuf {
    workspace().join("target/conformance")
}

/// Runs the tests as the cluster administrator. Test output goes to standard error.
pub(super) fn run(binaries: &TestBinaries, cluster: &Cluster, selection: &TestSelection) -> Result<Vec<Outcome>> {
    let dir = dir();
    let report = dir.join("report.json");
    if report.exists() {
        std::fs::remove_file(&report).with_context(|| format!("remove {}", report.display()))?;
    }
    let mut command = Command::new(binaries.path("ginkgo"));
    let label = if selection.beyond { "!Conformance" } else { "Conformance" };
    command.args(["--no-color", "--json-report=report.json"]).arg(format!("--label-filter={label}"));
    // Otherwise Ginkgo hides the output that explains why a test process died.
    command.arg("--output-interceptor-mode=none");
    command.arg(format!("--timeout={SUITE_TIMEOUT}")).arg(format!("--procs={}", selection.procs));
    command.arg(format!("--output-dir={}", dir.display()));
    command.args(selection.focus.iter().map(|word| format!("--focus={word}")));
    command.args(selection.skip.iter().map(|word| format!("--skip={word}")));
    command.arg(binaries.path("e2e.test")).arg("--").args(["--provider=skeleton", "--disable-log-dump"]);
    command.arg(format!("--e2e-output-dir={}", dir.display()));
    command.arg(format!("--kubeconfig={}", cluster.kubeconfig().display()));
    command.arg(format!("--kubectl-path={}", binaries.path("kubectl").display()));
    command.args(selection.beyond.then(|| format!("--num-nodes={}", cluster.workers.len())));
    command.args(cluster.kubelet_directory().map(|kubelet| format!("--kubelet-root-dir={}", kubelet.display())));
    // Ginkgo fails if a test fails, but the report has the details. It also receives Ctrl-C and exits on its own.
    let status = command.stdin(Stdio::null()).stdout(std::io::stderr()).status().context("start the tests")?;
    if wait::is_interrupted() {
        bail!("interrupted");
    }
    let bytes = std::fs::read(&report).with_context(|| format!("the tests wrote no report to {}", report.display()))?;
    let outcomes = outcomes::read(&bytes)?;
    ensure!(status.success() || !outcomes.is_empty(), "a test process died; see its output above");
    Ok(outcomes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exact_name_regex_escapes_metacharacters() {
        let exact_name_regex = exact_name_regex("[sig-a] B should (not) c.d");
        assert_eq!(exact_name_regex, r"\[sig-a\] B should \(not\) c\.d( \[Conformance\])?$");
    }
}
