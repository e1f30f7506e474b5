//! The set of simulated nodes and their shared state.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::available_parallelism;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use tokio::sync::{Semaphore, oneshot};
use tokio::task::{AbortHandle, JoinHandle};
use tokio::time::{Instant, sleep};
use xebec_proto::endpoint::Endpoint;
use xebec_proto::token::JoinToken;
use xebec_store::environment::PriorityRuntime;

use super::agent::Agent;

/// Limit on concurrent connection attempts. With more, a machine that runs both masters and nodes is too slow for all
/// of them.
const MAX_CONCURRENT_CONNECTS: usize = 64;
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Allowance for file descriptors that are not connections.
const OTHER_FILES: u64 = 1_000;

/// State shared by all simulated nodes.
pub(super) struct Shared {
    pub(super) token: JoinToken,
    /// The masters to join through. Never empty.
    pub(super) masters: Vec<Endpoint>,
    /// Permits that limit concurrent connection attempts.
    pub(super) connect_permits: Semaphore,
    pub(super) pending_pods: PendingPods,
    /// Number of established sessions that have ended.
    pub(super) sessions_ended: AtomicUsize,
}

/// Pods whose start is being waited for, by name.
#[derive(Default)]
pub(super) struct PendingPods(Mutex<BTreeMap<String, oneshot::Sender<Instant>>>);

impl PendingPods {
    /// Returns a receiver for the time at which a node starts the pod.
    pub(super) fn expect(&self, name: String) -> oneshot::Receiver<Instant> {
        let (sender, receiver) = oneshot::channel();
        self.lock().insert(name, sender);
        receiver
    }

    /// Notifies the waiter, if any, that a node runs the pod.
    pub(super) fn notify_running(&self, name: &str) {
        let sender = self.lock().remove(name);
        if let Some(sender) = sender {
            // The waiter may have given up.
            sender.send(Instant::now()).ok();
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, oneshot::Sender<Instant>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The simulated nodes that are running.
pub(super) struct Fleet {
    pub(super) shared: Arc<Shared>,
    agents: Vec<(Arc<Agent>, AbortHandle)>,
    tasks: FuturesUnordered<JoinHandle<Result<()>>>,
    /// These threads take priority over the masters' request handling, because real nodes do not compete with masters
    /// for CPU to send a heartbeat.
    _threads: PriorityRuntime,
}

impl Fleet {
    /// Starts `count` nodes, which join in the background.
    pub(super) fn launch(count: usize, masters: Vec<Endpoint>, token: JoinToken) -> Result<Fleet> {
        raise_open_file_limit(count * masters.len())?;
        let (connect_permits, pending_pods) = (Semaphore::new(MAX_CONCURRENT_CONNECTS), PendingPods::default());
        let shared =
            Arc::new(Shared { token, masters, connect_permits, pending_pods, sessions_ended: AtomicUsize::new(0) });
        let threads = available_parallelism().map_or(1, usize::from);
        let (threads, tasks) =
            (PriorityRuntime::start("nodes", threads).context("start threads")?, FuturesUnordered::new());
        let agents = (0..count)
            .map(|number| {
                let agent = Arc::new(Agent::new(number, shared.clone()));
                let task = threads.spawn(Box::pin(agent.clone().run()));
                let abort = task.abort_handle();
                tasks.push(task);
                (agent, abort)
            })
            .collect();
        Ok(Fleet { shared, agents, tasks, _threads: threads })
    }

    /// Returns the number of nodes that have joined.
    pub(super) fn joined(&self) -> usize {
        self.agents.iter().filter(|(agent, _)| agent.has_joined()).count()
    }

    /// Returns the number of pods running on all nodes.
    pub(super) fn running(&self) -> usize {
        self.agents.iter().map(|(agent, _)| agent.running()).sum()
    }

    pub(super) fn sessions_ended(&self) -> usize {
        self.shared.sessions_ended.load(Ordering::Relaxed)
    }

    /// Stops `count` nodes abruptly, without notifying the masters.
    pub(super) fn lose(&mut self, count: usize) {
        let count = count.min(self.agents.len());
        self.agents.drain(..count).for_each(|(_, task)| task.abort());
    }

    /// Waits until `count` returns `wanted`. Returns how long that took.
    pub(super) async fn wait_for_count(
        &mut self,
        description: &str,
        count: fn(&Fleet) -> usize,
        wanted: usize,
        timeout: Duration,
    ) -> Result<Duration> {
        let start = Instant::now();
        while count(self) != wanted {
            self.check()?;
            ensure!(start.elapsed() < timeout, "{} of {wanted} {description} within {timeout:?}", count(self));
            sleep(POLL_INTERVAL).await;
        }
        Ok(start.elapsed())
    }

    /// Returns an error if a node's join was rejected.
    fn check(&mut self) -> Result<()> {
        while let Some(ended) = self.tasks.next().now_or_never().flatten() {
            match ended {
                // The node was stopped on purpose.
                Err(error) if error.is_cancelled() => {}
                ended => ended.context("run a simulated node")??,
            }
        }
        Ok(())
    }
}

/// Raises this process's open file limit if needed for `count` connections.
fn raise_open_file_limit(count: usize) -> Result<()> {
    let wanted = count as u64 + OTHER_FILES;
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).context("read the open file limit")?;
    ensure!(
        wanted <= hard,
        "{wanted} open files are needed, but the hard limit is {hard}: raise it with `ulimit -Hn {wanted}`"
    );
    setrlimit(Resource::RLIMIT_NOFILE, soft.max(wanted), hard).context("raise the open file limit")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn waiter_is_notified_once_and_only_for_its_pod() {
        let pending_pods = PendingPods::default();
        let (first, other) = (pending_pods.expect("a".to_owned()), pending_pods.expect("b".to_owned()));
        ["c", "a", "a"].iter().for_each(|name| pending_pods.notify_running(name));
        assert!(first.await.is_ok());
        drop(pending_pods);
        assert!(other.await.is_err());
    }
}
