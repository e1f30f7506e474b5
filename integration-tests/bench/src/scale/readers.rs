//! Clients that read from each master while it is overloaded. Their reads may be slow but must succeed.

use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use http::Method;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::api::client::Connection;
use crate::api::rig::Cluster;
use crate::load::{RunStats, micros};

const PATH: &str = "/api/v1/namespaces/default";
const READ_INTERVAL: Duration = Duration::from_millis(200);

/// Tasks that read until they are stopped.
pub(super) struct Readers {
    tasks: JoinSet<Reads>,
    stop: CancellationToken,
    started_at: Instant,
}

#[derive(Default)]
struct Reads {
    /// Latency of each read, in microseconds.
    latencies: Vec<u32>,
    failed: usize,
}

impl Readers {
    pub(super) async fn start(cluster: &Cluster) -> Result<Readers> {
        let (mut tasks, stop) = (JoinSet::new(), CancellationToken::new());
        for master in 0..cluster.addresses().len() {
            tasks.spawn(read(cluster.connect(master).await.context("connect a reader")?, stop.clone()));
        }
        Ok(Readers { tasks, stop, started_at: Instant::now() })
    }

    /// Stops the readers. Returns the read latencies and the number of failed reads.
    pub(super) async fn stop(self) -> (RunStats, usize) {
        self.stop.cancel();
        let results = self.tasks.join_all().await;
        let failed = results.iter().map(|reads| reads.failed).sum();
        (
            RunStats::new(results.into_iter().flat_map(|reads| reads.latencies).collect(), self.started_at.elapsed()),
            failed,
        )
    }
}

async fn read(connection: Connection, stop: CancellationToken) -> Reads {
    let mut reads = Reads::default();
    while stop.run_until_cancelled(sleep(READ_INTERVAL)).await.is_some() {
        let sent = Instant::now();
        let response = connection.request(Method::GET, PATH, Bytes::new()).await;
        reads.latencies.push(micros(sent.elapsed()));
        if let Err(error) = response.and_then(|response| response.expect(200).map(drop)) {
            tracing::warn!(error = format!("{error:#}"), "read failed");
            reads.failed += 1;
        }
    }
    reads
}
