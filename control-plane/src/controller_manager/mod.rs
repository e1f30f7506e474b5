//! The controller manager, which runs on the leader: drives the scheduler and the controllers, and executes their
//! decisions.
//!
//! [`run`] lives as long as the master. While this master is the leader, the controllers and the scheduler each have
//! one task, which owns their state, updates it from a watch cache subscription, and dispatches work. These tasks make
//! no decisions themselves.
//!
//! ```text
//!                 ┌─▶ controllers.rs ── state, Queue (queue.rs) ──▶ reconcile ──▶ execute.rs ──┐
//!  watch cache ───┤        ▲                                                                   ├─▶ Registry
//!                 │  node sessions, on the clock of uptime.rs; metrics servers (metrics.rs)    │
//!                 └─▶ scheduler.rs ── Scheduling (scheduling.rs): Snapshot::schedule ──▶ binding.rs
//! ```
//!
//! # Guarantees
//! * They start once this master is elected and has applied everything committed before (a read barrier in its own
//!   term).
//! * While it has no contact with a majority, they dispatch nothing but keep their state (`phase.rs`). They stop when
//!   the term ends, and work in flight is dropped.
//! * Writes go through the registry, as `system:kube-controller-manager` and `system:kube-scheduler`, with the
//!   preconditions of each decision. A late write from a deposed leader fails on these, or on a name that already
//!   exists.
//! * A key is never reconciled concurrently, and not again until the controllers' state shows its previous writes.
//! * A panic in one reconciliation only backs off that key. A panic in the scheduler discards its snapshot and does not
//!   affect the controllers.
//!
//! # Bounds
//! Keys in flight, concurrent actions per key, pods being bound and queued events are all bounded. Excess work waits in
//! a set that holds each key once. Only events are dropped, and those are counted.

mod arrival_order;
mod binding;
mod claims;
mod cluster_objects;
mod controllers;
mod devices;
mod events;
mod execute;
mod metrics;
mod nodes;
mod nominated;
mod observe;
mod phase;
mod queue;
mod scheduler;
mod scheduling;
#[cfg(test)]
mod tests;
mod unschedulable;
mod uptime;

use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;
use xebec_apiserver::aggregation::Aggregator;
use xebec_apiserver::authn::User;
use xebec_apiserver::cache::Expired;
use xebec_apiserver::registry::Registry;
use xebec_controllers::{ClockReading, ClusterState, Key, Outcome, Settings};
use xebec_proto::log_retry;
use xebec_proto::retries::FailureStreak;
use xebec_proto::task::JoinSetExt;
use xebec_store::Leadership;

use self::controllers::Controllers;
use self::phase::Term;
use self::scheduler::Scheduler;

pub(crate) use events::{Author, Recorder, recorder};
pub use nodes::NodeWatch;

/// The field manager of controller writes, the same as in Kubernetes.
const FIELD_MANAGER: &str = "kube-controller-manager";
/// The scheduler and the controllers record events under their own identities.
pub(crate) const AUTHOR: Author = Author { user: author, field_manager: FIELD_MANAGER };
/// The delay before restarting after a panic, which is likely to recur.
const RESTART_DELAY: Duration = Duration::from_millis(500);
/// The timeout of one read barrier attempt.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(30);
/// The delay between read barrier attempts.
const BARRIER_RETRY_DELAY: Duration = Duration::from_millis(20);
/// The delay of a timer that has nothing to wait for.
const IDLE_TIMER: Duration = Duration::from_secs(3600);

/// The result type of a loop that never returns successfully.
enum Never {}

/// The dependencies of the controller manager.
#[derive(Clone)]
pub struct RuntimeDeps {
    pub registry: Registry,
    /// Whether this master is the leader.
    pub leadership: watch::Receiver<Leadership>,
    /// Reports which nodes are sending heartbeats.
    pub nodes: Arc<dyn NodeWatch>,
    /// Used to reach metrics servers.
    pub aggregator: Aggregator,
    /// The operator's settings. The API server's CA can change at run time.
    pub settings: watch::Receiver<Settings>,
    /// The controllers' reconcile function.
    pub decide: fn(&ClusterState, &Key, ClockReading) -> Outcome,
}

/// Runs the scheduler and the controllers whenever this master is the leader, until `shutdown`.
pub async fn run(deps: RuntimeDeps, shutdown: impl Future<Output = ()> + Send) {
    tokio::select! {
        () = shutdown => {}
        () = run_terms(deps, None) => {}
    }
}

/// Runs once per term in which this master is the leader. Returns when the store has stopped.
pub(crate) async fn run_terms(deps: RuntimeDeps, configured_toleration: Option<Duration>) {
    let deps = Arc::new(deps);
    while let Some(term) = Term::begin(&deps.leadership).await {
        let number = term.number;
        tracing::info!(term = number, "became leader; starting scheduler and controllers");
        let mut tasks = JoinSet::new();
        tasks.spawn_boxed(run_term(deps.clone(), term.clone(), configured_toleration));
        tokio::select! {
            result = tasks.join_next() => {
                tracing::error!(ended = ?result, "leader tasks ended unexpectedly; restarting");
                tokio::time::sleep(RESTART_DELAY).await;
            }
            () = term.wait_until_over() => tracing::info!(term = number, "lost leadership; stopped scheduler and controllers"),
        }
    }
}

/// The dependencies of the controllers and the scheduler for one term.
#[derive(Clone)]
struct TermDeps {
    deps: Arc<RuntimeDeps>,
    term: Term,
    recorder: Recorder,
    /// `--unreachable-toleration`, if it is set.
    configured_toleration: Option<Duration>,
}

/// Runs the tasks of one term until it is dropped.
async fn run_term(deps: Arc<RuntimeDeps>, term: Term, configured_toleration: Option<Duration>) {
    catch_up(&deps).await;
    let (recorder, event_writer) = recorder(deps.registry.clone(), AUTHOR);
    let term_deps = TermDeps { deps, term, recorder, configured_toleration };
    let mut tasks = JoinSet::new();
    tasks.spawn_boxed(event_writer);
    tasks.spawn_boxed(run_controllers(term_deps.clone()));
    tasks.spawn_boxed(run_scheduler(term_deps));
    tasks.join_next().await;
}

fn author(component: &str) -> User {
    if component == binding::COMPONENT { User::scheduler() } else { User::controller_manager() }
}

async fn run_controllers(term_deps: TermDeps) {
    loop {
        handle_exit("controllers", AssertUnwindSafe(Controllers::new(&term_deps).run()).catch_unwind().await).await;
    }
}

async fn run_scheduler(term_deps: TermDeps) {
    loop {
        handle_exit("scheduler", AssertUnwindSafe(Scheduler::new(&term_deps).run()).catch_unwind().await).await;
    }
}

/// Logs why a task ended, and after a panic waits before it restarts.
async fn handle_exit(task: &'static str, end: std::thread::Result<Result<Never, Expired>>) {
    match end {
        Ok(Ok(never)) => match never {},
        Ok(Err(expired)) => {
            tracing::warn!(who = task, %expired, "watch expired because the cache moved too fast or was replaced; restarting")
        }
        Err(_) => {
            tracing::error!(who = task, "task panicked; restarting");
            tokio::time::sleep(RESTART_DELAY).await;
        }
    }
}

/// Waits until this master has applied everything that was committed before it became the leader.
async fn catch_up(deps: &RuntimeDeps) {
    let mut failures = FailureStreak::default();
    while let Err(status) = deps.registry.read_barrier(Instant::now() + BARRIER_TIMEOUT).await {
        log_retry!(failures, %status, "controllers cannot start; check `xebec cluster status`");
        tokio::time::sleep(BARRIER_RETRY_DELAY).await;
    }
}
