//! The put workload: each client durably overwrites its own keys, one after another.

use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context, Result, ensure};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::clients::{Clock, Tally};
use super::{ClientPool, KeySpace, RunDuration, RunStats, verify};
use crate::client::Connection;

/// Write numbers reserved for each run, so that no two runs write the same value to a key.
const WRITES_PER_RUN: u64 = 1 << 32;

static RUNS: AtomicU64 = AtomicU64::new(0);

/// Writes keys for the duration of `span`, then reads everything back.
pub async fn puts(pool: &ClientPool, space: &KeySpace, span: RunDuration) -> Result<RunStats> {
    let mut clients = JoinSet::new();
    let first = RUNS.fetch_add(1, Ordering::Relaxed) * WRITES_PER_RUN;
    for client in 0..pool.clients() {
        let slots = (client..space.keys.max(pool.clients())).step_by(pool.clients()).collect();
        let writer = Writer { connection: pool.connection(client).clone(), space: space.clone(), slots, first };
        clients.spawn(writer.write(span.clock()));
    }
    let mut last = vec![None; space.keys.max(pool.clients())];
    let mut tallies = Vec::new();
    while let Some(client) = clients.join_next().await {
        let written = client.context("client task failed")??;
        tallies.push(written.tally);
        written.last.into_iter().for_each(|(slot, write)| last[slot] = Some(write));
    }
    verify(pool, space, &last).await?;
    Ok(span.stats(tallies))
}

struct Writer {
    connection: Connection,
    space: KeySpace,
    slots: Vec<usize>,
    /// The number of its first write.
    first: u64,
}

struct WriterResult {
    tally: Tally,
    last: Vec<(usize, u64)>,
}

impl Writer {
    async fn write(self, mut clock: Clock) -> Result<WriterResult> {
        let mut last = vec![None; self.slots.len()];
        let (mut write, mut newest) = (self.first, 0);
        while clock.is_running() {
            let index = (write - self.first) as usize % self.slots.len();
            let slot = self.slots[index];
            let start = Instant::now();
            let revision = self.connection.put(self.space.key(slot), self.space.value(slot, write)).await?;
            clock.record(start);
            ensure!(revision > newest, "a later write has revision {revision}, an earlier one had {newest}");
            newest = revision;
            last[index] = Some(write);
            write += 1;
        }
        let last = self.slots.iter().zip(last).filter_map(|(slot, last)| Some((*slot, last?))).collect();
        Ok(WriterResult { tally: clock.tally(), last })
    }
}
