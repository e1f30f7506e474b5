//! The scheduling queue: pending pods and their state transitions.
//!
//! ```text
//!  unbound pod ─▶ waiting ─place─▶ binding ─▶ bound (observed in the cache)
//!                  ▲  ▲               │ rejected
//!                  │  └───────────────┘ after a backoff
//!                  └── a change may help: unfit ◀─place─ no node fits, or it is preempting
//! ```
//!
//! Pods with claims are handled in `scheduling/claimed.rs`. `scheduling/profiles.rs` decides which pods this scheduler
//! is responsible for.

mod claimed;
mod profiles;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use profiles::Profiles;
use tokio::task::JoinSet;
use tokio::time::Instant;
use xebec_apiserver::blocking::run_blocking;
use xebec_apiserver::request::STALLED_AFTER;
use xebec_controllers::{ObjectRef, Resource};
use xebec_model::Object;
use xebec_model::pod::PodInfo;
use xebec_scheduler::{Candidate, ChangeEffect, ClaimKey, Decision, PodRequirements, Snapshot, Unfit, Victim};

use super::arrival_order::{ArrivalOrder, Position};
use super::binding::{Binder, PodId};
use super::claims::{Claims, PodClaims, PodsToActivate};
use super::cluster_objects;
use super::unschedulable::{Class, FULL_SCAN_INTERVAL, UnschedulablePod, UnschedulablePods};

/// The maximum number of pods scheduled in one batch.
const MAX_BATCH: usize = 4096;
/// The maximum number of writes in flight. More would only queue up at the Raft log.
const CONCURRENCY: usize = 512;
/// A batch of this size may block other tasks on the thread.
const BLOCKING_BATCH_SIZE: usize = 32;
/// The initial backoff after a rejected binding. It doubles up to `MAX_BACKOFF`.
const INITIAL_BACKOFF: Duration = Duration::from_millis(200);
const MAX_BACKOFF: Duration = Duration::from_secs(10);
/// How long a victim whose preemption failed still counts as terminating before preemption is tried again.
const PREEMPTION_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Orders pods by descending priority, then by arrival.
pub(super) type QueueKey = (Reverse<i32>, Position);

struct PendingPod {
    id: PodId,
    queue_key: QueueKey,
    object: Object,
    claims: PodClaims,
    stage: Stage,
    /// How often the pod's binding was rejected.
    rejections: u32,
    /// The class of pods that are unschedulable for the same reasons.
    class: Option<Class>,
    /// When all nodes were last evaluated for this pod or an equivalent one.
    last_evaluated: Option<Instant>,
    /// The last reported reason why the pod is unschedulable, and its nominated node.
    reported: Option<(Arc<Unfit>, Option<Arc<str>>)>,
}

impl PendingPod {
    /// `demand` overrides the pod's own requirements if its claims add to them.
    fn candidate<'a>(
        &'a self,
        demand: Option<&'a PodRequirements>,
        profiles: &'a Profiles,
        now: Instant,
    ) -> Candidate<'a> {
        let candidate = Candidate::new(&self.object).expect("only pods are queued");
        let profile = profiles.of(candidate.pod).unwrap_or(candidate.profile);
        Candidate { is_due: self.is_due(now), demand: demand.unwrap_or(candidate.demand), profile, ..candidate }
    }

    fn is_due(&self, now: Instant) -> bool {
        self.last_evaluated.is_none_or(|last_evaluated| last_evaluated + FULL_SCAN_INTERVAL <= now)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Queued for scheduling.
    Waiting,
    /// No node fits at the moment.
    Unfit,
    /// Being bound.
    Binding,
    /// The binding was rejected, and the pod is backing off until this time.
    Backoff(Instant),
}

/// The result of a write task.
pub(super) enum TaskResult {
    /// A binding succeeded or was rejected. `unwritten` lists the claims whose chosen devices were not written.
    Bound { uid: Arc<str>, bound: bool, unwritten: Vec<ClaimKey> },
    /// A preemption succeeded or failed.
    Preempted { uid: Arc<str>, succeeded: bool },
    /// A write that needs no follow-up, such as a status update or a volume choice, has finished.
    Written,
}

pub(super) struct Scheduling {
    snapshot: Snapshot,
    pods: BTreeMap<Arc<str>, PendingPod>,
    /// The pods to schedule, in order.
    active: BTreeSet<(QueueKey, Arc<str>)>,
    unschedulable: UnschedulablePods,
    backoff: BTreeSet<(Instant, Arc<str>)>,
    /// The victims whose preemption failed.
    failed_preemptions: BTreeSet<(Instant, Arc<str>)>,
    claims: Claims,
    profiles: Profiles,
    arrival_order: ArrivalOrder,
    binder: Binder,
}

impl Scheduling {
    pub(super) fn new(binder: Binder) -> Self {
        Self {
            snapshot: Snapshot::new(),
            pods: BTreeMap::new(),
            active: BTreeSet::new(),
            unschedulable: UnschedulablePods::default(),
            backoff: BTreeSet::new(),
            failed_preemptions: BTreeSet::new(),
            claims: Claims::default(),
            profiles: Profiles::default(),
            arrival_order: ArrivalOrder::default(),
            binder,
        }
    }

    /// Applies a change to an object, given its previous and current state.
    pub(super) fn apply(&mut self, object: &ObjectRef, before: Option<&Object>, current: Option<&Object>) {
        let effect = match object.resource {
            Resource::PODS => self.apply_pod(object, before, current),
            Resource::CONFIG_MAPS if Profiles::is_config_map(object) => {
                self.change_profiles(current);
                ChangeEffect::None
            }
            resource if Claims::concerns(resource) => {
                let (effect, to_activate) = self.claims.apply(object, current);
                self.activate(to_activate);
                effect
            }
            _ => cluster_objects::apply(&mut self.snapshot, object, current),
        };
        self.unschedulable.record_change(effect);
    }

    /// Applies a change of the profiles. Pending pods may move to or from another scheduler, and unschedulable pods may
    /// now fit.
    fn change_profiles(&mut self, current: Option<&Object>) {
        if !self.profiles.update(current) {
            return;
        }
        for pod in self.binder.all_unbound() {
            let meta = pod.meta();
            let object = ObjectRef::new(Resource::PODS, meta.namespace.as_deref().unwrap_or_default(), &meta.name);
            let effect = self.apply_pod(&object, Some(&pod), Some(&pod));
            self.unschedulable.record_change(effect);
        }
        self.activate(self.pods.keys().cloned().collect());
    }

    fn apply_pod(&mut self, object: &ObjectRef, before: Option<&Object>, current: Option<&Object>) -> ChangeEffect {
        let [old, uid] = [before, current].map(|pod| pod.map(|pod| pod.meta().uid.as_str()));
        if let Some(old) = old.filter(|_| old != uid) {
            self.stop_waiting(&old.into());
            self.vacate(old);
            self.unschedulable.record_change(self.snapshot.remove_pod(old));
        }
        let Some(current) = current else { return ChangeEffect::None };
        let Some(pod) = current.pod() else { return ChangeEffect::None };
        let uid: Arc<str> = current.meta().uid.as_str().into();
        if needs_scheduling(current, pod) && self.profiles.of(pod).is_some() {
            self.enqueue(object, uid, current, pod);
            return ChangeEffect::None;
        }
        self.stop_waiting(&uid);
        match pod.node.as_ref().filter(|_| !pod.phase.is_final()) {
            Some(node) => self.claims.occupy(&uid, &PodClaims::of(object, pod), node),
            None => self.vacate(&uid),
        }
        if pod.node.is_none() {
            // The pod is no longer pending. A finalizer may keep it around for long, but no capacity is reserved for
            // it.
            return self.snapshot.remove_pod(&uid);
        }
        self.snapshot.apply_pod(current.meta(), pod)
    }

    /// Releases a pod's claims for other pods.
    fn vacate(&mut self, uid: &str) {
        let to_activate = self.claims.vacate(uid);
        self.activate(to_activate);
    }

    /// Applies the effect of a claim change on unschedulable pods, and retries the listed pods.
    fn apply_claim_effects(&mut self, (effect, to_activate): (ChangeEffect, PodsToActivate)) {
        self.unschedulable.record_change(effect);
        self.activate(to_activate);
    }

    /// Retries those of `pods` that are unschedulable.
    fn activate(&mut self, pods: PodsToActivate) {
        for uid in pods {
            if self.pods.get(&uid).is_some_and(|pod| pod.stage == Stage::Unfit) {
                self.try_again(&uid, None);
            }
        }
    }

    fn enqueue(&mut self, object: &ObjectRef, uid: Arc<str>, current: &Object, pod: &PodInfo) {
        let claims = PodClaims::of(object, pod);
        if self.pods.get(&uid).is_some_and(|pending| pending.claims != claims && pending.stage != Stage::Binding) {
            self.stop_waiting(&uid);
        }
        if let Some(pending) = self.pods.get_mut(&uid) {
            let before = std::mem::replace(&mut pending.object, current.clone());
            let is_same = before.meta().labels == current.meta().labels
                && before.pod().is_some_and(|before| before.demand == pod.demand);
            if !is_same && pending.stage == Stage::Unfit {
                (pending.class, pending.last_evaluated) = (None, None);
                self.set_stage(&uid, Stage::Waiting);
            }
            return;
        }
        let queue_key = (Reverse(pod.priority), self.arrival_order.add(pod.demand.group));
        let id = PodId { object: object.clone(), uid: uid.clone() };
        self.claims.wait(&uid, &claims);
        let (object, stage) = (current.clone(), Stage::Binding);
        let waiting = PendingPod {
            id,
            queue_key,
            object,
            claims,
            stage,
            rejections: 0,
            class: None,
            last_evaluated: None,
            reported: None,
        };
        self.pods.insert(uid.clone(), waiting);
        self.set_stage(&uid, Stage::Waiting);
    }

    fn stop_waiting(&mut self, uid: &Arc<str>) {
        self.leave_stage(uid);
        if let Some(pod) = self.pods.remove(uid) {
            let effects = self.claims.stop_waiting(uid, &pod.claims, pod.stage == Stage::Binding);
            self.apply_claim_effects(effects);
        }
    }

    fn set_stage(&mut self, uid: &Arc<str>, stage: Stage) {
        self.leave_stage(uid);
        let Some(pod) = self.pods.get_mut(uid) else { return };
        pod.stage = stage;
        match stage {
            Stage::Waiting => _ = self.active.insert((pod.queue_key, uid.clone())),
            Stage::Backoff(until) => _ = self.backoff.insert((until, uid.clone())),
            // The caller, which knows the reason, adds an unschedulable pod to the right set.
            Stage::Unfit | Stage::Binding => {}
        }
    }

    /// Removes a pod from the set that belongs to its stage.
    fn leave_stage(&mut self, uid: &Arc<str>) {
        let Some(pod) = self.pods.get(uid) else { return };
        match pod.stage {
            Stage::Waiting => _ = self.active.remove(&(pod.queue_key, uid.clone())),
            Stage::Unfit => self.unschedulable.remove(uid),
            Stage::Backoff(until) => _ = self.backoff.remove(&(until, uid.clone())),
            Stage::Binding => {}
        }
    }

    /// Handles the result of a write task.
    pub(super) fn done(&mut self, done: &TaskResult, now: Instant) {
        match done {
            TaskResult::Bound { uid, bound, unwritten } => {
                let effects = self.claims.release_unwritten(uid, unwritten);
                self.apply_claim_effects(effects);
                if !bound {
                    self.back_off(uid, now);
                }
            }
            TaskResult::Preempted { uid, succeeded: false } => {
                self.failed_preemptions.insert((now + PREEMPTION_RETRY_DELAY, uid.clone()));
            }
            _ => {}
        }
    }

    /// Backs off a pod after its binding or a write to its claims failed.
    fn back_off(&mut self, uid: &Arc<str>, now: Instant) {
        let Some(pod) = self.pods.get_mut(uid) else { return };
        let delay = backoff_after(pod.rejections);
        pod.rejections = pod.rejections.saturating_add(1);
        self.vacate(uid);
        self.unschedulable.record_change(self.snapshot.remove_pod(uid));
        self.set_stage(uid, Stage::Backoff(now + delay));
    }

    /// Whether more pods could be scheduled now, with `tasks` writes in flight.
    pub(super) fn has_work(&self, tasks: usize) -> bool {
        !self.active.is_empty() && tasks < self.concurrency()
    }

    /// Writes that are waiting for a webhook do not count against the limit.
    fn concurrency(&self) -> usize {
        CONCURRENCY + self.binder.stalled().min(MAX_BATCH)
    }

    /// The next time at which something must be retried even without a change.
    pub(super) fn next_timer(&self) -> Option<Instant> {
        let deadlines =
            [&self.backoff, &self.failed_preemptions].into_iter().filter_map(BTreeSet::first).map(|(until, _)| *until);
        let when_slots_free = (!self.active.is_empty()).then(|| Instant::now() + STALLED_AFTER);
        deadlines.chain(self.unschedulable.next_timer()).chain(when_slots_free).min()
    }

    /// Requeues pods whose backoff has ended, and unschedulable pods that may now fit.
    fn requeue_due(&mut self, now: Instant) {
        while let Some((_, uid)) = self.backoff.first().filter(|(until, _)| *until <= now).cloned() {
            self.set_stage(&uid, Stage::Waiting);
        }
        while let Some((_, uid)) = self.failed_preemptions.first().filter(|(until, _)| *until <= now).cloned() {
            self.failed_preemptions.pop_first();
            self.snapshot.spare_pod(&uid);
            self.unschedulable.record_change(ChangeEffect::MayFit);
        }
        self.snapshot.take_changed().iter().for_each(|node| self.unschedulable.record_node_change(node));
        for (uid, last_evaluated) in self.unschedulable.due(now) {
            self.try_again(&uid, last_evaluated);
        }
    }

    fn try_again(&mut self, uid: &Arc<str>, last_evaluated: Option<Instant>) {
        if let Some(pod) = self.pods.get_mut(uid) {
            pod.last_evaluated = last_evaluated;
        }
        self.set_stage(uid, Stage::Waiting);
    }

    /// Schedules a batch of pending pods and starts the writes.
    pub(super) fn schedule(&mut self, tasks: &mut JoinSet<TaskResult>, now: Instant) {
        self.requeue_due(now);
        let free_slots = self.concurrency().saturating_sub(tasks.len()).min(MAX_BATCH);
        let batch: Vec<Arc<str>> = self.active.iter().take(free_slots).map(|(_, uid)| uid.clone()).collect();
        let batch = self.with_claims(batch, tasks);
        self.unschedulable.record_change(self.claims.take_unsearched());
        if batch.is_empty() {
            return;
        }
        let candidates: Vec<Candidate<'_>> =
            batch.iter().map(|(uid, demand)| self.pods[uid].candidate(demand.as_ref(), &self.profiles, now)).collect();
        let decisions = run_blocking(batch.len() >= BLOCKING_BATCH_SIZE, || self.snapshot.schedule(&candidates));
        self.unschedulable.record_change(self.snapshot.take_freed());
        // Pods that were just placed free no capacity for others.
        self.snapshot.skip_changed();
        for ((uid, demand), decision) in batch.iter().zip(decisions) {
            match (decision, demand) {
                (Decision::Bind { node }, Some(demand)) => self.bind_with_claims(uid, demand, node, tasks),
                (decision, _) => self.apply_decision(uid, decision, tasks, now),
            }
        }
    }

    fn apply_decision(&mut self, uid: &Arc<str>, decision: Decision, tasks: &mut JoinSet<TaskResult>, now: Instant) {
        match decision {
            Decision::Bind { node } => self.bind(uid, node, Vec::new(), tasks),
            Decision::Unfit { class, why: unfit } => {
                self.set_stage(uid, Stage::Unfit);
                self.mark_unschedulable(uid, class, &unfit, now);
                self.deallocate_unreachable(uid, &unfit, tasks);
                self.report_unschedulable(uid, unfit, None, tasks);
            }
            Decision::Preempt { node, victims, why: unfit } => {
                self.set_stage(uid, Stage::Unfit);
                self.unschedulable.nominate(uid, &node);
                self.retry_class(uid);
                victims.into_iter().for_each(|victim| self.preempt(victim, uid, &node, tasks));
                self.report_unschedulable(uid, unfit, Some(node), tasks);
            }
            Decision::Wait => {
                self.set_stage(uid, Stage::Unfit);
                match self.snapshot.node_of(uid) {
                    Some(node) => self.unschedulable.nominate(uid, node),
                    // Another pod has taken the freed capacity.
                    None => self.set_stage(uid, Stage::Waiting),
                }
            }
        }
    }

    /// Retries the other pods of the same class, because this one has found a node.
    fn retry_class(&mut self, uid: &Arc<str>) {
        let Some(class) = self.pods.get_mut(uid).and_then(|pod| pod.class.take()) else { return };
        for (uid, last_evaluated) in self.unschedulable.pods_of_class(class) {
            self.try_again(&uid, Some(last_evaluated));
        }
    }

    fn mark_unschedulable(&mut self, uid: &Arc<str>, number: u64, unfit: &Arc<Unfit>, now: Instant) {
        let Some(pod) = self.pods.get_mut(uid) else { return };
        let preempts = pod.object.pod().filter(|info| info.preempts).map(|info| info.priority);
        let (class, last_evaluated) =
            ((number, preempts), pod.last_evaluated.filter(|_| !pod.is_due(now)).unwrap_or(now));
        (pod.class, pod.last_evaluated) = (Some(class), Some(last_evaluated));
        self.unschedulable.insert(
            uid,
            UnschedulablePod { queue_key: pod.queue_key, class, unfit: unfit.clone(), last_scan: last_evaluated },
            now,
        );
    }

    /// Reports why a pod is unschedulable and its nominated node, unless that is unchanged.
    fn report_unschedulable(
        &mut self,
        uid: &Arc<str>,
        unfit: Arc<Unfit>,
        nominated: Option<Arc<str>>,
        tasks: &mut JoinSet<TaskResult>,
    ) {
        let report = Some((unfit.clone(), nominated.clone()));
        let Some(pod) = self.pods.get_mut(uid).filter(|pod| pod.reported != report) else { return };
        pod.reported = report;
        let (binder, id) = (self.binder.clone(), pod.id.clone());
        tasks.spawn(async move {
            binder.report_unschedulable(&id, unfit.to_string(), nominated.as_deref()).await;
            TaskResult::Written
        });
    }

    /// Starts preempting a victim.
    fn preempt(&self, victim: Victim, for_pod: &Arc<str>, node: &Arc<str>, tasks: &mut JoinSet<TaskResult>) {
        let (binder, for_pod, node) = (self.binder.clone(), self.pods[for_pod].id.clone(), node.clone());
        tasks.spawn(async move {
            let succeeded = AssertUnwindSafe(binder.preempt(&victim, &for_pod, &node)).catch_unwind().await;
            TaskResult::Preempted { uid: victim.uid, succeeded: succeeded.unwrap_or(false) }
        });
    }
}

/// The backoff after this many earlier rejections.
fn backoff_after(rejections: u32) -> Duration {
    xebec_backoff::delay(INITIAL_BACKOFF, MAX_BACKOFF, rejections)
}

/// Whether the pod is ready to be scheduled.
fn needs_scheduling(object: &Object, pod: &PodInfo) -> bool {
    let waits = pod.node.is_none() && !pod.gated && !pod.phase.is_final();
    // Claims that are generated from templates are created after the pod.
    let has_claims = pod.device_claims.iter().all(|device_claim| device_claim.claim.is_some());
    waits && has_claims && object.meta().deletion_timestamp.is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn binding_backoff_is_capped_at_ten_seconds() {
        let deadlines = [0, 1, 5, 6, u32::MAX].map(|rejections| backoff_after(rejections).as_millis());
        assert_eq!(deadlines, [200, 400, 6400, 10_000, 10_000]);
    }
}
