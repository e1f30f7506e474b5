//! StatefulSet status: replica counts and revisions.

use serde_json::{Map, Value, json};

use super::scale::until_replaced;
use super::set::StatefulSetContext;
use crate::action::{Action, Outcome};
use crate::state::replica::{REVISION_HASH_LABEL, Replica};
use crate::workloads::revisions::Revision;
use crate::workloads::status;
use crate::workloads::status::set_count;

/// Adds the status patch to the actions, if anything changed, and requeues for the delays that expire without a watch
/// event.
pub(super) fn report(set: &StatefulSetContext<'_>, actions: Vec<Action>) -> Outcome {
    let mut outcome = Outcome::of(actions);
    for pod in set.pods.values() {
        outcome.requeue_within(pod.until_available(set.spec.min_ready_seconds, set.now));
        outcome.requeue_within(until_replaced(set, pod));
    }
    let mut status = set.status.as_object().cloned().unwrap_or_default();
    let ready = set.pods.values().filter(|pod| pod.is_active() && pod.info.ready).count();
    status.insert("observedGeneration".into(), json!(status::observed_generation(set.entry)));
    status.insert("replicas".into(), json!(set.pods.len()));
    status.insert("availableReplicas".into(), json!(set.pods.values().filter(|pod| set.is_available(pod)).count()));
    set_count(&mut status, "readyReplicas", ready);
    if let (Some(latest), Some(current)) = (set.revisions.latest(), set.current_revision()) {
        set_revisions(set, [latest, current], ready, &mut status);
    }
    outcome.actions.extend(status::report(set.entry, &set.status, &Value::Object(status)));
    outcome
}

/// Sets the revisions and their pod counts. The latest revision becomes the current one once all pods have it and are
/// ready.
fn set_revisions(
    set: &StatefulSetContext<'_>,
    [latest, current]: [&Revision<'_>; 2],
    ready: usize,
    status: &mut Map<String, Value>,
) {
    let count = |predicate: &dyn Fn(&Replica<'_>) -> bool| {
        set.pods.values().filter(|pod| !pod.entry.is_deleting() && predicate(pod)).count()
    };
    let updated = count(&|pod| set.revisions.is_latest(pod.entry));
    let is_done = [updated, ready, set.pods.len()].iter().all(|count| i64::try_from(*count) == Ok(set.replicas()));
    let current = if is_done { latest } else { current };
    let is_current =
        |pod: &Replica<'_>| pod.entry.meta().labels.get(REVISION_HASH_LABEL).is_some_and(|name| name == current.name());
    set_count(status, "updatedReplicas", updated);
    set_count(status, "currentReplicas", if is_done { updated } else { count(&is_current) });
    status.insert("updateRevision".into(), json!(latest.name()));
    status.insert("currentRevision".into(), json!(current.name()));
}
