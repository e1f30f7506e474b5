//! A member's background tasks and their shutdown.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::watch;
use tokio::task::JoinHandle;

use crate::api::core::Core;
use crate::checkpoint::Checkpointer;
use crate::disk::DirLock;
use crate::runtime::PriorityRuntime;

/// How long in-flight requests on the peer port may take to finish at shutdown.
const PEER_DRAIN_TIMEOUT: Duration = Duration::from_secs(1);

/// The tasks and resources of a running member.
pub(crate) struct Running {
    stop: watch::Sender<bool>,
    tasks: Mutex<Option<MemberTasks>>,
}

pub(crate) struct MemberTasks {
    /// The servers on the peer port.
    pub(crate) servers: [JoinHandle<()>; 2],
    /// The read and write queues.
    pub(crate) queues: [JoinHandle<()>; 2],
    pub(crate) maintenance: JoinHandle<()>,
    pub(crate) removal: JoinHandle<()>,
    pub(crate) comparison: JoinHandle<()>,
    pub(crate) checkpointer: Checkpointer,
    pub(crate) timely: PriorityRuntime,
    /// The lock on the data directory.
    pub(crate) lock: DirLock,
}

impl Running {
    pub(crate) fn new(stop: watch::Sender<bool>, tasks: MemberTasks) -> Running {
        Running { stop, tasks: Mutex::new(Some(tasks)) }
    }

    /// Stops everything in an order that loses no data. Later calls do nothing.
    pub(crate) async fn stop(&self, core: &Core) {
        let tasks = self.tasks.lock().unwrap_or_else(PoisonError::into_inner).take();
        let Some(MemberTasks { mut servers, queues, maintenance, removal, comparison, checkpointer, timely, lock }) =
            tasks
        else {
            return;
        };
        self.stop.send_replace(true);
        comparison.abort();
        if let Err(error) = core.node.raft.shutdown().await {
            tracing::warn!(%error, "failed to shut down raft cleanly");
        }
        core.snapshots.close().await;
        if tokio::time::timeout(PEER_DRAIN_TIMEOUT, join_all(&mut servers)).await.is_err() {
            servers.iter().for_each(JoinHandle::abort);
        }
        queues.iter().for_each(JoinHandle::abort);
        maintenance.abort();
        removal.abort();
        checkpointer.stop().await;
        core.applied_state.close();
        core.wal.close().await;
        drop(timely);
        drop(lock);
    }
}
