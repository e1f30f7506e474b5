//! A node pulls an image from another node that has it, and contacts the registry only to resolve the tag.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use serde_json::json;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::{Cluster, Worker, without_registries};
use xebec_integration_tests::fakes::registry::Registry;
use xebec_integration_tests::images::{self, Image};
use xebec_integration_tests::{shop, wait};

const IMAGE: &str = "shared.example/web:1";
const IMAGE_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let [first, second, ..] = cluster.workers.as_slice() else { bail!("the scenario needs two workers") };
    let image = Image { name: IMAGE.to_owned(), ..images::busybox()? };
    let archive = image.save(&cluster.plan.directory().join("shared"))?;
    let registry = Registry::start(&cluster.masters[0].host, &archive)?;
    let mirror = format!("{{endpoint: ['http://{}']}}", registry.address());
    for worker in [first, second] {
        let file = worker.directory().with_extension("registries.yaml");
        let text = format!("mirrors: {{'*': {{}}, shared.example: {mirror}}}\n");
        std::fs::write(&file, text).with_context(|| format!("write {}", file.display()))?;
    }

    run_pod(&client, first)?;
    let requests = registry.requests();
    ensure!(requests.iter().any(|line| line == "GET blobs"), "the first node requested {requests:?}");
    wait::until("the node status to list the image", IMAGE_TIMEOUT, || {
        let images = client.get(&["node", &first.host.name])?["status"]["images"].to_string();
        ensure!(images.contains(IMAGE), "the node status lists {images}");
        Ok(())
    })?;
    run_pod(&client, second)?;
    let requests = registry.requests();
    ensure!(requests == ["HEAD manifests"], "the second node requested {requests:?}");

    for worker in [first, second] {
        client.run(&["delete", "pod", &pod_name(worker)])?;
        without_registries(worker.directory())?;
    }
    Ok(())
}

fn pod_name(worker: &Worker) -> String {
    format!("shared-{}", worker.host.name)
}

/// Runs a pod with the image on `worker` and waits until it is ready.
fn run_pod(client: &Client, worker: &Worker) -> Result<()> {
    let container = json!({"name": "c", "image": IMAGE, "command": ["sleep", "3600"]});
    let selector = json!({"kubernetes.io/hostname": worker.host.name});
    let spec = json!({"containers": [container], "nodeSelector": selector, "terminationGracePeriodSeconds": 0});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": pod_name(worker)}, "spec": spec});
    client.run_with_input(&["create", "-f", "-"], &pod.to_string())?;
    wait::until("the pod to run", IMAGE_TIMEOUT, || {
        let pod = client.get(&["pod", &pod_name(worker)])?;
        ensure!(shop::is_ready(&pod), "the pod is not ready: {}", pod["status"]);
        Ok(())
    })
}
