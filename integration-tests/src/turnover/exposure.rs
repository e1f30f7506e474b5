//! The ways into the shop.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;

use crate::cli::Client;
use crate::cluster::Cluster;
use crate::hosts::{self, Host, Plan};
use crate::{http, shop, wait};

/// Each worker makes an image of the proxy first, of a debug build at worst.
const PATIENCE: Duration = Duration::from_secs(180);
/// What answers for Ingresses.
pub(super) const PROXY: [&str; 3] = ["daemonset/ingress", "-n", "kube-system"];
const NAME: &str = "turnover";
const BALANCER_PORT: u16 = 8088;

/// How a request comes to a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum AccessPath {
    ClusterIp,
    NodePort,
    LoadBalancer,
    Ingress,
}

impl AccessPath {
    pub(super) const ALL: [AccessPath; 4] =
        [AccessPath::ClusterIp, AccessPath::NodePort, AccessPath::LoadBalancer, AccessPath::Ingress];
}

impl fmt::Display for AccessPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            AccessPath::ClusterIp => "ClusterIP",
            AccessPath::NodePort => "NodePort",
            AccessPath::LoadBalancer => "LoadBalancer",
            AccessPath::Ingress => "Ingress",
        })
    }
}

/// What is made for the ways that the shop does not have by itself.
pub(super) struct Exposure {
    client: Client,
    plan: Plan,
    workers: Vec<Host>,
    /// The shop's cluster address. The machine has it through a worker.
    inside: String,
}

impl Exposure {
    pub(super) fn new(cluster: &Cluster) -> Result<Exposure> {
        let client = cluster.client();
        let inside = shop::cluster_address(&client)?;
        let workers = cluster.workers.iter().map(|worker| worker.host.clone()).collect();
        Ok(Exposure { client, plan: cluster.plan.clone(), workers, inside })
    }

    /// Where each way begins, at each worker, once all of them lead to a till.
    pub(super) fn open(&self) -> Result<Vec<(AccessPath, SocketAddr)>> {
        self.client.run_with_input(&["apply", "-f", "-"], &objects())?;
        hosts::route_through(&self.plan, &self.inside, self.workers.first().context("there is a worker")?)?;
        let inside = SocketAddr::new(self.inside.parse().context("the shop's address")?, 80);
        let addresses = self.workers.iter().flat_map(|worker| {
            let at = |port| SocketAddr::new(worker.address, port);
            [
                (AccessPath::ClusterIp, inside),
                (AccessPath::NodePort, at(shop::NODE_PORT)),
                (AccessPath::LoadBalancer, at(BALANCER_PORT)),
                (AccessPath::Ingress, at(80)),
            ]
        });
        let addresses: Vec<(AccessPath, SocketAddr)> = addresses.collect();
        wait::until("all ways to lead to a till", PATIENCE, || {
            addresses.iter().try_for_each(|(way, address)| {
                let greeting = http::get(*address, "/").with_context(|| way.to_string())?;
                ensure!(shop::till_of(&greeting).is_some(), "{way} leads to somebody who says {greeting:?}");
                Ok(())
            })
        })?;
        // A proxy answers before its probe has said so, and a rollout replaces all pods at once that are not ready.
        self.client.run(&[&["rollout", "status", "--timeout=240s"], &PROXY[..]].concat())?;
        Ok(addresses)
    }

    pub(super) fn close(&self) -> Result<()> {
        // What was not made is no trouble.
        self.client.ask_with_input(&["delete", "-f", "-"], &objects())?;
        // It goes with its last Ingress, unless somebody has changed it, as by a restart.
        self.client.ask(&[&["delete"], &PROXY[..]].concat())?;
        drop(hosts::forget_route(&self.plan, &self.inside));
        wait::until("the proxy to go", PATIENCE, || {
            let sets = self.client.list(&["daemonsets", "-n", "kube-system"])?;
            ensure!(sets.iter().all(|set| set["metadata"]["name"] != "ingress"), "it is still there");
            Ok(())
        })
    }
}

/// Half of the tills stay open whatever happens to their nodes, as anybody would have it who drains them.
fn objects() -> String {
    let metadata = json!({"name": NAME, "namespace": shop::NAMESPACE});
    let tills = json!({"app": "till"});
    let port = json!({"port": BALANCER_PORT, "targetPort": "http"});
    let balancer = json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata,
        "spec": {"type": "LoadBalancer", "selector": tills, "ports": [port]}});
    let backend = json!({"service": {"name": "till", "port": {"name": "http"}}});
    let ingress = json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata,
        "spec": {"ingressClassName": "xebec", "defaultBackend": backend}});
    let budget = json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": metadata,
        "spec": {"minAvailable": "50%", "selector": {"matchLabels": tills}}});
    format!("{balancer}\n---\n{ingress}\n---\n{budget}\n")
}
