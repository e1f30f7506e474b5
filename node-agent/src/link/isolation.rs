//! Runs the sessions on a thread of their own, so that no work that pods cause delays a heartbeat.
//!
//! Heartbeats then no longer prove that the rest of the agent runs. The [`Watchdog`] does: while the agent's runtime is stalled, the node
//! has no session, and the masters treat it as lost.

use std::time::Duration;

use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};
use xebec_proto::ticks::every;

/// Above the agent's other threads, and above containers.
const NICE: i32 = -10;
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Checks in a row that the agent's runtime may miss. Counted, not timed: a machine that was suspended has missed none.
const STALLED_AFTER: u32 = 10;

/// Runs `work`, and all tasks that it spawns, on a new thread until the guard is dropped.
pub(super) fn spawn(work: impl Future<Output = ()> + Send + 'static) -> DropGuard {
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
pub(super) struct Watchdog(watch::Sender<u32>);

impl Watchdog {
    /// To be run on the agent's runtime.
    pub(super) async fn feed(self) {
        let mut ticks = every(CHECK_INTERVAL);
        loop {
            ticks.tick().await;
            self.0.send_replace(0);
        }
    }

    /// To be run on the sessions' thread.
    pub(super) async fn count(self) {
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

    pub(super) async fn stalled(&self) {
        self.0.subscribe().wait_for(|missed| *missed >= STALLED_AFTER).await.ok();
    }

    pub(super) async fn responsive(&self) {
        self.0.subscribe().wait_for(|missed| *missed < STALLED_AFTER).await.ok();
    }
}
