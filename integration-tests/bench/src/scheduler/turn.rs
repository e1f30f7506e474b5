//! One run of a scheduler: creates pods and watches them until each is bound to a node.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};

use super::shape::{Placement, Shape};
use super::stage::{Environment, Scheduler};
use super::{Binaries, Plan};
use crate::api::client::Connection;
use crate::api::lines::WatchLines;
use crate::api::load::Pods;
use crate::load::{RunStats, micros};
use crate::nodes;

/// If no pod is bound for this long, the rest count as unschedulable. After preempting, a scheduler retries the pod
/// seconds later.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
const PREFIX: &str = "pod-";

pub(super) struct RunResult {
    /// The time from the first create to the last binding, and each pod's latency from sending its create request.
    pub(super) figures: RunStats,
    /// Number of pods that were not bound.
    pub(super) unscheduled: usize,
    /// Difference in pod count between the fullest and the emptiest topology domain.
    pub(super) skew: usize,
    /// CPU time of the master and the scheduler.
    pub(super) cpu: Duration,
}

#[derive(Deserialize)]
struct Event {
    object: Pod,
}

#[derive(Deserialize)]
struct Pod {
    metadata: Metadata,
    #[serde(default)]
    spec: Spec,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata {
    name: String,
    resource_version: String,
}

#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    node_name: Option<String>,
}

/// By pod number: when the pod was seen to be bound, and its node number.
type Bindings = BTreeMap<usize, (Instant, usize)>;

/// Runs the benchmark once in a new environment.
pub(super) async fn run_once(
    plan: &Plan,
    binaries: &Binaries,
    scheduler: Scheduler<'_>,
    shape: Shape,
    dir: &Path,
) -> Result<RunResult> {
    let environment = Environment::set_up(plan, binaries, scheduler, shape, dir).await?;
    let (pods, connection) = (Pods::new("bench"), environment.callers.connection(0));
    pods.create_namespace(connection).await?;
    let collection = pods.collection();
    let empty: Value = connection.get(&collection).await?;
    let from = revision(empty["metadata"]["resourceVersion"].as_str().unwrap_or_default())?;
    let bodies: Vec<Bytes> = (0..plan.pods.min(shape.max_pods(plan.nodes)))
        .map(|number| body(scheduler.assign(shape.pod(number)), number))
        .collect();
    let before = environment.cpu()?;
    let watch = WatchLines::watch(connection, &collection, from).await?;
    let (sent, bound) = tokio::try_join!(
        environment.callers.create_all(&collection, bodies.iter().cloned()),
        watch_bindings(watch, connection, &collection, from, bodies.len())
    )?;
    let cpu = environment.cpu()? - before;
    let placements: Vec<Placement> = bound.iter().map(|(pod, (_, node))| (*pod, *node)).collect();
    let (figures, skew) = (figures(&sent, &bound), shape.check_placements(&placements, plan.nodes)?);
    Ok(RunResult { figures, unscheduled: bodies.len() - bound.len(), skew, cpu })
}

fn body(mut pod: Value, number: usize) -> Bytes {
    pod["metadata"]["name"] = json!(format!("{PREFIX}{number}"));
    pod.to_string().into()
}

/// Collects bindings from the watch until all pods are bound or no more bindings arrive.
async fn watch_bindings(
    mut watch: WatchLines,
    connection: &Connection,
    collection: &str,
    from: u64,
    count: usize,
) -> Result<Bindings> {
    let (mut bound, mut newest, mut last) = (Bindings::new(), from, Instant::now());
    while bound.len() < count {
        let Ok(line) = timeout_at(last + IDLE_TIMEOUT, watch.next()).await else { break };
        let Some(line) = line? else {
            watch = WatchLines::watch(connection, collection, newest).await?;
            continue;
        };
        let Event { object } =
            serde_json::from_slice(&line).with_context(|| format!("invalid watch event: {line:?}"))?;
        newest = revision(&object.metadata.resource_version)?;
        if let Some(node) = object.spec.node_name {
            let number = object.metadata.name.strip_prefix(PREFIX).and_then(|number| number.parse().ok());
            let number: usize = number.with_context(|| format!("unexpected pod {}", object.metadata.name))?;
            let node = nodes::number(&node).with_context(|| format!("unknown node {node}"))?;
            bound.entry(number).or_insert_with(|| {
                last = Instant::now();
                (last, node)
            });
        }
    }
    Ok(bound)
}

fn revision(text: &str) -> Result<u64> {
    text.parse().with_context(|| format!("invalid resourceVersion {text:?}"))
}

fn figures(sent: &[Instant], bound: &Bindings) -> RunStats {
    let latencies = bound.iter().map(|(pod, (seen, _))| micros(seen.saturating_duration_since(sent[*pod])));
    let last = bound.values().map(|(seen, _)| *seen).max();
    let elapsed = sent.iter().min().zip(last).map(|(first, last)| last.saturating_duration_since(*first));
    RunStats::new(latencies.collect(), elapsed.unwrap_or_default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_counts_only_bound_pods() {
        let start = Instant::now();
        let instant_at = |millis: u64| start + Duration::from_millis(millis);
        let sent = [instant_at(0), instant_at(10), instant_at(20)];
        let bound = Bindings::from([(0, (instant_at(30), 7)), (2, (instant_at(100), 8))]);
        let figures = figures(&sent, &bound);
        assert_eq!((figures.rate, figures.count), (20.0, 2));
        assert_eq!((figures.p50, figures.p99), (Duration::from_millis(30), Duration::from_millis(80)));
        assert_eq!(super::figures(&sent, &Bindings::new()).count, 0);
    }
}
