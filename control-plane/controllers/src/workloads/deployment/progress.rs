//! The `Progressing` condition: whether the rollout is progressing, complete or past its deadline.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use super::rollout::Rollout;
use super::status::ReplicaCounts;
use crate::time::{ClockReading, parse};

const AVAILABLE: &str = "NewReplicaSetAvailable";
const CREATED: &str = "NewReplicaSetCreated";
const UPDATED: &str = "ReplicaSetUpdated";
const TIMED_OUT: &str = "ProgressDeadlineExceeded";
const PAUSED: &str = "DeploymentPaused";
const RESUMED: &str = "DeploymentResumed";

/// Whether all desired pods are updated and available, and no old pods remain.
pub(super) fn is_complete(rollout: &Rollout<'_>) -> bool {
    let counts = ReplicaCounts::of(rollout);
    let desired = rollout.replicas();
    counts.updated == desired && counts.replicas == desired && counts.available == desired
}

/// The condition's status, reason and message.
type ProgressUpdate = (&'static str, &'static str, String);

/// Returns the desired condition and the delay after which it must be evaluated again.
pub(super) fn condition(
    rollout: &Rollout<'_>,
    progressed: bool,
    now: ClockReading,
) -> (Option<Value>, Option<Duration>) {
    let Some(deadline) = rollout.spec.progress_deadline_seconds.map(seconds) else { return (None, None) };
    let current = find(&rollout.status);
    let reason = current.and_then(|c| c["reason"].as_str()).unwrap_or_default();
    let remaining = current.and_then(updated_at).and_then(|updated| now.until(updated, deadline));
    let update =
        if rollout.paused() { paused(reason) } else { evaluate(rollout, reason, progressed, remaining.is_none()) };
    match update {
        None => (current.cloned(), remaining.filter(|_| is_in_progress(reason))),
        Some(update) => {
            let requeue = is_in_progress(update.1).then_some(deadline);
            (Some(build(current, update, now)), requeue)
        }
    }
}

fn paused(reason: &str) -> Option<ProgressUpdate> {
    (reason != PAUSED).then(|| ("Unknown", PAUSED, "Deployment is paused".to_owned()))
}

/// Returns the new condition, or `None` to leave it unchanged.
fn evaluate(rollout: &Rollout<'_>, reason: &str, progressed: bool, overdue: bool) -> Option<ProgressUpdate> {
    let counts = ReplicaCounts::of(rollout);
    let already_complete = reason == AVAILABLE && counts.replicas == counts.updated && rollout.new.is_some();
    let set = rollout.new.as_ref().map_or_else(
        || format!("Deployment {:?}", &*rollout.entry.reference.name),
        |new| format!("ReplicaSet {:?}", new.name()),
    );
    if already_complete {
        return None;
    }
    if is_complete(rollout) && rollout.new.is_some() {
        return Some(("True", AVAILABLE, format!("{set} has successfully progressed.")));
    }
    match reason {
        PAUSED => Some(("Unknown", RESUMED, "Deployment is resumed".to_owned())),
        "" if rollout.new.is_none() => None,
        "" => Some(("True", CREATED, format!("Created new replica set {:?}", set_name(rollout)))),
        _ if progressed || reason == AVAILABLE => Some(("True", UPDATED, format!("{set} is progressing."))),
        TIMED_OUT => None,
        _ if overdue => Some(("False", TIMED_OUT, format!("{set} has timed out progressing."))),
        _ => None,
    }
}

fn set_name<'a>(rollout: &'a Rollout<'_>) -> &'a str {
    rollout.new.as_ref().map(|new| new.name()).unwrap_or_default()
}

/// Whether the progress deadline is running for a condition with this reason.
fn is_in_progress(reason: &str) -> bool {
    matches!(reason, CREATED | UPDATED | RESUMED)
}

fn find(status: &Value) -> Option<&Value> {
    status.get("conditions")?.as_array()?.iter().find(|c| c["type"] == "Progressing")
}

fn updated_at(condition: &Value) -> Option<Timestamp> {
    condition["lastUpdateTime"].as_str().and_then(parse)
}

fn seconds(deadline: u32) -> Duration {
    Duration::from_secs(deadline.into())
}

fn build(current: Option<&Value>, (status, reason, message): ProgressUpdate, now: ClockReading) -> Value {
    let previous_transition = current.filter(|c| c["status"] == status).map(|c| c["lastTransitionTime"].clone());
    json!({
        "type": "Progressing", "status": status, "reason": reason, "message": message,
        "lastUpdateTime": now.rfc3339(), "lastTransitionTime": previous_transition.unwrap_or_else(|| json!(now.rfc3339())),
    })
}
