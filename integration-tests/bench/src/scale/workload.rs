//! The workload: Deployments that fill the cluster, and single pods whose startup is timed.

use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use http::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};

use super::fleet::PendingPods;
use crate::api::load::{ClientPool, Pods};
use crate::load::{RunStats, micros};

/// Pods per Deployment.
const REPLICAS: usize = 100;
const NAMESPACE: &str = "bench";
const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/bench/deployments";
/// Timeout for a single pod to start.
const POD_START_TIMEOUT: Duration = Duration::from_secs(30);

/// Creates Deployments with `pods` replicas in total.
pub(super) async fn deploy(callers: &ClientPool, pods: usize) -> Result<()> {
    Pods::new(NAMESPACE).create_namespace(callers.connection(0)).await?;
    let deployments =
        replica_counts(pods).enumerate().map(|(number, replicas)| deployment(number, replicas).to_string());
    callers.create_all(DEPLOYMENTS, deployments).await.context("create Deployments").map(drop)
}

/// Creates and deletes `count` pods one at a time, through each master in turn. Returns the latencies from sending the
/// create request until the node ran the pod.
pub(super) async fn start_each(callers: &ClientPool, pending_pods: &PendingPods, count: usize) -> Result<RunStats> {
    let (start, mut latencies) = (Instant::now(), Vec::with_capacity(count));
    let collection = Pods::new(NAMESPACE).collection();
    for number in 0..count {
        let (name, connection) = (format!("single-{number}"), callers.connection(number));
        let running = pending_pods.expect(name.clone());
        let pod = json!({"metadata": {"name": name}, "spec": spec()}).to_string();
        let sent = Instant::now();
        connection.request(Method::POST, &collection, pod.into()).await?.expect(201)?;
        let running_at = timeout(POD_START_TIMEOUT, running)
            .await
            .with_context(|| format!("pod {name} is not running after {POD_START_TIMEOUT:?}"))?;
        latencies.push(micros(
            running_at.context("the pod's start notification was dropped")?.saturating_duration_since(sent),
        ));
        connection.request(Method::DELETE, &format!("{collection}/{name}"), Bytes::new()).await?.expect(200)?;
    }
    Ok(RunStats::new(latencies, start.elapsed()))
}

fn replica_counts(pods: usize) -> impl Iterator<Item = usize> {
    (0..pods).step_by(REPLICAS).map(move |assigned| REPLICAS.min(pods - assigned))
}

fn deployment(number: usize, replicas: usize) -> Value {
    let labels = json!({"app": format!("load-{number}")});
    json!({
        "metadata": {"name": format!("load-{number}")},
        "spec": {
            "replicas": replicas, "selector": {"matchLabels": labels},
            "template": {"metadata": {"labels": labels}, "spec": spec()},
        },
    })
}

fn spec() -> Value {
    let requests = json!({"cpu": "50m", "memory": "64Mi"});
    json!({"containers": [{"name": "main", "image": "registry.example/shop/till:1", "resources": {"requests": requests}}]})
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replica_counts_add_up_to_the_pod_count() {
        assert_eq!(replica_counts(250).collect::<Vec<_>>(), [100, 100, 50]);
        assert_eq!(replica_counts(0).count(), 0);
    }
}
