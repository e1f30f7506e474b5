//! Resets a stale `DisruptionTarget` condition on a pod that was not deleted after all.
//!
//! The condition is set before a pod is deleted, but a webhook or policy may then reject the deletion. If the condition
//! remained, a Job that ignores disruptions would also ignore a real failure of that pod.

use xebec_model::meta::conditions::{self, Condition};
use xebec_model::value::text;

use super::DELETION_TIMEOUT;
use crate::action::Outcome;
use crate::state::Entry;
use crate::time::{ClockReading, parse};

const DISRUPTION_TARGET: &str = "DisruptionTarget";
/// The reason set by nodes, which terminate pods without deleting them.
const TERMINATION_BY_KUBELET: &str = "TerminationByKubelet";

/// Whether the pod is marked as a disruption target but is neither being deleted nor terminated.
pub(super) fn has_pending_disruption(pod: &Entry) -> bool {
    !pod.is_deleting() && pod.facts.pod().is_some_and(|info| info.disrupted && !info.phase.is_final())
}

pub(super) fn reconcile(pod: &Entry, now: ClockReading) -> Outcome {
    let value = pod.object.to_value();
    let condition = conditions::find(&value, DISRUPTION_TARGET)
        .filter(|condition| text(condition, "/reason") != Some(TERMINATION_BY_KUBELET));
    let Some(condition) = condition.filter(|_| has_pending_disruption(pod)) else { return Outcome::default() };
    let since = text(condition, "/lastTransitionTime").and_then(parse);
    if let Some(remaining) = since.and_then(|since| now.until(since, DELETION_TIMEOUT)) {
        return Outcome::requeue_after(remaining);
    }
    let reset = Condition {
        condition_type: DISRUPTION_TARGET,
        status: "False",
        reason: "NotDeleted",
        message: "The pod was marked for disruption but was not deleted",
    };
    Outcome::of(pod.with_condition(reset, now).into_iter().collect())
}
