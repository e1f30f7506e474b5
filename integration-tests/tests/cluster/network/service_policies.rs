//! Two backend pods, one on each worker, behind Services of each type and traffic policy. Checks which backends respond
//! to a pod, a node and an external client.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::hosts::{Host, inside};
use xebec_integration_tests::{http, images, wait};

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// Enough requests to reach both of two equally weighted endpoints.
const REQUEST_COUNT: usize = 20;
const PAGE: &str = "/cgi-bin/who";
/// Serves a page with the pod's name and the client's address.
const SCRIPT: &str = "mkdir -p /www/cgi-bin; printf '#!/bin/sh\\nprintf \"HTTP/1.0 200 OK\\\\r\\\\n\\\\r\\\\n\"; echo $HOSTNAME $REMOTE_ADDR' \
    > /www/cgi-bin/who; chmod +x /www/cgi-bin/who; exec httpd -f -p 0.0.0.0:8080 -h /www";
const BOTH_BACKENDS: &[&str] = &["stall-w1", "stall-w2"];
/// The backend on the worker that sends or receives the request.
const LOCAL_BACKEND: &[&str] = &["stall-w2"];
/// A range reserved for documentation, which no client uses.
const UNUSED_RANGE: &str = "203.0.113.0/24";

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let external_client = cluster.plan.machine_addresses().next().context("the machine has no address")?;
    let fixture = ServiceFixture {
        client: &client,
        worker: &cluster.workers.get(1).context("the cluster has fewer than two workers")?.host,
        external_client,
    };
    let backends = json!({"apiVersion": "v1", "kind": "List", "items": [backend_pod("w1"), backend_pod("w2")]});
    client.run_with_input(&["apply", "-f", "-"], &backends.to_string())?;
    let result = fixture
        .check_internal_traffic()
        .and_then(|()| fixture.check_external_traffic())
        .and_then(|()| fixture.check_source_ranges());
    client.run(&["delete", "pods,services", "-l", "app=stall", "--now"])?;
    result
}

fn backend_pod(node: &str) -> Value {
    let container = json!({"name": "stall", "image": images::BUSYBOX, "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", SCRIPT], "readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 1}});
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": format!("stall-{node}"), "labels": {"app": "stall"}},
        "spec": {"nodeName": node, "containers": [container]}})
}

struct ServiceFixture<'a> {
    client: &'a Client,
    /// The second worker.
    worker: &'a Host,
    external_client: IpAddr,
}

impl ServiceFixture<'_> {
    /// Creates or updates a Service on `port` and returns its spec.
    fn apply_service(&self, port: u16, mut spec: Value, annotations: &Value) -> Result<Value> {
        (spec["selector"], spec["ports"]) = (json!({"app": "stall"}), json!([{"port": port, "targetPort": 8080}]));
        let name = format!("stall-{port}");
        let metadata = json!({"name": name, "labels": {"app": "stall"}, "annotations": annotations});
        let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec});
        self.client.run_with_input(&["apply", "-f", "-"], &service.to_string())?;
        Ok(self.client.get(&["service", &name])?["spec"].take())
    }

    fn check_internal_traffic(&self) -> Result<()> {
        let table = [
            (json!({}), Some(BOTH_BACKENDS)),
            (json!({"internalTrafficPolicy": "Local"}), Some(LOCAL_BACKEND)),
            (json!({"trafficDistribution": "PreferSameNode"}), Some(LOCAL_BACKEND)),
            (json!({"sessionAffinity": "ClientIP"}), None),
        ];
        for (port, (spec, expected)) in (8100..).zip(table) {
            let address = self.apply_service(port, spec.clone(), &json!({}))?["clusterIP"].take();
            let service_address =
                SocketAddr::new(address.as_str().context("the Service has no cluster IP")?.parse()?, port);
            let script = format!(
                "for i in $(seq {REQUEST_COUNT}); do timeout 3 wget -qO- http://{service_address}{PAGE} || exit 1; done"
            );
            let from_pod = || self.client.run(&["exec", "stall-w2", "--", "sh", "-c", &script]);
            wait_for_backends(expected, from_pod).with_context(|| format!("from a pod, with {spec}"))?;
            let from_node = || inside(&self.worker.namespace_path(), || fetch_pages(service_address));
            wait_for_backends(expected, from_node).with_context(|| format!("from a node, with {spec}"))?;
        }
        Ok(())
    }

    fn check_external_traffic(&self) -> Result<()> {
        let on_worker = |port: u16| SocketAddr::new(self.worker.address, port);
        for (port, (policy, expected)) in (8110..).zip([("Cluster", BOTH_BACKENDS), ("Local", LOCAL_BACKEND)]) {
            let spec =
                self.apply_service(port, json!({"type": "LoadBalancer", "externalTrafficPolicy": policy}), &json!({}))?;
            let node_port = serde_json::from_value(spec["ports"][0]["nodePort"].clone())?;
            for target in [on_worker(node_port), on_worker(port)] {
                let output = wait_for_backends(Some(expected), || fetch_pages(target))
                    .with_context(|| format!("{policy} at {target}"))?;
                let preserves_client_ip =
                    output.lines().all(|line| line.ends_with(&format!(" {}", self.external_client)));
                ensure!(
                    preserves_client_ip == (policy == "Local"),
                    "with policy {policy}, the backends saw these client addresses: {output}"
                );
            }
            if let Ok(port) = serde_json::from_value(spec["healthCheckNodePort"].clone()) {
                let healthy = || http::get(on_worker(port), "/healthz");
                wait::until("the health check node port to report a local endpoint", WAIT_TIMEOUT, healthy)?;
            }
        }
        self.apply_service(8120, json!({"externalIPs": [self.worker.address]}), &json!({}))?;
        wait_for_backends(Some(BOTH_BACKENDS), || fetch_pages(on_worker(8120))).context("at an external IP").map(drop)
    }

    fn check_source_ranges(&self) -> Result<()> {
        let address = SocketAddr::new(self.worker.address, 8130);
        let client_range = format!("{}/32", self.external_client);
        let balancer = |ranges: &[&str]| json!({"type": "LoadBalancer", "loadBalancerSourceRanges": ranges});
        let annotated = json!({"service.beta.kubernetes.io/load-balancer-source-ranges": UNUSED_RANGE});
        for (spec, annotations) in [(balancer(&[UNUSED_RANGE]), json!({})), (balancer(&[]), annotated)] {
            self.apply_service(address.port(), balancer(&[UNUSED_RANGE, &client_range]), &json!({}))?;
            wait_for_backends(Some(BOTH_BACKENDS), || fetch_pages(address))
                .context("from a client within the source ranges")?;
            self.apply_service(address.port(), spec, &annotations)?;
            wait::until("clients outside the source ranges to be blocked", WAIT_TIMEOUT, || {
                ensure!(http::get(address, PAGE).is_err(), "the client is still admitted, with {annotations}");
                Ok(())
            })?;
        }
        Ok(())
    }
}

fn fetch_pages(address: SocketAddr) -> Result<String> {
    (0..REQUEST_COUNT).map(|_| http::get(address, PAGE)).collect()
}

/// Waits until exactly the `expected` backends respond (`None`: any single backend). Returns the responses.
fn wait_for_backends(expected: Option<&[&str]>, request: impl Fn() -> Result<String>) -> Result<String> {
    wait::until("the expected backends to respond", WAIT_TIMEOUT, || {
        let output = request()?;
        let backends: BTreeSet<&str> = output.lines().filter_map(|line| line.split(' ').next()).collect();
        ensure!(
            expected.map_or(backends.len() == 1, |expected| backends.iter().eq(expected)),
            "responses came from {backends:?}"
        );
        Ok(output)
    })
}
