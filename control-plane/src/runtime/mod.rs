//! The leader's work: drives scheduler and controllers, and carries out what they decide.
//!
//! [`run`] lives as long as the master. While this master leads, controllers and scheduler have a task each, which owns what
//! it knows, feeds it from a subscription to the watch cache, and hands out work. They choose nothing themselves.
//!
//! ```text
//!                 ┌─▶ controllers.rs ── World, Queue (queue.rs) ──▶ reconcile ──▶ execute.rs ──┐
//!  watch cache ───┤        ▲                                                                   ├─▶ Registry
//!                 │  node sessions, on the clock of uptime.rs; servers of metrics (metrics.rs) │
//!                 └─▶ scheduler.rs ── Scheduling (scheduling.rs): Snapshot::schedule ──▶ binding.rs
//! ```
//!
//! # Guarantees
//! * They start when this master is elected and has applied everything committed before (a read barrier of its own term).
//! * While it hears no majority they hand out nothing, and keep what they know (`phase.rs`). They end with the term: what is
//!   under way then is dropped.
//! * Writes go through the registry, as `system:kube-controller-manager` and `system:kube-scheduler`, with the
//!   preconditions that the decisions carry. A late write of a deposed leader fails on these, or on a name that is taken.
//! * A key is reconciled by one at a time, and not again before the world shows what it wrote.
//! * A panic of one reconciliation costs that key a back-off and nobody else anything. One of the scheduler costs it its
//!   snapshot, and the controllers nothing.
//!
//! # Bounds
//! Keys in flight, actions of one key at once, pods being bound and events waiting are all bounded; what does not fit
//! waits its turn in a set that holds each key once. Only events are dropped, and counted.

mod arrival_order;
mod binding;
mod claims;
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
mod surroundings;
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
use xebec_controllers::{Key, Moment, Outcome, Settings, World};
use xebec_store::Leadership;

use self::controllers::Controllers;
use self::phase::Term;
use self::scheduler::Scheduler;
use crate::aggregation::Aggregator;
use crate::authn::User;
use crate::cache::Expired;
use crate::registry::Registry;

pub(crate) use events::{Author, Recorder, recorder};
pub use nodes::NodeWatch;

/// Who owns what controllers write, as Kubernetes names it.
const FIELD_MANAGER: &str = "kube-controller-manager";
/// Scheduler and controllers tell what they do themselves.
pub(crate) const AUTHOR: Author = Author { user: author, field_manager: FIELD_MANAGER };
/// After something ended by a fault of ours, which is likely to come again.
const RESTART_PAUSE: Duration = Duration::from_millis(500);
/// How long one try to read what was committed before may take.
const BARRIER_PATIENCE: Duration = Duration::from_secs(30);
/// Between two tries.
const BARRIER_PAUSE: Duration = Duration::from_millis(20);
/// For timers without a cause.
const FAR: Duration = Duration::from_secs(3600);

/// Nothing, ever.
enum Never {}

/// What the runtime is made of.
#[derive(Clone)]
pub struct RuntimeParts {
    /// Where it reads and writes.
    pub registry: Registry,
    /// Whether this master leads.
    pub leadership: watch::Receiver<Leadership>,
    /// Which nodes are heard.
    pub nodes: Arc<dyn NodeWatch>,
    /// The way to servers of metrics.
    pub aggregator: Aggregator,
    /// What the operator chose. The API's CA may change.
    pub settings: watch::Receiver<Settings>,
    /// The controllers: what to do about a key.
    pub decide: fn(&World, &Key, Moment) -> Outcome,
}

/// Works whenever this master leads, until `shutdown`.
pub async fn run(parts: RuntimeParts, shutdown: impl Future<Output = ()> + Send) {
    tokio::select! {
        () = shutdown => {}
        () = follow(parts) => {}
    }
}

/// Works in each term that this master leads; returns when there is no store any more.
async fn follow(parts: RuntimeParts) {
    let parts = Arc::new(parts);
    while let Some(term) = Term::begin(&parts.leadership).await {
        let number = term.number;
        tracing::info!(term = number, "leading: scheduler and controllers start");
        let mut tasks = JoinSet::new();
        tasks.spawn(serve(parts.clone(), term.clone()));
        tokio::select! {
            ended = tasks.join_next() => {
                tracing::error!(?ended, "the leader's work ended by a fault; it starts again");
                tokio::time::sleep(RESTART_PAUSE).await;
            }
            () = term.over() => tracing::info!(term = number, "not leading any more: scheduler and controllers stopped"),
        }
    }
}

/// What controllers and scheduler are given for a term.
#[derive(Clone)]
struct TermParts {
    parts: Arc<RuntimeParts>,
    term: Term,
    recorder: Recorder,
}

/// Works until it is dropped.
async fn serve(parts: Arc<RuntimeParts>, term: Term) {
    catch_up(&parts).await;
    let (recorder, telling) = recorder(parts.registry.clone(), AUTHOR);
    let given = TermParts { parts, term, recorder };
    let mut tasks = JoinSet::new();
    tasks.spawn(telling);
    tasks.spawn(control(given.clone()));
    tasks.spawn(schedule(given));
    tasks.join_next().await;
}

fn author(component: &str) -> User {
    if component == binding::COMPONENT { User::scheduler() } else { User::controller_manager() }
}

async fn control(given: TermParts) {
    loop {
        ended("controllers", AssertUnwindSafe(Controllers::begin(&given).work()).catch_unwind().await).await;
    }
}

async fn schedule(given: TermParts) {
    loop {
        ended("scheduler", AssertUnwindSafe(Scheduler::begin(&given).work()).catch_unwind().await).await;
    }
}

/// Tells why one of them begins anew, and when it may.
async fn ended(who: &'static str, end: std::thread::Result<Result<Never, Expired>>) {
    match end {
        Ok(Ok(never)) => match never {},
        Ok(Err(expired)) => {
            tracing::warn!(who, %expired, "the cache has moved on too fast or was replaced: begins anew")
        }
        Err(_) => {
            tracing::error!(who, "ended by a fault: begins anew");
            tokio::time::sleep(RESTART_PAUSE).await;
        }
    }
}

/// Waits until this master has applied everything that was committed before it led.
async fn catch_up(parts: &RuntimeParts) {
    while let Err(status) = parts.registry.read_barrier(Instant::now() + BARRIER_PATIENCE).await {
        tracing::debug!(%status, "not caught up yet");
        tokio::time::sleep(BARRIER_PAUSE).await;
    }
}
