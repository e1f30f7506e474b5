//! Events caused by another namespace: it requests ports reserved for the cluster, claims the shop's Ingress host, and
//! uses an unsupported access control annotation.

use std::net::SocketAddr;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::command::run;
use xebec_integration_tests::{hosts, http, shop, wait};

use super::{NAMESPACE, TIMEOUT, apply, pod, start_pod, wait_for_event};

const HOST: &str = "ordinary.example";

/// Requests reserved ports through a LoadBalancer and through `externalIPs` set to the hosts' addresses.
pub(super) fn take_reserved_ports(cluster: &Cluster) -> Result<()> {
    let client = cluster.client();
    start_pod(&client, &pod("tenant", "localhost/till:1", &[]))?;
    let machines: Vec<String> = cluster.plan.hosts().iter().map(|host| host.address.to_string()).collect();
    let ports = [("TCP", 6443), ("TCP", 6444), ("UDP", 8472), ("TCP", 10250), ("TCP", 8081)].map(
        |(protocol, port)| json!({"name": format!("p{port}"), "protocol": protocol, "port": port, "targetPort": 8080}),
    );
    apply(&client, &service(json!({"type": "LoadBalancer", "externalIPs": machines, "ports": ports})))?;
    for worker in &cluster.workers {
        let get = |address, port| {
            hosts::inside(&worker.host.namespace_path(), || http::get(SocketAddr::new(address, port), "/"))
        };
        wait::until("the Service's free port to be forwarded", TIMEOUT, || get(worker.host.address, 8081))?;
        for (address, port) in [(worker.host.address, 10250), (cluster.masters[0].host.address, 6444)] {
            ensure!(get(address, port).is_err(), "{address}:{port} is forwarded to a pod on {}", worker.host.name);
        }
    }
    wait_for_event(&client, "service/tenant", "is reserved for")?;
    client.run(&["delete", "service", "tenant", "-n", NAMESPACE]).map(drop)
}

/// The tenant cannot take over the shop's host, although its Ingress is older and has the more specific path.
pub(super) fn take_host(cluster: &Cluster) -> Result<()> {
    let client = cluster.client();
    apply(&client, &service(json!({"ports": [{"name": "http", "port": 80, "targetPort": 8080}]})))?;
    let mut tenant = ingress(NAMESPACE, "tenant", "tenant.example", "Exact");
    apply(&client, &tenant)?;
    apply(&client, &ingress(shop::NAMESPACE, "till", HOST, "Prefix"))?;
    let result = (|| {
        expect_response(cluster, "tenant.example", "from tenant")?;
        expect_response(cluster, HOST, "from till-")?;
        tenant["metadata"]["annotations"] = json!({"nginx.ingress.kubernetes.io/configuration-snippet": "internal;"});
        apply(&client, &tenant)?;
        expect_response(cluster, "tenant.example", "status 503")?;
        apply(&client, &ingress(NAMESPACE, "tenant", HOST, "Exact"))?;
        wait_for_event(&client, "ingress/tenant", "HostTaken")?;
        expect_response(cluster, HOST, "from till-")
    })();
    client.run(&["delete", "ingress", "till", "-n", shop::NAMESPACE])?;
    client.run(&["delete", "ingress", "tenant", "-n", NAMESPACE])?;
    result
}

fn service(mut spec: Value) -> Value {
    spec["selector"] = json!({"app": "tenant"});
    json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "tenant", "namespace": NAMESPACE}, "spec": spec})
}

fn ingress(namespace: &str, service: &str, host: &str, path_type: &str) -> Value {
    let backend = json!({"service": {"name": service, "port": {"name": "http"}}});
    let rule = json!({"host": host, "http": {"paths": [{"path": "/", "pathType": path_type, "backend": backend}]}});
    json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": {"name": service, "namespace": namespace},
        "spec": {"rules": [rule]}})
}

/// Waits until the response from each worker's proxy contains `expected`, in its body or in `status CODE`.
fn expect_response(cluster: &Cluster, host: &str, expected: &str) -> Result<()> {
    let options = ["--silent", "--max-time", "5", "--noproxy", "*", "--write-out", "status %{http_code}", "--header"];
    cluster.workers.iter().try_for_each(|worker| {
        let (header, url) = (format!("Host: {host}"), format!("http://{}/", worker.host.address));
        wait::until(&format!("{host} to return {expected:?}"), 2 * TIMEOUT, || {
            let response = run("curl", &[&options[..], &[&header, &url]].concat())?;
            ensure!(response.contains(expected), "{} returned {response:?}", worker.host.name);
            Ok(())
        })
    })
}
