//! The get workload: reads single keys that [`super::fill`] wrote.

use anyhow::{Context, Result};
use tokio::task::JoinSet;
use tokio::time::Instant;

use super::clients::{Clock, Tally};
use super::{ClientPool, KeySpace, RunDuration, RunStats};
use crate::client::Connection;
use crate::wire::RangeRequest;

/// Reads keys for the duration of `span`.
pub async fn gets(pool: &ClientPool, space: &KeySpace, serializable: bool, span: RunDuration) -> Result<RunStats> {
    let mut clients = JoinSet::new();
    for client in 0..pool.clients() {
        let reader = Reader { connection: pool.connection(client).clone(), space: space.clone(), serializable };
        clients.spawn(reader.read(client, span.clock()));
    }
    let mut tallies = Vec::new();
    while let Some(client) = clients.join_next().await {
        tallies.push(client.context("client task failed")??);
    }
    Ok(span.stats(tallies))
}

struct Reader {
    connection: Connection,
    space: KeySpace,
    serializable: bool,
}

impl Reader {
    async fn read(self, client: usize, mut clock: Clock) -> Result<Tally> {
        // The stride is coprime to the number of keys, so that all are read, in scattered order.
        let mut slot = client * 7919 % self.space.keys;
        while clock.is_running() {
            let key = self.space.key(slot);
            let request = RangeRequest { key, serializable: self.serializable, ..RangeRequest::default() };
            let start = Instant::now();
            let response = self.connection.range(&request).await?;
            clock.record(start);
            self.space.check(slot, 0, response.kvs.first())?;
            slot = (slot + 7919) % self.space.keys;
        }
        Ok(clock.tally())
    }
}
