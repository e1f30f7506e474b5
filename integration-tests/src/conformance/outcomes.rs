//! Parses test outcomes from Ginkgo's JSON report.

use anyhow::{Context, Result, bail};
use serde::Deserialize;

/// The suffix that marks a conformance test. It is stripped from test names.
const CONFORMANCE_SUFFIX: &str = " [Conformance]";
/// Longer failure reasons are truncated to this many characters.
const MAX_REASON_CHARS: usize = 160;

/// The result of a test.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SpecState {
    Passed,
    Failed,
    /// The test inspected the cluster and skipped itself.
    Skipped,
}

/// The outcome of one test.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Outcome {
    /// The upstream test name.
    pub name: String,
    pub state: SpecState,
    pub seconds: u64,
    /// The first line of the failure or skip reason.
    pub reason: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SuiteReport {
    spec_reports: Option<Vec<SpecReport>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct SpecReport {
    container_hierarchy_texts: Option<Vec<String>>,
    leaf_node_type: String,
    leaf_node_text: String,
    state: String,
    /// In nanoseconds.
    #[serde(default)]
    run_time: u64,
    failure: Option<Failure>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Failure {
    #[serde(default)]
    message: String,
}

impl SpecReport {
    fn reason(&self) -> String {
        let message = self.failure.as_ref().map(|failure| failure.message.as_str()).unwrap_or_default();
        let line = message.lines().map(str::trim).find(|line| !line.is_empty()).unwrap_or_default();
        line.replace('\t', " ").chars().take(MAX_REASON_CHARS).collect()
    }

    /// Returns `None` for a spec that was not selected to run.
    fn outcome(&self) -> Option<Outcome> {
        let reason = self.reason();
        let state = match self.state.as_str() {
            "passed" => SpecState::Passed,
            "pending" => return None,
            "skipped" if reason.is_empty() => return None,
            "skipped" => SpecState::Skipped,
            _ => SpecState::Failed,
        };
        let texts = self.container_hierarchy_texts.iter().flatten().chain([&self.leaf_node_text]);
        let name = texts.map(String::as_str).collect::<Vec<_>>().join(" ");
        let name = name.strip_suffix(CONFORMANCE_SUFFIX).unwrap_or(&name).to_owned();
        Some(Outcome { name, state, seconds: self.run_time / 1_000_000_000, reason })
    }
}

/// Parses Ginkgo's report. A failure before the first test is returned as an error.
pub(super) fn read(report: &[u8]) -> Result<Vec<Outcome>> {
    let suites: Vec<SuiteReport> = serde_json::from_slice(report).context("parse the Ginkgo report")?;
    let specs: Vec<SpecReport> = suites.into_iter().flat_map(|suite| suite.spec_reports).flatten().collect();
    let is_test = |spec: &&SpecReport| spec.leaf_node_type == "It";
    let outcomes: Vec<Outcome> = specs.iter().filter(is_test).filter_map(SpecReport::outcome).collect();
    let failed_setup = specs.iter().filter(|spec| !is_test(spec)).find(|spec| spec.state == "failed");
    match failed_setup {
        Some(spec) if outcomes.is_empty() => bail!("suite setup failed: {}", spec.reason()),
        _ => Ok(outcomes),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn spec(kind: &str, name: &str, state: &str, message: &str) -> Value {
        json!({
            "ContainerHierarchyTexts": ["[sig-apps] Job"], "LeafNodeType": kind, "LeafNodeText": name, "State": state,
            "RunTime": 2_500_000_000_u64, "Failure": {"Message": message, "Location": {}}, "NumAttempts": 1,
        })
    }

    fn outcomes(specs: Vec<Value>) -> Result<Vec<Outcome>> {
        read(json!([{"SuitePath": "x", "SpecReports": specs}]).to_string().as_bytes())
    }

    #[test]
    fn executed_specs_are_reported_with_first_line_of_reason() {
        let read = outcomes(vec![
            spec("SynchronizedBeforeSuite", "", "passed", ""),
            spec("It", "should run [Conformance]", "passed", ""),
            spec("It", "should end [Conformance]", "timedout", "\n  waited:\ttoo long\nmore"),
            spec("It", "should rest [Conformance]", "skipped", "no such node"),
            spec("It", "was not meant", "skipped", ""),
        ]);
        let outcome = |name: &str, state, reason: &str| Outcome {
            name: format!("[sig-apps] Job {name}"),
            state,
            seconds: 2,
            reason: reason.to_owned(),
        };
        let expected = [
            outcome("should run", SpecState::Passed, ""),
            outcome("should end", SpecState::Failed, "waited: too long"),
            outcome("should rest", SpecState::Skipped, "no such node"),
        ];
        assert_eq!(read.unwrap(), expected);
    }

    #[test]
    fn suite_setup_failure_is_an_error() {
        let read = outcomes(vec![spec("SynchronizedBeforeSuite", "", "failed", "no node is ready")]);
        assert_eq!(read.unwrap_err().to_string(), "suite setup failed: no node is ready");
    }
}
