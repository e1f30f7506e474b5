//! The pods that wait for a node, and what becomes of them.
//!
//! ```text
//!  unbound pod ─▶ waiting ─place─▶ binding ─▶ bound (the cache shows it)
//!                  ▲  ▲               │ refused
//!                  │  └───────────────┘ after a pause
//!                  └── a change may help: unfit ◀─place─ no node fits, or room is made on one
//! ```
//!
//! What becomes of pods with claims is in `scheduling/claimed.rs`, whose pods are ours in `scheduling/profiles.rs`.

mod claimed;
mod profiles;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tokio::task::JoinSet;
use tokio::time::Instant;
use xebec_api::Object;
use xebec_api::pod::PodFacts;
use xebec_controllers::{ObjectRef, Resource};
use xebec_scheduler::{Candidate, ClaimKey, Decision, Demand, Effect, Snapshot, Unfit, Victim};

use super::arrival_order::{ArrivalOrder, Position};
use super::binding::{Binder, PodId};
use super::claims::{Claims, PodClaims, PodsToActivate};
use super::surroundings;
use super::unschedulable::{Class, LOOK_PAUSE, UnschedulablePod, UnschedulablePods};
use crate::aside::aside;
use crate::request::STALLED_AFTER;
use profiles::Profiles;

/// Pods placed in one go.
const BATCH: usize = 4096;
/// Writes under way at once. What is placed beyond it would only queue before the log.
const CONCURRENCY: usize = 512;
/// To place so many at once may hold up whoever shares the thread.
const MANY: usize = 32;
/// How long a pod waits after its binding was refused; each time twice as long, up to the longest.
const REFUSED_PAUSE: Duration = Duration::from_millis(200);
const LONGEST_PAUSE: Duration = Duration::from_secs(10);
/// How long a pod that could not be made to go for another counts as going, before it is asked again.
const UNYIELDING_PAUSE: Duration = Duration::from_secs(1);

/// The more important first, then as they stand in line.
pub(super) type QueueKey = (Reverse<i32>, Position);

struct PendingPod {
    id: PodId,
    turn: QueueKey,
    object: Object,
    claims: PodClaims,
    stage: Stage,
    /// How often its binding was refused.
    refusals: u32,
    /// Those that found no node for the same reasons.
    class: Option<Class>,
    /// When all nodes were last looked at for it, or for one like it.
    looked: Option<Instant>,
    /// What it was last told: why it waits, and where room is made for it.
    told: Option<(Arc<Unfit>, Option<Arc<str>>)>,
}

impl PendingPod {
    /// `demand` is all that it asks for, if its claims add to what it says.
    fn candidate<'a>(&'a self, demand: Option<&'a Demand>, profiles: &'a Profiles, now: Instant) -> Candidate<'a> {
        let candidate = Candidate::new(&self.object).expect("only pods are taken in");
        let profile = profiles.of(candidate.pod).unwrap_or(candidate.profile);
        Candidate { is_due: self.is_due(now), demand: demand.unwrap_or(candidate.demand), profile, ..candidate }
    }

    fn is_due(&self, now: Instant) -> bool {
        self.looked.is_none_or(|looked| looked + LOOK_PAUSE <= now)
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// To be placed.
    Waiting,
    /// No node fits, or not yet.
    Unfit,
    /// Being bound.
    Binding,
    /// Refused: waits for its pause to end.
    Paused(Instant),
}

/// What a task of ours did.
pub(super) enum TaskResult {
    /// A pod was bound, or refused. Devices were chosen for these claims of its, and that was not written.
    Bound { uid: Arc<str>, bound: bool, unwritten: Vec<ClaimKey> },
    /// A pod was made to go for another, or could not be.
    Preempted { uid: Arc<str>, gone: bool },
    /// A pod was told why it waits, or volumes were chosen for its claims.
    Told,
}

pub(super) struct Scheduling {
    snapshot: Snapshot,
    pods: BTreeMap<Arc<str>, PendingPod>,
    /// Pods to be placed, in their order.
    turns: BTreeSet<(QueueKey, Arc<str>)>,
    unschedulable: UnschedulablePods,
    paused: BTreeSet<(Instant, Arc<str>)>,
    /// Pods that could not be made to go for others.
    unyielding: BTreeSet<(Instant, Arc<str>)>,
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
            turns: BTreeSet::new(),
            unschedulable: UnschedulablePods::default(),
            paused: BTreeSet::new(),
            unyielding: BTreeSet::new(),
            claims: Claims::default(),
            profiles: Profiles::default(),
            arrival_order: ArrivalOrder::default(),
            binder,
        }
    }

    /// Takes in a change: what the object was, if it was there, and what it is.
    pub(super) fn apply(&mut self, object: &ObjectRef, before: Option<&Object>, current: Option<&Object>) {
        let effect = match object.resource {
            Resource::PODS => self.apply_pod(object, before, current),
            Resource::CONFIG_MAPS if Profiles::are_in(object) => {
                self.change_profiles(current);
                Effect::None
            }
            resource if Claims::concerns(resource) => {
                let (effect, woken) = self.claims.apply(object, current);
                self.wake(woken);
                effect
            }
            _ => surroundings::apply(&mut self.snapshot, object, current),
        };
        self.unschedulable.note(effect);
    }

    /// Who has waited for another scheduler may be ours now, and the other way round. Who found no node may find one.
    fn change_profiles(&mut self, current: Option<&Object>) {
        if !self.profiles.change(current) {
            return;
        }
        for pod in self.binder.all_unbound() {
            let meta = pod.meta();
            let object = ObjectRef::new(Resource::PODS, meta.namespace.as_deref().unwrap_or_default(), &meta.name);
            let effect = self.apply_pod(&object, Some(&pod), Some(&pod));
            self.unschedulable.note(effect);
        }
        self.wake(self.pods.keys().cloned().collect());
    }

    fn apply_pod(&mut self, object: &ObjectRef, before: Option<&Object>, current: Option<&Object>) -> Effect {
        let [old, uid] = [before, current].map(|pod| pod.map(|pod| pod.meta().uid.as_str()));
        if let Some(old) = old.filter(|_| old != uid) {
            self.stop_waiting(&old.into());
            self.vacate(old);
            self.unschedulable.note(self.snapshot.remove_pod(old));
        }
        let Some(current) = current else { return Effect::None };
        let Some(pod) = current.pod() else { return Effect::None };
        let uid: Arc<str> = current.meta().uid.as_str().into();
        if wants_node(current, pod) && self.profiles.of(pod).is_some() {
            self.wait(object, uid, current, pod);
            return Effect::None;
        }
        self.stop_waiting(&uid);
        match pod.node.as_ref().filter(|_| !pod.phase.is_final()) {
            Some(node) => self.claims.occupy(&uid, &PodClaims::of(object, pod), node),
            None => self.vacate(&uid),
        }
        if pod.node.is_none() {
            // It was waiting and does so no longer. A finalizer may hold it for long, but no place is kept for it.
            return self.snapshot.remove_pod(&uid);
        }
        self.snapshot.apply_pod(current.meta(), pod)
    }

    /// A pod has its claims no longer, so that another may have them.
    fn vacate(&mut self, uid: &str) {
        let woken = self.claims.vacate(uid);
        self.wake(woken);
    }

    /// What a change of claims means for pods that found no node, and which of them are to be tried again by name.
    fn hear(&mut self, (effect, woken): (Effect, PodsToActivate)) {
        self.unschedulable.note(effect);
        self.wake(woken);
    }

    /// Something has changed for these pods.
    fn wake(&mut self, pods: PodsToActivate) {
        for uid in pods {
            if self.pods.get(&uid).is_some_and(|pod| pod.stage == Stage::Unfit) {
                self.try_again(&uid, None);
            }
        }
    }

    fn wait(&mut self, object: &ObjectRef, uid: Arc<str>, current: &Object, pod: &PodFacts) {
        let claims = PodClaims::of(object, pod);
        if self.pods.get(&uid).is_some_and(|known| known.claims != claims && known.stage != Stage::Binding) {
            self.stop_waiting(&uid);
        }
        if let Some(known) = self.pods.get_mut(&uid) {
            let before = std::mem::replace(&mut known.object, current.clone());
            let is_same = before.meta().labels == current.meta().labels
                && before.pod().is_some_and(|before| before.demand == pod.demand);
            if !is_same && known.stage == Stage::Unfit {
                (known.class, known.looked) = (None, None);
                self.set_stage(&uid, Stage::Waiting);
            }
            return;
        }
        let turn = (Reverse(pod.priority), self.arrival_order.add(pod.demand.group));
        let id = PodId { object: object.clone(), uid: uid.clone() };
        self.claims.wait(&uid, &claims);
        let (object, stage) = (current.clone(), Stage::Binding);
        let waiting =
            PendingPod { id, turn, object, claims, stage, refusals: 0, class: None, looked: None, told: None };
        self.pods.insert(uid.clone(), waiting);
        self.set_stage(&uid, Stage::Waiting);
    }

    fn stop_waiting(&mut self, uid: &Arc<str>) {
        self.leave_stage(uid);
        if let Some(pod) = self.pods.remove(uid) {
            let news = self.claims.stop_waiting(uid, &pod.claims, pod.stage == Stage::Binding);
            self.hear(news);
        }
    }

    fn set_stage(&mut self, uid: &Arc<str>, stage: Stage) {
        self.leave_stage(uid);
        let Some(pod) = self.pods.get_mut(uid) else { return };
        pod.stage = stage;
        match stage {
            Stage::Waiting => _ = self.turns.insert((pod.turn, uid.clone())),
            Stage::Paused(until) => _ = self.paused.insert((until, uid.clone())),
            // Who is unfit is put where it belongs by whoever knows why.
            Stage::Unfit | Stage::Binding => {}
        }
    }

    /// Takes a pod out of the set of its stage.
    fn leave_stage(&mut self, uid: &Arc<str>) {
        let Some(pod) = self.pods.get(uid) else { return };
        match pod.stage {
            Stage::Waiting => _ = self.turns.remove(&(pod.turn, uid.clone())),
            Stage::Unfit => self.unschedulable.remove(uid),
            Stage::Paused(until) => _ = self.paused.remove(&(until, uid.clone())),
            Stage::Binding => {}
        }
    }

    /// A task of ours has ended.
    pub(super) fn done(&mut self, done: &TaskResult, now: Instant) {
        match done {
            TaskResult::Bound { uid, bound, unwritten } => {
                let news = self.claims.give_up(uid, unwritten);
                self.hear(news);
                if !bound {
                    self.pause(uid, now);
                }
            }
            TaskResult::Preempted { uid, gone: false } => {
                self.unyielding.insert((now + UNYIELDING_PAUSE, uid.clone()));
            }
            _ => {}
        }
    }

    /// A pod could not be bound, or its claims not be written.
    fn pause(&mut self, uid: &Arc<str>, now: Instant) {
        let Some(pod) = self.pods.get_mut(uid) else { return };
        let pause = pause_after(pod.refusals);
        pod.refusals = pod.refusals.saturating_add(1);
        self.vacate(uid);
        self.unschedulable.note(self.snapshot.remove_pod(uid));
        self.set_stage(uid, Stage::Paused(now + pause));
    }

    /// Whether more could be placed at once, with so many tasks under way.
    pub(super) fn has_work(&self, tasks: usize) -> bool {
        !self.turns.is_empty() && tasks < self.concurrency()
    }

    /// Writes that wait for a webhook leave their places to other pods.
    fn concurrency(&self) -> usize {
        CONCURRENCY + self.binder.stalled().min(BATCH)
    }

    /// When something is to be tried again even if nothing changes.
    pub(super) fn next_timer(&self) -> Option<Instant> {
        let pauses = [&self.paused, &self.unyielding].into_iter().filter_map(BTreeSet::first).map(|(until, _)| *until);
        let for_room = (!self.turns.is_empty()).then(|| Instant::now() + STALLED_AFTER);
        pauses.chain(self.unschedulable.next_timer()).chain(for_room).min()
    }

    /// Brings back what has paused for long enough, and of what found no node who may find one.
    fn bring_back(&mut self, now: Instant) {
        while let Some((_, uid)) = self.paused.first().filter(|(until, _)| *until <= now).cloned() {
            self.set_stage(&uid, Stage::Waiting);
        }
        while let Some((_, uid)) = self.unyielding.first().filter(|(until, _)| *until <= now).cloned() {
            self.unyielding.pop_first();
            self.snapshot.spare_pod(&uid);
            self.unschedulable.note(Effect::MayFit);
        }
        self.snapshot.take_changed().iter().for_each(|node| self.unschedulable.note_node(node));
        for (uid, looked) in self.unschedulable.due(now) {
            self.try_again(&uid, looked);
        }
    }

    fn try_again(&mut self, uid: &Arc<str>, looked: Option<Instant>) {
        if let Some(pod) = self.pods.get_mut(uid) {
            pod.looked = looked;
        }
        self.set_stage(uid, Stage::Waiting);
    }

    /// Places a batch of what waits, and starts the writes.
    pub(super) fn schedule(&mut self, tasks: &mut JoinSet<TaskResult>, now: Instant) {
        self.bring_back(now);
        let room = self.concurrency().saturating_sub(tasks.len()).min(BATCH);
        let batch: Vec<Arc<str>> = self.turns.iter().take(room).map(|(_, uid)| uid.clone()).collect();
        let batch = self.with_claims(batch, tasks);
        self.unschedulable.note(self.claims.take_left());
        if batch.is_empty() {
            return;
        }
        let candidates: Vec<Candidate<'_>> =
            batch.iter().map(|(uid, demand)| self.pods[uid].candidate(demand.as_ref(), &self.profiles, now)).collect();
        let decisions = aside(batch.len() >= MANY, || self.snapshot.schedule(&candidates));
        self.unschedulable.note(self.snapshot.take_freed());
        // Whom it has placed makes no room for others.
        self.snapshot.skip_changed();
        for ((uid, demand), decision) in batch.iter().zip(decisions) {
            match (decision, demand) {
                (Decision::Bind { node }, Some(demand)) => self.bind_with_claims(uid, demand, node, tasks),
                (decision, _) => self.follow(uid, decision, tasks, now),
            }
        }
    }

    fn follow(&mut self, uid: &Arc<str>, decision: Decision, tasks: &mut JoinSet<TaskResult>, now: Instant) {
        match decision {
            Decision::Bind { node } => self.bind(uid, node, Vec::new(), tasks),
            Decision::Unfit { class, why } => {
                self.set_stage(uid, Stage::Unfit);
                self.put_aside(uid, class, &why, now);
                self.give_back(uid, &why, tasks);
                self.explain(uid, why, None, tasks);
            }
            Decision::Preempt { node, victims, why } => {
                self.set_stage(uid, Stage::Unfit);
                self.unschedulable.nominate(uid, &node);
                self.try_others(uid);
                victims.into_iter().for_each(|victim| self.preempt(victim, uid, &node, tasks));
                self.explain(uid, why, Some(node), tasks);
            }
            Decision::Wait => {
                self.set_stage(uid, Stage::Unfit);
                match self.snapshot.node_of(uid) {
                    Some(node) => self.unschedulable.nominate(uid, node),
                    // Another has taken the room since.
                    None => self.set_stage(uid, Stage::Waiting),
                }
            }
        }
    }

    /// A pod that waited with others has found a node: they may, too.
    fn try_others(&mut self, uid: &Arc<str>) {
        let Some(class) = self.pods.get_mut(uid).and_then(|pod| pod.class.take()) else { return };
        for (uid, looked) in self.unschedulable.of(class) {
            self.try_again(&uid, Some(looked));
        }
    }

    fn put_aside(&mut self, uid: &Arc<str>, number: u64, why: &Arc<Unfit>, now: Instant) {
        let Some(pod) = self.pods.get_mut(uid) else { return };
        let preempts = pod.object.pod().filter(|facts| facts.preempts).map(|facts| facts.priority);
        let (class, looked) = ((number, preempts), pod.looked.filter(|_| !pod.is_due(now)).unwrap_or(now));
        (pod.class, pod.looked) = (Some(class), Some(looked));
        self.unschedulable.put(uid, UnschedulablePod { turn: pod.turn, class, why: why.clone(), looked }, now);
    }

    /// Tells a pod why it waits, and where room is made for it, unless it knows.
    fn explain(
        &mut self,
        uid: &Arc<str>,
        why: Arc<Unfit>,
        nominated: Option<Arc<str>>,
        tasks: &mut JoinSet<TaskResult>,
    ) {
        let news = Some((why.clone(), nominated.clone()));
        let Some(pod) = self.pods.get_mut(uid).filter(|pod| pod.told != news) else { return };
        pod.told = news;
        let (binder, id) = (self.binder.clone(), pod.id.clone());
        tasks.spawn(async move {
            binder.explain(&id, why.to_string(), nominated.as_deref()).await;
            TaskResult::Told
        });
    }

    /// Has a pod go for another.
    fn preempt(&self, victim: Victim, for_pod: &Arc<str>, node: &Arc<str>, tasks: &mut JoinSet<TaskResult>) {
        let (binder, for_pod, node) = (self.binder.clone(), for_pod.clone(), node.clone());
        tasks.spawn(async move {
            let gone = AssertUnwindSafe(binder.preempt(&victim, &for_pod, &node)).catch_unwind().await;
            TaskResult::Preempted { uid: victim.uid, gone: gone.unwrap_or(false) }
        });
    }
}

/// How long a pod waits that was refused so often before.
fn pause_after(refusals: u32) -> Duration {
    REFUSED_PAUSE.saturating_mul(1 << refusals.min(16)).min(LONGEST_PAUSE)
}

/// Whether a scheduler is to find it a node.
fn wants_node(object: &Object, pod: &PodFacts) -> bool {
    let waits = pod.node.is_none() && !pod.gated && !pod.phase.is_final();
    // Claims that are made for a pod come after it.
    let has_claims = pod.device_claims.iter().all(|one| one.claim.is_some());
    waits && has_claims && object.meta().deletion_timestamp.is_none()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_is_refused_for_ever_asks_every_ten_seconds() {
        let pauses = [0, 1, 5, 6, u32::MAX].map(|refusals| pause_after(refusals).as_millis());
        assert_eq!(pauses, [200, 400, 6400, 10_000, 10_000]);
    }
}
