//! NetworkPolicies between pods on two nodes: deny all ingress to the shop's pods, allow only the client pod, then
//! restrict the client pod's egress. ClusterNetworkPolicies take precedence once their CRD is installed.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{crd, shop, wait};

/// Nodes program a change within milliseconds, but each check of all shop pods starts several processes.
const PROGRAMMING_TIMEOUT: Duration = Duration::from_secs(30);
const GROUP: &str = "policy.networking.k8s.io";

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let nodes = shop::nodes(&client)?;
    ensure!(nodes.len() == 2, "the shop's pods run only on {nodes:?}");
    let result = check_network_policies(&client).and_then(|()| check_cluster_network_policies(&client));
    for name in ["till", "visitor"] {
        // The policy may not have been created, so a failure is ignored.
        client.try_run(&["delete", "networkpolicy", name, "-n", shop::NAMESPACE])?;
    }
    client.run(&["label", "pod", "visitor", "-n", shop::NAMESPACE, "app-"])?;
    result?;
    expect_reachable(&client, true).context("without policies")
}

fn check_network_policies(client: &Client) -> Result<()> {
    client.run(&["label", "pod", "visitor", "-n", shop::NAMESPACE, "app=visitor", "--overwrite"])?;
    let [shop_pod, client_pod] = ["till", "visitor"].map(|app| json!({"matchLabels": {"app": app}}));
    expect_reachable(client, true).context("before any policy exists")?;

    apply(client, "till", &json!({"podSelector": shop_pod, "policyTypes": ["Ingress"]}))?;
    expect_reachable(client, false).context("with all ingress denied")?;
    shop::wait_until_ready(client, PROGRAMMING_TIMEOUT).context("probes from the node must still succeed")?;

    let ingress = json!([{"from": [{"podSelector": client_pod}], "ports": [{"port": "http"}]}]);
    apply(client, "till", &json!({"podSelector": shop_pod, "policyTypes": ["Ingress"], "ingress": ingress}))?;
    expect_reachable(client, true).context("with ingress from the client pod allowed")?;
    shop::get_from_pod(client).context("through the Service")?;

    apply(client, "visitor", &json!({"podSelector": client_pod, "policyTypes": ["Egress"]}))?;
    expect_reachable(client, false).context("with all egress from the client pod denied")?;
    let egress = json!([{"to": [{"podSelector": shop_pod}], "ports": [{"port": 8080, "endPort": 8090}]}]);
    apply(client, "visitor", &json!({"podSelector": client_pod, "policyTypes": ["Egress"], "egress": egress}))?;
    expect_reachable(client, true).context("with egress to the shop's pods allowed")
}

/// Assumes that the NetworkPolicies allow the client pod to reach the shop's pods.
fn check_cluster_network_policies(client: &Client) -> Result<()> {
    let kind = ("clusternetworkpolicies", "ClusterNetworkPolicy");
    let definition = crd::schemaless(GROUP, kind, "Cluster").to_string();
    client.run_with_input(&["apply", "-f", "-"], &definition)?;
    let result = apply_cluster_policy(client, "Deny")
        .and_then(|()| expect_reachable(client, false).context("with a ClusterNetworkPolicy that denies"))
        .and_then(|()| apply_cluster_policy(client, "Pass"))
        .and_then(|()| expect_reachable(client, true).context("with a ClusterNetworkPolicy that passes"))
        .and_then(|()| apply_cluster_policy(client, "Deny"))
        .and_then(|()| expect_reachable(client, false).context("with a ClusterNetworkPolicy that denies again"));
    // Deleting the CRD also deletes its objects.
    client.run_with_input(&["delete", "-f", "-"], &definition)?;
    result?;
    expect_reachable(client, true).context("without the ClusterNetworkPolicy")
}

/// Applies a ClusterNetworkPolicy with `action` for traffic from the client pod to the shop's pods.
fn apply_cluster_policy(client: &Client, action: &str) -> Result<()> {
    let [shop_pod, client_pod] = ["till", "visitor"]
        .map(|app| json!({"pods": {"namespaceSelector": {}, "podSelector": {"matchLabels": {"app": app}}}}));
    let policy = json!({"apiVersion": format!("{GROUP}/v1"), "kind": "ClusterNetworkPolicy", "metadata": {"name": "guard"},
        "spec": {"tier": "Admin", "priority": 10, "subject": shop_pod, "ingress": [{"action": action, "from": [client_pod]}]}});
    wait::until("the kind to be served", PROGRAMMING_TIMEOUT, || {
        client.run_with_input(&["apply", "-f", "-"], &policy.to_string()).map(drop)
    })
}

fn apply(client: &Client, name: &str, spec: &Value) -> Result<()> {
    let policy = json!({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy",
        "metadata": {"name": name, "namespace": shop::NAMESPACE}, "spec": spec});
    client.run_with_input(&["apply", "-f", "-"], &policy.to_string()).map(drop)
}

/// Waits until the client pod reaches every shop pod, or is refused by all of them.
fn expect_reachable(client: &Client, is_reachable: bool) -> Result<()> {
    wait::until("the policies to be enforced", PROGRAMMING_TIMEOUT, || {
        for shop_pod in shop::server_pods(client)? {
            let address = shop_pod["status"]["podIP"].as_str().context("the shop pod has no IP")?;
            let url = format!("http://{address}:8080/");
            let request =
                ["exec", "visitor", "-n", shop::NAMESPACE, "--", "timeout", "3", "wget", "-q", "-O", "-", &url];
            let response = client.try_run(&request)?;
            let is_refused = response.errors.contains("refused");
            ensure!(
                (response.code == 0) == is_reachable && is_refused != is_reachable,
                "shop pod {} on {}: {response:?}",
                shop_pod["metadata"]["name"],
                shop_pod["spec"]["nodeName"]
            );
        }
        Ok(())
    })
}
