//! The controllers' task: one loop per term.
//!
//! Each iteration applies changes from the cache, then processes finished actions, then dispatches new work. The
//! controllers' state catches up with the cache before a finished key is settled, so a key always sees its own writes.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use futures::FutureExt;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;
use xebec_apiserver::authn::User;
use xebec_apiserver::cache::{Expired, Subscription};
use xebec_controllers::{
    ClockReading, ClusterState, Controller, Key, ObjectChange, Outcome, apply_change, update_settings,
};

use super::execute::{Executor, ReconcileResult};
use super::metrics::MetricsPoller;
use super::nodes::{self, NodeMonitor};
use super::phase::Term;
use super::queue::{Finish, Queue};
use super::uptime::{self, Uptime};
use super::{IDLE_TIMER, Never, RuntimeDeps, TermDeps, observe};

/// The number of keys reconciled per iteration before the cache is read again.
const KEYS_PER_ITERATION: usize = 256;

pub(super) struct Controllers<'a> {
    deps: &'a RuntimeDeps,
    term: Term,
    uptime: Uptime,
    state: ClusterState,
    queue: Queue,
    monitor: NodeMonitor,
    metrics: MetricsPoller,
    executor: Executor,
    /// One executor per controller, so that creating thousands of pods does not delay the node or endpoint controllers.
    executors: BTreeMap<Controller, Executor>,
    running: JoinSet<(Key, ReconcileResult)>,
}

/// The reason why the loop woke up.
enum WakeReason {
    Changed(ObjectChange),
    Finished(Key, ReconcileResult),
    Nodes,
    /// The operator changed the settings.
    Settings,
    /// A timer fired, leadership changed, or a task was aborted.
    Other,
}

impl<'a> Controllers<'a> {
    pub(super) fn new(term_deps: &'a TermDeps) -> Self {
        let TermDeps { deps, term, recorder, configured_toleration } = term_deps;
        let settings = deps.settings.borrow().clone();
        let mut state = ClusterState::new(settings.clone());
        state.set_configured_toleration(*configured_toleration);
        Self {
            deps,
            term: term.clone(),
            uptime: Uptime::new(Instant::now(), settings.node_monitor_grace),
            state,
            queue: Queue::default(),
            monitor: NodeMonitor::default(),
            metrics: MetricsPoller::new(deps.aggregator.clone()),
            executor: Executor::new(deps.registry.clone(), User::controller_manager(), recorder.clone()),
            executors: BTreeMap::new(),
            running: JoinSet::new(),
        }
    }

    /// Runs until the cache subscription expires.
    pub(super) async fn run(mut self) -> Result<Never, Expired> {
        let cache = self.deps.registry.cache();
        let mut changes = cache.subscribe_all(None)?;
        let position = changes.revision();
        for stored in changes.initial() {
            observe::initial_change(cache, &stored).into_iter().for_each(|change| self.apply_change(change));
        }
        tracing::info!(revision = position, "controllers started");
        let (mut nodes, mut settings) = (self.deps.nodes.changed(), self.deps.settings.clone());
        self.sync_heartbeats();
        loop {
            self.drain(&mut changes)?;
            let timer = self.dispatch();
            let reason = tokio::select! {
                change = changes.next() => {
                    observe::changed(cache, &*change?).map_or(WakeReason::Other, WakeReason::Changed)
                }
                Some(result) = self.running.join_next() => {
                    result.map_or(WakeReason::Other, |(key, result)| WakeReason::Finished(key, result))
                }
                Some(answers) = self.metrics.finish_round() => {
                    self.state.set_metrics(answers);
                    WakeReason::Other
                }
                Ok(()) = changed_after(self.monitor.stale_at(), &mut nodes) => WakeReason::Nodes,
                Ok(()) = settings.changed() => WakeReason::Settings,
                () = self.term.changed() => WakeReason::Other,
                () = tokio::time::sleep_until(timer) => WakeReason::Other,
            };
            self.wake(reason, &mut changes)?;
        }
    }

    fn wake(&mut self, reason: WakeReason, changes: &mut Subscription) -> Result<(), Expired> {
        match reason {
            WakeReason::Changed(change) => self.apply_change(change),
            WakeReason::Finished(key, result) => {
                self.drain(changes)?;
                self.handle_result(key, result, changes.revision());
            }
            WakeReason::Nodes => self.sync_heartbeats(),
            WakeReason::Settings => {
                let settings = self.deps.settings.borrow().clone();
                update_settings(&mut self.state, settings).into_iter().for_each(|key| self.queue.add(key));
            }
            WakeReason::Other => {}
        }
        Ok(())
    }

    /// Applies the changes that are available from the cache.
    fn drain(&mut self, changes: &mut Subscription) -> Result<(), Expired> {
        for _ in 0..observe::CHANGES_PER_ITERATION {
            let Some(event) = changes.try_next()? else { break };
            let change = observe::changed(self.deps.registry.cache(), &event);
            change.into_iter().for_each(|change| self.apply_change(change));
        }
        self.queue.settle(changes.revision());
        Ok(())
    }

    fn apply_change(&mut self, change: ObjectChange) {
        let (object, instant) = (change.object.clone(), self.instant());
        let applied = apply_change(&mut self.state, change, instant);
        if let Some(error) = applied.unreadable {
            tracing::warn!(%object, %error, "failed to decode object");
        }
        applied.keys.into_iter().for_each(|key| self.queue.add(key));
    }

    fn sync_heartbeats(&mut self) {
        self.tick_uptime();
        let keys = self.monitor.sync_heartbeats(&*self.deps.nodes, &mut self.state, &self.uptime);
        keys.into_iter().for_each(|key| self.queue.add(key));
    }

    /// Advances the uptime clock and returns whether this master is the leader.
    fn tick_uptime(&mut self) -> bool {
        let is_leader = self.term.is_leading();
        self.uptime.tick(Instant::now(), is_leader);
        is_leader
    }

    /// Dispatches pending work and returns the next wake-up time. Does nothing while this master is not the active
    /// leader.
    fn dispatch(&mut self) -> Instant {
        let (is_leader, now) = (self.tick_uptime(), Instant::now());
        if !is_leader {
            return now + IDLE_TIMER;
        }
        self.queue.fire_timers(now);
        self.state.undecodable = self.deps.registry.cache().undecodable();
        for (controller, executor) in &self.executors {
            self.queue.set_stalled(*controller, executor.stalled());
        }
        self.monitor.sync_usage(&*self.deps.nodes, &mut self.state);
        let instant = self.instant();
        self.metrics.start_round(&self.state, instant);
        for _ in 0..KEYS_PER_ITERATION {
            let Some(key) = self.queue.next() else { break };
            let is_about_liveness = matches!(key.controller, Controller::NodeLifecycle | Controller::NodeLease);
            if is_about_liveness && !nodes::is_known_alive(&self.state, &key.object.name, self.uptime.now()) {
                let keys = self.monitor.sync_heartbeats_if_stale(&*self.deps.nodes, &mut self.state, &self.uptime);
                keys.into_iter().for_each(|key| self.queue.add(key));
            }
            self.reconcile(key, now);
        }
        let immediately = self.queue.has_work().then_some(now);
        [immediately, self.queue.next_timer()].into_iter().flatten().fold(now + uptime::TICK_INTERVAL, Instant::min)
    }

    fn reconcile(&mut self, key: Key, now: Instant) {
        let instant = self.instant();
        let state = AssertUnwindSafe(&self.state);
        let decide = self.deps.decide;
        let Ok(outcome) = catch_unwind(|| decide(&state, &key, instant)) else {
            tracing::error!(%key, "controller panicked");
            self.queue.back_off(key, now);
            return;
        };
        let Outcome { actions, requeue } = outcome;
        if let Some(mut wait) = requeue {
            if key.controller == Controller::NodeLease {
                wait = nodes::lease_delay(instant.uptime, wait);
            }
            self.queue.add_after(key.clone(), wait, now);
        }
        if actions.is_empty() {
            self.queue.reset_backoff(&key);
            if self.state.failure(&key).is_some() {
                // Reconcile again to clear the failure from the object's status.
                self.state.record_result(&key, None);
                self.queue.add(key);
            }
            return;
        }
        tracing::debug!(%key, actions = actions.len(), "reconcile");
        let executor = self.executors.entry(key.controller).or_insert_with(|| self.executor.independent()).clone();
        self.queue.begin(key.clone());
        self.running.spawn(async move {
            let result = AssertUnwindSafe(executor.execute(actions)).catch_unwind().await;
            (key, result.unwrap_or_else(|_| ReconcileResult::panicked()))
        });
    }

    fn handle_result(&mut self, key: Key, result: ReconcileResult, position: u64) {
        if let Some(failure) = &result.failure {
            tracing::warn!(%key, reason = failure.reason, message = failure.message, "reconciliation failed; will retry");
        }
        self.state.record_result(&key, result.failure);
        let finish = Finish { revision: result.revision, failed: result.retry };
        self.queue.finish(key, &finish, position, Instant::now());
    }

    fn instant(&self) -> ClockReading {
        ClockReading { wall: self.deps.registry.now(), uptime: self.uptime.now() }
    }
}

/// Waits for a change in node liveness, but at least until `earliest`. Cancel-safe.
async fn changed_after(earliest: Instant, nodes: &mut watch::Receiver<u64>) -> Result<(), watch::error::RecvError> {
    if earliest > Instant::now() {
        nodes.clone().changed().await?;
        tokio::time::sleep_until(earliest).await;
    }
    nodes.changed().await
}
