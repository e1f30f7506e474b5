//! Classifies objects as ready, progressing, degraded or failed.

use std::time::Duration;

use serde_json::{Map, Value};
use xebec_model::meta::conditions;
use xebec_model::value::{list, text};
use xebec_model::workloads::rollback;

use crate::commands::debugging::why::{Finding, Health};
use crate::commands::deploy::rollout::status::is_on_probation;

/// Condition types that report the readiness of a custom resource. The first one present is used.
const READY_CONDITIONS: [&str; 2] = ["Ready", "Available"];
/// How long to wait for a controller to write the status of a new object. Many custom resources have no controller.
const STATUS_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Readiness {
    /// Running and ready, or completed.
    Ready,
    /// Still starting or rolling out.
    Progressing,
    /// Not working, but being retried. A missing dependency may still appear.
    Degraded,
    /// Terminated with a failure.
    Failed,
}

/// Returns the readiness of an object. `pods` are the pods that it owns, or the object itself if it is a pod.
pub(super) fn classify(object: &Value, finding: &Finding, pods: &[Value]) -> Readiness {
    match finding.state {
        Health::Healthy => Readiness::Ready,
        Health::Pending => Readiness::Progressing,
        Health::Unhealthy if has_failed(object) => Readiness::Failed,
        // A running container that is slow to become ready is not broken.
        Health::Unhealthy if pods.iter().any(is_starting) => Readiness::Progressing,
        Health::Unhealthy => Readiness::Degraded,
    }
}

pub(super) fn on_probation(object: &Value, finding: &Finding, pods: &[Value], now: jiff::Timestamp) -> Option<Finding> {
    (finding.state == Health::Healthy && is_on_probation(object, pods, now))
        .then(|| Finding::pending("is ready, but may still be rolled back", "Wait a moment"))
}

fn has_failed(object: &Value) -> bool {
    match text(object, "/kind") {
        Some("Job") => conditions::is_true(object, "Failed"),
        Some("Pod") => object["status"]["phase"] == "Failed",
        _ => rollback::cause(object).is_some(),
    }
}

fn is_starting(pod: &Value) -> bool {
    let is_running_unready = |status: &Value| status["state"]["running"].is_object() && status["ready"] == false;
    list(pod, "/status/containerStatuses").iter().any(is_running_unready)
}

/// Returns the finding for a custom resource, `since` after it was applied. Returns `None` if it reports no readiness.
pub(super) fn of_custom(object: &Value, since: Duration) -> Option<Finding> {
    let Some(condition) = READY_CONDITIONS.iter().find_map(|name| conditions::find(object, name)) else {
        let has_no_status = object["status"].as_object().is_none_or(Map::is_empty);
        return (has_no_status && since < STATUS_TIMEOUT)
            .then(|| Finding::pending("has no status yet", "Wait a moment"));
    };
    let observed = condition["observedGeneration"].as_u64().or(object["status"]["observedGeneration"].as_u64());
    if observed.zip(object["metadata"]["generation"].as_u64()).is_some_and(|(observed, now)| observed < now) {
        return Some(Finding::pending(
            "is waiting for its controller to observe the change",
            "Check that the controller is running",
        ));
    }
    if condition["status"] == "True" {
        return Some(Finding::healthy("is ready"));
    }
    let reason = text(condition, "/message").or(text(condition, "/reason")).unwrap_or("its controller gives no reason");
    let reason = reason.trim().lines().next().unwrap_or_default();
    let [kind, name] = ["/kind", "/metadata/name"].map(|pointer| text(object, pointer).unwrap_or_default());
    Some(Finding::pending(format!("is not ready: {reason}"), format!("Run `xebec describe {kind} {name}` for details")))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn starting_container_is_progressing_and_failed_one_is_not() {
        let unhealthy = Finding::unhealthy("is not ready", "");
        let pod = |state: &str| json!({"status": {"containerStatuses": [{"ready": false, "state": {state: {}}}]}});
        let deployment = json!({"kind": "Deployment"});
        assert_eq!(classify(&deployment, &unhealthy, &[pod("running")]), Readiness::Progressing);
        assert_eq!(classify(&deployment, &unhealthy, &[pod("waiting")]), Readiness::Degraded);
        let job = json!({"kind": "Job", "status": {"conditions": [{"type": "Failed", "status": "True"}]}});
        assert_eq!(classify(&job, &unhealthy, &[]), Readiness::Failed);
        assert_eq!(
            classify(&json!({"kind": "Pod", "status": {"phase": "Failed"}}), &unhealthy, &[]),
            Readiness::Failed
        );
    }

    fn custom(status: Value) -> Value {
        json!({"kind": "Till", "metadata": {"name": "a", "generation": 2}, "status": status})
    }

    #[test]
    fn custom_resource_readiness_follows_its_conditions() {
        let check = |status: Value, expect: Option<Health>| {
            let finding = of_custom(&custom(status.clone()), STATUS_TIMEOUT);
            assert_eq!(finding.map(|finding| finding.state), expect, "{status}");
        };
        let condition = |name: &str, status: &str| json!({"conditions": [{"type": name, "status": status}]});
        check(condition("Ready", "True"), Some(Health::Healthy));
        check(condition("Available", "False"), Some(Health::Pending));
        check(condition("Synced", "False"), None);
        check(Value::Null, None);
        let mut outdated = condition("Ready", "True");
        outdated["observedGeneration"] = json!(1);
        check(outdated, Some(Health::Pending));
    }

    #[test]
    fn empty_status_is_waited_for_until_the_timeout() {
        let after = |since| of_custom(&custom(json!({})), since).map(|finding| finding.state);
        assert_eq!([after(Duration::ZERO), after(STATUS_TIMEOUT)], [Some(Health::Pending), None]);
    }
}
