//! All simulated nodes, and what they know together.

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
use xebec_store::world::Timely;

use super::agent::Agent;

/// Connections that are made at the same time. With more, a machine that has masters and nodes on it is late for all of them.
const AT_ONCE: usize = 64;
const LOOK: Duration = Duration::from_millis(100);
/// Files that are no connections.
const OTHER_FILES: u64 = 1_000;

/// What the nodes share.
pub(super) struct Shared {
    pub(super) token: JoinToken,
    /// Through whom they join; at least one.
    pub(super) masters: Vec<Endpoint>,
    /// To connect.
    pub(super) turns: Semaphore,
    pub(super) awaited: PendingPods,
    /// How often a session that stood has ended.
    pub(super) sessions_ended: AtomicUsize,
}

/// Pods that somebody waits for, by name.
#[derive(Default)]
pub(super) struct PendingPods(Mutex<BTreeMap<String, oneshot::Sender<Instant>>>);

impl PendingPods {
    /// Tells when a node runs the pod.
    pub(super) fn expect(&self, name: String) -> oneshot::Receiver<Instant> {
        let (come, comes) = oneshot::channel();
        self.lock().insert(name, come);
        comes
    }

    /// A node runs it.
    pub(super) fn has_come(&self, name: &str) {
        let come = self.lock().remove(name);
        if let Some(come) = come {
            // Who has given up waiting need not be told.
            come.send(Instant::now()).ok();
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, oneshot::Sender<Instant>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The nodes that live.
pub(super) struct Fleet {
    pub(super) shared: Arc<Shared>,
    agents: Vec<(Arc<Agent>, AbortHandle)>,
    tasks: FuturesUnordered<JoinHandle<Result<()>>>,
    /// They come before the masters' requests: real nodes do not wait for their masters' processors to send a heartbeat.
    _threads: Timely,
}

impl Fleet {
    /// Has so many nodes join.
    pub(super) fn launch(count: usize, masters: Vec<Endpoint>, token: JoinToken) -> Result<Fleet> {
        allow_connections(count * masters.len())?;
        let (turns, awaited) = (Semaphore::new(AT_ONCE), PendingPods::default());
        let shared = Arc::new(Shared { token, masters, turns, awaited, sessions_ended: AtomicUsize::new(0) });
        let threads = available_parallelism().map_or(1, usize::from);
        let (threads, tasks) = (Timely::start("nodes", threads).context("start threads")?, FuturesUnordered::new());
        let agents = (0..count)
            .map(|number| {
                let agent = Arc::new(Agent::new(number, shared.clone()));
                let task = threads.spawn(Box::pin(agent.clone().live()));
                let abort = task.abort_handle();
                tasks.push(task);
                (agent, abort)
            })
            .collect();
        Ok(Fleet { shared, agents, tasks, _threads: threads })
    }

    /// How many have joined.
    pub(super) fn joined(&self) -> usize {
        self.agents.iter().filter(|(agent, _)| agent.has_joined()).count()
    }

    /// How many pods run on them.
    pub(super) fn running(&self) -> usize {
        self.agents.iter().map(|(agent, _)| agent.running()).sum()
    }

    pub(super) fn sessions_ended(&self) -> usize {
        self.shared.sessions_ended.load(Ordering::Relaxed)
    }

    /// So many end without a word.
    pub(super) fn lose(&mut self, count: usize) {
        let count = count.min(self.agents.len());
        self.agents.drain(..count).for_each(|(_, task)| task.abort());
    }

    /// Waits until so many are there, and gives how long that took.
    pub(super) async fn until(
        &mut self,
        what: &str,
        count: fn(&Fleet) -> usize,
        wanted: usize,
        patience: Duration,
    ) -> Result<Duration> {
        let begin = Instant::now();
        while count(self) != wanted {
            self.check()?;
            ensure!(begin.elapsed() < patience, "{} of {wanted} {what} within {patience:?}", count(self));
            sleep(LOOK).await;
        }
        Ok(begin.elapsed())
    }

    /// An error if a node was refused.
    fn check(&mut self) -> Result<()> {
        while let Some(ended) = self.tasks.next().now_or_never().flatten() {
            match ended {
                // It was lost, as was wanted.
                Err(error) if error.is_cancelled() => {}
                ended => ended.context("a simulated node")??,
            }
        }
        Ok(())
    }
}

/// Raises the bound of this process if it must be.
fn allow_connections(count: usize) -> Result<()> {
    let wanted = count as u64 + OTHER_FILES;
    let (soft, hard) = getrlimit(Resource::RLIMIT_NOFILE).context("find out how many files may be open")?;
    ensure!(
        wanted <= hard,
        "{wanted} files must be open at once, and {hard} may be: raise it with `ulimit -Hn {wanted}`"
    );
    setrlimit(Resource::RLIMIT_NOFILE, soft.max(wanted), hard).context("have more files open")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn whoever_waits_for_a_pod_hears_of_it_once() {
        let awaited = PendingPods::default();
        let (first, other) = (awaited.expect("a".to_owned()), awaited.expect("b".to_owned()));
        ["c", "a", "a"].iter().for_each(|name| awaited.has_come(name));
        assert!(first.await.is_ok());
        drop(awaited);
        assert!(other.await.is_err());
    }
}
