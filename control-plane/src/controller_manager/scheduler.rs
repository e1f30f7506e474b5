//! The scheduler's task: tracks nodes and pods, and schedules pods while this master is the leader.
//!
//! Scheduling many pods can take a while, but only blocks this task.

use std::sync::Arc;

use tokio::task::JoinSet;
use tokio::time::Instant;
use xebec_apiserver::cache::{Cache, CacheEvent, Expired, Subscription};

use super::binding::Binder;
use super::phase::Term;
use super::scheduling::{Scheduling, TaskResult};
use super::{IDLE_TIMER, Never, TermDeps, observe};

pub(super) struct Scheduler<'a> {
    cache: &'a Arc<Cache>,
    term: Term,
    scheduling: Scheduling,
    binding: JoinSet<TaskResult>,
}

impl<'a> Scheduler<'a> {
    pub(super) fn new(term_deps: &'a TermDeps) -> Self {
        let registry = &term_deps.deps.registry;
        Self {
            cache: registry.cache(),
            term: term_deps.term.clone(),
            scheduling: Scheduling::new(Binder::new(registry.clone(), term_deps.recorder.clone())),
            binding: JoinSet::new(),
        }
    }

    /// Runs until the cache subscription expires.
    pub(super) async fn run(mut self) -> Result<Never, Expired> {
        let mut changes = self.cache.subscribe_all(None)?;
        for stored in changes.initial() {
            let initial = observe::initial_change(self.cache, &stored);
            initial.into_iter().for_each(|change| self.scheduling.apply(&change.object, None, change.current.as_ref()));
        }
        tracing::info!(revision = changes.revision(), "scheduler started");
        loop {
            self.drain(&mut changes)?;
            let timer = self.dispatch();
            tokio::select! {
                change = changes.next() => self.apply_change(&*change?),
                Some(done) = self.binding.join_next() => {
                    // A task without a result was aborted, which means that this task is about to be aborted too.
                    done.iter().for_each(|done| self.scheduling.done(done, Instant::now()));
                }
                () = self.term.changed() => {}
                () = tokio::time::sleep_until(timer) => {}
            }
        }
    }

    fn drain(&mut self, changes: &mut Subscription) -> Result<(), Expired> {
        for _ in 0..observe::CHANGES_PER_ITERATION {
            let Some(event) = changes.try_next()? else { break };
            self.apply_change(&event);
        }
        Ok(())
    }

    fn apply_change(&mut self, event: &CacheEvent) {
        if let Some(change) = observe::changed(self.cache, event) {
            let before = event.previous().map(|stored| &stored.object);
            self.scheduling.apply(&change.object, before, change.current.as_ref());
        }
    }

    /// Schedules pending pods and returns the next wake-up time. Does nothing while this master is not the active
    /// leader.
    fn dispatch(&mut self) -> Instant {
        let now = Instant::now();
        if !self.term.is_leading() {
            return now + IDLE_TIMER;
        }
        self.scheduling.schedule(&mut self.binding, now);
        if self.scheduling.has_work(self.binding.len()) {
            return now;
        }
        self.scheduling.next_timer().unwrap_or(now + IDLE_TIMER)
    }
}
