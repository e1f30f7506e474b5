//! Explains why a pod is not running or not ready, by running a list of checks and reporting the first finding.

use serde_json::Value;
use xebec_model::pod::outage::{DEFAULT_TOLERATION_SECONDS, FORMER_TOLERATION_SECONDS, OWN_TOLERATIONS, STAND_IN_FOR};

use super::finding::{Finding, Health};
use super::pod_context::{PodContext, condition, first_line, list, text};
use super::{claim, container, reference, scheduling, termination};

/// The order matters: a problem found by an earlier check can cause the ones found by later checks.
const CHECKS: [fn(&PodContext<'_>) -> Option<Finding>; 10] = [
    terminating,
    memory_without_unit,
    finished,
    on_unavailable_node,
    unscheduled,
    super::volume::withheld,
    setup_blocked,
    initialising,
    container_problem,
    readiness_gated,
];

/// Prefixes of the reasons for which a node rejects a pod, each with its advice.
const REJECTIONS: [(&str, &str); 4] = [
    (
        "OutOf",
        "Remove nodeName so that the scheduler can pick a node with capacity, or lower the pod's \
         resources.requests",
    ),
    ("NodePorts", "Remove hostPort, or choose another port"),
    ("PodOSNotSupported", "Run it on a node with a matching OS, or fix spec.os"),
    ("SysctlForbidden", "Remove that sysctl, or add it to the node's --allowed-unsafe-sysctls"),
];

/// Taints of unreachable or not-ready nodes. Pods are evicted from such nodes after their toleration expires.
const NODE_DOWN_TAINTS: [&str; 2] = ["node.kubernetes.io/unreachable", "node.kubernetes.io/not-ready"];

pub(super) fn explain(context: &PodContext<'_>) -> Finding {
    CHECKS.iter().find_map(|check| check(context)).unwrap_or_else(|| running(context))
}

fn terminating(context: &PodContext<'_>) -> Option<Finding> {
    let deadline = context.pod.pointer("/metadata/deletionTimestamp").and_then(Value::as_str)?;
    let finalizers = list(context.pod, "/metadata/finalizers").iter().filter_map(Value::as_str);
    // The Job controller removes its own finalizer when the pod has terminated.
    let finalizers: Vec<&str> = finalizers.filter(|name| *name != "batch.kubernetes.io/job-tracking").collect();
    let name = context.name();
    if let Some(node) = node_problem(context) {
        let advice =
            format!("Bring the node back, or if it is permanently lost, run `xebec delete pod {name} --force`");
        return Some(Finding::unhealthy(format!("is being deleted, and {node}"), advice));
    }
    if !finalizers.is_empty() {
        let explanation = format!("is being deleted, but is blocked by the finalizers {}", finalizers.join(", "));
        return Some(Finding::unhealthy(
            explanation,
            "The controller that added them removes them when its work is done; check that it is running",
        ));
    }
    Some(Finding::pending(
        format!("is being deleted; its containers have until {deadline} to terminate"),
        "Wait for it to terminate",
    ))
}

/// Finds a limit such as `128m` (thousandths of a byte) or `128`, with which no container starts.
fn memory_without_unit(context: &PodContext<'_>) -> Option<Finding> {
    crate::commands::pods::every_container(context.pod).find_map(|container| {
        let limit = text(container, "/resources/limits/memory");
        let amount = limit.trim_end_matches('m').parse::<u32>().ok().filter(|amount| (1..1 << 20).contains(amount))?;
        let name = text(container, "/name");
        let unit = if limit.ends_with('m') { "thousandths of a byte" } else { "bytes" };
        let change =
            context.how_to_change(|owner| format!("set resources {owner} -c {name} --limits=memory={amount}Mi"));
        Some(Finding::unhealthy(
            format!("cannot run: the memory limit of container {name} is {limit}, which means {amount} {unit}"),
            format!("Write {amount}Mi: {change}"),
        ))
    })
}

fn finished(context: &PodContext<'_>) -> Option<Finding> {
    match text(context.pod, "/status/phase") {
        "Succeeded" => Some(Finding::healthy("has completed: all its containers exited with code 0")),
        "Failed" => Some(rejected(context).unwrap_or_else(|| failed(context))),
        _ => None,
    }
}

/// Returns a finding if the node rejected the pod at admission.
fn rejected(context: &PodContext<'_>) -> Option<Finding> {
    let (reason, message) = (text(context.pod, "/status/reason"), first_line(text(context.pod, "/status/message")));
    let (_, advice) = REJECTIONS.iter().find(|(prefix, _)| reason.starts_with(prefix))?;
    let explanation = message.strip_prefix("Pod was rejected: ").unwrap_or(message);
    Some(Finding::unhealthy(format!("was rejected by its node: {explanation}"), *advice))
}

fn failed(context: &PodContext<'_>) -> Finding {
    let message = first_line(text(context.pod, "/status/message"));
    let has_failed = |status: &&Value| status["state"]["terminated"]["exitCode"].as_i64().is_some_and(|code| code != 0);
    match text(context.pod, "/status/reason") {
        "Evicted" => Finding::unhealthy(
            format!("was evicted: {message}"),
            "Set resources.requests to what the pod actually needs, or add resources to the node",
        ),
        "DeadlineExceeded" => {
            Finding::unhealthy("was stopped: it exceeded activeDeadlineSeconds", "Raise activeDeadlineSeconds")
        }
        reason => match statuses(context).find(has_failed) {
            Some(status) => {
                let (explanation, advice) =
                    termination::explain(context, text(status, "/name"), &status["state"]["terminated"]);
                Finding::unhealthy(format!("has failed: {explanation}"), advice)
            }
            None => {
                let explanation =
                    [reason, message].into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>().join(": ");
                let advice = format!("Run `xebec describe pod {}` for details", context.name());
                Finding::unhealthy(format!("has failed: {explanation}").trim_end_matches([':', ' ']), advice)
            }
        },
    }
}

/// Describes the problem of the pod's node, if one is known.
fn node_problem(context: &PodContext<'_>) -> Option<String> {
    let name = text(context.pod, "/spec/nodeName");
    let node = context.node.filter(|_| !name.is_empty())?;
    if node.is_null() {
        return Some(format!("its node {name} is no longer in the cluster"));
    }
    let ready = condition(node, "Ready")?;
    match text(ready, "/status") {
        "True" => None,
        "Unknown" => Some(format!("its node {name} has been unreachable since {}", text(ready, "/lastTransitionTime"))),
        _ => Some(format!("its node {name} is not ready: {}", first_line(text(ready, "/message")))),
    }
}

fn on_unavailable_node(context: &PodContext<'_>) -> Option<Finding> {
    let node = node_problem(context)?;
    let advice = format!("Check that the machine is up and `xebec agent` is running on it.{}", eviction_note(context));
    Some(Finding::unhealthy(format!("is not ready: {node}"), advice))
}

/// Describes when the pod is evicted, according to its tolerations. The toleration period starts when the node is
/// tainted, and the taint is withheld while evictions from the node are rate-limited or suspended.
fn eviction_note(context: &PodContext<'_>) -> String {
    let Some(node) = context.node.filter(|node| !node.is_null()) else { return String::new() };
    let evicts = |taint: &&Value| taint["effect"] == "NoExecute" && NODE_DOWN_TAINTS.contains(&text(taint, "/key"));
    let taint = list(node, "/spec/taints").iter().find(evicts);
    let applies = |toleration: &&Value| match taint {
        Some(taint) => toleration["key"] == taint["key"],
        None => NODE_DOWN_TAINTS.contains(&text(toleration, "/key")),
    };
    let toleration = list(context.pod, "/spec/tolerations").iter().find(applies);
    match (toleration.and_then(|toleration| toleration["tolerationSeconds"].as_u64()), taint) {
        (None, _) => String::new(),
        (Some(seconds), Some(_)) if may_be_default(context.pod, seconds) => format!(
            " The pod may still be running. By default it is evicted after about six minutes, unless it has a stand-in \
             or can run nowhere else. If the machine is off for good, run `xebec taint node {} \
             node.kubernetes.io/out-of-service:NoExecute`",
            text(context.pod, "/spec/nodeName")
        ),
        (Some(seconds), Some(_)) => format!(" If the node stays down, the pod is evicted after {seconds} s"),
        (Some(_), None) => {
            " While several nodes in its zone are down, eviction of the pod is delayed or suspended".to_owned()
        }
    }
}

fn may_be_default(pod: &Value, seconds: u64) -> bool {
    let is_own = pod["metadata"]["annotations"].get(OWN_TOLERATIONS).is_some();
    seconds == u64::from(DEFAULT_TOLERATION_SECONDS) || (seconds == u64::from(FORMER_TOLERATION_SECONDS) && !is_own)
}

fn unscheduled(context: &PodContext<'_>) -> Option<Finding> {
    if !text(context.pod, "/spec/nodeName").is_empty() {
        return None;
    }
    let scheduled = condition(context.pod, "PodScheduled").unwrap_or(&Value::Null);
    let scheduler = text(context.pod, "/spec/schedulerName");
    Some(match text(scheduled, "/reason") {
        "SchedulingGated" => {
            let gates: Vec<&str> =
                list(context.pod, "/spec/schedulingGates").iter().map(|gate| text(gate, "/name")).collect();
            let advice = "The controller that added them must remove them; check that it is running";
            Finding::pending(
                format!("is not scheduled yet: it is blocked by the scheduling gates {}", gates.join(", ")),
                advice,
            )
        }
        "Unschedulable" => scheduling::explain(context, text(scheduled, "/message")),
        _ if !matches!(scheduler, "" | "default-scheduler") => {
            let advice = "Start that scheduler, or remove schedulerName";
            Finding::unhealthy(format!("is not scheduled: it is waiting for the scheduler {scheduler}"), advice)
        }
        _ => missing_resource_claim(context).or_else(|| unbound_volume_claim(context)).unwrap_or_else(|| {
            Finding::pending(
                "is not scheduled yet",
                "Wait a moment; `xebec cluster status` shows whether there is a leader",
            )
        }),
    })
}

/// Finds a PersistentVolumeClaim whose volume is not provisioned on the node that the scheduler selected.
fn unbound_volume_claim(context: &PodContext<'_>) -> Option<Finding> {
    let mut found =
        context.claims.iter().map(|entry| (text(entry, "/metadata/name"), claim::explain(entry, context.events)));
    let (name, found) = found.find(|(_, found)| found.state == Health::Unhealthy)?;
    Some(Finding { explanation: format!("is not scheduled: its claim {name} {}", found.explanation), ..found })
}

/// Finds a ResourceClaim that has not been created from its template yet.
fn missing_resource_claim(context: &PodContext<'_>) -> Option<Finding> {
    let created = list(context.pod, "/status/resourceClaimStatuses");
    let is_missing = |claim: &&Value| !created.iter().any(|entry| entry["name"] == claim["name"]);
    let missing_claims = list(context.pod, "/spec/resourceClaims").iter().filter(is_missing);
    let template =
        missing_claims.map(|claim| text(claim, "/resourceClaimTemplateName")).find(|template| !template.is_empty())?;
    let advice = format!("Create that template if it does not exist, or fix its name in {}", context.top_owner());
    Some(Finding::pending(
        format!("is not scheduled yet: no claim has been created from ResourceClaimTemplate {template}"),
        advice,
    ))
}

/// Finds a problem that prevents all containers from starting, such as volume or network setup.
fn setup_blocked(context: &PodContext<'_>) -> Option<Finding> {
    let reason = |status: &Value| status["state"]["waiting"]["reason"].as_str().map(str::to_owned);
    let is_starting = |status| matches!(reason(status).as_deref(), Some("ContainerCreating" | "PodInitializing"));
    if text(context.pod, "/status/phase") != "Pending" || !statuses(context).all(is_starting) {
        return None;
    }
    let message = text(context.pod, "/status/message");
    if message.is_empty() {
        let node = text(context.pod, "/spec/nodeName");
        let explanation = format!("is not running yet: node {node} has not started it");
        return statuses(context).next().is_none().then(|| Finding::pending(explanation, "Wait a moment"));
    }
    Some(reference::missing(context, message).unwrap_or_else(|| {
        let advice = format!("Fix the reported problem: {}", context.how_to_change(|owner| format!("edit {owner}")));
        Finding::unhealthy(format!("is not running: {}", first_line(message)), advice)
    }))
}

fn initialising(context: &PodContext<'_>) -> Option<Finding> {
    let container_statuses = list(context.pod, "/status/initContainerStatuses");
    let is_sidecar = |status: &Value| context.container(text(status, "/name"))["restartPolicy"] == "Always";
    if let Some(status) =
        container_statuses.iter().find(|status| status["state"]["running"].is_object() && !is_sidecar(status))
    {
        let name = text(status, "/name");
        let advice = format!("Wait for it to finish; `xebec logs {} -c {name}` shows its progress", context.name());
        return Some(Finding::pending(
            format!("is not running yet: its init container {name} has not finished"),
            advice,
        ));
    }
    Finding::worst(
        container_statuses
            .iter()
            .filter(|status| status["ready"] != true)
            .filter_map(|status| container::problem(context, status)),
    )
}

fn container_problem(context: &PodContext<'_>) -> Option<Finding> {
    Finding::worst(
        list(context.pod, "/status/containerStatuses").iter().filter_map(|status| container::problem(context, status)),
    )
}

fn readiness_gated(context: &PodContext<'_>) -> Option<Finding> {
    if condition(context.pod, "Ready").is_none_or(|ready| ready["status"] == "True") {
        return None;
    }
    let gates = list(context.pod, "/spec/readinessGates").iter().map(|gate| text(gate, "/conditionType"));
    let mut missing =
        gates.filter(|name| condition(context.pod, name).is_none_or(|condition| condition["status"] != "True"));
    Some(match missing.next() {
        Some(name) => {
            let advice = "A controller sets this readiness gate when it considers the pod healthy; check that it is \
                 running";
            Finding::pending(
                format!("is not ready: its containers are ready, but its condition {name} is not True"),
                advice,
            )
        }
        None => Finding::pending("is not ready yet, although its containers are", "Wait a moment"),
    })
}

fn running(context: &PodContext<'_>) -> Finding {
    let container_statuses = list(context.pod, "/status/containerStatuses");
    let restarts = |status: &&Value| status["restartCount"].as_u64().unwrap_or_default();
    let restarted = container_statuses.iter().max_by_key(restarts).filter(|status| restarts(status) > 0);
    let last_termination =
        |status: &Value| Some(&status["lastState"]["terminated"]).filter(|last| last.is_object()).cloned();
    let Some((status, last)) = restarted.and_then(|status| Some((status, last_termination(status)?))) else {
        let original = context.pod["metadata"]["annotations"][STAND_IN_FOR].as_str();
        return Finding::healthy(
            original.map_or("runs".to_owned(), |name| format!("runs, as a stand-in for pod {name}")),
        );
    };
    let (explanation, advice) = termination::explain(context, text(status, "/name"), &last);
    let times = if restarts(&status) == 1 { "a restart".to_owned() } else { format!("{} restarts", restarts(&status)) };
    Finding { advice, ..Finding::healthy(format!("runs, after {times}: {explanation}")) }
}

fn statuses<'a>(context: &PodContext<'a>) -> impl Iterator<Item = &'a Value> {
    let lists = ["/status/initContainerStatuses", "/status/containerStatuses"];
    let pod = context.pod;
    lists.into_iter().flat_map(move |pointer| list(pod, pointer))
}
