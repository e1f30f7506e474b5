//! Copies container output while the agent is down. A container whose pipe is full blocks on its next log line.

use std::path::PathBuf;

use futures::future::{BoxFuture, join_all};
use tokio_util::sync::CancellationToken;
use xebec_node_host::layout::Layout;
use xebec_proto::causes::chain;

use super::copy_job::CopyJob;
use super::pump::Pump;
use super::store::LogStore;

/// Writes and rotates the logs of all running containers until `stop`. Runs in the standby process.
pub fn copy_without_agent(data_dir: PathBuf, stop: CancellationToken) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let layout = Layout::new(&data_dir);
        let logs = LogStore::new(layout.logs(), None);
        let entries = |directory: PathBuf| std::fs::read_dir(directory).into_iter().flatten().flatten();
        let files = entries(layout.pods()).flat_map(|pod| entries(pod.path().join("fifo")));
        let mut pumps = Vec::new();
        for job in files.filter_map(|file| CopyJob::load(&file.path())) {
            match Pump::resume(&logs, job) {
                Ok(pump) => pumps.push(pump),
                Err(error) => tracing::warn!(error = chain(&error), "failed to copy the output of a container"),
            }
        }
        stop.cancelled().await;
        join_all(pumps.into_iter().map(Pump::stop)).await;
    })
}
