//! Runs the `sh` blocks of the manual's getting-started page on a new host.
//!
//! The first block starts `xebec dev` and keeps running. The others run in one shell, like the reader's second terminal.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use xebec_integration_tests::cluster::{Cluster, without_registries};
use xebec_integration_tests::command;
use xebec_integration_tests::hosts::process::Process;
use xebec_integration_tests::hosts::{self, ClusterPlan, Host};
use xebec_integration_tests::images::{self, Image};
use xebec_integration_tests::{cleanup, plans, wait};

const PAGE: &str = include_str!("../../../../docs/getting-started.md");
/// The full name of the page's `--image=busybox`. Tests reach no registry, so a locally built image gets this name.
const IMAGE: &str = "docker.io/library/busybox:latest";
/// The page uses the default data directory; the test substitutes its own.
const DEFAULT_DATA_DIR: &str = "/var/lib/xebec/dev";
const START_TIMEOUT: Duration = Duration::from_secs(120);
const SCRIPT_TIMEOUT: &str = "300s";
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let plan = plans::dev();
    cleanup::remove_everything(&plan)?;
    // Next to the logs that are saved after a failure.
    let log = cluster.plan.directory().join("getting-started.log");
    let outcome = follow_page(&plan, cluster.binary(), &log);
    outcome.and(cleanup::remove_everything(&plan))
}

fn follow_page(plan: &ClusterPlan, binary: &Path, log: &Path) -> Result<()> {
    let blocks = shell_blocks(PAGE);
    let (start, steps) = blocks.split_first().context("the page has no `sh` block")?;
    ensure!(*start == "xebec dev", "the page's first `sh` block must be `xebec dev`, not {start:?}");

    hosts::build(plan)?;
    let host = plan.worker(1);
    let data_dir = plan.directory().join(&host.name);
    let image = Image { name: IMAGE.to_owned(), ..images::busybox()? };
    image.save(&data_dir.join("agent/images"))?;

    let mut environment = without_registries(&data_dir)?.to_vec();
    environment.extend([
        ("XEBEC_DATA_DIR", data_dir.display().to_string()),
        ("XEBEC_NODE_ADDRESS", host.address.to_string()),
        ("XEBEC_ROOT_CGROUP", host.namespace.clone()),
    ]);
    let mut dev = Process::start(&host, binary, &["dev".to_owned()], &environment, log)?;
    let outcome = run_steps(&mut dev, &host, binary, &data_dir, steps);
    outcome.and(dev.stop(STOP_TIMEOUT))
}

fn run_steps(dev: &mut Process, host: &Host, binary: &Path, data_dir: &Path, steps: &[&str]) -> Result<()> {
    let kubeconfig = data_dir.join("server/admin.kubeconfig");
    wait::until("the node to register", START_TIMEOUT, || {
        dev.check_running()?;
        let nodes = shell(host, binary, &format!("xebec get nodes -o name --kubeconfig '{}'", kubeconfig.display()))?;
        ensure!(nodes.contains("node/"), "there is no node");
        Ok(())
    })?;
    let script = steps.join("\n").replace(DEFAULT_DATA_DIR, &data_dir.display().to_string());
    let output = shell(host, binary, &script)?;
    ensure!(output.contains("Hello from hello-"), "the page's web server did not answer:\n{output}");
    Ok(())
}

/// Runs a script on the host until its first failing command, with `xebec` standing for the binary under test.
fn shell(host: &Host, binary: &Path, script: &str) -> Result<String> {
    let network = format!("--net={}", host.namespace_path().display());
    let script = format!("export no_proxy='*'\nxebec() {{ '{}' \"$@\"; }}\n{script}", binary.display());
    command::run("nsenter", &[network.as_str(), "--", "timeout", SCRIPT_TIMEOUT, "sh", "-exc", script.as_str()])
}

fn shell_blocks(page: &str) -> Vec<&str> {
    page.split("```").skip(1).step_by(2).filter_map(|block| block.strip_prefix("sh\n")).map(str::trim).collect()
}
