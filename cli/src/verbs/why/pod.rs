//! Why a pod does not run, or is not ready: the first of these questions that has an answer.

use serde_json::Value;

use super::finding::{Finding, State};
use super::pod_context::{PodContext, condition, first_line, list, text};
use super::{claim, container, ended, reference, scheduling};

/// In this order: what comes first explains what comes later.
const QUESTIONS: [fn(&PodContext<'_>) -> Option<Finding>; 8] =
    [going, over, on_silent_node, without_node, blocked, initialising, in_trouble, gated];

/// How reasons begin for which a node does not take a pod, and what to do about each.
const REFUSALS: [(&str, &str); 4] = [
    ("OutOf", "Leave nodeName out, so that the scheduler finds room, or let it ask for less (resources.requests)"),
    ("NodePorts", "Leave hostPort out, or choose another"),
    ("PodOSNotSupported", "Run it elsewhere, or correct spec.os"),
    ("SysctlForbidden", "Leave that sysctl out, or name it in --allowed-unsafe-sysctls of the node"),
];

/// Taints of nodes that are not heard or not ready, for which pods are given up after a time.
const AWAY: [&str; 2] = ["node.kubernetes.io/unreachable", "node.kubernetes.io/not-ready"];

pub(super) fn explain(seen: &PodContext<'_>) -> Finding {
    QUESTIONS.iter().find_map(|question| question(seen)).unwrap_or_else(|| runs(seen))
}

fn going(seen: &PodContext<'_>) -> Option<Finding> {
    let since = seen.pod.pointer("/metadata/deletionTimestamp").and_then(Value::as_str)?;
    let finalizers = list(seen.pod, "/metadata/finalizers").iter().filter_map(Value::as_str);
    // The Job controller removes its own when the pod has ended.
    let finalizers: Vec<&str> = finalizers.filter(|name| *name != "batch.kubernetes.io/job-tracking").collect();
    let name = seen.name();
    if let Some(node) = silent_node(seen) {
        let todo = format!("Bring the node back; if it is gone for good: `xebec delete pod {name} --force`");
        return Some(Finding::ill(format!("is being deleted, and {node}"), todo));
    }
    if !finalizers.is_empty() {
        let why = format!("is being deleted, and kept by the finalizers {}", finalizers.join(", "));
        return Some(Finding::ill(
            why,
            "Whoever set them takes them off when their work is done; is that program running?",
        ));
    }
    Some(Finding::waits(format!("is being deleted; its containers have until {since} to end"), "Wait for it"))
}

fn over(seen: &PodContext<'_>) -> Option<Finding> {
    match text(seen.pod, "/status/phase") {
        "Succeeded" => Some(Finding::well("has finished: all its containers ended with exit code 0")),
        "Failed" => Some(refused(seen).unwrap_or_else(|| failed(seen))),
        _ => None,
    }
}

/// Its node has never taken it.
fn refused(seen: &PodContext<'_>) -> Option<Finding> {
    let (reason, message) = (text(seen.pod, "/status/reason"), first_line(text(seen.pod, "/status/message")));
    let (_, todo) = REFUSALS.iter().find(|(begin, _)| reason.starts_with(begin))?;
    let why = message.strip_prefix("Pod was rejected: ").unwrap_or(message);
    Some(Finding::ill(format!("was refused by its node: {why}"), *todo))
}

fn failed(seen: &PodContext<'_>) -> Finding {
    let message = first_line(text(seen.pod, "/status/message"));
    let ended = |status: &&Value| status["state"]["terminated"]["exitCode"].as_i64().is_some_and(|code| code != 0);
    match text(seen.pod, "/status/reason") {
        "Evicted" => Finding::ill(
            format!("was evicted: {message}"),
            "Let it ask for as much as it needs (resources.requests), or give the node more room",
        ),
        "DeadlineExceeded" => {
            Finding::ill("was stopped: it ran longer than activeDeadlineSeconds allow", "Raise activeDeadlineSeconds")
        }
        reason => match statuses(seen).find(ended) {
            Some(status) => {
                let (why, todo) = ended::explain(seen, text(status, "/name"), &status["state"]["terminated"]);
                Finding::ill(format!("has failed: {why}"), todo)
            }
            None => {
                let why = [reason, message].into_iter().filter(|said| !said.is_empty()).collect::<Vec<_>>().join(": ");
                let todo = format!("`xebec describe pod {}` shows what happened", seen.name());
                Finding::ill(format!("has failed: {why}").trim_end_matches([':', ' ']), todo)
            }
        },
    }
}

/// What is wrong with the pod's node, if it is known to be wrong.
fn silent_node(seen: &PodContext<'_>) -> Option<String> {
    let name = text(seen.pod, "/spec/nodeName");
    let node = seen.node.filter(|_| !name.is_empty())?;
    if node.is_null() {
        return Some(format!("its node {name} is no longer in the cluster"));
    }
    let ready = condition(node, "Ready")?;
    match text(ready, "/status") {
        "True" => None,
        "Unknown" => {
            Some(format!("its node {name} has not been heard of since {}", text(ready, "/lastTransitionTime")))
        }
        _ => Some(format!("its node {name} is not ready: {}", first_line(text(ready, "/message")))),
    }
}

fn on_silent_node(seen: &PodContext<'_>) -> Option<Finding> {
    let node = silent_node(seen)?;
    let todo = format!("Is the machine up, and does `xebec agent` run there?{}", patience(seen));
    Some(Finding::ill(format!("is not ready: {node}"), todo))
}

/// How long the pod waits for its node, as it says itself. That time begins with a taint, which the node does not get while it is not its
/// turn to lose its pods.
fn patience(seen: &PodContext<'_>) -> String {
    let Some(node) = seen.node.filter(|node| !node.is_null()) else { return String::new() };
    let evicts = |taint: &&Value| taint["effect"] == "NoExecute" && AWAY.contains(&text(taint, "/key"));
    let taint = list(node, "/spec/taints").iter().find(evicts);
    let is_meant = |toleration: &&Value| match taint {
        Some(taint) => toleration["key"] == taint["key"],
        None => AWAY.contains(&text(toleration, "/key")),
    };
    let own = list(seen.pod, "/spec/tolerations").iter().find(is_meant);
    match (own.and_then(|toleration| toleration["tolerationSeconds"].as_u64()), taint) {
        (None, _) => String::new(),
        (Some(seconds), Some(_)) => format!(" If it stays away, the pod is given up after {seconds} s"),
        (Some(_), None) => {
            " While several nodes of its zone are away, the pod is given up late or not at all".to_owned()
        }
    }
}

fn without_node(seen: &PodContext<'_>) -> Option<Finding> {
    if !text(seen.pod, "/spec/nodeName").is_empty() {
        return None;
    }
    let scheduled = condition(seen.pod, "PodScheduled").unwrap_or(&Value::Null);
    let scheduler = text(seen.pod, "/spec/schedulerName");
    Some(match text(scheduled, "/reason") {
        "SchedulingGated" => {
            let gates: Vec<&str> =
                list(seen.pod, "/spec/schedulingGates").iter().map(|gate| text(gate, "/name")).collect();
            let todo = "Whoever set them takes them off; is that program running?";
            Finding::waits(format!("has no node yet: it is held by the scheduling gates {}", gates.join(", ")), todo)
        }
        "Unschedulable" => scheduling::explain(seen, text(scheduled, "/message")),
        _ if !matches!(scheduler, "" | "default-scheduler") => {
            let todo = "Start that scheduler, or leave schedulerName out";
            Finding::ill(format!("has no node: it waits for the scheduler {scheduler}"), todo)
        }
        _ => without_claim(seen).or_else(|| without_volume(seen)).unwrap_or_else(|| {
            Finding::waits("has no node yet", "Wait a moment; `xebec cluster status` shows whether there is a leader")
        }),
    })
}

/// A claim whose volume is not provisioned on the node that the scheduler has chosen.
fn without_volume(seen: &PodContext<'_>) -> Option<Finding> {
    let mut found = seen.claims.iter().map(|one| (text(one, "/metadata/name"), claim::explain(one, seen.events)));
    let (name, found) = found.find(|(_, found)| found.state == State::Ill)?;
    Some(Finding { why: format!("has no node: its claim {name} {}", found.why), ..found })
}

/// A claim of devices that is still to be made from its template.
fn without_claim(seen: &PodContext<'_>) -> Option<Finding> {
    let made = list(seen.pod, "/status/resourceClaimStatuses");
    let is_due = |claim: &&Value| !made.iter().any(|one| one["name"] == claim["name"]);
    let due = list(seen.pod, "/spec/resourceClaims").iter().filter(is_due);
    let template = due.map(|claim| text(claim, "/resourceClaimTemplateName")).find(|template| !template.is_empty())?;
    let todo = format!("Create that template if it is not there, or correct its name in {}", seen.maker());
    Some(Finding::waits(format!("has no node yet: it has no claim from ResourceClaimTemplate {template}"), todo))
}

/// What keeps all containers from starting: volumes, network.
fn blocked(seen: &PodContext<'_>) -> Option<Finding> {
    let reason = |status: &Value| status["state"]["waiting"]["reason"].as_str().map(str::to_owned);
    let waits = |status| matches!(reason(status).as_deref(), Some("ContainerCreating" | "PodInitializing"));
    if text(seen.pod, "/status/phase") != "Pending" || !statuses(seen).all(waits) {
        return None;
    }
    let message = text(seen.pod, "/status/message");
    if message.is_empty() {
        let node = text(seen.pod, "/spec/nodeName");
        let why = format!("does not run yet: node {node} has not begun with it");
        return statuses(seen).next().is_none().then(|| Finding::waits(why, "Wait a moment"));
    }
    Some(reference::missing(seen, message).unwrap_or_else(|| {
        let todo = format!("Correct what it names: {}", seen.how_to_change(|maker| format!("edit {maker}")));
        Finding::ill(format!("does not run: {}", first_line(message)), todo)
    }))
}

fn initialising(seen: &PodContext<'_>) -> Option<Finding> {
    let all = list(seen.pod, "/status/initContainerStatuses");
    let is_sidecar = |status: &Value| seen.container(text(status, "/name"))["restartPolicy"] == "Always";
    if let Some(status) = all.iter().find(|status| status["state"]["running"].is_object() && !is_sidecar(status)) {
        let name = text(status, "/name");
        let todo = format!("Wait for it; `xebec logs {} -c {name}` shows what it does", seen.name());
        return Some(Finding::waits(format!("does not run yet: its init container {name} is at work"), todo));
    }
    Finding::worst(
        all.iter().filter(|status| status["ready"] != true).filter_map(|status| container::trouble(seen, status)),
    )
}

fn in_trouble(seen: &PodContext<'_>) -> Option<Finding> {
    Finding::worst(
        list(seen.pod, "/status/containerStatuses").iter().filter_map(|status| container::trouble(seen, status)),
    )
}

fn gated(seen: &PodContext<'_>) -> Option<Finding> {
    if condition(seen.pod, "Ready").is_none_or(|ready| ready["status"] == "True") {
        return None;
    }
    let gates = list(seen.pod, "/spec/readinessGates").iter().map(|gate| text(gate, "/conditionType"));
    let mut missing =
        gates.filter(|name| condition(seen.pod, name).is_none_or(|condition| condition["status"] != "True"));
    Some(match missing.next() {
        Some(name) => {
            let todo = "Whoever sets it must find the pod well; is that program running?";
            Finding::waits(format!("is not ready: its containers are, but its condition {name} is not True"), todo)
        }
        None => Finding::waits("is not ready yet, though its containers are", "Wait a moment"),
    })
}

fn runs(seen: &PodContext<'_>) -> Finding {
    let all = list(seen.pod, "/status/containerStatuses");
    let restarts = |status: &&Value| status["restartCount"].as_u64().unwrap_or_default();
    let restarted = all.iter().max_by_key(restarts).filter(|status| restarts(status) > 0);
    let ended = |status: &Value| Some(&status["lastState"]["terminated"]).filter(|last| last.is_object()).cloned();
    let Some((status, last)) = restarted.and_then(|status| Some((status, ended(status)?))) else {
        return Finding::well("runs");
    };
    let (why, todo) = ended::explain(seen, text(status, "/name"), &last);
    let times = if restarts(&status) == 1 { "a restart".to_owned() } else { format!("{} restarts", restarts(&status)) };
    Finding { todo, ..Finding::well(format!("runs, after {times}: {why}")) }
}

fn statuses<'a>(seen: &PodContext<'a>) -> impl Iterator<Item = &'a Value> {
    let lists = ["/status/initContainerStatuses", "/status/containerStatuses"];
    let pod = seen.pod;
    lists.into_iter().flat_map(move |from| list(pod, from))
}
