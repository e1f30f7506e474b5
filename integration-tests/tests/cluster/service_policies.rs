//! Two stalls, one on each worker, behind a Service of each kind and policy. A pod, a node and somebody outside ask who answers.

use std::collections::BTreeSet;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::hosts::{Host, inside};
use xebec_integration_tests::{http, images, wait};

const SOON: Duration = Duration::from_secs(60);
/// So many that two equal endpoints are both met.
const TIMES: usize = 20;
const PAGE: &str = "/cgi-bin/who";
/// Its page has its own name, and the address of who asks.
const SCRIPT: &str = "mkdir -p /www/cgi-bin; printf '#!/bin/sh\\nprintf \"HTTP/1.0 200 OK\\\\r\\\\n\\\\r\\\\n\"; echo $HOSTNAME $REMOTE_ADDR' \
    > /www/cgi-bin/who; chmod +x /www/cgi-bin/who; exec httpd -f -p 0.0.0.0:8080 -h /www";
const BOTH: &[&str] = &["stall-w1", "stall-w2"];
/// That on the worker which asks, or is asked.
const NEAR: &[&str] = &["stall-w2"];
/// An address for examples, which is nobody's.
const ELSEWHERE: &str = "203.0.113.0/24";

pub(crate) fn play(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let outside = cluster.plan.machine_addresses().next().context("the machine has an address")?;
    let market = Market { client: &client, worker: &cluster.workers.get(1).context("two workers")?.host, outside };
    let stalls = json!({"apiVersion": "v1", "kind": "List", "items": [stall("w1"), stall("w2")]});
    client.run_with_input(&["apply", "-f", "-"], &stalls.to_string())?;
    let played = market.asks_inside().and_then(|()| market.asks_outside()).and_then(|()| market.admits_by_address());
    client.run(&["delete", "pods,services", "-l", "app=stall", "--now"])?;
    played
}

fn stall(node: &str) -> Value {
    let container = json!({"name": "stall", "image": images::BUSYBOX, "imagePullPolicy": "IfNotPresent",
        "command": ["sh", "-c", SCRIPT], "readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 1}});
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": format!("stall-{node}"), "labels": {"app": "stall"}},
        "spec": {"nodeName": node, "containers": [container]}})
}

struct Market<'a> {
    client: &'a Client,
    /// The second one.
    worker: &'a Host,
    outside: IpAddr,
}

impl Market<'_> {
    /// Makes a Service at this port, or changes it. Gives its spec.
    fn open(&self, port: u16, mut spec: Value, annotations: &Value) -> Result<Value> {
        (spec["selector"], spec["ports"]) = (json!({"app": "stall"}), json!([{"port": port, "targetPort": 8080}]));
        let name = format!("stall-{port}");
        let metadata = json!({"name": name, "labels": {"app": "stall"}, "annotations": annotations});
        let service = json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec});
        self.client.run_with_input(&["apply", "-f", "-"], &service.to_string())?;
        Ok(self.client.get(&["service", &name])?["spec"].take())
    }

    fn asks_inside(&self) -> Result<()> {
        let table = [
            (json!({}), Some(BOTH)),
            (json!({"internalTrafficPolicy": "Local"}), Some(NEAR)),
            (json!({"trafficDistribution": "PreferSameNode"}), Some(NEAR)),
            (json!({"sessionAffinity": "ClientIP"}), None),
        ];
        for (port, (spec, expected)) in (8100..).zip(table) {
            let address = self.open(port, spec.clone(), &json!({}))?["clusterIP"].take();
            let at = SocketAddr::new(address.as_str().context("a cluster address")?.parse()?, port);
            let script = format!("for i in $(seq {TIMES}); do timeout 3 wget -qO- http://{at}{PAGE} || exit 1; done");
            let of_pod = || self.client.run(&["exec", "stall-w2", "--", "sh", "-c", &script]);
            answered_by(expected, of_pod).with_context(|| format!("a pod, with {spec}"))?;
            let of_node = || inside(&self.worker.namespace_path(), || pages(at));
            answered_by(expected, of_node).with_context(|| format!("a node, with {spec}"))?;
        }
        Ok(())
    }

    fn asks_outside(&self) -> Result<()> {
        let at = |port: u16| SocketAddr::new(self.worker.address, port);
        for (port, (policy, expected)) in (8110..).zip([("Cluster", BOTH), ("Local", NEAR)]) {
            let spec = self.open(port, json!({"type": "LoadBalancer", "externalTrafficPolicy": policy}), &json!({}))?;
            let node_port = serde_json::from_value(spec["ports"][0]["nodePort"].clone())?;
            for door in [at(node_port), at(port)] {
                let said =
                    answered_by(Some(expected), || pages(door)).with_context(|| format!("{policy} at {door}"))?;
                let is_seen = said.lines().all(|line| line.ends_with(&format!(" {}", self.outside)));
                ensure!(is_seen == (policy == "Local"), "with the policy {policy}, pods see: {said}");
            }
            if let Ok(port) = serde_json::from_value(spec["healthCheckNodePort"].clone()) {
                wait::until("the node to say that it has a pod", SOON, || http::get(at(port), "/healthz"))?;
            }
        }
        self.open(8120, json!({"externalIPs": [self.worker.address]}), &json!({}))?;
        answered_by(Some(BOTH), || pages(at(8120))).context("at an external address").map(drop)
    }

    fn admits_by_address(&self) -> Result<()> {
        let at = SocketAddr::new(self.worker.address, 8130);
        let own = format!("{}/32", self.outside);
        let balancer = |ranges: &[&str]| json!({"type": "LoadBalancer", "loadBalancerSourceRanges": ranges});
        let annotated = json!({"service.beta.kubernetes.io/load-balancer-source-ranges": ELSEWHERE});
        for (spec, annotations) in [(balancer(&[ELSEWHERE]), json!({})), (balancer(&[]), annotated)] {
            self.open(at.port(), balancer(&[ELSEWHERE, &own]), &json!({}))?;
            answered_by(Some(BOTH), || pages(at)).context("who is in a source range")?;
            self.open(at.port(), spec, &annotations)?;
            wait::until("others to be kept out", SOON, || {
                ensure!(http::get(at, PAGE).is_err(), "they come in, with {annotations}");
                Ok(())
            })?;
        }
        Ok(())
    }
}

fn pages(at: SocketAddr) -> Result<String> {
    (0..TIMES).map(|_| http::get(at, PAGE)).collect()
}

/// Waits until these stalls answer; `None`: one, whichever. Gives what they say.
fn answered_by(expected: Option<&[&str]>, ask: impl Fn() -> Result<String>) -> Result<String> {
    wait::until("the right stalls to answer", SOON, || {
        let said = ask()?;
        let stalls: BTreeSet<&str> = said.lines().filter_map(|line| line.split(' ').next()).collect();
        ensure!(expected.map_or(stalls.len() == 1, |expected| stalls.iter().eq(expected)), "{stalls:?} do");
        Ok(said)
    })
}
