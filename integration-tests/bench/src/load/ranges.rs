//! The range workload: reads all keys with a prefix in one request.

use anyhow::{Context, Result, ensure};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::clients::{Clock, Tally};
use super::{ClientPool, KeySpace, RunDuration, RunStats};
use crate::client::{Connection, prefix_request};

/// Lists the whole key space linearizably for the duration of `span`.
pub async fn ranges(pool: &ClientPool, space: &KeySpace, span: RunDuration) -> Result<RunStats> {
    let mut clients = JoinSet::new();
    for client in 0..pool.clients() {
        clients.spawn(list(pool.connection(client).clone(), space.clone(), span.clock()));
    }
    let mut tallies = Vec::new();
    while let Some(client) = clients.join_next().await {
        tallies.push(client.context("client task failed")??);
    }
    Ok(span.stats(tallies))
}

async fn list(connection: Connection, space: KeySpace, mut clock: Clock) -> Result<Tally> {
    let request = prefix_request(&space.prefix);
    while clock.is_running() {
        let start = Instant::now();
        let response = connection.range(&request).await?;
        clock.record(start);
        ensure!(response.kvs.len() == space.keys, "received {} of {} keys", response.kvs.len(), space.keys);
        response.kvs.iter().enumerate().try_for_each(|(slot, kv)| space.check(slot, 0, Some(kv)))?;
    }
    Ok(clock.tally())
}
