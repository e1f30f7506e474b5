//! A HorizontalPodAutoscaler scales the shop up under load, and back down when the load stops.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use xebec_integration_tests::artifacts::workspace;
use xebec_integration_tests::cli::Client;
use xebec_integration_tests::cluster::Cluster;
use xebec_integration_tests::http::KeepAliveConnection;
use xebec_integration_tests::{shop, wait};

/// Clients per worker's node port: enough to keep the pods busy even where each response is slow.
const CLIENTS_PER_WORKER: usize = 12;
/// The pause between a client's requests, so that the load keeps the pods busy but not the whole machine.
const REQUEST_INTERVAL: Duration = Duration::from_millis(2);
/// Pod metrics are sampled every ten seconds, and count only from 30 seconds after a pod is ready.
const SCALE_TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) fn run(cluster: &mut Cluster) -> Result<()> {
    let client = cluster.client();
    let manifest = workspace().join("examples/shop/autoscaler.yaml").display().to_string();
    client.run(&["apply", "-f", &manifest])?;
    let result = check_scaling(cluster, &client);
    client.run(&["delete", "-f", &manifest])?;
    client.run(&["scale", "deployment/till", "-n", shop::NAMESPACE, &format!("--replicas={}", shop::REPLICAS)])?;
    result
}

fn check_scaling(cluster: &Cluster, client: &Client) -> Result<()> {
    let node_ports = cluster.workers.iter().map(|worker| SocketAddr::new(worker.host.address, shop::NODE_PORT));
    let stop = &AtomicBool::new(false);
    std::thread::scope(|scope| {
        let node_ports = node_ports.flat_map(|node_port| [node_port; CLIENTS_PER_WORKER]);
        let threads: Vec<_> = node_ports.map(|node_port| scope.spawn(move || generate_load(node_port, stop))).collect();
        let scaled_up = wait::until("the Deployment to scale up", SCALE_TIMEOUT, || {
            let ready = shop::ready(client)?;
            ensure!(ready > shop::REPLICAS, "{ready} pods are ready");
            Ok(())
        });
        stop.store(true, Ordering::Relaxed);
        for thread in threads {
            thread.join().map_err(|_| anyhow!("a client thread panicked"))?.context("a request failed")?;
        }
        scaled_up
    })?;
    wait::until("the Deployment to scale down", SCALE_TIMEOUT, || {
        let remaining = shop::server_pods(client)?.len();
        ensure!(remaining == shop::REPLICAS, "{remaining} pods remain");
        Ok(())
    })
}

/// Sends requests to one pod over a persistent connection until stopped.
fn generate_load(node_port: SocketAddr, stop: &AtomicBool) -> Result<()> {
    let mut connection = KeepAliveConnection::open(node_port)?;
    while !stop.load(Ordering::Relaxed) {
        connection.get("/")?;
        std::thread::sleep(REQUEST_INTERVAL);
    }
    Ok(())
}
