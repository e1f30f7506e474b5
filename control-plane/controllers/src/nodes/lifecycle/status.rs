//! Status updates for an unreachable node and its pods.

use serde_json::Value;
use xebec_model::meta::conditions::{self, Condition};

use super::{COMPONENT, MonitoredNode};
use crate::action::{Action, EventType};
use crate::state::Entry;
use crate::time::ClockReading;

/// The reason of conditions that are Unknown because the node sends no heartbeats.
pub const NODE_STATUS_UNKNOWN: &str = "NodeStatusUnknown";

const CONDITIONS: [&str; 4] = ["Ready", "MemoryPressure", "DiskPressure", "PIDPressure"];

/// Sets the conditions of an unreachable node to Unknown.
pub(super) fn mark_unknown(node: &MonitoredNode<'_>, now: ClockReading) -> Action {
    let mut value = node.entry.object.to_value();
    for condition_type in CONDITIONS {
        let condition = Condition {
            condition_type,
            status: "Unknown",
            reason: NODE_STATUS_UNKNOWN,
            message: "Kubelet stopped posting node status.",
        };
        if condition_type == "Ready" || conditions::find(&value, condition_type).is_some() {
            conditions::set(&mut value, condition, &now.rfc3339());
        }
    }
    let name = &node.entry.reference.name;
    let message = format!("Node {name} status is now: NodeNotReady");
    let event = node.entry.event(COMPONENT, EventType::Normal, "NodeNotReady", message);
    node.entry.with_conditions_of(&value).with_event(event)
}

/// Removes the conditions that [`mark_unknown`] set. The node's session then writes the node's own.
pub(super) fn clear_unknown(node: &MonitoredNode<'_>) -> Action {
    let mut value = node.entry.object.to_value();
    if let Some(conditions) = value.pointer_mut("/status/conditions").and_then(Value::as_array_mut) {
        conditions.retain(|condition| condition["status"] != "Unknown" || condition["reason"] != NODE_STATUS_UNKNOWN);
    }
    node.entry.with_conditions_of(&value)
}

/// Marks a Ready pod as not Ready because its node is not.
pub(super) fn mark_pod_not_ready(pod: &Entry, now: ClockReading) -> Option<Action> {
    let info = pod.facts.pod()?;
    if !info.ready || info.phase.is_final() {
        return None;
    }
    let message = "the node is not ready";
    pod.with_condition(Condition { condition_type: "Ready", status: "False", reason: "NodeNotReady", message }, now)
}

/// Sets the pod's `DisruptionTarget` condition, so that controllers that count failures can distinguish the eviction
/// from a failure of the pod.
pub(super) fn mark_disruption_target(pod: &Entry, now: ClockReading) -> Action {
    let mut value = pod.object.to_value();
    let condition = Condition {
        condition_type: "DisruptionTarget",
        status: "True",
        reason: "DeletionByTaintManager",
        message: "Taint manager: deleting due to NoExecute taint",
    };
    conditions::set(&mut value, condition, &now.rfc3339());
    pod.with_conditions_of(&value)
}
