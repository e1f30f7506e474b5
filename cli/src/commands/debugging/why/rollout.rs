//! Explains why a rollout does not finish. The old pods may all still be ready, so pod counts do not reveal the cause.

use serde_json::Value;
use xebec_model::workloads::rollback::{self, ROLLED_BACK};

use super::finding::{Finding, Health};
use super::pod_context::{condition, text};
use super::workload::ready;

pub(super) const ROLL_BACK: &str = ". To roll back: ";

/// Explains how the workload's worst pod, diagnosed as `found`, affects the rollout. Returns `None` if that pod is not
/// blocking a rollout.
pub(super) fn explain(object: &Value, pod: &Value, found: &Finding) -> Option<Finding> {
    let is_deleted = |resource: &Value| resource["metadata"]["deletionTimestamp"].is_string();
    if found.state == Health::Healthy || is_deleted(object) || is_deleted(pod) {
        return None;
    }
    let ((ready, desired), name) = (ready(object)?, text(pod, "/metadata/name"));
    let pods = format!("with {ready} of {desired} pods ready: pod {name} {}", found.explanation);
    if !is_new(object, pod) {
        let advice = format!(
            "The pod has an outdated template and is replaced only when you delete it: `xebec delete pod \
                 {name}`"
        );
        return (found.state == Health::Unhealthy && is_never_replaced(object, pod))
            .then(|| Finding::unhealthy(format!("has a stuck rollout, {pods}"), advice));
    }
    if !has_old_pods(object) {
        return None;
    }
    if found.state == Health::Pending {
        return Some(Finding::pending(format!("is rolling out, {pods}"), found.advice.clone()));
    }
    let workload = format!("{}/{}", text(object, "/kind").to_lowercase(), text(object, "/metadata/name"));
    let advice = format!("{}{ROLL_BACK}`xebec rollout undo {workload}`", found.advice.trim_end_matches(['.', '?']));
    Some(Finding::unhealthy(format!("has a stuck rollout, {pods}"), advice))
}

/// The pods of a workload that was rolled back may all be ready, but are not what was asked for.
pub(super) fn with_rollback(object: &Value, found: Finding) -> Finding {
    let Some(cause) = rollback::cause(object) else { return found };
    let workload = format!("{}/{}", text(object, "/kind").to_lowercase(), text(object, "/metadata/name"));
    let advice = format!("Apply a version that works, or dismiss this with `xebec annotate {workload} {ROLLED_BACK}-`");
    Finding {
        explanation: format!("was rolled back: {cause}. Now it {}", found.explanation),
        advice: if found.state == Health::Unhealthy { found.advice } else { advice },
        state: Health::Unhealthy,
        ..found
    }
}

/// Whether the pod has the workload's newest template.
fn is_new(object: &Value, pod: &Value) -> bool {
    let label = |key: &str| text(&pod["metadata"]["labels"], &format!("/{key}"));
    match text(object, "/kind") {
        // Only this message names the newest ReplicaSet.
        "Deployment" => condition(object, "Progressing").is_some_and(|progressing| {
            text(progressing, "/message").contains(&format!("-{}\"", label("pod-template-hash")))
        }),
        "StatefulSet" => label("controller-revision-hash") == text(object, "/status/updateRevision"),
        "DaemonSet" => {
            label("pod-template-generation")
                == text(object, "/metadata/annotations/deprecated.daemonset.template.generation")
        }
        _ => false,
    }
}

fn has_old_pods(object: &Value) -> bool {
    let count = |field: &str| object["status"][field].as_u64().unwrap_or(0);
    match text(object, "/kind") {
        "DaemonSet" => count("updatedNumberScheduled") < count("currentNumberScheduled"),
        "StatefulSet" => text(object, "/status/currentRevision") != text(object, "/status/updateRevision"),
        _ => count("updatedReplicas") < count("replicas"),
    }
}

/// An ordered StatefulSet waits for a broken pod to become ready before it updates any pod, even after a rollback. If
/// the pod still has the revision that worked before, the template is not the cause of its failure.
fn is_never_replaced(object: &Value, pod: &Value) -> bool {
    object["kind"] == "StatefulSet"
        && text(object, "/spec/podManagementPolicy") != "Parallel"
        && text(pod, "/metadata/labels/controller-revision-hash") != text(object, "/status/currentRevision")
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn pod(label: &str, value: &str) -> Value {
        json!({"metadata": {"name": "p", "labels": {label: value}}})
    }

    #[test]
    fn broken_new_pod_with_ready_old_pods_is_a_stuck_rollout() {
        let progressing = json!({"type": "Progressing", "message": "ReplicaSet \"web-5f\" is progressing."});
        let status = json!({"replicas": 2, "updatedReplicas": 1, "readyReplicas": 1, "conditions": [progressing]});
        let web = json!({"kind": "Deployment", "metadata": {"name": "web"}, "spec": {"replicas": 1}, "status": status});
        let broken = Finding::unhealthy("does not run", "Correct it");
        let found = explain(&web, &pod("pod-template-hash", "5f"), &broken).unwrap();
        assert_eq!(found.explanation, "has a stuck rollout, with 1 of 1 pods ready: pod p does not run");
        assert_eq!(found.advice, "Correct it. To roll back: `xebec rollout undo deployment/web`");
        let starting = explain(&web, &pod("pod-template-hash", "5f"), &Finding::pending("starts", "Wait")).unwrap();
        assert_eq!(starting, Finding::pending("is rolling out, with 1 of 1 pods ready: pod p starts", "Wait"));
        assert_eq!(explain(&web, &pod("pod-template-hash", "old"), &broken), None);
    }

    #[test]
    fn broken_pod_of_a_stateful_set_that_was_rolled_back_must_be_deleted() {
        let status = json!({"replicas": 1, "currentRevision": "db-1", "updateRevision": "db-1"});
        let db = json!({"kind": "StatefulSet", "metadata": {"name": "db"}, "spec": {}, "status": status});
        let broken = Finding::unhealthy("does not run", "Correct it");
        let found = explain(&db, &pod("controller-revision-hash", "db-2"), &broken).unwrap();
        assert!(found.advice.ends_with("`xebec delete pod p`"), "{found:?}");
        assert_eq!(explain(&db, &pod("controller-revision-hash", "db-1"), &broken), None);
    }
}
