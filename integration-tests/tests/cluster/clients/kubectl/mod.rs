//! Tests everyday kubectl commands against a real cluster, with three kubectl releases:
//!
//! | release | request encoding | exec protocol | port-forward protocol | schema |
//! | --- | --- | --- | --- | --- |
//! | 1.28 | JSON | SPDY | SPDY | OpenAPI v2 |
//! | 1.31 | JSON | WebSockets | SPDY in WebSockets | OpenAPI v3 |
//! | 1.35 | protobuf | WebSockets | SPDY in WebSockets | OpenAPI v3 |
//!
//! Until 1.28 and 1.35 are compiled, the packaged 1.29 and 1.34 take their places.
//!
//! Each suite is a sequence of commands as a user might type them, each with text that its output must contain.

mod access;
mod debug;
mod discovery;
mod kinds;
mod nodes;
mod objects;
mod revisions;
mod streams;
mod workloads;

use std::path::Path;

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::cli::{Client, RunningCommand};
use xebec_integration_tests::clients::{self, ClientIdentity, Clients, KUBECTL, OLD_KUBECTL};
use xebec_integration_tests::cluster::Cluster;

pub(crate) fn oldest_release(cluster: &mut Cluster) -> Result<()> {
    run(cluster, "kubectl-1-28", &clients::ensure(OLD_KUBECTL)?)
}

pub(crate) fn middle_release(cluster: &mut Cluster) -> Result<()> {
    let clients = Clients::build()?;
    run(cluster, "kubectl-1-31", &clients.binary(clients.intermediate_kubectl()?))
}

pub(crate) fn newest_release(cluster: &mut Cluster) -> Result<()> {
    run(cluster, "kubectl", &clients::ensure(KUBECTL)?)
}

type Suite = (&'static str, fn(&KubectlFixture) -> Result<()>);

const SUITES: [Suite; 10] = [
    ("discovery", discovery::run),
    ("objects", objects::run),
    ("kinds", kinds::run),
    ("workloads", workloads::run),
    ("revisions", revisions::run),
    ("streams", streams::run),
    ("debug", debug::run),
    ("access", access::run),
    ("nodes", nodes::run),
    ("deletion", objects::delete),
];

/// `name` is the client's key in `clients.tsv`.
fn run(cluster: &mut Cluster, name: &str, binary: &Path) -> Result<()> {
    let caller = ClientIdentity::create(cluster, name)?;
    let kubectl = caller.client_for(binary)?;
    let worker = cluster.workers.first().context("the cluster has no worker")?.host.name.clone();
    let xebec = caller.client_for(cluster.binary())?;
    let fixture = KubectlFixture { kubectl, xebec, caller, worker, is_newest: name == "kubectl" };
    let errors = SUITES.iter().filter_map(|(name, suite)| Some(format!("{name}: {:#}", suite(&fixture).err()?)));
    let failures: Vec<String> = errors.collect();
    ensure!(failures.is_empty(), "{}", failures.join("\n  "));
    Ok(())
}

/// A kubectl binary and the identity that it uses in the cluster.
struct KubectlFixture {
    kubectl: Client,
    /// The `xebec` CLI, for commands that scripts may run with either client.
    xebec: Client,
    caller: ClientIdentity,
    /// The name of a worker node.
    worker: String,
    /// Whether this is the newest of the tested kubectl releases.
    is_newest: bool,
}

impl KubectlFixture {
    /// Runs a command that must succeed and whose output must contain `expected`. Arguments are separated by single
    /// spaces.
    fn expect_output(&self, command: &str, expected: &str) -> Result<String> {
        self.expect_output_with_stdin("", command, expected)
    }

    /// Like `expect_output`, with standard input.
    fn expect_output_with_stdin(&self, input: &str, command: &str, expected: &str) -> Result<String> {
        let arguments: Vec<&str> = command.split(' ').collect();
        let result = self.kubectl.try_run_with_input(&arguments, input)?;
        let output = format!("{}{}", result.output, result.errors);
        ensure!(result.code == 0, "`kubectl {command}` exited with code {}: {output}", result.code);
        ensure!(output.contains(expected), "the output of `kubectl {command}` does not contain {expected:?}: {output}");
        Ok(output)
    }

    /// Runs a command that must succeed and print exactly `expected`.
    fn expect_exact_output(&self, command: &str, expected: &str) -> Result<()> {
        let printed = self.kubectl.run(&command.split(' ').collect::<Vec<_>>())?;
        ensure!(printed.trim() == expected, "`kubectl {command}` prints {printed:?}, not {expected:?}");
        Ok(())
    }

    /// Runs a command that must fail and whose output must contain `expected`.
    fn expect_error(&self, command: &str, expected: &str) -> Result<()> {
        self.expect_error_with_stdin("", command, expected)
    }

    /// Like `expect_error`, with standard input.
    fn expect_error_with_stdin(&self, input: &str, command: &str, expected: &str) -> Result<()> {
        let result = self.kubectl.try_run_with_input(&command.split(' ').collect::<Vec<_>>(), input)?;
        let output = format!("{}{}", result.output, result.errors);
        ensure!(result.code != 0, "`kubectl {command}` succeeded: {output}");
        ensure!(output.contains(expected), "the output of `kubectl {command}` does not contain {expected:?}: {output}");
        Ok(())
    }

    /// Runs the commands in order and checks that each output contains the expected text.
    fn expect_outputs(&self, steps: &[(&str, &str)]) -> Result<()> {
        steps.iter().try_for_each(|(command, expected)| self.expect_output(command, expected).map(drop))
    }

    fn follow(&self, command: &str) -> Result<RunningCommand> {
        self.kubectl.follow(&command.split(' ').collect::<Vec<_>>())
    }

    /// Starts a busybox pod that runs a shell script.
    fn run_pod(&self, pod: &str, script: &str) -> Result<()> {
        let image = format!("--image={}", xebec_integration_tests::images::BUSYBOX);
        let policy = "--image-pull-policy=IfNotPresent";
        self.kubectl.run(&["run", pod, &image, policy, "--", "sh", "-c", script]).map(drop)
    }

    fn home(&self) -> &Path {
        &self.caller.home
    }
}
