//! Merges a pod's reported status into the stored object.

use serde_json::{Map, Value, json};
use xebec_apiserver::registry::Stored;
use xebec_kinds::apply::take_managed_fields;
use xebec_model::pod::Phase;

/// The status fields that the node agent owns. Any of these that it does not report is cleared; other fields are left
/// alone.
const AGENT_OWNED_FIELDS: [&str; 12] = [
    "containerStatuses",
    "ephemeralContainerStatuses",
    "hostIP",
    "hostIPs",
    "initContainerStatuses",
    "message",
    "observedGeneration",
    "phase",
    "podIP",
    "podIPs",
    "reason",
    "startTime",
];

/// Conditions owned by the node that exist only while they are true.
const TRANSIENT_CONDITIONS: [&str; 2] = ["PodResizeInProgress", "PodResizePending"];

/// Returns the parts of a pod that a status update must carry. The registry takes the rest from the stored pod.
pub(super) fn metadata_and_status(stored: &Stored) -> Value {
    let mut pod = json!({});
    for name in ["metadata", "status"] {
        pod[name] = stored.object.member(name).and_then(|json| serde_json::from_slice(json).ok()).unwrap_or_default();
    }
    take_managed_fields(&mut pod);
    pod["metadata"]["resourceVersion"] = stored.revision.to_string().into();
    pod
}

/// Returns the pod with the reported status, or `None` if nothing changes. A pod never leaves a terminal phase.
pub(super) fn merged(pod: &Value, reported: &Value) -> Option<Value> {
    let empty = Map::new();
    let before = pod.get("status").and_then(Value::as_object).unwrap_or(&empty);
    let reported = reported.as_object()?;
    if is_terminal(before) && !is_terminal(reported) {
        return None;
    }
    let mut after = before.clone();
    after.retain(|field, _| !AGENT_OWNED_FIELDS.contains(&field.as_str()));
    after.extend(reported.iter().map(|(field, value)| (field.clone(), value.clone())));
    let conditions = merged_conditions(list(before), list(reported), reported.get("observedGeneration"));
    if !conditions.is_empty() {
        after.insert("conditions".to_owned(), Value::Array(conditions));
    }
    if &after == before {
        return None;
    }
    let mut pod = pod.clone();
    pod["status"] = Value::Object(after);
    Some(pod)
}

fn is_terminal(status: &Map<String, Value>) -> bool {
    Phase::read(status.get("phase").and_then(Value::as_str)).is_final()
}

fn list(status: &Map<String, Value>) -> &[Value] {
    status.get("conditions").and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// Reported conditions replace those of the same type. The others belong to other writers and are preserved.
fn merged_conditions(before: &[Value], reported: &[Value], generation: Option<&Value>) -> Vec<Value> {
    let reported_of = |condition: &Value| reported.iter().find(|other| other["type"] == condition["type"]);
    let is_transient = |condition: &Value| TRANSIENT_CONDITIONS.iter().any(|type_| condition["type"] == *type_);
    let retained = before.iter().filter(|condition| reported_of(condition).is_some() || !is_transient(condition));
    let retained = retained.map(|condition| {
        reported_of(condition).cloned().unwrap_or_else(|| with_observed_generation(condition, generation))
    });
    let is_new = |condition: &&Value| !before.iter().any(|other| other["type"] == condition["type"]);
    retained.chain(reported.iter().filter(is_new).cloned()).collect()
}

/// The scheduler is done with the pod, so the node also updates `observedGeneration` of the `PodScheduled` condition.
fn with_observed_generation(condition: &Value, generation: Option<&Value>) -> Value {
    let mut condition = condition.clone();
    if let Some(generation) = generation.filter(|_| condition["type"] == "PodScheduled") {
        condition["observedGeneration"] = generation.clone();
    }
    condition
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pod_scheduled_condition_gets_the_observed_generation() {
        let pod = json!({"status": {"conditions": [{"type": "PodScheduled", "status": "True"}, {"type": "example.com/own"}]}});
        let merged = merged(&pod, &json!({"observedGeneration": 2})).unwrap();
        let expected =
            json!([{"type": "PodScheduled", "status": "True", "observedGeneration": 2}, {"type": "example.com/own"}]);
        assert_eq!(merged["status"]["conditions"], expected);
    }

    #[test]
    fn foreign_conditions_and_fields_are_preserved() {
        let pod = json!({"status": {"phase": "Pending", "message": "old", "qosClass": "Burstable",
            "conditions": [{"type": "PodScheduled", "status": "True"}, {"type": "PodResizePending", "status": "True"},
                {"type": "Ready", "status": "False"}]}});
        let reported = json!({"phase": "Running", "conditions": [
            {"type": "Ready", "status": "True"}, {"type": "Initialized", "status": "True"}]});
        let merged = merged(&pod, &reported).unwrap();
        assert_eq!(
            merged["status"],
            json!({"phase": "Running", "qosClass": "Burstable", "conditions": [
                {"type": "PodScheduled", "status": "True"}, {"type": "Ready", "status": "True"},
                {"type": "Initialized", "status": "True"}]})
        );
    }

    #[test]
    fn unchanged_status_is_not_written() {
        let status = json!({"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]});
        assert_eq!(merged(&json!({"status": status.clone()}), &status), None);
    }

    #[test]
    fn terminal_phase_is_never_left() {
        let pod = json!({"status": {"phase": "Failed"}});
        assert_eq!(merged(&pod, &json!({"phase": "Running"})), None);
        assert!(merged(&pod, &json!({"phase": "Failed", "reason": "Evicted"})).is_some());
    }
}
