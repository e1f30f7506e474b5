//! No way of deleting or replacing the cluster's settings turns a protection off by omission.

use anyhow::{Result, ensure};
use serde_json::json;
use xebec_integration_tests::cluster::Cluster;

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    // It exists already if an Ingress has been created.
    client.try_run(&["create", "configmap", "xebec-hosts", "-n", "kube-system"])?;
    for name in ["xebec-security", "xebec-hosts"] {
        let uid = || client.get(&["configmap", name, "-n", "kube-system"]).map(|map| map["metadata"]["uid"].clone());
        let before = uid()?;
        let refusal = client.try_run(&["delete", "configmap", name, "-n", "kube-system"])?.errors;
        ensure!(refusal.contains("is forbidden"), "deleting {name} was not refused: {refusal}");
        let collection = format!("/api/v1/namespaces/kube-system/configmaps?fieldSelector=metadata.name%3D{name}");
        let refusal = client.try_run(&["delete", "--raw", &collection])?.errors;
        ensure!(refusal.contains("is forbidden"), "deleting a collection with {name} was not refused: {refusal}");
        ensure!(uid()? == before, "{name} was replaced");
    }

    let settings = || client.get(&["configmap", "xebec-security", "-n", "kube-system"]).map(|map| map["data"].clone());
    let mut expected = settings()?;
    for mode in ["warn", "enforce"] {
        let one_key = json!({"apiVersion": "v1", "kind": "ConfigMap", "data": {"external-ips": mode},
            "metadata": {"name": "xebec-security", "namespace": "kube-system"}});
        let warnings = client.try_run_with_input(&["replace", "-f", "-"], &one_key.to_string())?.errors;
        ensure!(warnings.contains("data.ingress-nodes stays enforced"), "no warning: {warnings}");
        expected["external-ips"] = json!(mode);
        ensure!(settings()? == expected, "the settings are {}", settings()?);
    }
    Ok(())
}
