//! The get workload: reads single pods that [`super::Pods::fill`] created.

use anyhow::{Context, Result};
use bytes::Bytes;
use http::Method;
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{ClientPool, Pods};
use crate::api::client::Connection;
use crate::load::{Clock, RunDuration, RunStats, Tally};

/// Reads from the first `count` pods for the duration of `span`.
pub async fn gets(pool: &ClientPool, pods: &Pods, count: usize, span: RunDuration) -> Result<RunStats> {
    let mut clients = JoinSet::new();
    for client in 0..pool.clients() {
        let (connection, pods) = (pool.connection(client).clone(), pods.clone());
        // The stride is coprime to the number of pods, so that all are read, in scattered order.
        let numbers = (client..).map(move |index| index * 7919 % count);
        clients.spawn(get(connection, pods, numbers, span.clock()));
    }
    let mut tallies = Vec::new();
    while let Some(client) = clients.join_next().await {
        tallies.push(client.context("client task failed")??);
    }
    Ok(span.stats(tallies))
}

async fn get(
    connection: Connection,
    pods: Pods,
    mut numbers: impl Iterator<Item = usize>,
    mut clock: Clock,
) -> Result<Tally> {
    while let Some(number) = numbers.next().filter(|_| clock.is_running()) {
        let start = Instant::now();
        let response = connection.request(Method::GET, &pods.path(number), Bytes::new()).await?;
        clock.record(start);
        pods.check_response(&response, 200, number)?;
    }
    Ok(clock.tally())
}
