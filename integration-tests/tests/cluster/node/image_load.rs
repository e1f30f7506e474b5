//! An image loaded with `xebec image load` is available at once, also to a pod that was waiting for it, and
//! `xebec image rm` removes it.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::images::{self, Image};
use xebec_integration_tests::{shop, wait};

const IMAGE: &str = "localhost/loaded:1";
const IMAGE_TIMEOUT: Duration = Duration::from_secs(60);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let (client, worker) = (cluster.client(), &cluster.workers[0]);
    let node = worker.directory().display().to_string();
    let image = Image { name: IMAGE.to_owned(), ..images::busybox()? };
    let archive = image.save(&cluster.plan.directory().join("loaded"))?.display().to_string();
    let container = json!({"name": "c", "image": IMAGE, "imagePullPolicy": "Never", "command": ["sleep", "3600"]});
    let selector = json!({"kubernetes.io/hostname": worker.host.name});
    let spec = json!({"containers": [container], "nodeSelector": selector, "terminationGracePeriodSeconds": 0});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "loaded"}, "spec": spec});
    client.run_with_input(&["create", "-f", "-"], &pod.to_string())?;
    wait::until("the pod to report ErrImageNeverPull", IMAGE_TIMEOUT, || {
        let status = client.get(&["pod", "loaded"])?["status"]["containerStatuses"][0].take();
        ensure!(status["state"]["waiting"]["reason"] == "ErrImageNeverPull", "{status}");
        Ok(())
    })?;

    let output = client.run(&["image", "load", &archive, "--data-dir", &node])?;
    ensure!(output.contains(IMAGE), "{output}");
    wait::until("the pod to run", IMAGE_TIMEOUT, || {
        ensure!(shop::is_ready(&client.get(&["pod", "loaded"])?), "the pod is not ready");
        Ok(())
    })?;
    let listed = client.run(&["image", "list", "--data-dir", &node])?;
    let line = listed.lines().find(|line| line.starts_with(IMAGE)).context("the image is not listed")?;
    ensure!(line.ends_with("archive"), "{line}");

    let remove = ["image", "rm", IMAGE, "--data-dir", &node];
    let rejected = client.try_run(&remove)?;
    ensure!(rejected.code == 1 && rejected.errors.contains("default/loaded"), "{rejected:?}");
    client.run(&["delete", "pod", "loaded"])?;
    wait::until("the image to be removed", IMAGE_TIMEOUT, || client.run(&remove))?;
    ensure!(!client.run(&["image", "list", "--data-dir", &node])?.contains(IMAGE), "the image is still listed");
    Ok(())
}
