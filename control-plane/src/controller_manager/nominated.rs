//! Tracks preempting pods that are nominated to a node and wait for their victims to terminate.
//!
//! A pod is retried immediately when its node changes. A change elsewhere can help any of these pods but rarely does,
//! so they are retried round-robin, a few at a time. The cost of a change is therefore independent of the number of
//! nominated pods.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

/// The number of pods retried at a time after a change elsewhere.
const RETRY_BATCH: usize = 16;

/// The nominated pods and their retry state.
#[derive(Default)]
pub(super) struct Nominated {
    /// The node of each pod.
    nodes: BTreeMap<Arc<str>, Arc<str>>,
    pods: BTreeMap<Arc<str>, BTreeSet<Arc<str>>>,
    /// The pods whose node has changed.
    due: BTreeSet<Arc<str>>,
    /// The last pod that was retried in the round-robin. `left` counts those that remain.
    last: Arc<str>,
    remaining: usize,
}

impl Nominated {
    pub(super) fn put(&mut self, uid: &Arc<str>, node: &Arc<str>) {
        self.remove(uid);
        self.nodes.insert(uid.clone(), node.clone());
        self.pods.entry(node.clone()).or_default().insert(uid.clone());
    }

    pub(super) fn remove(&mut self, uid: &str) {
        self.due.remove(uid);
        let Some(node) = self.nodes.remove(uid) else { return };
        if let Some(pods) = self.pods.get_mut(&node) {
            pods.remove(uid);
            if pods.is_empty() {
                self.pods.remove(&node);
            }
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.nodes.is_empty()
    }

    /// Whether any pod is due for a retry.
    pub(super) fn is_due(&self) -> bool {
        !self.due.is_empty() || (self.remaining > 0 && !self.is_empty())
    }

    /// Records a change on a node.
    pub(super) fn note_node(&mut self, node: &str) {
        self.due.extend(self.pods.get(node).into_iter().flatten().cloned());
    }

    /// Records a change that may help any nominated pod.
    pub(super) fn note_all(&mut self) {
        self.remaining = self.nodes.len();
    }

    /// Takes the pods to retry now.
    pub(super) fn take(&mut self) -> BTreeSet<Arc<str>> {
        let mut due = std::mem::take(&mut self.due);
        for _ in 0..self.remaining.min(RETRY_BATCH) {
            let later = self.nodes.range::<str, _>((Bound::Excluded(&*self.last), Bound::Unbounded)).next();
            let Some((next, _)) = later.or_else(|| self.nodes.first_key_value()) else { break };
            self.last = next.clone();
            due.insert(next.clone());
        }
        self.remaining = self.remaining.saturating_sub(RETRY_BATCH);
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_change_retries_its_pod_and_other_changes_retry_in_batches() {
        let mut nominated = Nominated::default();
        (0..1_000).for_each(|pod| nominated.put(&format!("p{pod:03}").into(), &format!("n{pod:03}").into()));
        assert!(!nominated.is_due() && nominated.take().is_empty());
        nominated.note_node("n500");
        assert_eq!(nominated.take(), BTreeSet::from(["p500".into()]));
        nominated.note_all();
        let mut tried = BTreeSet::new();
        while nominated.is_due() {
            let now = nominated.take();
            assert!(now.len() <= RETRY_BATCH);
            tried.extend(now);
        }
        assert_eq!(tried.len(), 1_000, "every pod is retried");
        nominated.note_node("n001");
        nominated.remove("p001");
        assert!(!nominated.is_due());
    }
}
