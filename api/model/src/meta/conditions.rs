//! Helpers for `status.conditions`, which has one entry per condition type.
//!
//! `lastTransitionTime` changes only when the condition's status changes. For some kinds, conditions also record the
//! generation that they were computed for.

use serde_json::{Value, json};

use crate::value;

/// A condition to set.
#[derive(Clone, Copy, Debug)]
pub struct Condition<'a> {
    /// For example `Ready`.
    pub condition_type: &'a str,
    /// `True`, `False` or `Unknown`.
    pub status: &'a str,
    /// A machine-readable reason.
    pub reason: &'a str,
    /// A human-readable message.
    pub message: &'a str,
}

/// Returns the condition of the given type.
pub fn find<'a>(object: &'a Value, condition_type: &str) -> Option<&'a Value> {
    value::list(object, "/status/conditions").iter().find(|c| value::text(c, "/type") == Some(condition_type))
}

/// Whether the condition of the given type is `True`.
pub fn is_true(object: &Value, condition_type: &str) -> bool {
    find(object, condition_type).and_then(|c| value::text(c, "/status")) == Some("True")
}

/// Kinds whose conditions have an `observedGeneration`.
const KINDS_WITH_OBSERVED_GENERATION: [&str; 3] = ["ClusterNetworkPolicy", "Pod", "PodDisruptionBudget"];

/// Sets a condition in `status.conditions`. Returns whether anything changed. `now` is RFC 3339.
pub fn set(object: &mut Value, condition: Condition<'_>, now: &str) -> bool {
    let generation = generation(object);
    let Some(status) = value::child(object, "status") else { return false };
    value::fill(status, "conditions", json!([]));
    let Some(list) = status.get_mut("conditions").and_then(Value::as_array_mut) else { return false };
    let same_type = |c: &&mut Value| value::text(c, "/type") == Some(condition.condition_type);
    match list.iter_mut().find(same_type) {
        Some(old) => update(old, condition, generation, now),
        None => {
            let mut new = json!({"type": condition.condition_type, "reason": "", "message": ""});
            update(&mut new, condition, generation, now);
            list.push(new);
            true
        }
    }
}

fn generation(object: &Value) -> Option<Value> {
    let has_observed_generation =
        value::text(object, "/kind").is_some_and(|kind| KINDS_WITH_OBSERVED_GENERATION.contains(&kind));
    object.pointer("/metadata/generation").filter(|_| has_observed_generation).cloned()
}

fn update(old: &mut Value, new: Condition<'_>, generation: Option<Value>, now: &str) -> bool {
    let before = old.clone();
    if value::text(old, "/status") != Some(new.status) {
        old["lastTransitionTime"] = json!(now);
        old["status"] = json!(new.status);
    }
    // Some kinds are stored with empty fields omitted.
    for (field, text) in [("reason", new.reason), ("message", new.message)] {
        if old[field].as_str().unwrap_or_default() != text {
            old[field] = json!(text);
        }
    }
    if let Some(generation) = generation {
        old["observedGeneration"] = generation;
    }
    *old != before
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ready(status: &str) -> Condition<'_> {
        Condition { condition_type: "Ready", status, reason: "Because", message: "" }
    }

    #[test]
    fn omitted_empty_message_is_not_a_change() {
        let mut node = json!({"status": {"conditions": [{"type": "Ready", "status": "True", "reason": "Because"}]}});
        let stored = node.clone();
        assert!(!set(&mut node, ready("True"), "t1"));
        assert_eq!(node, stored);
    }

    #[test]
    fn transition_time_changes_only_with_status() {
        let mut pod = json!({});
        assert!(set(&mut pod, ready("False"), "t1"));
        assert!(!set(&mut pod, ready("False"), "t2"));
        assert_eq!(find(&pod, "Ready").unwrap()["lastTransitionTime"], "t1");
        assert!(set(&mut pod, ready("True"), "t3"));
        assert_eq!(find(&pod, "Ready").unwrap()["lastTransitionTime"], "t3");
        assert!(is_true(&pod, "Ready"));
        assert_eq!(value::list(&pod, "/status/conditions").len(), 1);
    }

    #[test]
    fn observed_generation_is_set_for_kinds_that_have_it() {
        let set_after_generation_change = |kind: &str| {
            let mut object = json!({"kind": kind, "metadata": {"generation": 3}});
            assert!(set(&mut object, ready("True"), "t1"));
            object["metadata"]["generation"] = json!(4);
            let changed = set(&mut object, ready("True"), "t2");
            (changed, find(&object, "Ready").unwrap()["observedGeneration"].clone())
        };
        for kind in KINDS_WITH_OBSERVED_GENERATION {
            assert_eq!(set_after_generation_change(kind), (true, json!(4)), "{kind}");
        }
        assert_eq!(set_after_generation_change("Deployment"), (false, Value::Null));
    }
}
