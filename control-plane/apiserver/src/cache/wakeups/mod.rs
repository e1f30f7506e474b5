//! Wakes only the readers that a change may concern, instead of all readers of its kind.
//!
//! Each sleeping reader has a wakeup registered under one topic: a key prefix (a kind, a namespace or an object), or
//! the pods of a node. A change concerns every prefix of its key, and the pod's old and new node. So every reader that
//! could see the object before or after the change is woken.
//!
//! A wakeup stores the number of the first relevant change since it was last polled. A reader that had caught up
//! continues from there, so it can sleep while unrelated changes overwrite the ring many times:
//!
//! ```text
//! ring        … 40 41 42 43 44 45 46 47 …
//! relevant            ^ read      ^ woken: continue at 46; 43 to 45 are irrelevant and may have been dropped
//! ```

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use tokio::sync::Notify;

use super::{CacheEvent, is_pods};

/// The changes that a reader subscribes to. It may be woken for more than it needs, but never for less.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum Topic {
    /// This exact key, or all keys with this prefix if it ends with a slash.
    Prefix(Bytes),
    /// The pods of a node.
    OnNode(String),
}

/// Marks a wakeup with no pending change.
const NO_CHANGE: u64 = u64::MAX;

/// Wakes one reader.
pub(super) struct Wakeup {
    first: AtomicU64,
    waiting: Notify,
}

impl Wakeup {
    /// Takes the number of the first change since the last call, if there was one.
    pub(super) fn take(&self) -> Option<u64> {
        Some(self.first.swap(NO_CHANGE, Ordering::AcqRel)).filter(|number| *number != NO_CHANGE)
    }

    /// Waits for a change after the last [`Wakeup::take`]. May return spuriously.
    pub(super) async fn notified(&self) {
        self.waiting.notified().await;
    }

    /// Records a change and returns whether it is the first pending one.
    fn record(&self, number: u64) -> bool {
        self.first.compare_exchange(NO_CHANGE, number, Ordering::AcqRel, Ordering::Acquire).is_ok()
    }

    pub(super) fn wake(&self) {
        self.waiting.notify_one();
    }
}

/// The wakeups of a cache's readers, by topic.
#[derive(Default)]
pub(super) struct Wakeups {
    by_topic: HashMap<Topic, Vec<Arc<Wakeup>>>,
}

impl Wakeups {
    pub(super) fn register(&mut self, topic: Topic) -> Arc<Wakeup> {
        let wakeup = Arc::new(Wakeup { first: AtomicU64::new(NO_CHANGE), waiting: Notify::new() });
        self.by_topic.entry(topic).or_default().push(wakeup.clone());
        wakeup
    }

    pub(super) fn unregister(&mut self, topic: &Topic, wakeup: &Arc<Wakeup>) {
        let Some(wakeups) = self.by_topic.get_mut(topic) else { return };
        wakeups.retain(|other| !Arc::ptr_eq(other, wakeup));
        if wakeups.is_empty() {
            self.by_topic.remove(topic);
        }
    }

    /// Records a change that is already in the ring. Wakeups that had no pending change are added to `to_wake`.
    pub(super) fn record(&self, event: &CacheEvent, number: u64, to_wake: &mut Vec<Arc<Wakeup>>) {
        let concerned = topics(event).filter_map(|topic| self.by_topic.get(&topic)).flatten();
        to_wake.extend(concerned.filter(|wakeup| wakeup.record(number)).cloned());
    }

    /// Wakes all readers because their history has been reset.
    pub(super) fn wake_all(&self) {
        for wakeup in self.by_topic.values().flatten() {
            wakeup.record(0);
            wakeup.wake();
        }
    }
}

/// The topics that a change concerns.
fn topics(event: &CacheEvent) -> impl Iterator<Item = Topic> + '_ {
    let slashes = event.key.iter().enumerate().filter(|(_, byte)| **byte == b'/').map(|(at, _)| at + 1);
    let prefixes = slashes.chain([event.key.len()]).map(|end| Topic::Prefix(event.key.slice(..end)));
    let versions = event.previous.iter().chain(&event.current).filter(|_| is_pods(event.kind));
    prefixes.chain(versions.filter_map(|entry| Some(Topic::OnNode(entry.node()?.to_owned()))))
}

#[cfg(test)]
mod tests;
