//! Events that another namespace causes: asking for the cluster's ports, for the shop's host, and for a guard that is not understood.

use std::net::SocketAddr;

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::command::run;
use xebec_integration_tests::{hosts, http, shop, wait};

use super::{NAMESPACE, TIMEOUT, apply, pod, start_pod, wait_for_event};

const HOST: &str = "ordinary.example";

/// By a load balancer, and by naming the machines' addresses.
pub(super) fn take_reserved_ports(cluster: &Cluster) -> Result<()> {
    let client = cluster.client();
    start_pod(&client, &pod("tenant", "localhost/till:1", &[]))?;
    let machines: Vec<String> = cluster.plan.hosts().iter().map(|host| host.address.to_string()).collect();
    let ports = [("TCP", 6443), ("TCP", 6444), ("UDP", 8472), ("TCP", 10250), ("TCP", 8081)].map(
        |(protocol, port)| json!({"name": format!("p{port}"), "protocol": protocol, "port": port, "targetPort": 8080}),
    );
    apply(&client, &service(json!({"type": "LoadBalancer", "externalIPs": machines, "ports": ports})))?;
    for worker in &cluster.workers {
        let ask = |address, port| {
            hosts::inside(&worker.host.namespace_path(), || http::get(SocketAddr::new(address, port), "/"))
        };
        wait::until("the Service's free port to be forwarded", TIMEOUT, || ask(worker.host.address, 8081))?;
        for (address, port) in [(worker.host.address, 10250), (cluster.masters[0].host.address, 6444)] {
            ensure!(ask(address, port).is_err(), "{address}:{port} leads to a pod on {}", worker.host.name);
        }
    }
    wait_for_event(&client, "service/tenant", "is reserved for")?;
    client.run(&["delete", "service", "tenant", "-n", NAMESPACE]).map(drop)
}

/// The tenant's Ingress is the older one, and has the more specific path.
pub(super) fn take_host(cluster: &Cluster) -> Result<()> {
    let client = cluster.client();
    apply(&client, &service(json!({"ports": [{"name": "http", "port": 80, "targetPort": 8080}]})))?;
    let mut tenant = ingress(NAMESPACE, "tenant", "tenant.example", "Exact");
    apply(&client, &tenant)?;
    apply(&client, &ingress(shop::NAMESPACE, "till", HOST, "Prefix"))?;
    let checked = (|| {
        expect_answer(cluster, "tenant.example", "from tenant")?;
        expect_answer(cluster, HOST, "from till-")?;
        tenant["metadata"]["annotations"] = json!({"nginx.ingress.kubernetes.io/configuration-snippet": "internal;"});
        apply(&client, &tenant)?;
        expect_answer(cluster, "tenant.example", "status 503")?;
        apply(&client, &ingress(NAMESPACE, "tenant", HOST, "Exact"))?;
        wait_for_event(&client, "ingress/tenant", "HostTaken")?;
        expect_answer(cluster, HOST, "from till-")
    })();
    client.run(&["delete", "ingress", "till", "-n", shop::NAMESPACE])?;
    client.run(&["delete", "ingress", "tenant", "-n", NAMESPACE])?;
    checked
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

/// Waits until the proxy of each worker answers with this text in its body or in `status CODE`.
fn expect_answer(cluster: &Cluster, host: &str, expected: &str) -> Result<()> {
    let options = ["--silent", "--max-time", "5", "--noproxy", "*", "--write-out", "status %{http_code}", "--header"];
    cluster.workers.iter().try_for_each(|worker| {
        let (header, url) = (format!("Host: {host}"), format!("http://{}/", worker.host.address));
        wait::until(&format!("{host} to answer {expected:?}"), 2 * TIMEOUT, || {
            let answer = run("curl", &[&options[..], &[&header, &url]].concat())?;
            ensure!(answer.contains(expected), "{} answers {answer:?}", worker.host.name);
            Ok(())
        })
    })
}
