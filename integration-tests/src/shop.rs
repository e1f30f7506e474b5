//! Helpers that deploy the sample shop, wait for it and send requests to it. Its server pods are named `till`, and its
//! client pod is named `visitor`.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::Value;

use crate::artifacts::workspace;
use crate::cli::Client;
pub use crate::compat::deprecated_shop_aliases::*;
use crate::http;
use crate::wait;

/// The number of server replicas in the shop's manifest.
pub const REPLICAS: usize = 6;
/// The node port of the shop's Service.
pub const NODE_PORT: u16 = 30080;
/// The namespace of all the shop's objects.
pub const NAMESPACE: &str = "shop";

/// Applies the shop's manifest.
pub fn deploy(client: &Client) -> Result<String> {
    let manifest = workspace().join("examples/shop/shop.yaml");
    client.run(&["apply", "-f", &manifest.display().to_string()])
}

/// Lists the server pods, ready or not.
pub fn server_pods(client: &Client) -> Result<Vec<Value>> {
    client.list(&["pods", "-n", NAMESPACE, "-l", "app=till"])
}

/// Whether a pod's Ready condition is true and the pod is not terminating.
pub fn is_ready(pod: &Value) -> bool {
    let conditions = pod["status"]["conditions"].as_array().map(Vec::as_slice).unwrap_or_default();
    let ready = conditions.iter().any(|condition| condition["type"] == "Ready" && condition["status"] == "True");
    ready && pod["metadata"]["deletionTimestamp"].is_null()
}

/// Waits for a pod to be ready and returns it. `pod_args` holds its name and options such as the namespace.
pub fn ready_pod(client: &Client, pod_args: &[&str], timeout: Duration) -> Result<Value> {
    wait::until(&format!("pod {} to be ready", pod_args.join(" ")), timeout, || {
        let pod = client.get(&[&["pod"], pod_args].concat())?;
        ensure!(is_ready(&pod), "the pod is not ready: {}", pod["status"]);
        Ok(pod)
    })
}

/// Returns the number of ready server pods.
pub fn ready(client: &Client) -> Result<usize> {
    Ok(server_pods(client)?.iter().filter(|pod| is_ready(pod)).count())
}

/// Waits until all server pods and the client pod are ready.
pub fn wait_until_ready(client: &Client, timeout: Duration) -> Result<()> {
    wait::until("the shop to be ready", timeout, || {
        let ready = ready(client)?;
        ensure!(ready == REPLICAS, "{ready} of {REPLICAS} server pods are ready");
        let client_pod = client.get(&["pod", "visitor", "-n", NAMESPACE])?;
        ensure!(is_ready(&client_pod), "the client pod is not ready: {}", client_pod["status"]);
        Ok(())
    })
}

/// Returns the nodes that run server pods.
pub fn nodes(client: &Client) -> Result<BTreeSet<String>> {
    let server_pods = server_pods(client)?;
    Ok(server_pods.iter().filter_map(|pod| pod["spec"]["nodeName"].as_str().map(str::to_owned)).collect())
}

/// Returns the cluster IP of the shop's Service.
pub fn cluster_address(client: &Client) -> Result<String> {
    let service = client.get(&["service", "till", "-n", NAMESPACE])?;
    service["spec"]["clusterIP"].as_str().map(str::to_owned).context("the Service has no cluster IP")
}

/// Sends a request to the node port of `node` and returns the response, which names the server pod.
pub fn get_via_node_port(node: IpAddr) -> Result<String> {
    http::get(SocketAddr::new(node, NODE_PORT), "/")
}

/// Fetches the shop's page from the client pod, through the cluster IP.
pub fn get_from_pod(client: &Client) -> Result<String> {
    get_address_from_pod(client, &cluster_address(client)?)
}

/// Fetches the page at `address` from the client pod.
pub fn get_address_from_pod(client: &Client, address: &str) -> Result<String> {
    let url = format!("http://{address}/");
    client.run(&["exec", "visitor", "-n", NAMESPACE, "--", "timeout", "2", "wget", "-q", "-O", "-", &url])
}

/// Extracts the pod name from a greeting such as `Ahoy from till-abc`.
pub fn pod_name_in(greeting: &str) -> Option<&str> {
    greeting.trim().rsplit_once(" from ").map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn greeting_names_the_pod() {
        assert_eq!(pod_name_in("Ahoy from till-1\n"), Some("till-1"));
        assert_eq!(pod_name_in("nonsense"), None);
    }

    #[test]
    fn terminating_pod_is_not_ready() {
        let mut pod = json!({"metadata": {}, "status": {"conditions": [{"type": "Ready", "status": "True"}]}});
        assert!(is_ready(&pod));
        pod["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
        assert!(!is_ready(&pod));
    }
}
