//! Delays the termination of pods that still receive traffic.
//!
//! A deleted pod may be an endpoint of Services. Its containers must keep serving until every node has removed it from
//! its rules. The deletion is therefore withheld from the pod's node until all nodes have acknowledged the endpoint
//! change, or [`MAX_HOLD`] has passed. Rolling updates and drains thus lose no requests, and a stuck node causes only a
//! bounded delay. A node's acknowledgement also covers its ingress proxy.
//!
//! A new pod that may share a volume with a held pod is withheld too. If it overtook the deletion, its node would take
//! the two for pods that share the volume on purpose.

use std::collections::{BTreeMap, BTreeSet};

use super::Acknowledged;
use super::pods::PodKey;

/// A time in milliseconds, from any monotonic clock.
pub(in crate::agent_sessions) type Millis = u64;

/// If longer, a stuck node slows every rollout. If shorter, a slow node loses requests: on a busy machine, updating the
/// rules alone may take seconds. Unresponsive nodes are not waited for at all.
const MAX_HOLD: Millis = 10_000;

/// How long packets sent to the pod before the rules changed may still be in flight. On a busy machine, packets queue
/// too.
const IN_FLIGHT_GRACE: Millis = 50;

struct Hold {
    node: String,
    /// When the hold ends, even without all acknowledgements.
    end: Millis,
    /// The generation that removed the pod from its endpoints. Set until all nodes have acknowledged it.
    removed_in: Option<u64>,
}

/// All held pods, indexed so that a release inspects only the pods that are due.
#[derive(Default)]
pub(super) struct Holds {
    pods: BTreeMap<PodKey, Hold>,
    ends: BTreeSet<(Millis, PodKey)>,
    removed_in: BTreeSet<(u64, PodKey)>,
    /// New pods, each with the held pods that it follows.
    successors: BTreeMap<PodKey, Vec<PodKey>>,
}

impl Holds {
    pub(super) fn hold(&mut self, pod: PodKey, node: String, now: Millis) {
        if self.holds_deletion(&pod) {
            return;
        }
        let end = now + MAX_HOLD;
        self.ends.insert((end, pod.clone()));
        self.pods.insert(pod, Hold { node, end, removed_in: None });
    }

    pub(super) fn holds(&self, pod: &PodKey) -> bool {
        self.pods.contains_key(pod) || self.successors.contains_key(pod)
    }

    /// Whether the pod's deletion is being withheld.
    pub(super) fn holds_deletion(&self, pod: &PodKey) -> bool {
        self.pods.contains_key(pod)
    }

    pub(super) fn hold_behind(&mut self, pod: PodKey, predecessors: Vec<PodKey>) {
        self.successors.insert(pod, predecessors);
    }

    /// Ends the holds of new pods whose predecessors are no longer held, and returns these pods.
    pub(super) fn release_successors(&mut self) -> Vec<PodKey> {
        let is_free = |_: &PodKey, predecessors: &mut Vec<PodKey>| {
            predecessors.retain(|pod| self.pods.contains_key(pod));
            predecessors.is_empty()
        };
        self.successors.extract_if(.., is_free).map(|(pod, _)| pod).collect()
    }

    pub(super) fn forget(&mut self, pod: &PodKey) {
        let Some((pod, hold)) = self.pods.remove_entry(pod) else { return };
        if let Some(generation) = hold.removed_in {
            self.removed_in.remove(&(generation, pod.clone()));
        }
        self.ends.remove(&(hold.end, pod));
    }

    /// Drops the holds of a node that is about to get a full sync.
    pub(super) fn forget_node(&mut self, node: &str) {
        let on_node = self.pods.iter().filter(|(_, hold)| hold.node == node);
        let on_node: Vec<PodKey> = on_node.map(|(pod, _)| pod.clone()).collect();
        on_node.iter().for_each(|pod| self.forget(pod));
    }

    /// Processes an endpoint change that involves these pods.
    pub(super) fn network_changed<'a>(
        &mut self,
        generation: u64,
        pods: impl Iterator<Item = &'a PodKey>,
        serves: impl Fn(&PodKey) -> bool,
    ) {
        for pod in pods {
            let Some(hold) = self.pods.get_mut(pod) else { continue };
            let before = hold.removed_in;
            hold.removed_in = if serves(pod) { None } else { before.or(Some(generation)) };
            if hold.removed_in == before {
                continue;
            }
            if let Some(removed_in) = before {
                self.removed_in.remove(&(removed_in, pod.clone()));
            }
            self.removed_in.extend(hold.removed_in.map(|removed_in| (removed_in, pod.clone())));
        }
    }

    /// Ends the holds that are no longer needed, and returns their pods.
    pub(super) fn release(&mut self, now: Millis, acknowledged: &dyn Acknowledged) -> BTreeSet<PodKey> {
        let acknowledged_pods = self.removed_in.iter().take_while(|(generation, _)| acknowledged.by_all(*generation));
        let acknowledged_pods: Vec<PodKey> = acknowledged_pods.map(|(_, pod)| pod.clone()).collect();
        acknowledged_pods.iter().for_each(|pod| self.end_by(pod, now + IN_FLIGHT_GRACE));
        let expired = self.ends.iter().take_while(|(end, _)| *end <= now).map(|(_, pod)| pod.clone());
        let done: BTreeSet<PodKey> = expired.collect();
        done.iter().for_each(|pod| self.forget(pod));
        done
    }

    /// Shortens the hold once all nodes have removed the pod from their rules.
    fn end_by(&mut self, pod: &PodKey, end: Millis) {
        let Some(hold) = self.pods.get_mut(pod) else { return };
        if let Some(generation) = hold.removed_in.take() {
            self.removed_in.remove(&(generation, pod.clone()));
        }
        if end < hold.end {
            self.ends.remove(&(hold.end, pod.clone()));
            self.ends.insert((end, pod.clone()));
            hold.end = end;
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Millis> {
        self.ends.first().map(|(end, _)| *end)
    }
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;

    use super::*;

    /// A fake in which all nodes have programmed this generation. Counts the queries.
    struct Programmed(u64, Cell<usize>);

    impl Acknowledged for Programmed {
        fn by_all(&self, generation: u64) -> bool {
            self.1.set(self.1.get() + 1);
            generation <= self.0
        }
    }

    fn pod(number: usize) -> PodKey {
        ("shop".to_owned(), format!("p{number:04}"))
    }

    #[test]
    fn cost_of_a_change_is_independent_of_held_pod_count() {
        let mut holds = Holds::default();
        (0..1_000).for_each(|number| holds.hold(pod(number), "n1".to_owned(), 100));
        let checks = Cell::new(0);
        let mut change_endpoint = |number: usize, generation: u64, serves: bool| {
            holds.network_changed(generation, [pod(number)].iter(), |_| {
                checks.set(checks.get() + 1);
                serves
            });
        };
        (0..1_000).for_each(|number| change_endpoint(number, 10 + number as u64, false));
        change_endpoint(1, 5_000, true);
        assert_eq!(checks.get(), 1_001, "only the changed pod is checked");
        let programmed = Programmed(11, Cell::new(0));
        assert!(holds.release(200, &programmed).is_empty(), "in-flight packets are waited for");
        assert_eq!(programmed.1.get(), 2, "the search stops at the first pod that must wait");
        assert_eq!(holds.next_deadline(), Some(200 + IN_FLIGHT_GRACE));
        assert_eq!(
            holds.release(200 + IN_FLIGHT_GRACE, &programmed),
            BTreeSet::from([pod(0)]),
            "pod 1 is serving again"
        );
        assert_eq!((holds.next_deadline(), holds.holds(&pod(1))), (Some(100 + MAX_HOLD), true));
        assert_eq!(holds.release(100 + MAX_HOLD, &programmed).len(), 999, "no hold outlasts the limit");
        assert!(holds.ends.is_empty() && holds.removed_in.is_empty());
    }
}
