//! The work queue: which keys to reconcile, and when.
//!
//! ```text
//!            add                 next                 begin
//!  (nothing) ───▶ Ready ────────────────▶ reconcile ────────▶ Running
//!      ▲            ▲                         │ no actions        │ finish
//!      │            │ touched meanwhile       ▼                   ▼
//!      └────────────┴──────────────────── (nothing) ◀──── Settling until the writes are observed
//! ```
//!
//! A key is in only one state, so the queue is bounded by the number of objects and controllers. A failed key returns
//! when its backoff timer fires. Changes do not bring it back earlier, so that a key that keeps failing cannot cause a
//! busy loop.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use tokio::time::Instant;
use xebec_controllers::{Controller, Key};

/// The maximum number of running keys per controller. Each controller has its own slots, and controllers are served
/// round-robin. Slow writes, such as pod creations while a webhook is unresponsive, therefore do not delay the node or
/// endpoint controllers.
const CONCURRENCY: usize = 32;
/// The maximum number of extra slots per controller. It gets one for each write that is waiting for a webhook.
const MAX_EXTRA_SLOTS: usize = 4096;
const INITIAL_BACKOFF: Duration = Duration::from_millis(20);
const MAX_BACKOFF: Duration = Duration::from_secs(15);

/// The state of a key.
enum KeyState {
    Ready,
    Running {
        touched: bool,
    },
    /// The reconcile has finished, but its writes have not been observed yet.
    Settling {
        touched: bool,
    },
}

/// The outcome of executing a key's actions.
pub(super) struct Finish {
    /// The controllers' state must reach this revision before the key is reconciled again.
    pub(super) revision: u64,
    /// Whether to retry with backoff.
    pub(super) failed: bool,
}

#[derive(Default)]
pub(super) struct Queue {
    states: BTreeMap<Key, KeyState>,
    ready: BTreeMap<Controller, VecDeque<Key>>,
    running: BTreeMap<Controller, usize>,
    stalled: BTreeMap<Controller, usize>,
    /// The controller that was served last.
    last: Option<Controller>,
    settling: BTreeSet<(u64, Key)>,
    timers: BTreeSet<(Instant, Key)>,
    due: BTreeMap<Key, Instant>,
    failures: BTreeMap<Key, u32>,
}

impl Queue {
    /// Queues a key for reconciliation.
    pub(super) fn add(&mut self, key: Key) {
        match self.states.get_mut(&key) {
            Some(KeyState::Ready) => {}
            Some(KeyState::Running { touched } | KeyState::Settling { touched }) => *touched = true,
            None if self.failures.contains_key(&key) => {}
            None => self.push(key),
        }
    }

    fn push(&mut self, key: Key) {
        self.states.insert(key.clone(), KeyState::Ready);
        self.ready.entry(key.controller).or_default().push_back(key);
    }

    /// Sets the number of a controller's writes that are waiting for webhooks. That many extra keys may run.
    pub(super) fn set_stalled(&mut self, controller: Controller, writes: usize) {
        self.stalled.insert(controller, writes.min(MAX_EXTRA_SLOTS));
    }

    /// The next controller that has a ready key and a free slot.
    fn next_controller(&self) -> Option<Controller> {
        let limit = |controller: &Controller| CONCURRENCY + self.stalled.get(controller).copied().unwrap_or(0);
        let has_room =
            |controller: &Controller| self.running.get(controller).is_none_or(|count| *count < limit(controller));
        let has_keys = self.ready.iter().filter(|(_, keys)| !keys.is_empty()).map(|(controller, _)| *controller);
        let mut waiting = has_keys.filter(has_room);
        waiting.clone().find(|controller| Some(*controller) > self.last).or_else(|| waiting.next())
    }

    /// Takes the next key to reconcile and cancels its timer. Returns `None` if no key is ready or no slot is free.
    pub(super) fn next(&mut self) -> Option<Key> {
        let controller = self.next_controller()?;
        self.last = Some(controller);
        let key = self.ready.get_mut(&controller)?.pop_front()?;
        self.states.remove(&key);
        self.clear_timer(&key);
        Some(key)
    }

    /// Whether [`Queue::next`] would return a key.
    pub(super) fn has_work(&self) -> bool {
        self.next_controller().is_some()
    }

    /// Queues a key after `wait`, unless it is queued earlier for another reason.
    pub(super) fn add_after(&mut self, key: Key, wait: Duration, now: Instant) {
        self.clear_timer(&key);
        let at = now + wait;
        self.timers.insert((at, key.clone()));
        self.due.insert(key, at);
    }

    fn clear_timer(&mut self, key: &Key) {
        if let Some(at) = self.due.remove(key) {
            self.timers.remove(&(at, key.clone()));
        }
    }

    /// When the next timer fires.
    pub(super) fn next_timer(&self) -> Option<Instant> {
        self.timers.first().map(|(at, _)| *at)
    }

    /// Queues the keys whose timers have fired.
    pub(super) fn fire_timers(&mut self, now: Instant) {
        while let Some((at, key)) = self.timers.first().filter(|(at, _)| *at <= now).cloned() {
            self.timers.remove(&(at, key.clone()));
            self.due.remove(&key);
            match self.states.get(&key) {
                None => self.push(key),
                Some(_) => self.add(key),
            }
        }
    }

    /// Marks the key's actions as running.
    pub(super) fn begin(&mut self, key: Key) {
        *self.running.entry(key.controller).or_default() += 1;
        self.states.insert(key, KeyState::Running { touched: false });
    }

    /// Marks the key's actions as finished. `position` is the revision that the controllers' state has reached.
    pub(super) fn finish(&mut self, key: Key, finish: &Finish, position: u64, now: Instant) {
        let running = self.running.entry(key.controller).or_default();
        *running = running.saturating_sub(1);
        let mut touched = matches!(self.states.remove(&key), Some(KeyState::Running { touched: true }));
        if finish.failed {
            self.back_off(key.clone(), now);
            touched = false;
        } else {
            touched |= self.failures.remove(&key).is_some();
        }
        if finish.revision > position {
            self.settling.insert((finish.revision, key.clone()));
            self.states.insert(key, KeyState::Settling { touched });
        } else if touched {
            self.push(key);
        }
    }

    /// Requeues a failed key with exponential backoff.
    pub(super) fn back_off(&mut self, key: Key, now: Instant) {
        let failures = self.failures.entry(key.clone()).or_default();
        let wait = xebec_backoff::delay(INITIAL_BACKOFF, MAX_BACKOFF, *failures);
        *failures += 1;
        self.add_after(key, wait, now);
    }

    /// Resets the backoff of a key that needed no actions.
    pub(super) fn reset_backoff(&mut self, key: &Key) {
        self.failures.remove(key);
    }

    /// Releases the keys that were waiting for the controllers' state to reach `position`.
    pub(super) fn settle(&mut self, position: u64) {
        while let Some((until, key)) = self.settling.first().filter(|(until, _)| *until <= position).cloned() {
            self.settling.remove(&(until, key.clone()));
            if let Some(KeyState::Settling { touched: true }) = self.states.remove(&key) {
                self.push(key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use xebec_controllers::{Controller, ObjectRef, Resource};

    use super::*;

    fn key(name: &str) -> Key {
        Key::new(Controller::ReplicaSet, ObjectRef::new(Resource::REPLICA_SETS, "default", name))
    }

    fn wrote(revision: u64) -> Finish {
        Finish { revision, failed: false }
    }

    #[test]
    fn a_key_is_not_handed_out_twice() {
        let mut queue = Queue::default();
        queue.add(key("a"));
        queue.add(key("a"));
        assert_eq!(queue.next(), Some(key("a")));
        assert_eq!(queue.next(), None);
    }

    #[test]
    fn key_waits_until_its_writes_are_observed() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        queue.begin(key("a"));
        queue.add(key("a"));
        assert_eq!(queue.next(), None, "the key is still running");
        queue.finish(key("a"), &wrote(7), 5, now);
        queue.add(key("a"));
        queue.settle(6);
        assert_eq!(queue.next(), None, "the key's writes are not observed yet");
        queue.settle(7);
        assert_eq!(queue.next(), Some(key("a")));
        queue.settle(8);
        assert_eq!(queue.next(), None);
    }

    #[test]
    fn failing_key_backs_off_despite_changes() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        queue.back_off(key("a"), now);
        queue.add(key("a"));
        assert_eq!(queue.next(), None);
        queue.fire_timers(now + INITIAL_BACKOFF);
        assert_eq!(queue.next(), Some(key("a")));
        queue.back_off(key("a"), now);
        assert_eq!(queue.next_timer(), Some(now + INITIAL_BACKOFF * 2));
        for _ in 0..40 {
            queue.back_off(key("a"), now);
        }
        assert_eq!(queue.next_timer(), Some(now + MAX_BACKOFF));
    }

    #[test]
    fn change_queues_key_and_cancels_its_timer() {
        let (mut queue, now) = (Queue::default(), Instant::now());
        queue.add_after(key("a"), Duration::from_secs(4), now);
        queue.add(key("a"));
        assert_eq!(queue.next(), Some(key("a")));
        assert_eq!(queue.next_timer(), None);
    }

    #[test]
    fn slow_controller_does_not_block_others() {
        let mut queue = Queue::default();
        for n in 0..=CONCURRENCY {
            queue.add(key(&n.to_string()));
        }
        while let Some(key) = queue.next() {
            queue.begin(key);
        }
        let node = Key::new(Controller::NodeLifecycle, ObjectRef::cluster(Resource::NODES, "n1"));
        assert!(!queue.has_work());
        queue.add(node.clone());
        assert_eq!((queue.has_work(), queue.next(), queue.next()), (true, Some(node), None));
    }

    #[test]
    fn controllers_are_served_round_robin() {
        let mut queue = Queue::default();
        let node = |name: &str| Key::new(Controller::NodeLifecycle, ObjectRef::cluster(Resource::NODES, name));
        [key("a"), key("b"), key("c"), node("n1"), node("n2")].into_iter().for_each(|key| queue.add(key));
        let order: Vec<Key> = std::iter::from_fn(|| queue.next()).collect();
        assert_eq!(order, [key("a"), node("n1"), key("b"), node("n2"), key("c")]);
    }

    #[test]
    fn concurrency_is_limited_per_controller() {
        let mut queue = Queue::default();
        for n in 0..=CONCURRENCY {
            queue.add(key(&n.to_string()));
        }
        let mut started = 0;
        while let Some(key) = queue.next() {
            queue.begin(key);
            started += 1;
        }
        assert_eq!(started, CONCURRENCY);
    }
}
