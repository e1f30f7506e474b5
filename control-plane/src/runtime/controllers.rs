//! The controllers' task: one loop, one term.
//!
//! Each turn takes in what the cache shows, then what has been carried out, then hands out what is to do. The world is
//! brought up to the cache before a finished key is settled, so that a key never sees a world without its own writes.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};

use futures::FutureExt;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::Instant;
use xebec_controllers::{Controller, Key, Moment, ObjectChange, Outcome, World, choose, take_in};

use super::execute::{Executor, ReconcileResult};
use super::metrics::MetricsPoller;
use super::nodes::NodeMonitor;
use super::phase::Term;
use super::queue::{Finish, Queue};
use super::uptime::{self, Uptime};
use super::{FAR, Never, RuntimeParts, TermParts, observe};
use crate::authn::User;
use crate::cache::{Expired, Subscription};

/// Keys reconciled in one turn, before the cache is looked at again.
const KEYS_A_TURN: usize = 256;

pub(super) struct Controllers<'a> {
    parts: &'a RuntimeParts,
    term: Term,
    uptime: Uptime,
    world: World,
    queue: Queue,
    monitor: NodeMonitor,
    metrics: MetricsPoller,
    executor: Executor,
    /// One for each controller that has acted: thousands of new pods hold up nobody who looks after nodes or endpoints.
    executors: BTreeMap<Controller, Executor>,
    carrying: JoinSet<(Key, ReconcileResult)>,
}

/// Why the loop woke.
enum WakeReason {
    Changed(ObjectChange),
    Carried(Key, ReconcileResult),
    Nodes,
    /// The operator has chosen something else.
    Settings,
    /// It is time for something, who leads has changed, or a task was ended from outside.
    Other,
}

impl<'a> Controllers<'a> {
    pub(super) fn begin(given: &'a TermParts) -> Self {
        let TermParts { parts, term, recorder } = given;
        let settings = parts.settings.borrow().clone();
        Self {
            parts,
            term: term.clone(),
            uptime: Uptime::new(Instant::now(), settings.node_monitor_grace),
            world: World::new(settings),
            queue: Queue::default(),
            monitor: NodeMonitor::default(),
            metrics: MetricsPoller::new(parts.aggregator.clone()),
            executor: Executor::new(parts.registry.clone(), User::controller_manager(), recorder.clone()),
            executors: BTreeMap::new(),
            carrying: JoinSet::new(),
        }
    }

    /// Works until the cache has lost us.
    pub(super) async fn work(mut self) -> Result<Never, Expired> {
        let cache = self.parts.registry.cache();
        let mut changes = cache.subscribe_all(None)?;
        let position = changes.revision();
        for stored in changes.initial() {
            observe::present(cache, &stored).into_iter().for_each(|change| self.take_in(change));
        }
        tracing::info!(revision = position, "controllers work");
        let (mut nodes, mut settings) = (self.parts.nodes.changed(), self.parts.settings.clone());
        self.listen();
        loop {
            self.drain(&mut changes)?;
            let timer = self.turn();
            let woken = tokio::select! {
                change = changes.next() => {
                    observe::changed(cache, &*change?).map_or(WakeReason::Other, WakeReason::Changed)
                }
                Some(carried) = self.carrying.join_next() => {
                    carried.map_or(WakeReason::Other, |(key, carried)| WakeReason::Carried(key, carried))
                }
                Some(answers) = self.metrics.end() => {
                    self.world.answered(answers);
                    WakeReason::Other
                }
                Ok(()) = changed_after(self.monitor.stale_at(), &mut nodes) => WakeReason::Nodes,
                Ok(()) = settings.changed() => WakeReason::Settings,
                () = self.term.changed() => WakeReason::Other,
                () = tokio::time::sleep_until(timer) => WakeReason::Other,
            };
            self.wake(woken, &mut changes)?;
        }
    }

    fn wake(&mut self, woken: WakeReason, changes: &mut Subscription) -> Result<(), Expired> {
        match woken {
            WakeReason::Changed(change) => self.take_in(change),
            WakeReason::Carried(key, carried) => {
                self.drain(changes)?;
                self.carried(key, carried, changes.revision());
            }
            WakeReason::Nodes => self.listen(),
            WakeReason::Settings => {
                let settings = self.parts.settings.borrow().clone();
                choose(&mut self.world, settings).into_iter().for_each(|key| self.queue.add(key));
            }
            WakeReason::Other => {}
        }
        Ok(())
    }

    /// Takes in what the cache has ready.
    fn drain(&mut self, changes: &mut Subscription) -> Result<(), Expired> {
        for _ in 0..observe::CHANGES_A_TURN {
            let Some(event) = changes.try_next()? else { break };
            let change = observe::changed(self.parts.registry.cache(), &event);
            change.into_iter().for_each(|change| self.take_in(change));
        }
        self.queue.settle(changes.revision());
        Ok(())
    }

    fn take_in(&mut self, change: ObjectChange) {
        let (object, moment) = (change.object.clone(), self.moment());
        let applied = take_in(&mut self.world, change, moment);
        if let Some(error) = applied.unreadable {
            tracing::warn!(%object, %error, "an object cannot be read as its kind");
        }
        applied.keys.into_iter().for_each(|key| self.queue.add(key));
    }

    fn listen(&mut self) {
        self.look();
        let keys = self.monitor.listen(&*self.parts.nodes, &mut self.world, &self.uptime);
        keys.into_iter().for_each(|key| self.queue.add(key));
    }

    /// Looks at the clock, and says whether this master leads.
    fn look(&mut self) -> bool {
        let leads = self.term.leads();
        self.uptime.look(Instant::now(), leads);
        leads
    }

    /// Hands out what is to do, and says when to wake without any cause. In a pause there is none.
    fn turn(&mut self) -> Instant {
        let (leads, now) = (self.look(), Instant::now());
        if !leads {
            return now + FAR;
        }
        self.queue.ring(now);
        self.world.undecodable = self.parts.registry.cache().undecodable();
        for (controller, executor) in &self.executors {
            self.queue.set_stalled(*controller, executor.stalled());
        }
        self.monitor.measure(&*self.parts.nodes, &mut self.world);
        let moment = self.moment();
        self.metrics.begin(&self.world, moment);
        for _ in 0..KEYS_A_TURN {
            let Some(key) = self.queue.next() else { break };
            if matches!(key.controller, Controller::NodeLifecycle | Controller::NodeLease) {
                let keys = self.monitor.freshen(&*self.parts.nodes, &mut self.world, &self.uptime);
                keys.into_iter().for_each(|key| self.queue.add(key));
            }
            self.reconcile(key, now);
        }
        let rest = self.queue.has_work().then_some(now);
        [rest, self.queue.next_timer()].into_iter().flatten().fold(now + uptime::LOOK, Instant::min)
    }

    fn reconcile(&mut self, key: Key, now: Instant) {
        let moment = self.moment();
        let world = AssertUnwindSafe(&self.world);
        let decide = self.parts.decide;
        let Ok(outcome) = catch_unwind(|| decide(&world, &key, moment)) else {
            tracing::error!(%key, "a controller panicked");
            self.queue.back_off(key, now);
            return;
        };
        let Outcome { actions, requeue } = outcome;
        if let Some(wait) = requeue {
            self.queue.add_after(key.clone(), wait, now);
        }
        if actions.is_empty() {
            self.queue.is_well(&key);
            if self.world.failure(&key).is_some() {
                // What stood in its status as the failure's trace can go.
                self.world.record(&key, None);
                self.queue.add(key);
            }
            return;
        }
        tracing::debug!(%key, actions = actions.len(), "reconcile");
        let executor = self.executors.entry(key.controller).or_insert_with(|| self.executor.apart()).clone();
        self.queue.begin(key.clone());
        self.carrying.spawn(async move {
            let carried = AssertUnwindSafe(executor.carry_out(actions)).catch_unwind().await;
            (key, carried.unwrap_or_else(|_| ReconcileResult::fault()))
        });
    }

    fn carried(&mut self, key: Key, carried: ReconcileResult, position: u64) {
        if let Some(failure) = &carried.failure {
            tracing::warn!(%key, reason = failure.reason, message = failure.message, "not done; will be tried again");
        }
        self.world.record(&key, carried.failure);
        let finish = Finish { revision: carried.revision, failed: carried.again };
        self.queue.finish(key, &finish, position, Instant::now());
    }

    fn moment(&self) -> Moment {
        Moment { wall: self.parts.registry.now(), uptime: self.uptime.now() }
    }
}

/// Waits for news of nodes, and until it is time to hear it. Dropping the future loses nothing.
async fn changed_after(earliest: Instant, nodes: &mut watch::Receiver<u64>) -> Result<(), watch::error::RecvError> {
    if earliest > Instant::now() {
        nodes.clone().changed().await?;
        tokio::time::sleep_until(earliest).await;
    }
    nodes.changed().await
}
