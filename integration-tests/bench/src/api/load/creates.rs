//! The create workload: each client creates pods one after another.

use anyhow::{Context, Result, ensure};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::{ClientPool, Pods, lists};
use crate::api::client::Connection;
use crate::load::{Clock, RunDuration, RunStats, Tally};

/// Size of the range of pod numbers reserved for each client.
const NUMBERS_PER_CLIENT: usize = 1_000_000;

/// Creates pods in a dedicated namespace for the duration of `span`, then verifies that all of them exist.
pub async fn creates(pool: &ClientPool, pods: &Pods, span: RunDuration) -> Result<RunStats> {
    pods.create_namespace(pool.connection(0)).await?;
    let mut clients = JoinSet::new();
    for client in 0..pool.clients() {
        let (connection, pods) = (pool.connection(client).clone(), pods.clone());
        clients.spawn(create(connection, pods, client * NUMBERS_PER_CLIENT, span.clock()));
    }
    let (mut tallies, mut created) = (Vec::new(), Vec::new());
    while let Some(client) = clients.join_next().await {
        let (tally, numbers) = client.context("client task failed")??;
        tallies.push(tally);
        created.extend(numbers);
    }
    created.sort_unstable();
    lists::check_all_exist(pool.connection(0), pods, &created).await.context("list the created pods")?;
    Ok(span.stats(tallies))
}

/// Also returns the range of pod numbers that it created.
async fn create(
    connection: Connection,
    pods: Pods,
    first: usize,
    mut clock: Clock,
) -> Result<(Tally, std::ops::Range<usize>)> {
    let (mut number, mut newest) = (first, 0);
    while clock.is_running() {
        let start = Instant::now();
        let revision = pods.create(&connection, number).await?;
        clock.record(start);
        ensure!(revision > newest, "a later pod has revision {revision}, an earlier one had {newest}");
        newest = revision;
        number += 1;
    }
    Ok((clock.tally(), first..number))
}
