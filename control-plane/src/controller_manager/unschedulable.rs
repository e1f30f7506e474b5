//! Holds unschedulable pods until the cluster changes in a way that can help them.
//!
//! Pods wait in equivalence classes: either all pods of a class fit, or none does. After a change, one pod is retried
//! from each class that the change can help, and the others only once that pod is scheduled. So the cost does not
//! depend on how many pods wait. Pods that wait for a preemption are tracked individually, each with its nominated node
//! (`nominated.rs`).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;
use xebec_scheduler::{ChangeEffect, Unfit};

use super::nominated::Nominated;
use super::scheduling::QueueKey;

/// The minimum interval between retries, however often the cluster changes.
const MIN_RETRY_INTERVAL: Duration = Duration::from_millis(50);
/// The interval between full scans of all nodes for an unschedulable class. A full scan finds preemption victims and
/// the reasons to report.
pub(super) const FULL_SCAN_INTERVAL: Duration = Duration::from_secs(1);

/// The scheduler's id for pods with identical requirements, and their priority if they may preempt.
pub(super) type Class = (u64, Option<i32>);

struct ClassPods {
    pods: BTreeSet<(QueueKey, Arc<str>)>,
    unfit: Arc<Unfit>,
    /// When all nodes were last scanned for a pod of this class.
    last_scan: Instant,
}

/// A pod that fits on no node.
pub(super) struct UnschedulablePod {
    pub(super) queue_key: QueueKey,
    pub(super) class: Class,
    pub(super) unfit: Arc<Unfit>,
    /// When all nodes were last scanned for this pod or another of its class.
    pub(super) last_scan: Instant,
}

#[derive(Default)]
pub(super) struct UnschedulablePods {
    by_class: BTreeMap<Class, ClassPods>,
    /// The class and queue key of each pod, by UID.
    pods: BTreeMap<Arc<str>, (Class, QueueKey)>,
    /// Pods that wait for a preemption on their nominated node.
    nominated: Nominated,
    /// Classes that were retried without a full scan, by the time at which the next full scan is due.
    pending_scans: BTreeSet<(Instant, Class)>,
    /// The cluster changes since the last retry.
    changes: BTreeSet<ChangeEffect>,
    last_retry: Option<Instant>,
}

impl UnschedulablePods {
    pub(super) fn record_change(&mut self, effect: ChangeEffect) {
        if effect != ChangeEffect::None {
            self.changes.insert(effect);
        }
    }

    /// Records that pods were added to or removed from a node other than by the scheduler.
    pub(super) fn record_node_change(&mut self, node: &str) {
        self.nominated.note_node(node);
    }

    /// Records that a pod waits for a preemption on `node`.
    pub(super) fn nominate(&mut self, uid: &Arc<str>, node: &Arc<str>) {
        self.nominated.put(uid, node);
    }

    /// Adds a pod to its class.
    pub(super) fn insert(&mut self, uid: &Arc<str>, pod: UnschedulablePod, now: Instant) {
        let UnschedulablePod { queue_key, class, unfit, last_scan } = pod;
        let class_pods = self.by_class.entry(class).or_insert_with(|| ClassPods {
            pods: BTreeSet::new(),
            unfit: unfit.clone(),
            last_scan,
        });
        class_pods.pods.insert((queue_key, uid.clone()));
        (class_pods.unfit, class_pods.last_scan) = (unfit, last_scan.max(class_pods.last_scan));
        if class_pods.last_scan < now {
            self.pending_scans.insert((class_pods.last_scan + FULL_SCAN_INTERVAL, class));
        }
        self.pods.insert(uid.clone(), (class, queue_key));
    }

    pub(super) fn remove(&mut self, uid: &Arc<str>) {
        self.nominated.remove(uid);
        let Some((class, queue_key)) = self.pods.remove(uid) else { return };
        let Some(class_pods) = self.by_class.get_mut(&class) else { return };
        class_pods.pods.remove(&(queue_key, uid.clone()));
        if class_pods.pods.is_empty() {
            self.by_class.remove(&class);
        }
    }

    /// Returns all pods of a class, with the time of the last full scan.
    pub(super) fn pods_of_class(&self, class: Class) -> Vec<(Arc<str>, Instant)> {
        let class_pods = self.by_class.get(&class).into_iter();
        class_pods
            .flat_map(|class_pods| class_pods.pods.iter().map(|(_, uid)| (uid.clone(), class_pods.last_scan)))
            .collect()
    }

    /// Returns the pods to retry now, with the time of their last full scan.
    pub(super) fn due(&mut self, now: Instant) -> Vec<(Arc<str>, Option<Instant>)> {
        let mut classes = BTreeSet::new();
        while let Some((_, class)) = self.pending_scans.first().copied().filter(|(at, _)| *at <= now) {
            self.pending_scans.pop_first();
            classes.insert(class);
        }
        let mut due = Vec::new();
        let has_changes = !self.changes.is_empty() || self.nominated.is_due();
        if has_changes && self.last_retry.is_none_or(|at| at + MIN_RETRY_INTERVAL <= now) {
            let changes = std::mem::take(&mut self.changes);
            self.last_retry = Some(now);
            let is_helped =
                |class_pods: &ClassPods| changes.iter().any(|effect| class_pods.unfit.is_helped_by(*effect));
            classes
                .extend(self.by_class.iter().filter(|(_, class_pods)| is_helped(class_pods)).map(|(class, _)| *class));
            if !changes.is_empty() {
                self.nominated.note_all();
            }
            due.extend(self.nominated.take().into_iter().map(|uid| (uid, None)));
        }
        let by_class = classes.iter().filter_map(|class| self.by_class.get(class));
        due.extend(
            by_class.filter_map(|class_pods| Some((class_pods.pods.first()?.1.clone(), Some(class_pods.last_scan)))),
        );
        due
    }

    /// Returns when the next retry is due if nothing else changes.
    pub(super) fn next_timer(&self) -> Option<Instant> {
        let has_pods = !self.pods.is_empty() || !self.nominated.is_empty();
        let has_changes = (has_pods && !self.changes.is_empty()) || self.nominated.is_due();
        let retry = self.last_retry.filter(|_| has_changes).map(|at| at + MIN_RETRY_INTERVAL);
        [retry, self.pending_scans.first().map(|(at, _)| *at)].into_iter().flatten().min()
    }
}

#[cfg(test)]
mod tests {
    use std::cmp::Reverse;

    use xebec_scheduler::{Preemption, Reason, Reasons};

    use super::*;

    const CLASS: Class = (1, None);

    fn unschedulable_pod(arrival: u64, reason: Reason, last_scan: Instant) -> UnschedulablePod {
        let unfit = Unfit { nodes: 1, reasons: Reasons::from([(reason, 1)]), preemption: Preemption::Never };
        UnschedulablePod {
            queue_key: (Reverse(0), (arrival, arrival)),
            class: CLASS,
            unfit: Arc::new(unfit),
            last_scan,
        }
    }

    fn names(due: Vec<(Arc<str>, Option<Instant>)>) -> Vec<String> {
        due.into_iter().map(|(uid, _)| uid.to_string()).collect()
    }

    #[test]
    fn only_one_pod_of_a_class_is_retried() {
        let (mut unschedulable, now) = (UnschedulablePods::default(), Instant::now());
        for arrival in 0..1000 {
            unschedulable.insert(
                &format!("{arrival:03}").into(),
                unschedulable_pod(arrival, Reason::TooManyPods, now),
                now,
            );
        }
        assert!(unschedulable.due(now).is_empty() && unschedulable.next_timer().is_none(), "nothing has changed");
        unschedulable.record_change(ChangeEffect::PodGone);
        assert_eq!(names(unschedulable.due(now)), ["000"]);
        unschedulable.remove(&"000".into());
        assert_eq!(unschedulable.pods_of_class(CLASS).len(), 999);
        unschedulable.record_change(ChangeEffect::PodGone);
        assert_eq!(unschedulable.next_timer(), Some(now + MIN_RETRY_INTERVAL));
        assert!(unschedulable.due(now).is_empty(), "too early");
        assert_eq!(names(unschedulable.due(now + MIN_RETRY_INTERVAL)), ["001"]);
    }

    #[test]
    fn irrelevant_change_retries_only_nominated_pods() {
        let (mut unschedulable, now) = (UnschedulablePods::default(), Instant::now());
        unschedulable.insert(&"picky".into(), unschedulable_pod(1, Reason::Selector, now), now);
        unschedulable.nominate(&"nominated".into(), &"n1".into());
        unschedulable.record_change(ChangeEffect::PodGone);
        assert_eq!(names(unschedulable.due(now)), ["nominated"]);
        unschedulable.record_change(ChangeEffect::MayFit);
        assert_eq!(names(unschedulable.due(now + MIN_RETRY_INTERVAL)), ["nominated", "picky"]);
    }

    #[test]
    fn retry_without_a_full_scan_schedules_one_for_later() {
        let (mut unschedulable, last_scan) = (UnschedulablePods::default(), Instant::now());
        unschedulable.insert(
            &"a".into(),
            unschedulable_pod(1, Reason::TooManyPods, last_scan),
            last_scan + MIN_RETRY_INTERVAL,
        );
        assert_eq!(unschedulable.next_timer(), Some(last_scan + FULL_SCAN_INTERVAL));
        assert!(unschedulable.due(last_scan + MIN_RETRY_INTERVAL).is_empty());
        assert_eq!(names(unschedulable.due(last_scan + FULL_SCAN_INTERVAL)), ["a"]);
        assert_eq!(unschedulable.next_timer(), None);
    }
}
