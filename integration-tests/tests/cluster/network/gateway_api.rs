//! Gateway API objects take effect once their CRDs are installed. A Gateway routes requests from a worker's address to
//! the shop on the shared HTTP port, on a dedicated HTTP port and on a TCP port.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{crd, http, shop, wait};

const GROUP: &str = "gateway.networking.k8s.io";
/// The Gateway's listener ports and protocols.
const PORTS: [(u16, &str); 3] = [(80, "HTTP"), (8080, "HTTP"), (9000, "TCP")];
/// The route kinds under test, as (plural, kind).
const ROUTES: [(&str, &str); 2] = [("httproutes", "HTTPRoute"), ("tcproutes", "TCPRoute")];
/// Each worker first builds the proxy's image from a debug binary.
const PROXY_TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let kinds = [("gatewayclasses", "GatewayClass"), ("gateways", "Gateway")].into_iter().chain(ROUTES);
    let definitions: Vec<String> = kinds.map(definition).collect();
    let definitions = definitions.join("\n---\n");
    client.run_with_input(&["apply", "-f", "-"], &definitions)?;
    let result = check_routing(cluster, &client);
    // Deleting the CRDs also deletes their objects.
    client.run_with_input(&["delete", "-f", "-"], &definitions)?;
    result?;
    wait::until("the proxy to be deleted with the last Gateway", PROXY_TIMEOUT, || {
        let sets = client.list(&["daemonsets", "-n", "kube-system"])?;
        ensure!(sets.iter().all(|set| set["metadata"]["name"] != "ingress"), "the ingress DaemonSet still exists");
        Ok(())
    })
}

fn definition((plural, kind): (&str, &str)) -> String {
    let scope = if kind == "GatewayClass" { "Cluster" } else { "Namespaced" };
    crd::schemaless(GROUP, (plural, kind), scope).to_string()
}

/// Returns a Gateway for all hosts, and routes from it to the shop.
fn objects() -> String {
    let metadata = json!({"name": "door", "namespace": shop::NAMESPACE});
    let listener =
        |(port, protocol): (u16, &str)| json!({"name": format!("port-{port}"), "port": port, "protocol": protocol});
    let listeners = PORTS.map(listener);
    let gateway = json!({
        "apiVersion": format!("{GROUP}/v1"), "kind": "Gateway", "metadata": metadata,
        "spec": {"gatewayClassName": "xebec", "listeners": listeners},
    });
    let rule = json!({"backendRefs": [{"name": "till", "port": 80}]});
    let route = |(_, kind): (&str, &str)| {
        json!({
            "apiVersion": format!("{GROUP}/v1"), "kind": kind, "metadata": metadata,
            "spec": {"parentRefs": [{"name": "door"}], "rules": [rule]},
        })
    };
    let [http, tcp] = ROUTES.map(route);
    format!("{gateway}\n---\n{http}\n---\n{tcp}\n")
}

fn check_routing(cluster: &Cluster, client: &Client) -> Result<()> {
    wait::until("the GatewayClass to be accepted", PROXY_TIMEOUT, || {
        let class = client.get(&["gatewayclasses", "xebec"])?;
        ensure!(condition_is_true(&class["status"], "Accepted"), "the GatewayClass status is {}", class["status"]);
        Ok(())
    })?;
    client.run_with_input(&["apply", "-f", "-"], &objects())?;
    let workers: BTreeSet<String> = cluster.workers.iter().map(|worker| worker.host.address.to_string()).collect();
    wait::until("the Gateway to have the workers' addresses", PROXY_TIMEOUT, || {
        let status = client.get(&["gateways", "door", "-n", shop::NAMESPACE])?["status"].take();
        let addresses = status["addresses"].as_array().into_iter().flatten();
        let reported: BTreeSet<String> =
            addresses.filter_map(|entry| Some(entry["value"].as_str()?.to_owned())).collect();
        ensure!(reported == workers && condition_is_true(&status, "Programmed"), "the Gateway status is {status}");
        Ok(())
    })?;
    for (plural, kind) in ROUTES {
        let route = client.get(&[plural, "door", "-n", shop::NAMESPACE])?;
        ensure!(
            condition_is_true(&route["status"]["parents"][0], "Accepted"),
            "the {kind}'s status is {}",
            route["status"]
        );
    }
    for worker in &cluster.workers {
        for (port, _) in PORTS {
            wait::until("a shop pod to respond", PROXY_TIMEOUT, || {
                let greeting = http::get(SocketAddr::from((worker.host.address, port)), "/")?;
                ensure!(
                    shop::pod_name_in(&greeting).is_some(),
                    "{} returned {greeting:?} on port {port}",
                    worker.host.address
                );
                Ok(())
            })?;
        }
    }
    Ok(())
}

fn condition_is_true(status: &Value, condition: &str) -> bool {
    let conditions = status["conditions"].as_array().map(Vec::as_slice).unwrap_or_default();
    conditions.iter().any(|entry| entry["type"] == condition && entry["status"] == "True")
}
