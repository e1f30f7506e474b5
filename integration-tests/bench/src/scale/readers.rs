//! Users who read from each master while it has more to do than it can: they may have to wait, and must get an answer.

use std::time::Duration;

use anyhow::{Context, Result};
use bytes::Bytes;
use http::Method;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::api::client::Connection;
use crate::api::rig::Cluster;
use crate::load::{Figures, micros};

const PATH: &str = "/api/v1/namespaces/default";
const PAUSE: Duration = Duration::from_millis(200);

/// They read until they are stopped.
pub(super) struct Readers {
    tasks: JoinSet<Reads>,
    stop: CancellationToken,
    begin: Instant,
}

#[derive(Default)]
struct Reads {
    /// Microseconds that each took.
    took: Vec<u32>,
    failed: usize,
}

impl Readers {
    pub(super) async fn start(cluster: &Cluster) -> Result<Readers> {
        let (mut tasks, stop) = (JoinSet::new(), CancellationToken::new());
        for master in 0..cluster.addresses().len() {
            tasks.spawn(read(cluster.connect(master).await.context("connect a reader")?, stop.clone()));
        }
        Ok(Readers { tasks, stop, begin: Instant::now() })
    }

    /// How long reads took, and how many failed.
    pub(super) async fn stop(self) -> (Figures, usize) {
        self.stop.cancel();
        let all = self.tasks.join_all().await;
        let failed = all.iter().map(|reads| reads.failed).sum();
        (Figures::new(all.into_iter().flat_map(|reads| reads.took).collect(), self.begin.elapsed()), failed)
    }
}

async fn read(connection: Connection, stop: CancellationToken) -> Reads {
    let mut reads = Reads::default();
    while stop.run_until_cancelled(sleep(PAUSE)).await.is_some() {
        let sent = Instant::now();
        let answer = connection.ask(Method::GET, PATH, Bytes::new()).await;
        reads.took.push(micros(sent.elapsed()));
        if let Err(error) = answer.and_then(|answer| answer.expect(200).map(drop)) {
            tracing::warn!(error = format!("{error:#}"), "a read has failed");
            reads.failed += 1;
        }
    }
    reads
}
