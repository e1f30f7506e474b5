//! Disrupts the server pods and the Ingress proxy in front of them, one disruption at a time.

use std::ops::Range;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};

use super::ChurnConfig;
use super::clients::LoadClients;
use super::exposure::PROXY;
use crate::cli::Client;
use crate::cluster::Cluster;
use crate::{shop, wait};

/// Time for the server pods to reach the desired state after a disruption.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(240);
/// How long the load runs before the first disruption and after the last.
const OBSERVATION_PERIOD: Duration = Duration::from_secs(2);
/// The number of replicas after a scale-down.
const MIN_REPLICAS: usize = 2;

/// A disruption and its time range.
pub(super) struct Disruption {
    pub(super) description: String,
    pub(super) during: Range<Duration>,
}

#[derive(Clone, Copy)]
enum DisruptionKind {
    Update,
    Drain,
    ScaleDown,
    Proxy,
}

/// Runs the disruptions until all are done or one fails. Returns those that ran, and the error, if any.
pub(super) fn run_all(
    cluster: &mut Cluster,
    config: &ChurnConfig,
    clients: &LoadClients,
    log: &dyn Fn(&str),
) -> (Vec<Disruption>, Option<String>) {
    let (client, mut history) = (cluster.client(), Vec::new());
    let nodes: Vec<String> = cluster.workers.iter().map(|worker| worker.host.name.clone()).collect();
    let mut run_each = || {
        observe()?;
        for (number, kind) in order(config).into_iter().enumerate() {
            let node = &nodes[number % nodes.len()];
            let description = describe(number + 1, kind, node);
            log(&description);
            let from = clients.now();
            let result = disrupt(&client, kind, node).and_then(|()| cluster.check_running());
            history.push(Disruption { description: description.clone(), during: from..clients.now() });
            result.context(description)?;
        }
        observe()
    };
    let ended = run_each().err().map(|error| format!("{error:#}"));
    (history, ended)
}

/// Interleaves the kinds, so that a run that ends early has still covered all of them.
fn order(config: &ChurnConfig) -> Vec<DisruptionKind> {
    let counts = [
        (DisruptionKind::Update, config.updates),
        (DisruptionKind::Drain, config.drains),
        (DisruptionKind::ScaleDown, config.scale_downs),
        (DisruptionKind::Proxy, config.proxies),
    ];
    let most = counts.iter().map(|(_, count)| *count).max().unwrap_or_default();
    (0..most)
        .flat_map(|round| counts.into_iter().filter(move |(_, count)| round < *count).map(|(kind, _)| kind))
        .collect()
}

fn describe(number: usize, kind: DisruptionKind, node: &str) -> String {
    match kind {
        DisruptionKind::Update => format!("{number}: a rolling update"),
        DisruptionKind::Drain => format!("{number}: {node} is drained"),
        DisruptionKind::ScaleDown => format!("{number}: scale down from {} to {MIN_REPLICAS} replicas", shop::REPLICAS),
        DisruptionKind::Proxy => format!("{number}: the proxy is replaced"),
    }
}

fn disrupt(client: &Client, kind: DisruptionKind, node: &str) -> Result<()> {
    let deployment = ["deployment/till", "-n", shop::NAMESPACE];
    match kind {
        DisruptionKind::Update => {
            client.run(&[&["rollout", "restart"], &deployment[..]].concat())?;
            client.run(&[&["rollout", "status", "--timeout=240s"], &deployment[..]].concat())?;
        }
        DisruptionKind::Drain => {
            let drained = client.run(&["drain", node, "--pod-selector=app=till", "--timeout=240s"]);
            client.run(&["uncordon", node])?;
            drained?;
        }
        DisruptionKind::ScaleDown => {
            scale(client, MIN_REPLICAS)?;
            scale(client, shop::REPLICAS)?;
        }
        DisruptionKind::Proxy => {
            client.run(&[&["rollout", "restart"], &PROXY[..]].concat())?;
            client.run(&[&["rollout", "status", "--timeout=240s"], &PROXY[..]].concat())?;
        }
    }
    shop::wait_until_ready(client, SETTLE_TIMEOUT)
}

/// Scales the Deployment and waits until exactly `replicas` pods exist and are ready.
fn scale(client: &Client, replicas: usize) -> Result<()> {
    client.run(&["scale", "deployment/till", "-n", shop::NAMESPACE, &format!("--replicas={replicas}")])?;
    wait::until("the Deployment to reach the desired number of pods", SETTLE_TIMEOUT, || {
        let pods = shop::server_pods(client)?;
        let ready = pods.iter().filter(|pod| shop::is_ready(pod)).count();
        ensure!((pods.len(), ready) == (replicas, replicas), "{ready} of {} are ready", pods.len());
        Ok(())
    })
}

fn observe() -> Result<()> {
    let until = Instant::now() + OBSERVATION_PERIOD;
    while Instant::now() < until {
        ensure!(!wait::is_interrupted(), "interrupted");
        std::thread::sleep(Duration::from_millis(100));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn disruption_kinds_are_interleaved() {
        let config = ChurnConfig { updates: 3, drains: 1, scale_downs: 2, proxies: 1, rate: 1, busy: 0 };
        let letters = order(&config).into_iter().map(|kind| match kind {
            DisruptionKind::Update => 'u',
            DisruptionKind::Drain => 'd',
            DisruptionKind::ScaleDown => 's',
            DisruptionKind::Proxy => 'p',
        });
        assert_eq!(letters.collect::<String>(), "udspusu");
    }
}
