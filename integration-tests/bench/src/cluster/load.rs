//! Drives the load program: a line with the name of a step goes in, and a line of JSON comes out.

use std::collections::BTreeMap;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, Result};
use serde::Deserialize;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

use super::Plan;

/// Added to the program's own timeout, so that its more precise error comes first.
const TIMEOUT_MARGIN: Duration = Duration::from_secs(10);
/// KWOK and the load program collect garbage less often than by default, to leave more CPU time to the control plane.
pub(super) const GOGC: &str = "400";

/// The result of a step.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Answer {
    pub(super) seconds: f64,
    pub(super) p99_seconds: Option<f64>,
    /// All responses so far, counted by their encoding or their error status.
    pub(super) responses: BTreeMap<String, usize>,
}

/// The running program; killed when dropped. Its errors go to standard error.
pub(super) struct Load {
    _child: Child,
    input: ChildStdin,
    output: Lines<BufReader<ChildStdout>>,
    timeout: Duration,
}

impl Load {
    pub(super) fn start(plan: &Plan, kubeconfig: &Path) -> Result<Load> {
        let mut command = Command::new(&plan.load);
        command.arg("-kubeconfig").arg(kubeconfig).args([
            format!("-nodes={}", plan.nodes),
            format!("-deployments={}", plan.deployments()),
            format!("-replicas={}", plan.replicas),
            format!("-informers={}", plan.informers),
            format!("-updates={}", plan.updates),
            format!("-timeout={}s", plan.timeout),
        ]);
        command.env("GOGC", GOGC).stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
        let mut child = command.spawn().with_context(|| format!("start {}", plan.load.display()))?;
        let input = child.stdin.take().context("the load program has no input")?;
        let output = BufReader::new(child.stdout.take().context("the load program has no output")?).lines();
        Ok(Load { _child: child, input, output, timeout: Duration::from_secs(plan.timeout) + TIMEOUT_MARGIN })
    }

    pub(super) async fn run(&mut self, step: &str) -> Result<Answer> {
        let answer = tokio::time::timeout(self.timeout, self.exchange(step)).await;
        answer.context("no answer").flatten().with_context(|| format!("step {step} of the load program"))
    }

    async fn exchange(&mut self, step: &str) -> Result<Answer> {
        self.input.write_all(format!("{step}\n").as_bytes()).await?;
        let line = self.output.next_line().await?.context("it exited; its error is above")?;
        serde_json::from_str(&line).with_context(|| format!("parse {line:?}"))
    }
}
