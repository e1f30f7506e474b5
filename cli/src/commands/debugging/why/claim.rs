//! Explains why a PersistentVolumeClaim is not bound, or needs attention.

use serde_json::Value;
use xebec_model::provisioning::local_volume::{BACKED_UP, WITHIN_SIZE, problems};

use super::finding::Finding;
use super::pod_context::{first_line, text};

/// Substrings of claim events, each with its advice.
const ADVICE: [(&str, &str); 4] = [
    (
        "no storage class is set",
        "Set storageClassName (see `xebec get storageclasses`), or create a matching PersistentVolume",
    ),
    ("not found", "Fix storageClassName; `xebec get storageclasses` lists the available classes"),
    ("external provisioner", "Check that the provisioner is running"),
    (
        "no persistent volumes available",
        "Create a matching PersistentVolume, or use a StorageClass with dynamic provisioning",
    ),
];

/// Finds a problem with the backups, or else the size, of a claim. It keeps no pod from starting.
pub(super) fn upkeep(claim: &Value) -> Option<Finding> {
    let problem = problems(&claim["status"])
        .min_by_key(|problem| problem["type"] != BACKED_UP)
        .filter(|_| claim["status"]["phase"] == "Bound")?;
    let advice = match text(problem, "/type") {
        BACKED_UP => format!("Remove the cause, and run `xebec volume backup {}`", text(claim, "/metadata/name")),
        WITHIN_SIZE => {
            "Delete files, or raise spec.resources.requests.storage; `xebec volume list` shows the usage".to_owned()
        }
        _ => "The node needs the package quota, and ext4 or XFS with project quotas for its volumes".to_owned(),
    };
    Some(Finding::unhealthy(format!("is bound, but {}", first_line(text(problem, "/message"))), advice))
}

/// Diagnoses a claim. `events` are sorted oldest first and may include events of other objects.
pub(super) fn explain(claim: &Value, events: &[Value]) -> Finding {
    let name = text(claim, "/metadata/name");
    match text(claim, "/status/phase") {
        "Bound" => return Finding::healthy(format!("is bound to volume {}", text(claim, "/spec/volumeName"))),
        "Lost" => {
            let explanation = format!("has lost its volume {}", text(claim, "/spec/volumeName"));
            return Finding::unhealthy(
                explanation,
                "Restore the PersistentVolume from a backup, or delete and recreate the claim",
            );
        }
        _ => {}
    }
    let is_own = |event: &&Value| {
        let involved = &event["involvedObject"];
        involved["kind"] == "PersistentVolumeClaim" && involved["name"] == name
    };
    let Some(event) = events.iter().rev().find(is_own) else {
        return Finding::pending(
            "is not bound yet",
            format!("Wait a moment; `xebec describe pvc {name}` shows its progress"),
        );
    };
    let message = first_line(text(event, "/message"));
    if event["reason"] == "WaitForFirstConsumer" {
        return Finding::pending(
            "is not bound yet: its volume is provisioned for the first pod that uses it",
            "Start a pod that uses it",
        );
    }
    let advice = ADVICE.iter().find(|(pattern, _)| message.contains(pattern)).map(|row| row.1.to_owned());
    let advice = advice.unwrap_or_else(|| format!("Run `xebec describe pvc {name}` for details"));
    Finding::unhealthy(format!("is not bound: {message}"), advice)
}
