//! Creates pods through Xebec's API and watches them until they are running.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use http::Method;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};
use xebec_integration_tests::images::BUSYBOX;
use xebec_integration_tests::wait;

use crate::api::administrator::{request, wait_for_default_service_account};
use crate::api::client::Connection;
use crate::api::lines::WatchLines;
use crate::load::{RunStats, micros};

/// The command of every pod.
pub(super) const SLEEP: [&str; 2] = ["sleep", "1000000"];
const PODS: &str = "/api/v1/namespaces/default/pods";
/// Timeout for pods to start or be deleted. It also bounds the wait for an image pull.
const POD_TIMEOUT: Duration = Duration::from_secs(600);

/// Timings of a batch of pods that were started concurrently.
#[derive(Clone, Debug, Default)]
pub(super) struct StartupTimes {
    /// Startup latency of each pod, in microseconds.
    pub(super) latencies: Vec<u32>,
    /// Time from the first create request until the last pod was running.
    pub(super) elapsed: Duration,
}

impl StartupTimes {
    /// Appends the timings of a later batch.
    pub(super) fn merge(mut self, later: StartupTimes) -> StartupTimes {
        self.latencies.extend(later.latencies);
        self.elapsed += later.elapsed;
        self
    }

    pub(super) fn figures(&self) -> RunStats {
        RunStats::new(self.latencies.clone(), self.elapsed)
    }
}

/// The benchmark pods of one cluster.
pub(super) struct Pods {
    connection: Connection,
    /// Number of pods created so far.
    count: usize,
}

impl Pods {
    /// Waits until the cluster accepts pods.
    pub(super) async fn prepare(connection: Connection) -> Result<Pods> {
        wait_for_default_service_account(&connection).await?;
        Ok(Pods { connection, count: 0 })
    }

    /// Starts `count` pods concurrently.
    pub(super) async fn run(&mut self, count: usize) -> Result<StartupTimes> {
        self.run_image(BUSYBOX, count).await
    }

    /// Starts `count` pods concurrently with `image`, which is pulled unless the node already has it.
    pub(super) async fn run_image(&mut self, image: &str, count: usize) -> Result<StartupTimes> {
        let names: Vec<String> = (self.count..self.count + count).map(|number| format!("pod-{number}")).collect();
        self.count += count;
        let list = request(&self.connection, Method::GET, PODS, &Value::Null).await?;
        let from = list["metadata"]["resourceVersion"].as_str().and_then(|text| text.parse().ok());
        let watch =
            WatchLines::watch(&self.connection, PODS, from.context("the pod list has no resourceVersion")?).await?;
        let creates = try_join_all(names.iter().map(|name| self.create(name, image)));
        let running = async {
            timeout(POD_TIMEOUT, running(watch, count)).await.context("timed out waiting for all pods to run")?
        };
        let (sent, seen) = tokio::try_join!(creates, running)?;
        startup_times(&names, &sent, &seen)
    }

    /// Returns the time at which the request was sent.
    async fn create(&self, name: &str, image: &str) -> Result<Instant> {
        let sent = Instant::now();
        request(&self.connection, Method::POST, PODS, &pod(name, image)).await?;
        Ok(sent)
    }

    /// Deletes all pods and waits until they are gone.
    pub(super) async fn clear(&self) -> Result<()> {
        request(&self.connection, Method::DELETE, PODS, &Value::Null).await?;
        wait::until_async("all pods to be deleted", POD_TIMEOUT, async || {
            let remaining = request(&self.connection, Method::GET, PODS, &Value::Null).await;
            let remaining = remaining.map_err(|error| wait::PermanentError(format!("{error:#}")))?;
            ensure!(remaining["items"].as_array().is_some_and(Vec::is_empty), "some pods still exist");
            Ok(())
        })
        .await
    }
}

fn pod(name: &str, image: &str) -> Value {
    let container = json!({"name": "main", "image": image, "command": SLEEP, "imagePullPolicy": "IfNotPresent"});
    json!({
        "metadata": {"name": name},
        "spec": {
            "containers": [container], "terminationGracePeriodSeconds": 1, "automountServiceAccountToken": false,
            "enableServiceLinks": false,
        },
    })
}

/// Reads watch events until `count` pods are running. Returns when each was first seen running.
async fn running(mut watch: WatchLines, count: usize) -> Result<BTreeMap<String, Instant>> {
    let mut seen = BTreeMap::new();
    while seen.len() < count {
        let line = watch.next().await?.context("the watch ended unexpectedly")?;
        let event: Value = serde_json::from_slice(&line).context("parse a watch event")?;
        if let Some(name) = running_pod_name(&event["object"]) {
            seen.entry(name.to_owned()).or_insert_with(Instant::now);
        }
    }
    Ok(seen)
}

/// Returns the pod's name if it is running and not being deleted.
fn running_pod_name(pod: &Value) -> Option<&str> {
    let metadata = &pod["metadata"];
    let is_running = pod["status"]["phase"] == "Running" && metadata["deletionTimestamp"].is_null();
    metadata["name"].as_str().filter(|_| is_running)
}

fn startup_times(names: &[String], sent: &[Instant], seen: &BTreeMap<String, Instant>) -> Result<StartupTimes> {
    let running_at: Vec<Instant> = names.iter().filter_map(|name| seen.get(name).copied()).collect();
    ensure!(running_at.len() == names.len(), "the running pods differ from the created pods");
    let latencies = running_at
        .iter()
        .zip(sent)
        .map(|(running_at, sent)| micros(running_at.saturating_duration_since(*sent)))
        .collect();
    let (first, last) = (sent.iter().min(), running_at.iter().max());
    let elapsed = last.zip(first).map(|(last, first)| last.saturating_duration_since(*first));
    Ok(StartupTimes { latencies, elapsed: elapsed.unwrap_or_default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elapsed_time_spans_first_create_to_last_running_pod() {
        let start = Instant::now();
        let instant_at = |millis: u64| start + Duration::from_millis(millis);
        let names = ["a", "b"].map(str::to_owned);
        let seen = BTreeMap::from([("a".to_owned(), instant_at(300)), ("b".to_owned(), instant_at(200))]);
        let both = startup_times(&names, &[instant_at(0), instant_at(50)], &seen).unwrap();
        assert_eq!((both.latencies.clone(), both.elapsed), (vec![300_000, 150_000], Duration::from_millis(300)));
        assert_eq!(both.clone().merge(both).figures().rate, 4.0 / 0.6);
        assert!(startup_times(&names, &[instant_at(0), instant_at(50)], &BTreeMap::new()).is_err());
    }

    #[test]
    fn terminating_pod_does_not_count_as_running() {
        let mut pod = json!({"metadata": {"name": "a"}, "status": {"phase": "Pending"}});
        assert_eq!(running_pod_name(&pod), None);
        pod["status"]["phase"] = "Running".into();
        assert_eq!(running_pod_name(&pod), Some("a"));
        pod["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z".into();
        assert_eq!(running_pod_name(&pod), None);
    }
}
