//! Running them against a cluster.

use std::path::PathBuf;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail, ensure};

use super::Programs;
use super::outcomes::{self, Outcome};
use crate::artifacts::workspace;
use crate::cluster::Cluster;
use crate::wait;

/// Longer than all of them take, one after the other.
const TIMEOUT: &str = "6h";

/// Which tests, and how.
#[derive(Clone, Debug)]
pub struct TestSelection {
    /// Regular expressions, one of which a test's name must match; none: all tests.
    pub focus: Vec<String>,
    /// And none of these.
    pub skip: Vec<String>,
    /// Those that conformance does not ask for, instead of those that it does.
    pub beyond: bool,
    /// How many at a time. Those that need the cluster for themselves come last, one after the other.
    pub procs: u8,
}

/// What matches a test by its full name, as it stands in the table, and no other.
pub fn exactly(name: &str) -> String {
    format!("{}( \\[Conformance\\])?$", quoted(name))
}

/// A text as an expression that matches it alone.
fn quoted(text: &str) -> String {
    let is_special = |c: char| r"\.+*?()|[]{}^$".contains(c);
    text.chars().flat_map(|c| is_special(c).then_some('\\').into_iter().chain([c])).collect()
}

/// Where everything of these tests lies.
pub(super) fn folder() -> PathBuf {
    workspace().join("target/conformance")
}

/// Runs the tests as the cluster's administrator. What they say goes to standard error.
pub(super) fn run(programs: &Programs, cluster: &Cluster, wanted: &TestSelection) -> Result<Vec<Outcome>> {
    let folder = folder();
    let report = folder.join("report.json");
    if report.exists() {
        std::fs::remove_file(&report).with_context(|| format!("remove {}", report.display()))?;
    }
    let mut command = Command::new(programs.path("ginkgo"));
    let label = if wanted.beyond { "!Conformance" } else { "Conformance" };
    command.args(["--no-color", "--json-report=report.json"]).arg(format!("--label-filter={label}"));
    // Else nobody learns why one of their processes has died.
    command.arg("--output-interceptor-mode=none");
    command.arg(format!("--timeout={TIMEOUT}")).arg(format!("--procs={}", wanted.procs));
    command.arg(format!("--output-dir={}", folder.display()));
    command.args(wanted.focus.iter().map(|word| format!("--focus={word}")));
    command.args(wanted.skip.iter().map(|word| format!("--skip={word}")));
    command.arg(programs.path("e2e.test")).arg("--").args(["--provider=skeleton", "--disable-log-dump"]);
    command.arg(format!("--e2e-output-dir={}", folder.display()));
    command.arg(format!("--kubeconfig={}", cluster.kubeconfig().display()));
    command.arg(format!("--kubectl-path={}", programs.path("kubectl").display()));
    command.args(wanted.beyond.then(|| format!("--num-nodes={}", cluster.workers.len())));
    command.args(cluster.kubelet_directory().map(|kubelet| format!("--kubelet-root-dir={}", kubelet.display())));
    // It fails when a test does, which the report says better. It gets Ctrl-C as we do, and ends by itself.
    let status = command.stdin(Stdio::null()).stdout(std::io::stderr()).status().context("start the tests")?;
    if wait::is_interrupted() {
        bail!("interrupted");
    }
    let bytes = std::fs::read(&report).with_context(|| format!("the tests left no report in {}", report.display()))?;
    let outcomes = outcomes::read(&bytes)?;
    ensure!(status.success() || !outcomes.is_empty(), "a process of the tests has died; its last words are above");
    Ok(outcomes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_taken_literally() {
        let exactly = exactly("[sig-a] B should (not) c.d");
        assert_eq!(exactly, r"\[sig-a\] B should \(not\) c\.d( \[Conformance\])?$");
    }
}
