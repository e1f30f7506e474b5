//! Kills the master that a kubeconfig points to. A client that has used the kubeconfig before fails over to the other
//! masters, waiting for an election if necessary. A followed pod log continues too.

use std::time::Duration;

use anyhow::Result;
use xebec_integration_tests::cli::{Client, RunningCommand};
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{images, shop, wait};

/// How long to wait for the pod to start and for its node to connect to another master.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    client.run(&["get", "nodes"])?;
    let mut log = start_pod_and_follow_log(&client)?;
    cluster.masters[0].kill()?;
    let result = check_requests_succeed(&client).and_then(|()| check_log_continues(&client, &mut log));
    cluster.restart_master(0)?;
    cluster.wait_until_all_masters_serve()?;
    result?;
    client.run(&["delete", "pod", "speaker", "--now"]).map(drop)
}

fn check_requests_succeed(client: &Client) -> Result<()> {
    let name = ["configmap", "afterwards", "-n", shop::NAMESPACE];
    client.run(&[&["create"], &name[..], &["--from-literal=a=b"]].concat())?;
    client.run(&[&["get"], &name[..]].concat())?;
    client.run(&[&["delete"], &name[..]].concat()).map(drop)
}

/// Starts a pod and follows its log.
fn start_pod_and_follow_log(client: &Client) -> Result<RunningCommand> {
    let image = format!("--image={}", images::BUSYBOX);
    let script = ["--command", "--", "sh", "-c", "echo before; exec sleep 600"];
    client.run(&[&["run", "speaker", image.as_str()], &script[..]].concat())?;
    client.run(&["wait", "pod/speaker", "--for=condition=Ready", "--timeout=60s"])?;
    let mut log = client.follow(&["logs", "-f", "speaker"])?;
    log.line_with("before")?;
    Ok(log)
}

fn check_log_continues(client: &Client, log: &mut RunningCommand) -> Result<()> {
    let write_log_line = ["exec", "speaker", "--", "sh", "-c", "echo afterwards > /proc/1/fd/1"];
    wait::until("exec into the pod to succeed", FAILOVER_TIMEOUT, || client.run(&write_log_line).map(drop))?;
    log.line_with("afterwards").map(drop)
}
