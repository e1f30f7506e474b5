//! Updates condition lists that other controllers also write to.

use serde_json::{Value, json};
use xebec_gateway::Rejection;
use xebec_model::value::text;

/// A condition that this controller owns.
pub(super) struct Condition {
    condition_type: &'static str,
    /// Status, reason and message; `None` removes the condition.
    state: Option<(bool, &'static str, String)>,
}

impl Condition {
    /// Returns a `False` condition for a rejection, or else a `True` one whose reason, by convention, is the
    /// condition's type.
    pub(super) fn true_unless(condition_type: &'static str, rejection: Option<&Rejection>, message: &str) -> Condition {
        match rejection {
            Some(rejection) => Condition::new(condition_type, false, rejection.reason, &rejection.message),
            None => Condition::new(condition_type, true, condition_type, message),
        }
    }

    pub(super) fn new(condition_type: &'static str, is_true: bool, reason: &'static str, message: &str) -> Condition {
        Condition { condition_type, state: Some((is_true, reason, message.to_owned())) }
    }

    /// Returns a condition that exists only while it is true.
    pub(super) fn only_if(
        is_true: bool,
        condition_type: &'static str,
        reason: &'static str,
        message: &str,
    ) -> Condition {
        if is_true {
            Condition::new(condition_type, true, reason, message)
        } else {
            Condition { condition_type, state: None }
        }
    }
}

/// The transition time and observed generation for new conditions.
#[derive(Clone, Copy)]
pub(super) struct ConditionStamp<'a> {
    /// RFC 3339.
    pub(super) now: &'a str,
    pub(super) generation: i64,
}

/// Merges this controller's conditions into the list. Preserves other conditions, and the `lastTransitionTime` of a
/// condition whose status is unchanged.
pub(super) fn merged(current: &[Value], owned: Vec<Condition>, stamp: ConditionStamp<'_>) -> Value {
    let mut list = current.to_vec();
    for Condition { condition_type, state } in owned {
        let index = list.iter().position(|condition| text(condition, "/type") == Some(condition_type));
        let Some((is_true, reason, message)) = state else {
            list.retain(|condition| text(condition, "/type") != Some(condition_type));
            continue;
        };
        let status = if is_true { "True" } else { "False" };
        let before = index.map(|index| &list[index]).filter(|condition| text(condition, "/status") == Some(status));
        let since = before.and_then(|condition| text(condition, "/lastTransitionTime")).unwrap_or(stamp.now).to_owned();
        let desired = json!({
            "type": condition_type, "status": status, "reason": reason, "message": message, "lastTransitionTime": since,
            "observedGeneration": stamp.generation,
        });
        match index {
            Some(index) => list[index] = desired,
            None => list.push(desired),
        }
    }
    Value::Array(list)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merge_preserves_foreign_conditions_and_updates_time_only_on_status_change() {
        let foreign = json!({"type": "example.org/Odd", "status": "True"});
        let old = |condition_type: &str, status: &str| json!({"type": condition_type, "status": status, "lastTransitionTime": "t1"});
        let current = [old("Accepted", "True"), foreign.clone(), old("Programmed", "False"), old("Gone", "True")];
        let owned = vec![
            Condition::true_unless("Accepted", None, "fine"),
            Condition::true_unless("Programmed", None, ""),
            Condition::only_if(false, "Gone", "Gone", ""),
            Condition::true_unless("ResolvedRefs", Some(&Rejection::new("InvalidKind", "odd")), ""),
        ];
        let list = merged(&current, owned, ConditionStamp { now: "t2", generation: 3 });
        let summary = |condition: &Value| {
            ["type", "status", "reason", "lastTransitionTime", "observedGeneration"]
                .map(|field| condition[field].clone())
        };
        let expected = [
            ["Accepted", "True", "Accepted", "t1"],
            ["Programmed", "True", "Programmed", "t2"],
            ["ResolvedRefs", "False", "InvalidKind", "t2"],
        ];
        assert_eq!(list[1], foreign);
        let owned = [0, 2, 3].map(|index| summary(&list[index]));
        let expected = expected.map(|[condition_type, status, reason, time]| {
            [json!(condition_type), json!(status), json!(reason), json!(time), json!(3)]
        });
        assert_eq!(owned, expected);
    }
}
