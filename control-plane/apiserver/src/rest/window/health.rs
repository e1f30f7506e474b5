//! Decides from an object alone whether it needs a closer look. `xebec why` finds the cause.

use jiff::{SignedDuration, Timestamp};
use serde_json::Value;
use xebec_kinds::Kind;
use xebec_model::Object;
use xebec_model::node::Readiness;
use xebec_model::pod::Phase;
use xebec_model::provisioning::local_volume;

/// A deletion that is overdue by this much is stuck.
const DELETION_MARGIN: SignedDuration = SignedDuration::from_secs(60);
/// A container that has run for this long is out of its crash loop, as for the restart back-off.
const STABLE_AFTER: SignedDuration = SignedDuration::from_mins(10);

/// Returns whether the object is healthy, if that is known without decoding it.
pub(super) fn without_decoding(kind: &Kind, object: &Object, now: Timestamp) -> Option<bool> {
    if let Some(deadline) = &object.meta().deletion_timestamp {
        return Some(deadline.parse().is_ok_and(|deadline| now.duration_since(deadline) < DELETION_MARGIN));
    }
    if let Some(pod) = object.pod() {
        return Some(pod.ready || pod.phase == Phase::Succeeded);
    }
    if let Some(node) = object.node() {
        return Some(node.readiness == Readiness::Ready && node.troubles.is_empty());
    }
    (kind.custom.is_none() && matches!(kind.plural, "configmaps" | "secrets" | "events" | "leases")).then_some(true)
}

pub(super) fn is_healthy(kind: &Kind, object: &Value) -> bool {
    let status = &object["status"];
    let count = |field: &str| status[field].as_u64().unwrap_or(0);
    let has = |name: &str, value: &str| {
        let mut conditions = status["conditions"].as_array().into_iter().flatten();
        conditions.any(|condition| condition["type"] == name && condition["status"] == value)
    };
    match (kind.group, kind.plural) {
        ("apps", _) if xebec_model::workloads::rollback::cause(object).is_some() => false,
        ("apps", "deployments" | "statefulsets" | "replicasets") | ("", "replicationcontrollers") => {
            let desired = object["spec"]["replicas"].as_u64().unwrap_or(1);
            count("readyReplicas") >= desired.max(count("replicas")) && !has("ReplicaFailure", "True")
        }
        ("apps", "daemonsets") => count("numberReady") >= count("desiredNumberScheduled"),
        ("batch", "jobs") => {
            let runs = count("active") > 0 && count("ready") >= count("active");
            has("Complete", "True") || has("Suspended", "True") || (runs && !has("Failed", "True"))
        }
        ("", "persistentvolumeclaims") => status["phase"] == "Bound" && local_volume::problems(status).next().is_none(),
        ("", "persistentvolumes") => status["phase"] != "Failed",
        ("networking.k8s.io", "ingresses") => status["loadBalancer"]["ingress"][0].is_object(),
        ("discovery.k8s.io", "endpointslices") => object["endpoints"].as_array().is_some_and(|all| !all.is_empty()),
        _ => !has("Ready", "False") && !has("Available", "False"),
    }
}

/// Whether a ready pod may be between two crashes.
pub(super) fn is_restarting(object: &Object, now: Timestamp) -> bool {
    let restarted = object.pod().filter(|pod| pod.ready && pod.all_restarts > 1);
    restarted.and_then(|pod| pod.ready_since).is_some_and(|since| now.duration_since(since) < STABLE_AFTER)
}

/// Whether a built-in workload controls the object, and so shows its problems.
pub(super) fn has_workload(object: &Object) -> bool {
    let mut owners = object.meta().owner_references.iter();
    owners.any(|owner| owner.controller && matches!(owner.api_version.as_str(), "apps/v1" | "batch/v1"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::testing::kind;

    #[test]
    fn workloads_are_healthy_once_all_their_pods_are_ready() {
        let condition = |name: &str| json!({"conditions": [{"type": name, "status": "True"}]});
        for (plural, status, expected) in [
            ("deployments", json!({"replicas": 2, "readyReplicas": 2}), true),
            ("deployments", json!({"replicas": 2, "readyReplicas": 1}), false),
            // The old pods serve, and the first new one does not start.
            ("deployments", json!({"replicas": 3, "readyReplicas": 2}), false),
            ("statefulsets", json!({}), false),
            ("daemonsets", json!({"desiredNumberScheduled": 2, "numberReady": 1}), false),
            ("jobs", json!({"active": 1, "ready": 1}), true),
            ("jobs", json!({"active": 1}), false),
            ("jobs", condition("Complete"), true),
            ("jobs", condition("Failed"), false),
            ("persistentvolumeclaims", json!({"phase": "Pending"}), false),
        ] {
            let object = json!({"spec": {"replicas": 2}, "status": status});
            assert_eq!(is_healthy(kind(plural), &object), expected, "{plural} {status}");
        }
    }
}
