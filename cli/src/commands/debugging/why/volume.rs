//! Explains a pod whose node keeps it from a volume. Changing the pod does not help with these.

use super::finding::Finding;
use super::pod_context::{PodContext, first_line, text};

/// Parts of the node's messages about a directory or disk.
const NODE_PROBLEMS: [&str; 5] = ["cannot open ", "run mkfs", "the disk has ", "is in use on the node", "mount: "];

/// After a reboot the pod's phase is still `Running`, so only its message counts.
pub(super) fn withheld(context: &PodContext<'_>) -> Option<Finding> {
    let message = first_line(text(context.pod, "/status/message"));
    let explanation = format!("is not running: {message}");
    if message.contains("ReadWriteOncePod access mode") {
        Some(Finding::unhealthy(explanation, "Stop the other pod, or give this one its own claim"))
    } else if message.contains("is still in use by") {
        Some(Finding::pending(explanation, "Wait: the other pod has its grace period to save its data"))
    } else if message.contains("volume \"") && NODE_PROBLEMS.iter().any(|part| message.contains(part)) {
        let node = text(context.pod, "/spec/nodeName");
        let advice = format!("Check the volume's directory or disk on node {node}; the pod retries within a minute");
        Some(Finding::unhealthy(explanation, advice))
    } else {
        None
    }
}
