//! The watch workload: many watchers of one namespace while pods are created at a steady rate. Every watcher must
//! receive every event, in the same order and without gaps.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use futures::future::try_join_all;
use serde::Deserialize;
use tokio::task::{JoinSet, LocalSet};
use tokio::time::{Instant, interval, timeout};

use super::lists::Metadata;
use super::pods::PodFields;
use super::{ClientPool, Pods};
use crate::api::client::Connection;
use crate::api::lines::WatchLines;
use crate::api::rig::Cluster;
use crate::load::{RunStats, micros};

/// Watches share a connection as those of one process would.
const WATCHES_PER_CONNECTION: usize = 50;
const WRITERS: usize = 8;
/// A watcher that receives nothing for this long while events are outstanding has missed events.
const EVENT_TIMEOUT: Duration = Duration::from_secs(60);

/// The size and rate of the watch workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WatchLoad {
    pub watchers: usize,
    /// Pods created per second.
    pub per_second: usize,
    /// Total number of pods created.
    pub events: usize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct WatchResult {
    /// Events delivered per second over all watchers, and the latency from sending the create to delivery.
    pub figures: RunStats,
    /// How often a server ended a watch, which was then resumed from its last revision.
    pub resumed: usize,
}

#[derive(Deserialize)]
struct InitialList {
    metadata: Metadata,
}

#[derive(Deserialize)]
struct Event<'a> {
    r#type: &'a str,
    #[serde(borrow)]
    object: PodFields<'a>,
}

/// The expected event sequence, as read by the first watcher to receive each event: its bytes, the pod number and the
/// revision.
struct EventLog {
    pods: Pods,
    events: Vec<(Bytes, usize, u64)>,
    is_seen: Vec<bool>,
}

/// Starts the watches before the first create and runs until every watcher has received all events.
pub async fn watchers(cluster: &Cluster, pods: &Pods, watch_load: WatchLoad) -> Result<WatchResult> {
    let pool = ClientPool::connect_shared(cluster, watch_load.watchers, WATCHES_PER_CONNECTION).await?;
    pods.create_namespace(pool.connection(0)).await?;
    let empty: InitialList = pool.connection(0).get(&pods.collection()).await?;
    let from = empty.metadata.resource_version.parse().context("parse the list's resourceVersion")?;
    let watches = (0..watch_load.watchers).map(|watcher| Watch::open(pool.connection(watcher).clone(), pods, from));
    let watches = try_join_all(watches).await.context("start the watches")?;
    let writers = ClientPool::connect(cluster, WRITERS).await?;
    LocalSet::new().run_until(receive_all(watches, &writers, pods, watch_load)).await
}

async fn receive_all(
    watches: Vec<Watch>,
    writers: &ClientPool,
    pods: &Pods,
    watch_load: WatchLoad,
) -> Result<WatchResult> {
    let event_log = Rc::new(RefCell::new(EventLog::new(pods.clone(), watch_load.events)));
    let start = Instant::now();
    let mut receivers = JoinSet::new();
    for watch in watches {
        receivers.spawn_local(watch.receive(event_log.clone(), watch_load.events, start));
    }
    let sent = write_steadily(writers, pods, watch_load, start).await?;
    let (mut latencies, mut resumed) = (Vec::with_capacity(watch_load.watchers * watch_load.events), 0);
    while let Some(received) = receivers.join_next().await {
        let received = received.context("watcher task failed")??;
        resumed += received.resumed;
        let event_log = event_log.borrow();
        let times = received.times.iter().zip(&event_log.events);
        latencies.extend(times.map(|(time, (_, number, _))| micros(time.saturating_sub(sent[*number]))));
    }
    Ok(WatchResult { figures: RunStats::new(latencies, start.elapsed()), resumed })
}

/// Returns the time at which each create was sent. A slow response does not delay later creates.
async fn write_steadily(
    pool: &ClientPool,
    pods: &Pods,
    watch_load: WatchLoad,
    start: Instant,
) -> Result<Vec<Duration>> {
    let mut ticks = interval(Duration::from_secs(1) / u32::try_from(watch_load.per_second.max(1)).unwrap_or(u32::MAX));
    let mut sent = Vec::with_capacity(watch_load.events);
    let mut writes = JoinSet::new();
    for number in 0..watch_load.events {
        ticks.tick().await;
        sent.push(start.elapsed());
        let (connection, pods) = (pool.connection(number).clone(), pods.clone());
        writes.spawn(async move { pods.create(&connection, number).await });
    }
    while let Some(written) = writes.join_next().await {
        written.context("writer task failed")??;
    }
    Ok(sent)
}

struct Watch {
    connection: Connection,
    path: String,
    lines: WatchLines,
    /// The revision of the newest event.
    newest: u64,
}

struct WatcherTimes {
    /// When each event was received.
    times: Vec<Duration>,
    resumed: usize,
}

impl Watch {
    async fn open(connection: Connection, pods: &Pods, from: u64) -> Result<Watch> {
        let path = pods.collection();
        let lines = WatchLines::watch(&connection, &path, from).await?;
        Ok(Watch { connection, path, lines, newest: from })
    }

    async fn receive(
        mut self,
        event_log: Rc<RefCell<EventLog>>,
        events: usize,
        start: Instant,
    ) -> Result<WatcherTimes> {
        let mut received = WatcherTimes { times: Vec::with_capacity(events), resumed: 0 };
        while received.times.len() < events {
            let Some(line) = self.line(&mut received.resumed).await? else { continue };
            self.newest = event_log.borrow_mut().record(received.times.len(), line)?;
            received.times.push(start.elapsed());
        }
        Ok(received)
    }

    /// Returns the next line, or `None` if the watch had to be resumed.
    async fn line(&mut self, resumed: &mut usize) -> Result<Option<Bytes>> {
        let line = timeout(EVENT_TIMEOUT, self.lines.next()).await.context("timed out waiting for a watch event")??;
        if line.is_none() {
            self.lines = WatchLines::watch(&self.connection, &self.path, self.newest).await?;
            *resumed += 1;
        }
        Ok(line)
    }
}

impl EventLog {
    fn new(pods: Pods, events: usize) -> EventLog {
        EventLog { pods, events: Vec::new(), is_seen: vec![false; events] }
    }

    /// Records the event that a watcher received at this index and returns its revision. All watchers must receive the
    /// same sequence.
    fn record(&mut self, index: usize, line: Bytes) -> Result<u64> {
        match self.events.get(index) {
            Some((first, _, revision)) if *first == line => Ok(*revision),
            Some((first, ..)) => {
                bail!("two watchers differ at event {index}:\n{}\n{}", text(first), text(&line))
            }
            None => self.add(line),
        }
    }

    fn add(&mut self, line: Bytes) -> Result<u64> {
        let event: Event<'_> =
            serde_json::from_slice(&line).with_context(|| format!("not an event: {}", text(&line)))?;
        ensure!(event.r#type == "ADDED", "unexpected event: {}", text(&line));
        let number = event.object.number()?;
        let revision = self.pods.check(&event.object, number)?;
        let newest = self.events.last().map_or(0, |(.., revision)| *revision);
        ensure!(revision > newest, "revision {revision} comes after {newest}");
        let is_seen = self.is_seen.get_mut(number).context("unexpected event")?;
        ensure!(!std::mem::replace(is_seen, true), "the same event was received twice: {}", text(&line));
        self.events.push((line, number, revision));
        Ok(revision)
    }
}

fn text(line: &Bytes) -> String {
    String::from_utf8_lossy(line).chars().take(500).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn line(number: usize, revision: u64) -> Bytes {
        let pods = Pods::new("n");
        let mut pod: Value = serde_json::from_slice(&pods.body(number)).unwrap();
        pod["metadata"]["namespace"] = json!("n");
        pod["metadata"]["uid"] = json!("u");
        pod["metadata"]["resourceVersion"] = json!(revision.to_string());
        format!("{}\n", json!({"type": "ADDED", "object": pod})).into()
    }

    #[test]
    fn event_log_detects_gaps_reordering_and_duplicates() {
        let mut event_log = EventLog::new(Pods::new("n"), 3);
        assert_eq!(event_log.record(0, line(1, 5)).unwrap(), 5);
        assert_eq!(event_log.record(1, line(0, 6)).unwrap(), 6);
        assert_eq!(event_log.record(0, line(1, 5)).unwrap(), 5);
        let error_of = |event_log: &mut EventLog, index, line| event_log.record(index, line).unwrap_err().to_string();
        assert!(error_of(&mut event_log, 1, line(2, 7)).contains("two watchers differ"), "a gap");
        assert!(error_of(&mut event_log, 2, line(2, 6)).contains("comes after"));
        assert!(error_of(&mut event_log, 2, line(1, 8)).contains("twice"));
        assert!(error_of(&mut event_log, 2, line(3, 8)).contains("unexpected event"));
    }
}
