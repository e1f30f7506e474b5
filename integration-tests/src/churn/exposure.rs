//! Exposes the sample shop through every access path.

use std::fmt;
use std::net::SocketAddr;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use serde_json::json;

use crate::cli::Client;
use crate::cluster::Cluster;
use crate::hosts::{self, ClusterPlan, Host};
use crate::{http, shop, wait};

/// Each worker first builds an image of the proxy, in the worst case from a debug build.
const PROXY_TIMEOUT: Duration = Duration::from_secs(180);
/// The Ingress proxy, as command arguments.
pub(super) const PROXY: [&str; 3] = ["daemonset/ingress", "-n", "kube-system"];
const NAME: &str = "churn";
const BALANCER_PORT: u16 = 8088;

/// How a request reaches a pod.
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

/// Creates and removes the objects and the route for the access paths that the shop's manifest does not provide.
pub(super) struct AccessPathSetup {
    client: Client,
    plan: ClusterPlan,
    workers: Vec<Host>,
    /// The shop's cluster IP. The machine reaches it through a worker.
    cluster_ip: String,
}

impl AccessPathSetup {
    pub(super) fn new(cluster: &Cluster) -> Result<AccessPathSetup> {
        let client = cluster.client();
        let cluster_ip = shop::cluster_address(&client)?;
        let workers = cluster.workers.iter().map(|worker| worker.host.clone()).collect();
        Ok(AccessPathSetup { client, plan: cluster.plan.clone(), workers, cluster_ip })
    }

    /// Returns the address of each access path on each worker, once all of them reach a server pod.
    pub(super) fn open(&self) -> Result<Vec<(AccessPath, SocketAddr)>> {
        self.client.run_with_input(&["apply", "-f", "-"], &objects())?;
        hosts::route_through(&self.plan, &self.cluster_ip, self.workers.first().context("the cluster has no worker")?)?;
        let cluster_ip = SocketAddr::new(self.cluster_ip.parse().context("parse the shop's cluster IP")?, 80);
        let addresses = self.workers.iter().flat_map(|worker| {
            let address_of = |port| SocketAddr::new(worker.address, port);
            [
                (AccessPath::ClusterIp, cluster_ip),
                (AccessPath::NodePort, address_of(shop::NODE_PORT)),
                (AccessPath::LoadBalancer, address_of(BALANCER_PORT)),
                (AccessPath::Ingress, address_of(80)),
            ]
        });
        let addresses: Vec<(AccessPath, SocketAddr)> = addresses.collect();
        wait::until("all access paths to reach a server pod", PROXY_TIMEOUT, || {
            addresses.iter().try_for_each(|(access_path, address)| {
                let greeting = http::get(*address, "/").with_context(|| access_path.to_string())?;
                ensure!(
                    shop::pod_name_in(&greeting).is_some(),
                    "unexpected response through {access_path}: {greeting:?}"
                );
                Ok(())
            })
        })?;
        // A proxy serves requests before its readiness probe passes, and a rollout replaces all unready pods at once.
        self.client.run(&[&["rollout", "status", "--timeout=240s"], &PROXY[..]].concat())?;
        Ok(addresses)
    }

    pub(super) fn close(&self) -> Result<()> {
        // Objects that were never created are not an error.
        self.client.try_run_with_input(&["delete", "-f", "-"], &objects())?;
        // The proxy is removed with the last Ingress, unless it was modified, for example by a restart.
        self.client.try_run(&[&["delete"], &PROXY[..]].concat())?;
        drop(hosts::delete_route(&self.plan, &self.cluster_ip));
        wait::until("the Ingress proxy to be deleted", PROXY_TIMEOUT, || {
            let daemon_sets = self.client.list(&["daemonsets", "-n", "kube-system"])?;
            ensure!(daemon_sets.iter().all(|set| set["metadata"]["name"] != "ingress"), "its DaemonSet still exists");
            Ok(())
        })
    }
}

/// Returns a LoadBalancer Service, an Ingress, and a PodDisruptionBudget that keeps half of the server pods available,
/// as is usual when draining nodes.
fn objects() -> String {
    let metadata = json!({"name": NAME, "namespace": shop::NAMESPACE});
    let labels = json!({"app": "till"});
    let port = json!({"port": BALANCER_PORT, "targetPort": "http"});
    let balancer = json!({"apiVersion": "v1", "kind": "Service", "metadata": metadata,
        "spec": {"type": "LoadBalancer", "selector": labels, "ports": [port]}});
    let backend = json!({"service": {"name": "till", "port": {"name": "http"}}});
    let ingress = json!({"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata,
        "spec": {"ingressClassName": "xebec", "defaultBackend": backend}});
    let budget = json!({"apiVersion": "policy/v1", "kind": "PodDisruptionBudget", "metadata": metadata,
        "spec": {"minAvailable": "50%", "selector": {"matchLabels": labels}}});
    format!("{balancer}\n---\n{ingress}\n---\n{budget}\n")
}
