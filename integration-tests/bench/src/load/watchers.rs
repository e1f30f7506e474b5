//! The watch workload: many watchers of one prefix. Every watcher must receive every event, in order and without gaps.
//!
//! A burst of writes measures event throughput; then single writes at a steady rate measure delivery latency.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use futures::future::try_join_all;
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::{Instant, interval, timeout};

use super::stats::{RunStats, micros};
use super::{ClientPool, KeySpace};
use crate::client::Watcher;

/// Concurrent writes during the burst.
const WRITERS: usize = 8;
/// Interval between writes in the steady phase.
const WRITE_INTERVAL: Duration = Duration::from_millis(40);
/// A watcher that receives nothing for this long while events are outstanding has missed events.
const EVENT_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct WatchResult {
    /// Events per second over all watchers during the burst. The quantiles are 0.
    pub burst: RunStats,
    /// Latency from sending a write to its delivery to each watcher, in the steady phase.
    pub steady: RunStats,
}

/// Runs one watcher per client and sends `burst` concurrent writes, then `steady` sequential ones. A gap, a duplicate
/// or a wrong value is an error.
pub async fn watchers(pool: &ClientPool, space: &KeySpace, burst: usize, steady: usize) -> Result<WatchResult> {
    let watches = (0..pool.clients()).map(|client| pool.connection(client).watch(&space.prefix, 0));
    let watches = try_join_all(watches).await.context("start the watches")?;
    let watches: Vec<_> = watches.into_iter().map(|watcher| Arc::new(Mutex::new(watcher))).collect();
    let start = Instant::now();
    let receiving = receive_all(&watches, space, burst, start);
    let (received, ()) = futures::try_join!(receiving, write_burst(pool, space, burst))?;
    let burst = RunStats::new(vec![0; received.len()], start.elapsed());
    let start = Instant::now();
    let receiving = receive_all(&watches, space, steady, start);
    let (received, sent) = futures::try_join!(receiving, write_steadily(pool, space, steady, start))?;
    let latencies = received.iter().map(|received| micros(received.at.saturating_sub(sent[received.write]))).collect();
    Ok(WatchResult { burst, steady: RunStats::new(latencies, start.elapsed()) })
}

/// A write and the time at which a watcher received it.
struct ObservedWrite {
    write: usize,
    at: Duration,
}

async fn write_burst(pool: &ClientPool, space: &KeySpace, writes: usize) -> Result<()> {
    let writers = (0..WRITERS).map(|writer| async move {
        for write in (writer..writes).step_by(WRITERS) {
            pool.connection(writer).put(space.key(write), space.value(write, 0)).await?;
        }
        Ok(())
    });
    try_join_all(writers).await.map(drop)
}

/// Returns the time at which each write was sent.
async fn write_steadily(pool: &ClientPool, space: &KeySpace, writes: usize, start: Instant) -> Result<Vec<Duration>> {
    let mut ticks = interval(WRITE_INTERVAL);
    let mut sent = Vec::with_capacity(writes);
    for write in 0..writes {
        ticks.tick().await;
        sent.push(start.elapsed());
        pool.connection(write).put(space.key(write), space.value(write, 0)).await?;
    }
    Ok(sent)
}

async fn receive_all(
    watches: &[Arc<Mutex<Watcher>>],
    space: &KeySpace,
    writes: usize,
    start: Instant,
) -> Result<Vec<ObservedWrite>> {
    let mut clients = JoinSet::new();
    for watcher in watches {
        clients.spawn(receive(watcher.clone(), space.clone(), writes, start));
    }
    let mut latencies = Vec::with_capacity(watches.len() * writes);
    while let Some(received) = clients.join_next().await {
        latencies.extend(received.context("watcher task failed")??);
    }
    Ok(latencies)
}

/// Receives each write exactly once, in revision order.
async fn receive(
    watcher: Arc<Mutex<Watcher>>,
    space: KeySpace,
    writes: usize,
    start: Instant,
) -> Result<Vec<ObservedWrite>> {
    let mut watcher = watcher.lock().await;
    let (mut received, mut newest) = (Vec::with_capacity(writes), 0);
    let mut seen = vec![false; writes];
    while received.len() < writes {
        let next = timeout(EVENT_TIMEOUT, watcher.next()).await.context("timed out waiting for a watch event")?;
        let Some(response) = next? else { bail!("the server ended a watch") };
        ensure!(!response.canceled, "a watch was cancelled: {}", response.cancel_reason);
        for event in response.events {
            let kv = event.kv.context("an event without a key")?;
            ensure!(kv.mod_revision > newest, "revision {} comes after {newest}", kv.mod_revision);
            newest = kv.mod_revision;
            let write = slot(&kv.value).filter(|write| *write < writes).context("unexpected event")?;
            space.check(write, 0, Some(&kv))?;
            ensure!(!std::mem::replace(&mut seen[write], true), "the same event was received twice");
            received.push(ObservedWrite { write, at: start.elapsed() });
        }
    }
    Ok(received)
}

fn slot(value: &Bytes) -> Option<usize> {
    usize::try_from(u64::from_be_bytes(value.get(..8)?.try_into().ok()?)).ok()
}
