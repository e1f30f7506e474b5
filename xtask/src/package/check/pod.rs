//! Runs a single-node cluster with one pod inside a test machine.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::artifacts::workspace;
use xebec_integration_tests::cluster::dev_cluster;
use xebec_integration_tests::cluster::without_registries;
use xebec_integration_tests::hosts::process::Process;
use xebec_integration_tests::hosts::{self, ClusterPlan};
use xebec_integration_tests::{cleanup, command, images, plans, wait};

use super::machine::Machine;

/// Includes the time to create the cluster.
const POD_START_TIMEOUT: Duration = Duration::from_secs(120);
/// A pod terminates within ten seconds.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(60);
/// The pod's expected log output.
const GREETING: &str = "Ahoy";

/// Runs a cluster and a pod with `binary`, then cleans up.
pub(super) fn run(machine: &Machine, binary: &str) -> Result<()> {
    let plan = plans::package();
    cleanup::remove_everything(&plan)?;
    let result = start_and_stop(&plan, machine, binary);
    wait::resume(); // Wait for the started processes even after Ctrl-C.
    result.and(cleanup::remove_everything(&plan))
}

fn start_and_stop(plan: &ClusterPlan, machine: &Machine, binary: &str) -> Result<()> {
    hosts::build(plan)?;
    let host = plan.worker(1);
    let directory = plan.directory().join(&host.name);
    let arguments = dev_cluster::arguments(plan, &host, &objects())?;
    let environment = without_registries(&directory)?;
    let command_line: Vec<&str> = std::iter::once(binary).chain(arguments.iter().map(String::as_str)).collect();
    let log = workspace().join("target/package/check.log");
    let mut dev =
        Process::start(&host, Path::new("unshare"), &machine.unshare_arguments(&command_line), &environment, &log)?;

    let kubeconfig = directory.join("server/admin.kubeconfig").display().to_string();
    let logs = machine.unshare_arguments(&[binary, "logs", "deployment/hello", "--kubeconfig", &kubeconfig]);
    let network = format!("--net={}", host.namespace_path().display());
    let logs_command = [vec![network, "unshare".to_owned()], logs].concat();
    let result = wait::until("the pod", POD_START_TIMEOUT, || {
        dev.check_running()?;
        let output = command::run("nsenter", &logs_command)?;
        ensure!(output.trim() == GREETING, "unexpected pod log: {output:?}");
        Ok(())
    });
    result.with_context(|| format!("see the cluster log at {}", log.display()))?;

    dev.stop(SHUTDOWN_TIMEOUT)?;
    let leftovers = cleanup::leftovers(plan)?;
    ensure!(leftovers.is_empty(), "left behind after shutdown: {leftovers:?}");
    Ok(())
}

/// Uses a Deployment, which retries until the cluster is fully up.
fn objects() -> Value {
    let script = format!("echo {GREETING}; exec sleep 3600");
    let container = json!({"name": "hello", "image": images::BUSYBOX, "command": ["sh", "-c", script]});
    let template = json!({"metadata": {"labels": {"app": "hello"}}, "spec": {"containers": [container]}});
    json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "hello"},
        "spec": {"selector": {"matchLabels": {"app": "hello"}}, "template": template}})
}
