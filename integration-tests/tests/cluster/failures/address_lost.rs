//! A worker loses its address for long enough that its sessions are replaced. `exec` and `logs` succeed when the
//! address returns, and each command runs once.

use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::hosts::Host;
use xebec_integration_tests::{command, shop};

const POD: &str = "address-lost";
/// Longer than the 10 s of silence that end a session.
const OUTAGE: Duration = Duration::from_secs(11);
const START_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    // The outage may evict pods, and no controller would replace the shop's client pod.
    let client_pod = client.get(&["pod", "visitor", "-n", shop::NAMESPACE])?;
    let worker = cluster.workers.iter().find(|worker| client_pod["spec"]["nodeName"] != worker.host.name);
    let host = &worker.context("the cluster has no second worker")?.host;
    let container = json!({"name": "main", "image": "localhost/busybox:1", "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", "echo started; exec sleep 1000000"]});
    let spec = json!({"nodeName": host.name, "tolerations": [{"operator": "Exists"}],
        "terminationGracePeriodSeconds": 0, "containers": [container]});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": POD}, "spec": spec});
    client.run_with_input(&["apply", "-f", "-"], &pod.to_string())?;
    shop::ready_pod(&client, &[POD], START_TIMEOUT)?;
    let result = open_streams_across_outage(cluster, host);
    client.run(&["delete", "pod", POD])?;
    result
}

fn open_streams_across_outage(cluster: &Cluster, host: &Host) -> Result<()> {
    let client = cluster.client();
    let record = |word: &str| client.run(&["exec", POD, "--", "sh", "-c", &format!("echo {word} >> /runs")]);
    let logs = thread::scope(|scope| {
        let (exec, logs) = without_address(cluster, host, || {
            let exec = scope.spawn(|| record("during"));
            let logs = scope.spawn(|| client.run(&["logs", POD]));
            thread::sleep(OUTAGE);
            (exec, logs)
        })?;
        // The agent has not reconnected yet.
        let after = record("after");
        exec.join().expect("running a command does not panic")?;
        after?;
        logs.join().expect("running a command does not panic")
    })?;
    ensure!(logs == "started\n", "the logs are {logs:?}");
    let runs = client.run(&["exec", POD, "--", "sort", "/runs"])?;
    ensure!(runs == "after\nduring\n", "each command must run once, but these ran: {runs:?}");
    Ok(())
}

/// Removes a host's address while `action` runs, as systemd-networkd does when a link loses its carrier. networkd
/// restores only its own address and default route.
pub(crate) fn without_address<T>(cluster: &Cluster, host: &Host, action: impl FnOnce() -> T) -> Result<T> {
    let Host { namespace, address, .. } = host;
    let gateway = cluster.plan.machine_addresses().next().context("the hosts have no gateway")?;
    command::run_line(&format!("ip -n {namespace} address delete {address}/24 dev eth0"))?;
    let result = action();
    command::run_line(&format!("ip -n {namespace} address add {address}/24 dev eth0"))?;
    command::run_line(&format!("ip -n {namespace} route replace default via {gateway}"))?;
    Ok(result)
}
