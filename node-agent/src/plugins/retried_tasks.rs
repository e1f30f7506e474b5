//! Background cleanup calls to drivers, which no pod waits for, and which are retried until they succeed.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fmt::Display;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use xebec_node_plan::pod_spec::restart::retry_delay;
use xebec_proto::task::TaskTrackerExt;

/// For each running task, whether it was requested again since it started.
type RunningTasks = Mutex<BTreeMap<String, bool>>;

/// Runs at most one task per name at a time.
#[derive(Default)]
pub(crate) struct RetriedTasks {
    running: Arc<RunningTasks>,
    tasks: TaskTracker,
    stop: CancellationToken,
}

impl RetriedTasks {
    /// Runs the named task until it succeeds, with exponential backoff.
    pub(crate) fn spawn<A, E>(&self, name: String, attempt: impl FnMut() -> A + Send + 'static)
    where
        A: Future<Output = Result<(), E>> + Send + 'static,
        E: Display + Send,
    {
        match lock(&self.running).entry(name.clone()) {
            Entry::Occupied(mut should_rerun) => {
                should_rerun.insert(true);
                return;
            }
            Entry::Vacant(free) => {
                free.insert(false);
            }
        }
        let (running, stop) = (self.running.clone(), self.stop.clone());
        self.tasks.spawn_boxed(async move {
            stop.run_until_cancelled(retry_until_done(&running, &name, attempt)).await;
        });
    }

    /// Waits until the agent stops.
    pub(crate) async fn stopped(&self) {
        self.stop.cancelled().await;
    }

    /// Cancels all tasks.
    pub(crate) async fn shutdown(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

async fn retry_until_done<A, E>(running: &RunningTasks, name: &str, mut attempt: impl FnMut() -> A)
where
    A: Future<Output = Result<(), E>>,
    E: Display,
{
    let mut failures = 0;
    loop {
        match attempt().await {
            Ok(()) if try_finish(running, name) => return,
            Ok(()) => failures = 0,
            Err(error) => {
                failures += 1;
                tracing::warn!(name, failures, %error, "driver cleanup failed; retrying");
                tokio::time::sleep(retry_delay(failures)).await;
            }
        }
    }
}

/// Returns whether the task was not requested again, and if so removes it from the running ones.
fn try_finish(running: &RunningTasks, name: &str) -> bool {
    let mut tasks = lock(running);
    let should_rerun = tasks.get_mut(name).is_some_and(std::mem::take);
    if !should_rerun {
        tasks.remove(name);
    }
    !should_rerun
}

fn lock(running: &RunningTasks) -> MutexGuard<'_, BTreeMap<String, bool>> {
    running.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering};

    use tokio::sync::Notify;

    use super::*;

    async fn count(done: Arc<AtomicUsize>, proceed: Arc<Notify>) -> Result<(), std::fmt::Error> {
        proceed.notified().await;
        done.fetch_add(1, Ordering::Relaxed);
        Ok(())
    }

    #[tokio::test]
    async fn task_requested_while_running_runs_once_more() {
        let (retried_tasks, done, proceed) =
            (RetriedTasks::default(), Arc::new(AtomicUsize::new(0)), Arc::new(Notify::new()));
        for _ in 0..3 {
            let (done, proceed) = (done.clone(), proceed.clone());
            retried_tasks.spawn("a".to_owned(), move || count(done.clone(), proceed.clone()));
        }
        while !lock(&retried_tasks.running).is_empty() {
            proceed.notify_one();
            tokio::task::yield_now().await;
        }
        assert_eq!(done.load(Ordering::Relaxed), 2);
        retried_tasks.shutdown().await;
    }
}
