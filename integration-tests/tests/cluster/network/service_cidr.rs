//! A Service gets its cluster IP from a ServiceCIDR that is added to a running cluster, and is reachable at that
//! address.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::json;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{shop, wait};

const WAIT_TIMEOUT: Duration = Duration::from_secs(30);
const ADDRESS: &str = "203.0.113.10";
const UNALLOCATED_ADDRESS: &str = "203.0.113.11";

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let range = json!({"apiVersion": "networking.k8s.io/v1", "kind": "ServiceCIDR", "metadata": {"name": "more"},
        "spec": {"cidrs": ["203.0.113.0/24"]}});
    client.run_with_input(&["create", "-f", "-"], &range.to_string())?;
    let result = check_service_is_reachable(&client);
    client.run(&["delete", "service", "side-door", "-n", shop::NAMESPACE, "--ignore-not-found"])?;
    client.run(&["delete", "servicecidr", "more"])?;
    result
}

fn check_service_is_reachable(client: &Client) -> Result<()> {
    let service = json!({"apiVersion": "v1", "kind": "Service",
        "metadata": {"name": "side-door", "namespace": shop::NAMESPACE},
        "spec": {"clusterIP": ADDRESS, "selector": {"app": "till"}, "ports": [{"port": 80, "targetPort": "http"}]}});
    wait::until("all masters to observe the ServiceCIDR", WAIT_TIMEOUT, || {
        client.run_with_input(&["apply", "-f", "-"], &service.to_string())
    })?;
    let greeting = wait::until("the client pod to reach the Service", WAIT_TIMEOUT, || {
        shop::get_address_from_pod(client, ADDRESS)
    })?;
    ensure!(shop::pod_name_in(&greeting).is_some(), "{greeting}");
    let request_unallocated = format!("timeout 2 wget -q -O - http://{UNALLOCATED_ADDRESS}/ 2>&1; true");
    wait::until("connections to an unallocated address to be refused", WAIT_TIMEOUT, || {
        let output = client.run(&["exec", "visitor", "-n", shop::NAMESPACE, "--", "sh", "-c", &request_unallocated])?;
        ensure!(output.contains("refused"), "a request to the unallocated address returned {output:?}");
        Ok(())
    })?;
    let ip_address =
        wait::until("the IPAddress object to exist", WAIT_TIMEOUT, || client.get(&["ipaddress", ADDRESS]))?;
    ensure!(ip_address["spec"]["parentRef"]["name"] == "side-door", "{ip_address}");
    Ok(())
}
