//! The summary lines at the top of a description.

use serde_json::Value;

/// Returns labels and values, most important first.
pub(super) fn summary_fields(object: &Value) -> Vec<(&'static str, String)> {
    let mut lines = if object["kind"] == "Pod" { pod(object) } else { Vec::new() };
    lines.extend(owner(object).map(|owner| ("Controlled By", owner)));
    lines
}

fn owner(object: &Value) -> Option<String> {
    let owners = object["metadata"]["ownerReferences"].as_array()?;
    let owner = owners.iter().find(|owner| owner["controller"] == true)?;
    Some(format!("{}/{}", owner["kind"].as_str()?, owner["name"].as_str()?))
}

fn pod(pod: &Value) -> Vec<(&'static str, String)> {
    let status = &pod["status"];
    let containers = status["containerStatuses"].as_array().map(Vec::as_slice).unwrap_or_default();
    let ready = containers.iter().filter(|container| container["ready"] == true).count();
    let wanted = pod["spec"]["containers"].as_array().map_or(0, Vec::len);
    let restarts: u64 = containers.iter().filter_map(|container| container["restartCount"].as_u64()).sum();
    let text = |value: &Value| value.as_str().map(str::to_owned);
    let lines = [
        ("Status", Some(state(pod, containers))),
        ("Reason", failure_message(containers).or(text(&status["message"]))),
        ("Ready", Some(format!("{ready}/{wanted}"))),
        ("Restarts", Some(restarts.to_string())),
        ("Node", text(&pod["spec"]["nodeName"])),
        ("IP", text(&status["podIP"])),
    ];
    lines.into_iter().filter_map(|(label, value)| Some((label, value?))).collect()
}

/// Returns the status as `get pods` shows it.
fn state(pod: &Value, containers: &[Value]) -> String {
    if !pod["metadata"]["deletionTimestamp"].is_null() {
        return "Terminating".to_owned();
    }
    let stopped = containers.iter().find_map(|container| stopped(container)?["reason"].as_str());
    let status = &pod["status"];
    stopped.or(status["reason"].as_str()).or(status["phase"].as_str()).unwrap_or("Unknown").to_owned()
}

/// Returns the waiting or terminated state of a container.
fn stopped(container: &Value) -> Option<&Value> {
    let state = &container["state"];
    [&state["waiting"], &state["terminated"]].into_iter().find(|state| state.is_object())
}

/// Returns the message of a waiting or failed container, or its last exit code.
fn failure_message(containers: &[Value]) -> Option<String> {
    let message = |container: &Value| {
        let ended = container.pointer("/lastState/terminated").filter(|ended| ended["exitCode"] != 0);
        let code = ended.map(|ended| format!("last exit code {}", ended["exitCode"]));
        stopped(container)?["message"].as_str().map(str::to_owned).or(code)
    };
    containers.iter().find_map(message)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn crashing_pod_shows_its_reason_first() {
        let waiting = json!({"reason": "CrashLoopBackOff", "message": "back-off 10s"});
        let pod = json!({
            "kind": "Pod",
            "metadata": {"ownerReferences": [{"kind": "ReplicaSet", "name": "web-1", "controller": true}]},
            "spec": {"containers": [{}, {}], "nodeName": "w1"},
            "status": {"phase": "Running", "containerStatuses": [
                {"ready": false, "restartCount": 3, "state": {"waiting": waiting}}, {"ready": true, "restartCount": 1, "state": {"running": {}}},
            ]},
        });
        let expected = [
            ("Status", "CrashLoopBackOff"),
            ("Reason", "back-off 10s"),
            ("Ready", "1/2"),
            ("Restarts", "4"),
            ("Node", "w1"),
            ("Controlled By", "ReplicaSet/web-1"),
        ];
        assert_eq!(summary_fields(&pod), expected.map(|(label, value)| (label, value.to_owned())));
    }

    #[test]
    fn other_kinds_have_no_summary() {
        assert!(summary_fields(&json!({"kind": "ConfigMap"})).is_empty());
    }
}
