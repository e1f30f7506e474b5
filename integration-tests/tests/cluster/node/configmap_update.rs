//! A ConfigMap update appears in a pod's mounted volume within a second.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{containers, images, shop, wait};

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// The propagation time documented in `docs/concepts/pods.md`.
const MAX_PROPAGATION_TIME: Duration = Duration::from_secs(1);
const CHANGES: usize = 9;

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    client.run_with_input(&["apply", "-f", "-"], &objects().to_string())?;
    let result = measure_propagation(&client);
    client.run(&["delete", "pod/lamp", "configmap/lamp", "--now"])?;
    result
}

fn objects() -> Value {
    let colour =
        json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "lamp"}, "data": {"colour": "none"}});
    let container = json!({"name": "lamp", "image": images::BUSYBOX, "imagePullPolicy": "IfNotPresent",
        "command": ["sleep", "1000000"], "volumeMounts": [{"name": "colour", "mountPath": "/lamp"}]});
    let volumes = json!([{"name": "colour", "configMap": {"name": "lamp"}}]);
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "lamp"},
        "spec": {"terminationGracePeriodSeconds": 1, "containers": [container], "volumes": volumes}});
    json!({"apiVersion": "v1", "kind": "List", "items": [colour, pod]})
}

/// Checks the median propagation time, because a busy machine may delay some updates.
fn measure_propagation(client: &Client) -> Result<()> {
    let pod = shop::ready_pod(client, &["lamp"], WAIT_TIMEOUT)?;
    let process = containers::pids(&pod, "sleep")?.pop_first().context("the pod has no process")?;
    let file = format!("/proc/{process}/root/lamp/colour");
    let mut times = Vec::new();
    for colour in 0..CHANGES {
        let colour = format!("colour {colour}");
        let change = json!({"data": {"colour": colour}}).to_string();
        client.run(&["patch", "configmap", "lamp", "-p", &change])?;
        times.push(time_until_file_contains(&file, &colour)?);
    }
    times.sort();
    let (median, longest) = (times[CHANGES / 2], times[CHANGES - 1]);
    eprintln!("  ConfigMap propagation time: median {median:?}, maximum {longest:?}");
    ensure!(median < MAX_PROPAGATION_TIME, "ConfigMap updates propagated too slowly: {times:?}");
    Ok(())
}

/// Measures from the response to the write until the file has the new content.
fn time_until_file_contains(file: &str, colour: &str) -> Result<Duration> {
    let written = Instant::now();
    // The file may be missing while the volume is updated.
    let read = || std::fs::read_to_string(file);
    let is_updated = wait::becomes_true(WAIT_TIMEOUT, || read().is_ok_and(|found| found == colour));
    ensure!(is_updated, "{file} contains {:?}, not {colour:?}", read());
    Ok(written.elapsed())
}
