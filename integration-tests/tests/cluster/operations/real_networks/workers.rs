//! The steps that concern a worker's identity and its host.

use std::time::Duration;

use anyhow::{Result, ensure};
use xebec_integration_tests::cluster::{Cluster, START_TIMEOUT, Worker};
use xebec_integration_tests::command::{self, run_line};
use xebec_integration_tests::{containers, wait};

use super::{STOP_TIMEOUT, api_url, expect_refusal, log, run_pod, start_worker};

const MAX_SILENCE: Duration = Duration::from_secs(15);

pub(super) fn refuse_overlapping_lan(cluster: &mut Cluster) -> Result<()> {
    let host = cluster.plan.worker(3);
    let ip = |arguments: &str| run_line(&format!("ip -n {} {arguments}", host.namespace));
    let enter = format!("--net={}", host.namespace_path().display());
    for (lan, flag) in [("10.42.0.7/24", "--cluster-cidr"), ("10.43.5.7/24", "--service-cidr")] {
        ip(&format!("address add {lan} dev eth0"))?;
        let routes = ip("route")?;
        let check = command::output("nsenter", &[&enter, &cluster.binary().display().to_string(), "check"] as &[&str])?;
        let report = String::from_utf8_lossy(&check.stdout);
        ensure!(report.lines().any(|line| line.starts_with("FAILED") && line.contains(flag)), "{report}");
        let mut worker = start_worker(cluster, 3, api_url(cluster), &cluster.token("agent")?)?;
        expect_refusal(&mut worker, &format!("address {lan} on eth0: create the cluster with another {flag}"))?;
        ensure!(ip("route")? == routes, "the agent has changed the routes");
        ip(&format!("address delete {lan} dev eth0"))?;
    }
    Ok(())
}

pub(super) fn clone(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let original = || {
        let pod = client.get(&["pod", "w1"])?;
        anyhow::Ok((client.get(&["node", "w1"])?["status"]["addresses"].take(), containers::pids(&pod, "sleep")?))
    };
    let before = original()?;
    ensure!(before.1.len() == 1, "the pod's process was not found");
    let mut copy = Worker::new(&cluster.plan, 2);
    // `cp` fails on the pods' mounted namespaces, and copies the rest.
    command::output("cp", &["-ax".as_ref(), cluster.workers[0].directory(), copy.directory()])?;
    copy.start(cluster.binary(), &[api_url(cluster)], None, &[])?;
    expect_refusal(&mut copy, "identity of node w1, which another agent runs")?;

    cluster.workers[0].stop(STOP_TIMEOUT)?;
    copy.set_flag("--node-name", Some("w1"));
    copy.restart(cluster.binary())?;
    expect_refusal(&mut copy, "identity of node w1")?;
    cluster.restart_worker(0)?;

    copy.start(cluster.binary(), &[api_url(cluster)], Some(&cluster.token("agent")?), &[])?;
    cluster.workers.push(copy);
    cluster.wait_until_nodes_are_ready(START_TIMEOUT)?;
    run_pod(cluster, "w2")?;
    ensure!(original()? == before, "the original has changed from {before:?} to {:?}", original()?);
    client.run(&["exec", "w1", "--", "true"]).map(drop)
}

pub(super) fn delete_and_rejoin(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    client.run(&["delete", "node", "w2"])?;
    wait::until("a warning with the remedy", MAX_SILENCE, || {
        ensure!(
            log(&cluster.workers[1])?
                .lines()
                .any(|line| line.contains("WARN") && line.contains("this Node was deleted"))
        );
        Ok(())
    })?;
    ensure!(client.list(&["nodes"])?.len() == 1, "the Node has come back");
    cluster.workers[0].set_flag("--token", None);
    cluster.workers[0].set_flag("--token-file", Some("/nonexistent/token"));
    for index in 0..2 {
        cluster.workers[index].stop(STOP_TIMEOUT)?;
        cluster.restart_worker(index)?;
    }
    cluster.wait_until_nodes_are_ready(START_TIMEOUT)
}
