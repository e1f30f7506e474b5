//! The cluster under test: three masters and two workers on separate hosts.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use http::Method;
use rustls::ClientConfig;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};
use xebec_integration_tests::artifacts::{Artifacts, workspace};
use xebec_integration_tests::cluster::{self, START_TIMEOUT};
use xebec_integration_tests::hosts::record;
use xebec_integration_tests::images::BUSYBOX;
use xebec_integration_tests::plans;

use super::writes::Server;
use crate::api::administrator::{admin_tls_config, request};
use crate::api::client::Connection;

const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/default/deployments";
const DEPLOYMENT: &str = "/apis/apps/v1/namespaces/default/deployments/busy";
const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";
const NODES: &str = "/api/v1/nodes";
/// Time for a starved process to respond again after the CPU load has ended.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) struct Cluster {
    hosts: cluster::Cluster,
    tls: Option<Arc<ClientConfig>>,
    pods: u32,
}

impl Cluster {
    /// Builds the hosts. Nothing runs yet.
    pub(super) fn prepare(artifacts: Artifacts) -> Result<Cluster> {
        Ok(Cluster { hosts: cluster::Cluster::prepare(plans::busy(), artifacts)?, tls: None, pods: 0 })
    }

    /// Starts the masters, the workers and a Deployment.
    pub(super) async fn start(&mut self, pods: u32) -> Result<()> {
        (0..self.hosts.plan.masters).try_for_each(|_| self.hosts.add_master())?;
        (0..self.hosts.plan.workers).try_for_each(|_| self.hosts.add_worker())?;
        self.hosts.wait_until_nodes_are_ready(START_TIMEOUT)?;
        self.tls = Some(admin_tls_config(&self.hosts)?);
        self.pods = pods;
        self.request(Method::POST, DEPLOYMENTS, &deployment(pods, "first")).await?;
        for master in self.masters() {
            self.request(Method::POST, CONFIG_MAPS, &master.config_map()).await?;
        }
        tokio::time::timeout(START_TIMEOUT, self.wait_for_rollout())
            .await
            .context("timed out waiting for the initial pods to become available")
    }

    /// Stops everything and cleans up the machine.
    pub(super) fn stop(self) -> Result<()> {
        self.hosts.stop().context("clean up the machine")
    }

    /// Saves the logs of all processes and returns their directory.
    pub(super) fn save_logs(&self) -> Result<PathBuf> {
        let plan = &self.hosts.plan;
        let logs = workspace().join("target").join(format!("{}-logs", plan.prefix));
        record::save_logs(&plan.directory(), &logs)?;
        Ok(logs)
    }

    /// Fails if a process has exited.
    pub(super) fn check(&mut self) -> Result<()> {
        self.hosts.check_running()
    }

    /// Returns the latest Raft term that a master reports.
    pub(super) fn term(&self) -> Result<u64> {
        let status =
            xebec_integration_tests::wait::until("the masters to respond", RECOVERY_TIMEOUT, || self.hosts.status())?;
        status["term"].as_u64().context("the status has no term")
    }

    /// Returns each node's Ready status and its last transition time, which reveals even a brief NotReady period.
    pub(super) async fn nodes(&self) -> Result<Vec<Value>> {
        let nodes = self.request(Method::GET, NODES, &Value::Null).await?;
        let nodes = nodes["items"].as_array().context("the node list has no items")?;
        Ok(nodes.iter().map(readiness).collect())
    }

    pub(super) fn masters(&self) -> Vec<Master> {
        let tls = self.tls.iter();
        let masters = self.hosts.masters.iter().zip(tls.cycle());
        masters.map(|(master, tls)| Master { address: master.api_address(), tls: tls.clone() }).collect()
    }

    /// Replaces all pods and returns how long that took. Has no timeout.
    pub(super) async fn roll_out(&self) -> Duration {
        let start = Instant::now();
        let changed = deployment(self.pods, &format!("{start:?}"));
        while let Err(error) = self.request_any_master(Method::PUT, DEPLOYMENT, &changed).await {
            tracing::debug!(error = format!("{error:#}"), "failed to start the rollout; retrying");
            sleep(POLL_INTERVAL).await;
        }
        self.wait_for_rollout().await;
        start.elapsed()
    }

    async fn wait_for_rollout(&self) {
        loop {
            match self.request_any_master(Method::GET, DEPLOYMENT, &Value::Null).await {
                Ok(deployment) if is_rolled_out(&deployment) => return,
                Ok(_) => {}
                Err(error) => tracing::debug!(error = format!("{error:#}"), "failed to get the rollout status"),
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Retries until a master responds or [`RECOVERY_TIMEOUT`] has passed.
    async fn request(&self, method: Method, path: &str, body: &Value) -> Result<Value> {
        let deadline = Instant::now() + RECOVERY_TIMEOUT;
        loop {
            match self.request_any_master(method.clone(), path, body).await {
                Err(_) if Instant::now() < deadline => sleep(POLL_INTERVAL).await,
                response => return response,
            }
        }
    }

    /// Tries each master once.
    async fn request_any_master(&self, method: Method, path: &str, body: &Value) -> Result<Value> {
        let mut last_error = None;
        for master in self.masters() {
            match tokio::time::timeout(START_TIMEOUT, master.request(method.clone(), path, body)).await {
                Ok(Ok(response)) => return Ok(response),
                Ok(Err(error)) => last_error = Some(error),
                Err(_) => {}
            }
        }
        Err(last_error.context("no master responded in time")?)
    }
}

/// A master as a target for writes.
pub(super) struct Master {
    address: SocketAddr,
    tls: Arc<ClientConfig>,
}

impl Master {
    async fn request(&self, method: Method, path: &str, body: &Value) -> Result<Value> {
        let connection = self.connect().await?;
        request(&connection, method, path, body).await
    }

    fn name(&self) -> String {
        format!("busy-{}", self.address.ip())
    }

    fn config_map(&self) -> Value {
        json!({"metadata": {"name": self.name()}, "data": {"written": format!("{:?}", Instant::now())}})
    }
}

impl Server for Master {
    type Connection = Connection;

    async fn connect(&self) -> Result<Connection> {
        Connection::open(self.address, &self.tls).await
    }

    async fn write(&self, connection: &Connection) -> Result<()> {
        let path = format!("{CONFIG_MAPS}/{}", self.name());
        request(connection, Method::PUT, &path, &self.config_map()).await.map(drop)
    }
}

fn deployment(pods: u32, revision: &str) -> Value {
    let container = json!({"name": "main", "image": BUSYBOX, "command": ["sleep", "1000000"]});
    json!({
        "metadata": {"name": "busy"},
        "spec": {
            "replicas": pods, "selector": {"matchLabels": {"app": "busy"}},
            "template": {
                "metadata": {"labels": {"app": "busy"}, "annotations": {"bench.example/revision": revision}},
                "spec": {"containers": [container], "terminationGracePeriodSeconds": 1},
            },
        },
    })
}

fn readiness(node: &Value) -> Value {
    let conditions = node["status"]["conditions"].as_array();
    let ready = conditions.into_iter().flatten().find(|condition| condition["type"] == "Ready");
    ready.map_or(Value::Null, |ready| json!([ready["status"], ready["lastTransitionTime"]]))
}

/// Whether all pods are updated and available.
fn is_rolled_out(deployment: &Value) -> bool {
    let (spec, status) = (&deployment["spec"], &deployment["status"]);
    let counts = ["replicas", "updatedReplicas", "availableReplicas"];
    let is_observed = status["observedGeneration"] == deployment["metadata"]["generation"];
    is_observed && counts.iter().all(|count| status[count] == spec["replicas"])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn readiness_includes_the_transition_time() {
        let node = |since: &str| {
            let ready =
                json!({"type": "Ready", "status": "True", "lastHeartbeatTime": "now", "lastTransitionTime": since});
            json!({"status": {"conditions": [{"type": "DiskPressure", "status": "False"}, ready]}})
        };
        assert_eq!(readiness(&node("12:00")), json!(["True", "12:00"]));
        assert_ne!(readiness(&node("12:00")), readiness(&node("12:05")));
    }

    #[test]
    fn rollout_is_complete_when_no_old_pod_is_left() {
        let status = |replicas: u32, observed: u32| {
            let status = json!({"replicas": replicas, "updatedReplicas": 3, "availableReplicas": 3, "observedGeneration": observed});
            json!({"metadata": {"generation": 2}, "spec": {"replicas": 3}, "status": status})
        };
        assert!(is_rolled_out(&status(3, 2)));
        assert!(!is_rolled_out(&status(4, 2)) && !is_rolled_out(&status(3, 1)));
    }
}
