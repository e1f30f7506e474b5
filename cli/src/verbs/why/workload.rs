//! Why a workload has not the pods that it should have.

use serde_json::Value;
use xebec_api::pod::Phase;

use super::finding::{Finding, State};
use super::pod_context::{condition, first_line, text};

/// The worst of its pods, by name; `None` if it has none.
pub(super) type Worst<'a> = Option<(&'a str, Finding)>;

/// `events` are about the workload, the newest last.
pub(super) fn explain(object: &Value, events: &[Value], worst: Worst<'_>) -> Finding {
    let kind = text(object, "/kind").to_lowercase();
    let name = text(object, "/metadata/name");
    if object["metadata"]["deletionTimestamp"].is_string() {
        return Finding::waits("is being deleted", format!("`xebec describe {kind} {name}` shows what keeps it"));
    }
    let of_job = if kind == "job" { job(object, &worst) } else { None };
    if let Some(found) = of_job.or_else(|| refused(object, events)) {
        return found;
    }
    match (ready(object), worst) {
        (Some((_, 0)), _) if kind == "daemonset" => {
            let todo = "Correct its nodeSelector, affinity or tolerations, or label a node";
            Finding::ill("has no pods: no node is one that it asks for", todo)
        }
        (Some((_, 0)), _) => Finding::waits(
            "has no pods: it is scaled to 0",
            format!("`xebec scale {kind}/{name} --replicas=1` starts one"),
        ),
        (count, Some((pod, found))) if found.state != State::Well => {
            let count = count.map_or_else(
                || "has a pod that is not well".to_owned(),
                |(ready, wanted)| {
                    format!(
                        "has {ready} of {wanted} pods ready{}",
                        if ready < wanted { "" } else { ", but one is not well" }
                    )
                },
            );
            Finding { why: format!("{count}: pod {pod} {}", found.why), ..found }
        }
        (None, None) if kind == "service" => Finding::ill(
            "has no pods: none that runs has the labels that it selects",
            "Correct its selector, or the pods' labels",
        ),
        (_, None) => {
            Finding::waits("has no pods yet", "Wait a moment; `xebec cluster status` shows whether there is a leader")
        }
        (Some((ready, wanted)), Some(_)) if ready < wanted => {
            Finding::waits(format!("has {ready} of {wanted} pods ready"), "Wait a moment")
        }
        _ if object["spec"]["paused"] == true => {
            Finding::waits("runs, and its changes wait: it is paused", format!("`xebec rollout resume {kind}/{name}`"))
        }
        (Some((ready, wanted)), _) => Finding::well(format!("runs: {ready} of {wanted} pods are ready")),
        (None, Some((_, found))) => found,
    }
}

/// How many pods are ready, and how many there should be.
pub(super) fn ready(object: &Value) -> Option<(u64, u64)> {
    let number = |pointer: &str| object.pointer(pointer).and_then(Value::as_u64);
    match text(object, "/kind") {
        "Deployment" | "ReplicaSet" | "StatefulSet" | "ReplicationController" => {
            Some((number("/status/readyReplicas").unwrap_or(0), number("/spec/replicas").unwrap_or(1)))
        }
        "DaemonSet" => {
            let wanted =
                number("/status/desiredNumberScheduled").filter(|_| object["status"]["observedGeneration"].is_u64())?;
            Some((number("/status/numberReady").unwrap_or(0), wanted))
        }
        _ => None,
    }
}

fn job(object: &Value, worst: &Worst<'_>) -> Option<Finding> {
    let is = |name: &str| condition(object, name).filter(|condition| condition["status"] == "True");
    if is("Complete").is_some() {
        return Some(Finding::well("has finished"));
    }
    if let Some(failed) = is("Failed") {
        let pod = worst.as_ref().map_or_else(String::new, |(pod, found)| format!("; pod {pod} {}", found.why));
        let todo = worst.as_ref().map_or("", |(_, found)| found.todo.as_str());
        return Some(Finding::ill(format!("has failed: {}{pod}", text(failed, "/message")), todo));
    }
    let name = text(object, "/metadata/name");
    let resume = format!("`xebec patch job {name} -p '{{\"spec\":{{\"suspend\":false}}}}'` lets it go on");
    (object["spec"]["suspend"] == true).then(|| Finding::waits("is suspended", resume))
}

/// Pods that the cluster does not let it create. Deployments and ReplicaSets say so themselves; of others an event does, which is old news
/// once they have their pods.
fn refused(object: &Value, events: &[Value]) -> Option<Finding> {
    let said = condition(object, "ReplicaFailure").filter(|condition| condition["status"] == "True");
    let is_short = ready(object).is_none_or(|(ready, wanted)| ready < wanted);
    let event = || events.iter().rev().find(|event| event["reason"] == "FailedCreate").filter(|_| is_short);
    let message = text(said.or_else(event)?, "/message");
    let Some((_, quota)) = message.split_once("exceeded quota: ") else {
        let todo = "Change what it names: in the template, or in what forbids it";
        return Some(Finding::ill(format!("cannot create pods: {}", first_line(message)), todo));
    };
    let (name, amounts) = quota.split_once(", ").unwrap_or((quota, ""));
    let why = format!("cannot create pods: quota {name} allows no more ({})", first_line(amounts));
    let todo = format!("Raise it (`xebec edit resourcequota {name}`), or ask for less");
    Some(Finding::ill(why, todo))
}

/// Whether a pod counts: one that goes, or was replaced, says nothing of a workload. Those of a Job are its work.
pub(super) fn is_present(object: &Value, pod: &Value) -> bool {
    let is_over = Phase::of_value(pod).is_final();
    pod["metadata"]["deletionTimestamp"].is_null() && (!is_over || object["kind"] == "Job")
}

/// Whether a workload lacks pods and creates none until this terminating one is gone.
pub(super) fn waits_for(object: &Value, pod: &Value) -> bool {
    let never_runs_twice = match text(object, "/kind") {
        "StatefulSet" | "DaemonSet" => true,
        "Deployment" => text(object, "/spec/strategy/type") == "Recreate",
        "Job" => text(object, "/spec/podReplacementPolicy") == "Failed",
        _ => false,
    };
    let is_short = ready(object).is_none_or(|(ready, wanted)| ready < wanted);
    never_runs_twice && is_short && pod["metadata"]["deletionTimestamp"].is_string()
}
