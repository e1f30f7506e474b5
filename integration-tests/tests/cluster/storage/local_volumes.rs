//! Data that a pod writes to a PersistentVolumeClaim is visible to its replacement pod, and is removed from the node
//! when the claim is deleted and purged.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{images, wait};

pub(crate) const NAMESPACE: &str = "default";
const VOLUME_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns a claim and a single-replica Deployment. Each of its pods appends one line to a ledger file on the claim
/// when it starts.
pub(crate) fn objects() -> [Value; 2] {
    let container = json!({"name": "ledger", "image": images::BUSYBOX,
        "command": ["sh", "-c", "echo opened >> /data/ledger; trap 'exit 0' TERM; while true; do sleep 0.1; done"],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}]});
    let volumes = json!([{"name": "data", "persistentVolumeClaim": {"claimName": "ledger"}}]);
    let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "ledger"},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Mi"}}}});
    let deployment = json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "ledger"},
        "spec": {"selector": {"matchLabels": {"app": "ledger"}}, "strategy": {"type": "Recreate"},
            "template": {"metadata": {"labels": {"app": "ledger"}}, "spec": {"containers": [container], "volumes": volumes}}}});
    [claim, deployment]
}

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let objects = json!({"apiVersion": "v1", "kind": "List", "items": objects()});
    client.run_with_input(&["create", "-n", NAMESPACE, "-f", "-"], &objects.to_string())?;
    let first = wait_for_ledger(&client, 1)?;
    client.run(&["delete", "pod", &first, "-n", NAMESPACE])?;
    let second = wait_for_ledger(&client, 2)?;
    ensure!(first != second, "the pod was not replaced");

    let claim = client.get(&["persistentvolumeclaim", "ledger", "-n", NAMESPACE])?;
    let volume = claim["spec"]["volumeName"].as_str().context("the claim has no volume")?.to_owned();
    let volume_dirs = cluster.workers.iter().map(|worker| worker.directory().join("storage").join(&volume));
    let volume_dirs: Vec<_> = volume_dirs.filter(|directory| directory.join("ledger").exists()).collect();
    ensure!(volume_dirs.len() == 1, "expected the ledger on exactly one node, found {volume_dirs:?}");
    let pod = client.get(&["pod", &second, "-n", NAMESPACE])?;
    let uid = pod["metadata"]["uid"].as_str().context("the pod has no UID")?;
    let data_dir = volume_dirs[0].ancestors().nth(2).context("the volume is not in a data directory")?;
    // Backup tools expect the volume at the kubelet's path.
    let kubelet_pod_dir = data_dir.join("kubelet/pods").join(uid);
    let ledger = kubelet_pod_dir.join("volumes/kubernetes.io~local-volume").join(&volume).join("ledger");
    ensure!(ledger.exists(), "{} does not exist", ledger.display());
    check_missing_directory(&client, &second, &volume_dirs[0])?;

    client.run(&["delete", "deployment", "ledger", "-n", NAMESPACE])?;
    client.run(&["delete", "persistentvolumeclaim", "ledger", "-n", NAMESPACE])?;
    wait::until("the volume to be deleted with its claim", VOLUME_TIMEOUT, || {
        client.try_run(&["volume", "purge", "ledger", "-n", NAMESPACE])?;
        ensure!(!volume_dirs[0].exists(), "{} still exists", volume_dirs[0].display());
        ensure!(!kubelet_pod_dir.exists(), "{} still exists", kubelet_pod_dir.display());
        let volumes = client.list(&["persistentvolumes"])?;
        ensure!(
            volumes.iter().all(|remaining| remaining["metadata"]["name"] != volume.as_str()),
            "{volume} still exists"
        );
        Ok(())
    })
}

/// The replacement of `pod` waits while the volume's directory is missing, and then continues with its data.
fn check_missing_directory(client: &Client, pod: &str, directory: &Path) -> Result<()> {
    let hidden = directory.with_extension("hidden");
    std::fs::rename(directory, &hidden)?;
    client.run(&["delete", "pod", pod, "-n", NAMESPACE])?;
    wait::until("an event about the missing directory", VOLUME_TIMEOUT, || {
        let events = client.run(&["get", "events", "-n", NAMESPACE])?;
        ensure!(events.contains("existed before and is missing"), "no such event");
        Ok(())
    })?;
    ensure!(!directory.exists(), "an empty volume was created");
    std::fs::rename(hidden, directory)?;
    wait_for_ledger(client, 3).map(drop)
}

/// Waits until the ledger has `line_count` lines, and returns the name of the current pod.
pub(crate) fn wait_for_ledger(client: &Client, line_count: usize) -> Result<String> {
    wait::until("the pod to write to the ledger", VOLUME_TIMEOUT, || {
        let pods = client.list(&["pods", "-n", NAMESPACE, "-l", "app=ledger"])?;
        let pod =
            pods.iter().find(|pod| pod["metadata"]["deletionTimestamp"].is_null()).context("no ledger pod exists")?;
        let name = pod["metadata"]["name"].as_str().context("the pod has no name")?.to_owned();
        let ledger = client.run(&["exec", &name, "-n", NAMESPACE, "--", "cat", "/data/ledger"])?;
        ensure!(ledger.lines().count() == line_count, "the ledger contains {ledger:?}");
        Ok(name)
    })
}
