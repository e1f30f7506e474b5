//! A node has one unit of an extended resource. A high-priority pod preempts the low-priority pod that holds it.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{images, wait};

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
const EXTENDED_RESOURCE: &str = "example.com/berth";

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let node = cluster.workers[0].host.name.clone();
    set_capacity(&client, &node, &json!("1"))?;
    let result = check_preemption(&client);
    client.run(&["delete", "pod", "barge", "ferry", "--ignore-not-found"])?;
    client.run(&["delete", "priorityclass", "ferries", "--ignore-not-found"])?;
    set_capacity(&client, &node, &Value::Null)?;
    result
}

/// Sets the node's capacity of the extended resource.
fn set_capacity(client: &Client, node: &str, count: &Value) -> Result<()> {
    let patch = json!({"status": {"capacity": {EXTENDED_RESOURCE: count}, "allocatable": {EXTENDED_RESOURCE: count}}})
        .to_string();
    client.run(&["patch", "node", node, "--subresource=status", "--type=merge", "-p", &patch]).map(drop)
}

fn check_preemption(client: &Client) -> Result<()> {
    let class = json!({"apiVersion": "scheduling.k8s.io/v1", "kind": "PriorityClass", "metadata": {"name": "ferries"},
        "value": 1000});
    client.run_with_input(&["create", "-f", "-"], &class.to_string())?;
    client.run_with_input(&["create", "-f", "-"], &pod_manifest("barge", "").to_string())?;
    wait_until_running(client, "barge")?;
    client.run_with_input(&["create", "-f", "-"], &pod_manifest("ferry", "ferries").to_string())?;
    wait_until_running(client, "ferry")?;
    let events = client.list(&["events", "--field-selector=reason=Preempted,involvedObject.name=barge"])?;
    ensure!(!events.is_empty(), "the victim has no Preempted event");
    let remaining = client.list(&["pods"])?;
    ensure!(remaining.iter().all(|pod| pod["metadata"]["name"] != "barge"), "the preempted pod still exists");
    Ok(())
}

fn pod_manifest(name: &str, class: &str) -> Value {
    let script = "trap 'exit 0' TERM; while true; do sleep 0.1; done";
    let container = json!({"name": "ship", "image": images::BUSYBOX, "command": ["sh", "-c", script],
        "resources": {"limits": {EXTENDED_RESOURCE: "1"}}});
    let mut spec = json!({"containers": [container], "terminationGracePeriodSeconds": 10});
    if !class.is_empty() {
        spec["priorityClassName"] = json!(class);
    }
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec})
}

fn wait_until_running(client: &Client, name: &str) -> Result<()> {
    wait::until(&format!("pod {name} to run"), WAIT_TIMEOUT, || {
        let pod = client.get(&["pod", name])?;
        ensure!(pod["status"]["phase"] == "Running", "{}", pod["status"]);
        Ok(())
    })
}
