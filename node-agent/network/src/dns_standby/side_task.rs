//! Work that the standby does besides DNS, and that two processes must not do at once.

use std::path::{Path, PathBuf};
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use xebec_proto::task;

/// A starting agent waits for the task to stop, and gives up on the standby after ten seconds.
const STOP_TIMEOUT: Duration = Duration::from_secs(2);

/// Gets the data directory, and runs until the token is cancelled.
pub type SideTask = fn(PathBuf, CancellationToken) -> BoxFuture<'static, ()>;

/// Starts and stops a [`SideTask`].
pub(super) struct SideTaskRunner {
    task: SideTask,
    data_dir: PathBuf,
    running: Option<(CancellationToken, JoinHandle<()>)>,
}

impl SideTaskRunner {
    pub(super) fn new(task: SideTask, data_dir: &Path) -> SideTaskRunner {
        SideTaskRunner { task, data_dir: data_dir.to_owned(), running: None }
    }

    /// Does nothing if the task is running.
    pub(super) fn start(&mut self) {
        self.running.get_or_insert_with(|| {
            let stop = CancellationToken::new();
            (stop.clone(), task::spawn((self.task)(self.data_dir.clone(), stop)))
        });
    }

    pub(super) async fn stop(&mut self) {
        if let Some((stop, task)) = self.running.take() {
            stop.cancel();
            tokio::time::timeout(STOP_TIMEOUT, task).await.ok();
        }
    }
}
