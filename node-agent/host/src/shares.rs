//! Divides a limited node resource among pods, namespaces or callers, so that none of them can exhaust it.
//!
//! [`FairLimiter`] rejects, [`FairScheduler`] queues, and [`RecentConnections`] closes a caller's oldest connection.
//! All of them retain a key only while it holds something.

use std::collections::{BTreeMap, VecDeque};
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use crate::keyed_locks::KeyedLocks;

/// Counts the slots that each key holds. Clones share the counts.
#[derive(Clone, Debug)]
pub struct SlotCounter<K>(Arc<Mutex<Counts<K>>>);

#[derive(Debug)]
struct Counts<K> {
    by_key: BTreeMap<K, usize>,
    total: usize,
}

/// Released when it is dropped.
#[derive(Debug)]
pub struct Slot<K: Ord> {
    counter: SlotCounter<K>,
    key: K,
}

impl<K> Default for SlotCounter<K> {
    fn default() -> Self {
        SlotCounter(Arc::new(Mutex::new(Counts { by_key: BTreeMap::new(), total: 0 })))
    }
}

impl<K> SlotCounter<K> {
    fn lock(&self) -> MutexGuard<'_, Counts<K>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<K: Clone + Ord> SlotCounter<K> {
    /// Takes a slot if `admits` returns true for the number of slots held by the key and by all keys.
    pub fn take_if(&self, key: K, admits: impl FnOnce(usize, usize) -> bool) -> Option<Slot<K>> {
        let mut counts = self.lock();
        if !admits(counts.by_key.get(&key).copied().unwrap_or_default(), counts.total) {
            return None;
        }
        counts.total += 1;
        *counts.by_key.entry(key.clone()).or_default() += 1;
        Some(Slot { counter: self.clone(), key })
    }
}

impl<K: Ord> Drop for Slot<K> {
    fn drop(&mut self) {
        let mut counts = self.counter.lock();
        counts.total -= 1;
        match counts.by_key.get_mut(&self.key) {
            Some(held) if *held > 1 => *held -= 1,
            _ => drop(counts.by_key.remove(&self.key)),
        }
    }
}

/// A fair limit: a key gets another slot only while it holds fewer than are free. So several greedy keys together still
/// leave room for a new one.
#[derive(Clone, Debug)]
pub struct FairLimiter<K> {
    counter: SlotCounter<K>,
    total: usize,
    per_key: usize,
}

impl<K: Clone + Ord> FairLimiter<K> {
    pub fn new(total: usize, per_key: usize) -> FairLimiter<K> {
        FairLimiter { counter: SlotCounter::default(), total, per_key }
    }

    pub fn try_take(&self, key: K) -> Option<Slot<K>> {
        self.counter.take_if(key, |held, used| held < self.per_key && held + used < self.total)
    }
}

/// Schedules blocking work that pods cause, off the async threads. Pods take turns, one piece of work each, on at most
/// half of the cores.
#[derive(Debug)]
pub struct FairScheduler {
    pods: KeyedLocks,
    threads: Arc<Semaphore>,
}

/// Permission to run one piece of work.
pub struct Turn {
    _pod: tokio::sync::OwnedMutexGuard<()>,
    _thread: Option<tokio::sync::OwnedSemaphorePermit>,
}

impl Default for FairScheduler {
    fn default() -> FairScheduler {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        FairScheduler { pods: KeyedLocks::default(), threads: Arc::new(Semaphore::new((cores / 2).max(1))) }
    }
}

impl FairScheduler {
    /// Waits behind the pod's own work, and then behind at most one piece of each other pod.
    pub async fn wait(&self, pod: &str) -> Turn {
        let pod = self.pods.lock(pod).await;
        Turn { _pod: pod, _thread: self.threads.clone().acquire_owned().await.ok() }
    }
}

impl Turn {
    /// Runs the work on a blocking thread. It completes even if the returned future is dropped.
    pub fn run<T: Send + 'static>(self, work: impl FnOnce() -> T + Send + 'static) -> tokio::task::JoinHandle<T> {
        tokio::task::spawn_blocking(move || {
            let _turn = self;
            work()
        })
    }
}

/// The open connections of a listener, by the caller's address.
#[derive(Debug, Default)]
pub struct RecentConnections(BTreeMap<IpAddr, VecDeque<CancellationToken>>);

impl RecentConnections {
    /// Records a new connection, and cancels the caller's oldest if it then has more than `max`. The returned token is
    /// cancelled when the connection must close; the connection's task cancels it when it finishes.
    pub fn admit(&mut self, caller: IpAddr, max: usize) -> CancellationToken {
        self.0.retain(|_, open| {
            open.retain(|connection| !connection.is_cancelled());
            !open.is_empty()
        });
        let (open, connection) = (self.0.entry(caller).or_default(), CancellationToken::new());
        open.push_back(connection.clone());
        if open.len() > max {
            open[0].cancel();
        }
        connection
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;

    use super::*;

    #[test]
    fn greedy_keys_leave_room_for_others_and_are_forgotten_afterwards() {
        let shares = FairLimiter::new(100, 40);
        let take_all = |key| std::iter::from_fn(|| shares.try_take(key)).collect::<Vec<_>>();
        let held = ["a", "b", "c"].map(take_all);
        assert_eq!(held.each_ref().map(Vec::len), [40, 30, 15]);
        assert!(shares.try_take("d").is_some());
        drop(held);
        let counts = shares.counter.lock();
        assert_eq!((counts.total, counts.by_key.len()), (0, 0));
    }

    #[tokio::test]
    async fn a_pod_with_many_containers_gets_one_turn_before_the_next_pod() {
        let turns = FairScheduler { pods: KeyedLocks::default(), threads: Arc::new(Semaphore::new(1)) };
        let first = turns.wait("noisy").await;
        let [mut second, mut quiet] = ["noisy", "quiet"].map(|pod| Box::pin(turns.wait(pod)));
        assert!((&mut second).now_or_never().is_none() && (&mut quiet).now_or_never().is_none());
        drop(first);
        assert!((&mut second).now_or_never().is_none());
        assert!(quiet.now_or_never().is_some());
    }

    #[test]
    fn client_over_limit_loses_its_oldest_connection() {
        let mut recent = RecentConnections::default();
        let open = [1, 2, 2, 2].map(|caller| recent.admit([10, 0, 0, caller].into(), 2));
        assert_eq!(open.each_ref().map(CancellationToken::is_cancelled), [false, true, false, false]);
    }
}
