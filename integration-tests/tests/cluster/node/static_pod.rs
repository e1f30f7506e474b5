//! A static pod appears in the API, keeps running when it is deleted there, and is removed with its manifest file.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{containers, images, shop, wait};

const NAMESPACE: &str = "default";
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let (client, worker) = (cluster.client(), &cluster.workers[0]);
    let name = format!("lamp-{}", worker.host.name);
    let container = json!({"name": "lamp", "image": images::BUSYBOX, "imagePullPolicy": "IfNotPresent",
        "command": ["sleep", "1000000"]});
    let spec = json!({"terminationGracePeriodSeconds": 1, "containers": [container]});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "lamp"}, "spec": spec});
    let file = worker.manifests().join("lamp.yaml");
    std::fs::create_dir_all(worker.manifests()).context("create the manifest directory")?;
    std::fs::write(&file, pod.to_string()).context("write the manifest")?;
    let before = containers::pids(&ready_mirror_pod(&client, &name)?, "sleep")?;
    ensure!(before.len() == 1, "expected one process, found {before:?}");

    client.run(&["delete", "pod", &name, "-n", NAMESPACE])?;
    let after = containers::pids(&ready_mirror_pod(&client, &name)?, "sleep")?;
    ensure!(before == after, "before: {before:?}, after: {after:?}");

    std::fs::remove_file(&file).context("remove the manifest")?;
    wait::until("the pod to be removed with its manifest", WAIT_TIMEOUT, || {
        let pods = client.list(&["pods", "-n", NAMESPACE])?;
        ensure!(pods.iter().all(|pod| pod["metadata"]["name"] != name.as_str()), "{name} still exists");
        Ok(())
    })
}

/// Waits until the mirror pod is ready and returns it.
fn ready_mirror_pod(client: &Client, name: &str) -> Result<Value> {
    shop::ready_pod(client, &[name, "-n", NAMESPACE], WAIT_TIMEOUT)
}
