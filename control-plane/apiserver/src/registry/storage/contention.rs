//! Lets every writer of a much-changed object succeed.
//!
//! A write is retried until its deadline. Once two have conflicted, this master's writes of that object take turns, so
//! that a burst costs about one attempt each, and not one for each other writer.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::OwnedMutexGuard;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// More conflicts than this mean that writers elsewhere never pause, or that nothing changes between the attempts.
const IMMEDIATE_ATTEMPTS: u32 = 64;
const RETRY_DELAY: Duration = Duration::from_millis(10);
/// A write loses its turn after waiting this long for a webhook, which may hang or write the same object.
const MAX_DECISION_TIME: Duration = Duration::from_millis(250);
/// After this many turns, a master pauses for a quarter of their time. The leader would otherwise always be first.
const TURNS_PER_PAUSE: u32 = 16;

/// The turns since the last pause, and when they began.
type Queue = tokio::sync::Mutex<(u32, Instant)>;

/// The queues of the objects that are contended now, by key.
#[derive(Default)]
pub(in crate::registry) struct Contention(Mutex<BTreeMap<Bytes, Weak<Queue>>>);

impl Contention {
    fn queue(&self, key: &Bytes, has_conflicted: bool) -> Option<Arc<Queue>> {
        let mut queues = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let existing = queues.get(key).and_then(Weak::upgrade);
        if existing.is_some() || !has_conflicted {
            return existing;
        }
        queues.retain(|_, queue| queue.strong_count() > 0);
        let queue = Arc::new(Queue::new((0, Instant::now())));
        queues.insert(key.clone(), Arc::downgrade(&queue));
        Some(queue)
    }
}

/// The attempts of one write.
pub(in crate::registry) struct Attempts {
    deadline: Instant,
    count: u32,
    turn: Option<OwnedMutexGuard<(u32, Instant)>>,
}

impl Attempts {
    pub(in crate::registry) fn until(deadline: Instant) -> Attempts {
        Attempts { deadline, count: 0, turn: None }
    }

    /// Returns whether there is time for another attempt.
    pub(in crate::registry) async fn next(&mut self) -> bool {
        self.count += 1;
        if self.count > IMMEDIATE_ATTEMPTS {
            self.turn = None;
            sleep(RETRY_DELAY).await;
        }
        self.count == 1 || Instant::now() < self.deadline
    }

    /// Like `next`, but also waits for this write's turn if the object is contended.
    pub(in crate::registry) async fn next_in_turn(&mut self, contention: &Contention, key: &Bytes) -> bool {
        if !self.next().await {
            return false;
        }
        let Some(queue) = contention.queue(key, self.count > 1).filter(|_| self.turn.is_none()) else { return true };
        let Ok(mut turn) = timeout_at(self.deadline, queue.lock_owned()).await else { return false };
        let (turns, since) = *turn;
        *turn = if turns < TURNS_PER_PAUSE {
            (turns + 1, since)
        } else {
            sleep((since.elapsed() / 4).min(MAX_DECISION_TIME)).await;
            (0, Instant::now())
        };
        self.turn = Some(turn);
        true
    }

    /// Whether the object has probably changed since this write arrived.
    pub(in crate::registry) fn is_contended(&self) -> bool {
        self.count > 1 || self.turn.is_some()
    }

    /// Waits for `decision`, and gives up the turn if that takes long.
    pub(in crate::registry) async fn decide<T>(&mut self, mut decision: impl Future<Output = T> + Unpin) -> T {
        if self.turn.is_some()
            && let Ok(decided) = timeout(MAX_DECISION_TIME, &mut decision).await
        {
            return decided;
        }
        self.turn = None;
        decision.await
    }
}
