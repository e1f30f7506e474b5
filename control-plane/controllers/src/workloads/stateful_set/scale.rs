//! Maintains the desired number of pods: creates missing pods, replaces terminated ones and deletes excess ones.
//!
//! With `OrderedReady`, a pod is created only after all lower ordinals are available, and deleted only after all higher
//! ordinals are removed. With `Parallel`, no pod waits for another.

use std::time::Duration;

use super::set::StatefulSetContext;
use super::{claims, identity, update};
use crate::action::{Action, EventType, ObjectEvent};
use crate::resource::Resource;
use crate::state::replica::Replica;

/// Maximum number of pods created or deleted per reconcile. The rest follow once these changes are observed.
const BURST: usize = 500;
/// The minimum time between a pod's creation and its replacement, so that a pod that fails immediately does not
/// overload its node.
const MIN_POD_LIFETIME: Duration = Duration::from_secs(3);
const MAX_BACKOFF: Duration = Duration::from_secs(60);

/// Returns the next step towards the desired pods, and then towards the latest template.
pub(super) fn advance(set: &StatefulSetContext<'_>) -> Vec<Action> {
    if set.is_ordered() {
        return scale_up_ordered(set).or_else(|| scale_down_ordered(set)).unwrap_or_else(|| update::advance(set));
    }
    [scale_up(set), scale_down(set), update::advance(set)].concat()
}

/// Returns the actions for the first pod that is not available, or `None` if all are.
fn scale_up_ordered(set: &StatefulSetContext<'_>) -> Option<Vec<Action>> {
    set.ordinals().find_map(|ordinal| match set.pods.get(&ordinal) {
        None => Some(create(set, ordinal)),
        Some(pod) if pod.info.phase.is_final() => Some(replace(set, pod)),
        Some(pod) => (!set.is_available(pod)).then(Vec::new),
    })
}

/// Deletes the excess pod with the highest ordinal; `None` if there is none. An unavailable pod waits while other
/// excess pods are unavailable too.
fn scale_down_ordered(set: &StatefulSetContext<'_>) -> Option<Vec<Action>> {
    let mut surplus = set.surplus();
    let last = surplus.next()?;
    let must_wait = !set.is_available(last) && surplus.any(|pod| !set.is_available(pod));
    Some(if must_wait || last.entry.is_deleting() { Vec::new() } else { vec![delete(set, last)] })
}

fn scale_up(set: &StatefulSetContext<'_>) -> Vec<Action> {
    let finished = set.desired_pods().filter(|(_, pod)| pod.info.phase.is_final());
    let missing = set.ordinals().filter(|ordinal| !set.pods.contains_key(ordinal)).take(BURST);
    finished.flat_map(|(_, pod)| replace(set, pod)).chain(missing.flat_map(|ordinal| create(set, ordinal))).collect()
}

fn scale_down(set: &StatefulSetContext<'_>) -> Vec<Action> {
    set.surplus().filter(|pod| !pod.entry.is_deleting()).take(BURST).map(|pod| delete(set, pod)).collect()
}

/// Creates a pod's claims, then the pod.
fn create(set: &StatefulSetContext<'_>, ordinal: i64) -> Vec<Action> {
    let owner = &set.entry.reference;
    let name = format!("{}-{ordinal}", owner.name);
    if set.state.get(&owner.sibling(Resource::PODS, &name)).is_some() {
        return vec![Action::Emit(name_conflict_event(set, &name))];
    }
    let revision = if set.gets_latest(ordinal) { set.revisions.latest() } else { set.current_revision() };
    let Some((mut steps, revision)) = claims::missing(set, &name).zip(revision) else { return Vec::new() };
    let object = identity::pod(set, &name, ordinal, revision);
    let create = Action::Create { resource: Resource::PODS, namespace: owner.namespace.to_string(), object };
    let message = format!("create Pod {name} in StatefulSet {} successful", owner.name);
    let create = create.with_event(set.event("SuccessfulCreate", message));
    if steps.is_empty() {
        return vec![create];
    }
    steps.push(create);
    vec![Action::InOrder(steps)]
}

fn name_conflict_event(set: &StatefulSetContext<'_>, pod: &str) -> ObjectEvent {
    let message =
        format!("Pod {pod} already exists and is not owned by this StatefulSet; waiting for it to be deleted");
    ObjectEvent { kind: EventType::Warning, ..set.event("FailedCreate", message) }
}

pub(super) fn delete(set: &StatefulSetContext<'_>, pod: &Replica<'_>) -> Action {
    let message =
        format!("delete Pod {} in StatefulSet {} successful", pod.entry.reference.name, set.entry.reference.name);
    let delete = Action::Delete { target: pod.entry.exact_target(), grace_seconds: None, propagation: None };
    delete.with_event(set.event("SuccessfulDelete", message))
}

/// Deletes a terminated pod. Its replacement is created once it is removed.
fn replace(set: &StatefulSetContext<'_>, pod: &Replica<'_>) -> Vec<Action> {
    let must_wait = pod.entry.is_deleting() || until_replaced(set, pod).is_some();
    if must_wait { Vec::new() } else { vec![delete(set, pod)] }
}

/// Returns the remaining delay before a terminated pod is replaced. Its predecessors are gone and cannot be counted, so
/// it stays for as long as the StatefulSet had existed at its creation, which doubles with each attempt.
pub(super) fn until_replaced(set: &StatefulSetContext<'_>, pod: &Replica<'_>) -> Option<Duration> {
    if !pod.info.phase.is_final() {
        return None;
    }
    let created = pod.entry.created()?;
    // A new template may be the cure.
    let first_attempt = set.entry.created().filter(|_| set.revisions.is_latest(pod.entry)).unwrap_or(created);
    let backoff = Duration::try_from(created.duration_since(first_attempt)).unwrap_or_default();
    set.now.until(created, backoff.clamp(MIN_POD_LIFETIME, MAX_BACKOFF))
}
