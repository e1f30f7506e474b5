//! Interprets scheduler messages such as `0/3 nodes are available: 1 Insufficient cpu, 2 node(s) were unschedulable.`

use super::claim;
use super::finding::Finding;
use super::pod_context::{PodContext, text};

/// Substrings of scheduler messages, each with a description of the affected nodes and advice.
const REASONS: [(&str, &str, &str); 18] = [
    ("were unschedulable", "cordoned", "Uncordon a node (`xebec uncordon NAME`), or add one"),
    (
        "were not ready",
        "not ready",
        "List them with `xebec get nodes`, and check that `xebec agent` is running on them",
    ),
    (
        "node affinity/selector",
        "without the required labels",
        "Label a node (`xebec label node/NAME KEY=VALUE`), or change the pod's nodeSelector or affinity",
    ),
    ("requested node name", "not matching nodeName", "Fix or remove nodeName"),
    (
        "PersistentVolume's node affinity",
        "without access to its volume",
        "Free up capacity on the node that has the volume",
    ),
    (
        "volume node affinity conflict",
        "without access to its volume",
        "Free up capacity on the node that has the volume",
    ),
    ("volume zone", "outside its volume's zone", "Free up capacity in the volume's zone, or add a node there"),
    (
        "find available persistent volumes",
        "without a volume for its claim",
        "Use a StorageClass with dynamic provisioning, or create a matching PersistentVolume",
    ),
    (
        "ReadWriteOncePod",
        "blocked by another pod's exclusive use of its claim",
        "Stop that pod, or use a separate claim",
    ),
    (
        "cannot allocate all claims",
        "without free devices for its claims",
        "Stop pods that use such devices, or add a node that has them; `xebec get resourceslices` lists the \
         devices of each node",
    ),
    (
        "resourceclaim not available",
        "without the devices of its claim",
        "Free up capacity on the node that has these devices, or use a separate claim",
    ),
    (
        "timed out trying to allocate devices",
        "with too many devices to choose from",
        "Claim fewer devices at once, or narrow the choice with selectors",
    ),
    ("free ports", "with its host port already in use", "Remove hostPort, or choose another port"),
    (
        "user namespaces",
        "without support for user namespaces",
        "Remove hostUsers, or add a node with Linux 6.4 or newer",
    ),
    (
        "topology spread",
        "violating its topology spread constraints",
        "Add nodes in other zones, or set whenUnsatisfiable to ScheduleAnyway",
    ),
    (
        "anti-affinity",
        "violating pod anti-affinity rules",
        "Add a node, or make the anti-affinity preferred instead of required",
    ),
    (
        "pod affinity",
        "without the pods that its affinity requires",
        "Start those pods first, or fix the affinity's label selector",
    ),
    ("Too many pods", "at the pod limit", "Add a node"),
];

/// Well-known taints that the cluster sets itself, each with a description and advice.
const TAINTS: [(&str, &str, &str); 6] = [
    (
        "node.kubernetes.io/not-ready",
        "not ready",
        "List them with `xebec get nodes`, and check that `xebec agent` is running on them",
    ),
    (
        "node.kubernetes.io/unreachable",
        "unreachable",
        "List them with `xebec get nodes`, and check that the machines are up and `xebec agent` is running on \
         them",
    ),
    ("node.kubernetes.io/unschedulable", "cordoned", "Uncordon a node (`xebec uncordon NAME`), or add one"),
    ("node.kubernetes.io/disk-pressure", "under disk pressure", "Free disk space there, or add a node"),
    ("node.kubernetes.io/memory-pressure", "under memory pressure", "Free memory there, or add a node"),
    ("node.kubernetes.io/pid-pressure", "under PID pressure", "Stop processes there, or add a node"),
];

/// The prefixes with which the scheduler reports missing claims, each with the claim's kind.
const CLAIMS: [(&str, &str); 2] =
    [("persistentvolumeclaim \"", "PersistentVolumeClaim"), ("resourceclaim \"", "ResourceClaim")];

/// One reason from a scheduler message: the number of affected nodes, their description, and advice.
struct NodeReason {
    nodes: usize,
    description: String,
    advice: String,
}

/// Explains why the pod is unschedulable. `message` is the message of its PodScheduled condition.
pub(super) fn explain(context: &PodContext<'_>, message: &str) -> Finding {
    let filter_message = message.split(" preemption: ").next().unwrap_or(message);
    if let Some(found) = missing_claim(context, filter_message) {
        return found;
    }
    if filter_message.contains("persistentvolumeclaim") || filter_message.contains("PersistentVolumeClaims") {
        return unbound_claims(context, filter_message);
    }
    let (description, advice) = summarize_unschedulable(filter_message);
    Finding::unhealthy(format!("is not scheduled: {description}"), advice)
}

/// Returns a summary of why no node fits, and advice.
pub(in crate::commands) fn summarize_unschedulable(message: &str) -> (String, String) {
    let filter_message = message.split(" preemption: ").next().unwrap_or(message);
    if filter_message.contains("no nodes available") {
        let advice = "Join a node; `xebec token create --role agent` creates a join token";
        return ("the cluster has no nodes that run pods".to_owned(), advice.to_owned());
    }
    let (total, reasons) = filter_message.split_once(" nodes are available: ").unwrap_or(("", filter_message));
    let total = total.rsplit('/').next().unwrap_or_default();
    let parts: Vec<NodeReason> = reasons.trim_end_matches('.').split(", ").map(part).collect();
    let description = parts.iter().map(|part| part.description.as_str()).collect::<Vec<_>>().join(", ");
    let max_nodes = parts.iter().map(|part| part.nodes).max();
    let advice = parts.iter().find(|part| Some(part.nodes) == max_nodes).map_or("", |part| part.advice.as_str());
    (if total.is_empty() { description } else { format!("0 of {total} nodes fit: {description}") }, advice.to_owned())
}

fn part(message: &str) -> NodeReason {
    let (count, reason) = message.split_once(' ').unwrap_or(("", message));
    let Ok(nodes) = count.parse() else {
        let advice = match message.contains("device class") {
            true => "`xebec get deviceclasses` lists the available classes; device drivers install their own",
            false => "Run `xebec describe` for details",
        };
        return NodeReason { nodes: 0, description: message.to_owned(), advice: advice.to_owned() };
    };
    let (description, advice) = describe_reason(reason);
    NodeReason { nodes, description: format!("{nodes} {description}"), advice }
}

fn describe_reason(reason: &str) -> (String, String) {
    if let Some(resource) = reason.strip_prefix("Insufficient ") {
        let advice = format!("Lower its {resource} request (resources.requests), free up capacity, or add a node");
        return (format!("with insufficient {resource}"), advice);
    }
    if let Some((_, taint)) = reason.split_once("untolerated taint {") {
        return describe_taint(taint.trim_end_matches('}'));
    }
    let known = REASONS.iter().find(|(pattern, ..)| reason.contains(pattern));
    let (description, advice) = known.map_or((reason, "Run `xebec describe` for details"), |row| (row.1, row.2));
    (description.to_owned(), advice.to_owned())
}

fn describe_taint(taint: &str) -> (String, String) {
    let (key, value) = taint.split_once(':').unwrap_or((taint, ""));
    if let Some((_, description, advice)) = TAINTS.iter().find(|(known, ..)| *known == key) {
        return ((*description).to_owned(), (*advice).to_owned());
    }
    let taint = if value.trim().is_empty() { key.to_owned() } else { format!("{key}={}", value.trim()) };
    (format!("with the taint {taint}"), format!("Give the pod a toleration for {key}, or remove the taint from a node"))
}

/// Handles `persistentvolumeclaim "data" not found`, and the same message for a ResourceClaim.
fn missing_claim(context: &PodContext<'_>, message: &str) -> Option<Finding> {
    CLAIMS.iter().find_map(|(prefix, kind)| {
        let (_, rest) = message.split_once(*prefix)?;
        let (name, _) = rest.split_once('"').filter(|(_, rest)| rest.starts_with(" not found"))?;
        let advice = format!("Create the {kind} {name}, or fix its name in {}", context.top_owner());
        Some(Finding::unhealthy(format!("is not scheduled: the required claim {name:?} does not exist"), advice))
    })
}

/// Explains a pod whose PersistentVolumeClaims are not bound yet.
fn unbound_claims(context: &PodContext<'_>, message: &str) -> Finding {
    let unbound = context.claims.iter().find(|claim| text(claim, "/status/phase") != "Bound");
    let Some(claim) = unbound else {
        return Finding::unhealthy(format!("is not scheduled: {message}"), "Run `xebec get pvc` to see its claims");
    };
    let found = claim::explain(claim, context.events);
    Finding {
        explanation: format!("is not scheduled: its claim {} {}", text(claim, "/metadata/name"), found.explanation),
        ..found
    }
}
