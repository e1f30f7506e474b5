//! Pod readiness: the Ready condition.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{PodReadinessGate, PodSpec, PodStatus};
use serde_json::Value;

use crate::meta::conditions;

const READY: &str = "Ready";

/// Whether a JSON pod is ready.
pub fn is_ready(pod: &Value) -> bool {
    conditions::is_true(pod, READY)
}

/// Returns whether a pod is ready, and when that last changed.
pub fn of(status: &PodStatus) -> (bool, Option<Timestamp>) {
    let condition = status.conditions.iter().flatten().find(|condition| condition.type_ == READY);
    let since = condition.and_then(|condition| condition.last_transition_time.as_ref()).map(|time| time.0);
    (condition.is_some_and(|condition| condition.status == "True"), since)
}

/// Returns the readiness gates whose condition is true. The node waits for all of them.
pub(super) fn satisfied_gates(spec: &PodSpec, status: &PodStatus) -> Box<[Box<str>]> {
    let is_satisfied = |gate: &&PodReadinessGate| {
        status
            .conditions
            .iter()
            .flatten()
            .any(|condition| condition.type_ == gate.condition_type && condition.status == "True")
    };
    let satisfied = spec.readiness_gates.iter().flatten().filter(is_satisfied);
    satisfied.map(|gate| gate.condition_type.as_str().into()).collect()
}
