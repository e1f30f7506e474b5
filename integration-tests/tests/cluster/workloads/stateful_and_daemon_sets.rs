//! StatefulSets and DaemonSets on real nodes, watched and restarted with `xebec rollout`.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{images, wait};

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

fn workload(kind: &str, name: &str, extra_spec: Value) -> Value {
    let script = "hostname >> /data/names; trap 'exit 0' TERM; while true; do sleep 0.1; done";
    let container = json!({
        "name": "main", "image": images::BUSYBOX, "command": ["sh", "-c", script],
        "volumeMounts": [{"name": "data", "mountPath": "/data"}],
    });
    let mut object = json!({"apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name}, "spec": extra_spec});
    object["spec"]["selector"] = json!({"matchLabels": {"app": name}});
    object["spec"]["template"]["metadata"]["labels"]["app"] = json!(name);
    object["spec"]["template"]["spec"]["containers"] = json!([container]);
    object
}

fn wait_for_rollout(client: &Client, resource: &str) -> Result<()> {
    client.run(&["rollout", "status", resource, "--timeout=60s"]).map(drop)
}

/// Each pod has its own name and volume, and a replacement with the same ordinal gets the same ones.
pub(crate) fn stateful_set(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Mi"}}});
    let extra_spec = json!({
        "replicas": 2, "serviceName": "book", "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": spec}],
        "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete", "whenScaled": "Delete"},
    });
    client.run_with_input(&["create", "-f", "-"], &workload("StatefulSet", "book", extra_spec).to_string())?;
    wait_for_rollout(&client, "statefulset/book")?;
    client.run(&["delete", "pod", "book-1"])?;
    wait::until("the new book-1 to find its files", WAIT_TIMEOUT, || {
        for (pod, names) in [("book-0", "book-0\n"), ("book-1", "book-1\nbook-1\n")] {
            let written = client.run(&["exec", pod, "--", "cat", "/data/names"])?;
            ensure!(written == names, "{pod} has {written:?}");
        }
        Ok(())
    })?;
    client.run(&["rollout", "restart", "statefulset/book"])?;
    wait_for_rollout(&client, "statefulset/book")?;
    client.run(&["delete", "statefulset", "book"])?;
    wait::until("the claims to be deleted with the StatefulSet", WAIT_TIMEOUT, || {
        let claims = client.list(&["persistentvolumeclaims"])?;
        ensure!(
            !claims.iter().any(|claim| claim["metadata"]["name"].as_str().is_some_and(|name| name.contains("book")))
        );
        Ok(())
    })
}

/// Each worker has one pod, before and after a rollout restart.
pub(crate) fn daemon_set(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    create_daemon_set(&client)?;
    let first = daemon_set_pods(cluster, &client)?;
    client.run(&["rollout", "restart", "daemonset/lookout"])?;
    wait_for_rollout(&client, "daemonset/lookout")?;
    ensure!(daemon_set_pods(cluster, &client)?.is_disjoint(&first), "pods of the old template remain");
    client.run(&["delete", "daemonset", "lookout"]).map(drop)
}

/// A worker that joins later also gets a DaemonSet pod.
pub(crate) fn daemon_set_on_new_worker(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    create_daemon_set(&client)?;
    daemon_set_pods(cluster, &client)?;
    cluster.add_worker()?;
    cluster.wait_until_nodes_are_ready(WAIT_TIMEOUT)?;
    cluster.allow_ingress_proxy()?;
    daemon_set_pods(cluster, &client)?;
    wait_for_rollout(&client, "daemonset/lookout")
}

/// Creates the DaemonSet and waits until its pods run on the existing workers.
fn create_daemon_set(client: &Client) -> Result<()> {
    let volumes = json!({"spec": {"volumes": [{"name": "data", "emptyDir": {}}]}});
    let rolling = json!({"type": "RollingUpdate", "rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}});
    let extra_spec = json!({"template": volumes, "updateStrategy": rolling});
    client.run_with_input(&["create", "-f", "-"], &workload("DaemonSet", "lookout", extra_spec).to_string())?;
    wait_for_rollout(client, "daemonset/lookout")
}

/// Waits until there is exactly one pod on each worker, and returns their UIDs.
fn daemon_set_pods(cluster: &Cluster, client: &Client) -> Result<BTreeSet<String>> {
    let workers: Vec<&str> = cluster.workers.iter().map(|worker| worker.host.name.as_str()).collect();
    wait::until("a DaemonSet pod on each worker", WAIT_TIMEOUT, || {
        let pods = client.list(&["pods", "-l", "app=lookout"])?;
        let mut nodes: Vec<&str> = pods.iter().filter_map(|pod| pod["spec"]["nodeName"].as_str()).collect();
        nodes.sort_unstable();
        ensure!(nodes == workers, "the pods are on {nodes:?}");
        Ok(pods.iter().map(|pod| pod["metadata"]["uid"].to_string()).collect())
    })
}
