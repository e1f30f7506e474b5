//! Explains why a workload does not have its desired pods.

use serde_json::Value;
use xebec_model::pod::Phase;

use super::finding::{Finding, Health};
use super::pod_context::{condition, first_line, text};

/// The name and finding of the workload's worst pod, or `None` if it has no pods.
pub(super) type WorstPod<'a> = Option<(&'a str, Finding)>;

/// Diagnoses a workload. `events` are the workload's own events, newest last.
pub(super) fn explain(object: &Value, events: &[Value], worst: WorstPod<'_>) -> Finding {
    let kind = text(object, "/kind").to_lowercase();
    let name = text(object, "/metadata/name");
    if object["metadata"]["deletionTimestamp"].is_string() {
        return Finding::pending(
            "is being deleted",
            format!("`xebec describe {kind} {name}` shows what is blocking the deletion"),
        );
    }
    let job_finding = if kind == "job" { job(object, &worst) } else { None };
    if let Some(found) = job_finding.or_else(|| failed_create(object, events)) {
        return found;
    }
    match (ready(object), worst) {
        (Some((_, 0)), _) if kind == "daemonset" => {
            let advice = "Fix its nodeSelector, affinity or tolerations, or label a node";
            Finding::unhealthy("has no pods: no node matches its requirements", advice)
        }
        (Some((_, 0)), _) => Finding::pending(
            "has no pods: it is scaled to 0",
            format!("`xebec scale {kind}/{name} --replicas=1` starts one"),
        ),
        (count, Some((pod, found))) if found.state != Health::Healthy => {
            let count = count.map_or_else(
                || "has an unhealthy pod".to_owned(),
                |(ready, desired)| {
                    format!(
                        "has {ready} of {desired} pods ready{}",
                        if ready < desired { "" } else { ", but one is unhealthy" }
                    )
                },
            );
            Finding { explanation: format!("{count}: pod {pod} {}", found.explanation), ..found }
        }
        (None, None) if kind == "service" => Finding::unhealthy(
            "has no pods: no running pod matches its selector",
            "Fix its selector or the pods' labels",
        ),
        (_, None) => {
            Finding::pending("has no pods yet", "Wait a moment; `xebec cluster status` shows whether there is a leader")
        }
        (Some((ready, desired)), Some(_)) if ready < desired => {
            Finding::pending(format!("has {ready} of {desired} pods ready"), "Wait a moment")
        }
        _ if object["spec"]["paused"] == true => {
            Finding::pending("runs, but its rollout is paused", format!("`xebec rollout resume {kind}/{name}`"))
        }
        (Some((ready, desired)), _) => Finding::healthy(format!("runs: {ready} of {desired} pods are ready")),
        (None, Some((_, found))) => found,
    }
}

/// Returns the numbers of ready and desired pods.
pub(super) fn ready(object: &Value) -> Option<(u64, u64)> {
    let number = |pointer: &str| object.pointer(pointer).and_then(Value::as_u64);
    match text(object, "/kind") {
        "Deployment" | "ReplicaSet" | "StatefulSet" | "ReplicationController" => {
            Some((number("/status/readyReplicas").unwrap_or(0), number("/spec/replicas").unwrap_or(1)))
        }
        "DaemonSet" => {
            let desired =
                number("/status/desiredNumberScheduled").filter(|_| object["status"]["observedGeneration"].is_u64())?;
            Some((number("/status/numberReady").unwrap_or(0), desired))
        }
        _ => None,
    }
}

fn job(object: &Value, worst: &WorstPod<'_>) -> Option<Finding> {
    let true_condition = |name: &str| condition(object, name).filter(|condition| condition["status"] == "True");
    if true_condition("Complete").is_some() {
        return Some(Finding::healthy("has completed"));
    }
    if let Some(failed) = true_condition("Failed") {
        let pod = worst.as_ref().map_or_else(String::new, |(pod, found)| format!("; pod {pod} {}", found.explanation));
        let advice = worst.as_ref().map_or("", |(_, found)| found.advice.as_str());
        return Some(Finding::unhealthy(format!("has failed: {}{pod}", text(failed, "/message")), advice));
    }
    let name = text(object, "/metadata/name");
    let resume = format!("Resume it with `xebec patch job {name} -p '{{\"spec\":{{\"suspend\":false}}}}'`");
    (object["spec"]["suspend"] == true).then(|| Finding::pending("is suspended", resume))
}

/// Explains pod creations that the cluster rejected. Deployments and ReplicaSets report this in a condition. For other
/// workloads there is only an event, which is stale once they have all their pods.
fn failed_create(object: &Value, events: &[Value]) -> Option<Finding> {
    let failure = condition(object, "ReplicaFailure").filter(|condition| condition["status"] == "True");
    let lacks_pods = ready(object).is_none_or(|(ready, desired)| ready < desired);
    let event = || events.iter().rev().find(|event| event["reason"] == "FailedCreate").filter(|_| lacks_pods);
    let message = text(failure.or_else(event)?, "/message");
    let Some((_, quota)) = message.split_once("exceeded quota: ") else {
        let advice = "Fix the reported problem in the pod template, or in the policy that rejects it";
        return Some(Finding::unhealthy(format!("cannot create pods: {}", first_line(message)), advice));
    };
    let (name, amounts) = quota.split_once(", ").unwrap_or((quota, ""));
    let explanation = format!("cannot create pods: quota {name} is exceeded ({})", first_line(amounts));
    let advice = format!("Raise the quota (`xebec edit resourcequota {name}`), or request less");
    Some(Finding::unhealthy(explanation, advice))
}

/// Whether a pod is relevant to its workload's state. Terminating and replaced pods are not, but a Job's finished pods
/// are, and so are failed pods whose replacement is backing off.
pub(super) fn is_relevant(object: &Value, pod: &Value) -> bool {
    let is_finished = Phase::of_value(pod).is_final();
    let lacks_pods =
        object["status"]["replicas"].as_u64().unwrap_or(0) < object["spec"]["replicas"].as_u64().unwrap_or(0);
    let is_unreplaced = lacks_pods
        && ready(object).is_some_and(|(ready, desired)| ready < desired)
        && Phase::of_value(pod) == Phase::Failed;
    pod["metadata"]["deletionTimestamp"].is_null() && (!is_finished || is_unreplaced || object["kind"] == "Job")
}

/// Whether a workload lacks pods and creates none until this terminating one is gone.
pub(super) fn waits_for(object: &Value, pod: &Value) -> bool {
    let never_runs_twice = match text(object, "/kind") {
        "StatefulSet" | "DaemonSet" => true,
        "Deployment" => text(object, "/spec/strategy/type") == "Recreate",
        "Job" => text(object, "/spec/podReplacementPolicy") == "Failed",
        _ => false,
    };
    let lacks_pods = ready(object).is_none_or(|(ready, desired)| ready < desired);
    never_runs_twice && lacks_pods && pod["metadata"]["deletionTimestamp"].is_string()
}
