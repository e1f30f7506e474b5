//! The only pod of a Service is deleted and terminates slowly. It keeps receiving traffic until its readiness probe
//! fails.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::{http, images, shop, wait};

const WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// Much longer than every node needs to observe that the pod is terminating.
const OBSERVATION_PERIOD: Duration = Duration::from_secs(5);
const NODE_PORT: u16 = 30082;
/// Keeps running after SIGTERM, and changes its page to show that it received the signal.
const SCRIPT: &str = "trap 'echo closing > /www/index.html' TERM; mkdir /www; echo open > /www/index.html; touch /www/ready; \
    httpd -p 8080 -h /www; while true; do sleep 0.1; done";

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let node_ports = cluster.workers.iter().map(|worker| SocketAddr::new(worker.host.address, NODE_PORT)).collect();
    client.run_with_input(&["apply", "-f", "-"], &objects().to_string())?;
    let result = ServiceClients { client: &client, node_ports }.check_termination();
    client.run(&["delete", "pod", "kiosk", "--now", "--ignore-not-found"])?;
    client.run(&["delete", "service", "kiosk"])?;
    result
}

fn objects() -> Value {
    let probe = json!({"exec": {"command": ["test", "-e", "/www/ready"]}, "periodSeconds": 1, "failureThreshold": 1});
    let container = json!({"name": "kiosk", "image": images::BUSYBOX, "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", SCRIPT], "readinessProbe": probe});
    let pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "kiosk", "labels": {"app": "kiosk"}},
        "spec": {"terminationGracePeriodSeconds": 300, "containers": [container]}});
    let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "kiosk"}, "spec": {"type": "NodePort",
        "selector": {"app": "kiosk"}, "ports": [{"port": 80, "targetPort": 8080, "nodePort": NODE_PORT}]}});
    json!({"apiVersion": "v1", "kind": "List", "items": [pod, service]})
}

/// Sends requests to the Service from a pod, and from outside through the node port of each worker.
struct ServiceClients<'a> {
    client: &'a Client,
    node_ports: Vec<SocketAddr>,
}

impl ServiceClients<'_> {
    fn check_termination(&self) -> Result<()> {
        wait::until("the pod to serve", WAIT_TIMEOUT, || self.expect_page("open"))?;
        self.client.run(&["delete", "pod", "kiosk", "--wait=false"])?;
        wait::until("the pod to receive SIGTERM", WAIT_TIMEOUT, || {
            let page = self.client.run(&["exec", "kiosk", "--", "cat", "/www/index.html"])?;
            ensure!(page.trim() == "closing", "the page contains {page:?}");
            Ok(())
        })?;
        let signalled_at = Instant::now();
        while signalled_at.elapsed() < OBSERVATION_PERIOD {
            self.expect_page("closing").context("while the pod is terminating")?;
        }
        self.client.run(&["exec", "kiosk", "--", "rm", "/www/ready"])?;
        wait::until("traffic to the unready pod to stop", WAIT_TIMEOUT, || {
            ensure!(
                self.node_ports.iter().all(|node_port| http::get(*node_port, "/").is_err()),
                "a node port still forwards to the pod"
            );
            Ok(())
        })
    }

    /// Checks that every client gets `expected` as the page.
    fn expect_page(&self, expected: &str) -> Result<()> {
        let service = self.client.get(&["service", "kiosk"])?;
        let address = service["spec"]["clusterIP"].as_str().context("the Service has no cluster IP")?;
        let inside = shop::get_address_from_pod(self.client, address)?;
        ensure!(inside.trim() == expected, "a request from a pod returned {inside:?}");
        for node_port in &self.node_ports {
            let page = http::get(*node_port, "/")?;
            ensure!(page.trim() == expected, "a request through {node_port} returned {page:?}");
        }
        Ok(())
    }
}
