//! Helpers for workload status.

use serde_json::{Map, Value, json};
use xebec_model::meta::conditions::{self, Condition};
use xebec_model::workloads::rollback::{HELM_WAITS, SAFE_ROLLOUT};

use crate::action::Action;
use crate::diff::merge_diff;
use crate::state::{ActionFailure, Entry};
use crate::time::ClockReading;

/// Returns the patch from the `current` status to `desired`, or `None` if they are equal.
pub(crate) fn report(entry: &Entry, current: &Value, desired: &Value) -> Option<Action> {
    let patch = json!({"status": merge_diff(current, desired)?});
    Some(Action::Patch { target: entry.exact_target(), status: true, patch })
}

/// Returns the generation to report as observed.
pub(crate) fn observed_generation(workload: &Entry) -> i64 {
    let is_set = |name| workload.meta().annotations.get(name).is_some_and(|text| text == "true");
    workload.meta().generation - i64::from(is_set(HELM_WAITS) && is_set(SAFE_ROLLOUT))
}

/// Sets a counter, or removes it if zero. Stored objects omit zero counters, so an explicit zero would be patched on
/// every reconcile.
pub(crate) fn set_count(status: &mut Map<String, Value>, field: &str, count: usize) {
    if count == 0 {
        status.remove(field);
    } else {
        status.insert(field.to_owned(), json!(count));
    }
}

/// Sets the `ReplicaFailure` condition while pods cannot be created or deleted, and removes it otherwise.
pub(crate) fn with_failure(status: Value, failure: Option<&ActionFailure>, now: ClockReading) -> Value {
    let mut object = json!({"status": status});
    match failure {
        Some(failure) => {
            let condition = Condition {
                condition_type: "ReplicaFailure",
                status: "True",
                reason: failure.reason,
                message: &failure.message,
            };
            conditions::set(&mut object, condition, &now.rfc3339());
        }
        None => {
            if let Some(list) = object.pointer_mut("/status/conditions").and_then(Value::as_array_mut) {
                list.retain(|condition| condition["type"] != "ReplicaFailure");
            }
        }
    }
    object["status"].take()
}
