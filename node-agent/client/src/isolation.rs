//! Runs the sessions on their own thread, so that no work caused by pods delays a heartbeat.
//!
//! Heartbeats therefore do not prove that the rest of the agent is running. The [`Watchdog`] does: while the agent's
//! async runtime is stalled, the node has no session, and the masters treat it as lost.

use std::time::Duration;

use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};
use xebec_proto::ticks::every;

/// A higher priority than the agent's other threads and containers.
const NICE: i32 = -10;
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Consecutive checks that the agent's runtime may miss. They are counted rather than timed, so that suspending the
/// machine misses none.
const STALLED_AFTER: u32 = 10;

/// Runs `work`, and all tasks that it spawns, on a new thread until the guard is dropped.
pub(crate) fn spawn(work: impl Future<Output = ()> + Send + 'static) -> DropGuard {
    let stop = CancellationToken::new();
    let guard = stop.clone().drop_guard();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.expect("a starting agent can open file descriptors");
    let thread = std::thread::Builder::new().name("link".to_owned()).spawn(move || {
        if let Err(error) = rustix::process::setpriority_process(None, NICE) {
            tracing::debug!(%error, "cannot raise the priority of heartbeats");
        }
        runtime.block_on(stop.run_until_cancelled(work));
        runtime.shutdown_background();
    });
    thread.expect("a starting agent can start a thread");
    guard
}

/// Counts the checks that the agent's runtime has missed.
#[derive(Clone, Default)]
pub(crate) struct Watchdog(watch::Sender<u32>);

impl Watchdog {
    /// Resets the counter periodically. Must run on the agent's runtime.
    pub(crate) async fn feed(self) {
        let mut ticks = every(CHECK_INTERVAL);
        loop {
            ticks.tick().await;
            self.0.send_replace(0);
        }
    }

    /// Increments the counter periodically. Must run on the sessions' thread.
    pub(crate) async fn count(self) {
        let mut ticks = every(CHECK_INTERVAL);
        loop {
            ticks.tick().await;
            self.0.send_modify(|missed| *missed = missed.saturating_add(1));
            if *self.0.borrow() == STALLED_AFTER {
                tracing::error!(
                    checks = STALLED_AFTER,
                    "the agent is stalled; no heartbeats are sent until it resumes"
                );
            }
        }
    }

    pub(crate) async fn stalled(&self) {
        self.0.subscribe().wait_for(|missed| *missed >= STALLED_AFTER).await.ok();
    }

    pub(crate) async fn responsive(&self) {
        self.0.subscribe().wait_for(|missed| *missed < STALLED_AFTER).await.ok();
    }
}
