//! Deployment status: replica counts over all ReplicaSets, and conditions.

use serde_json::{Value, json};

use super::progress;
use super::rollout::Rollout;
use crate::action::Outcome;
use crate::time::ClockReading;
use crate::workloads::status;

/// Replica counts summed over all ReplicaSets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ReplicaCounts {
    pub(super) replicas: i64,
    pub(super) updated: i64,
    pub(super) ready: i64,
    pub(super) available: i64,
    terminating: i64,
}

impl ReplicaCounts {
    pub(super) fn of(rollout: &Rollout<'_>) -> Self {
        let sum = |count: fn(&super::rollout::SetStatus) -> i64| rollout.sets().map(|set| count(&set.status)).sum();
        Self {
            replicas: sum(|status| status.replicas),
            updated: rollout.new.as_ref().map_or(0, |new| new.status.replicas),
            ready: sum(|status| status.ready_replicas),
            available: sum(|status| status.available_replicas),
            terminating: sum(|status| status.terminating_replicas),
        }
    }

    /// Whether these counts show progress compared with the reported status.
    fn progressed_since(&self, reported: &Value) -> bool {
        let previous = |field: &str| reported.get(field).and_then(Value::as_i64).unwrap_or(0);
        let old_pods = |replicas: i64, updated: i64| replicas - updated;
        self.updated > previous("updatedReplicas")
            || old_pods(self.replicas, self.updated) < old_pods(previous("replicas"), previous("updatedReplicas"))
            || self.ready > previous("readyReplicas")
            || self.available > previous("availableReplicas")
    }
}

/// Adds the status patch, if anything changed.
pub(super) fn report(rollout: &Rollout<'_>, now: ClockReading, outcome: &mut Outcome) {
    let counts = ReplicaCounts::of(rollout);
    let (progressing, requeue) = progress::condition(rollout, counts.progressed_since(&rollout.status), now);
    outcome.requeue_within(requeue);
    let mut status = rollout.status.as_object().cloned().unwrap_or_default();
    let fields = json!({
        "observedGeneration": status::observed_generation(rollout.entry), "replicas": counts.replicas,
        "updatedReplicas": counts.updated, "readyReplicas": counts.ready, "availableReplicas": counts.available,
        "unavailableReplicas": (rollout.total() - counts.available).max(0),
        "terminatingReplicas": counts.terminating,
        "conditions": conditions(rollout, counts, progressing, now),
    });
    status.extend(fields.as_object().cloned().unwrap_or_default());
    outcome.actions.extend(status::report(rollout.entry, &rollout.status, &Value::Object(status)));
}

fn conditions(
    rollout: &Rollout<'_>,
    counts: ReplicaCounts,
    progressing: Option<Value>,
    now: ClockReading,
) -> Vec<Value> {
    let current = rollout.status.get("conditions").and_then(Value::as_array);
    let find = |name: &str| current.and_then(|list| list.iter().find(|c| c["type"] == name));
    let available = availability(rollout, counts, find("Available"), now);
    let failure = rollout.sets().flat_map(|set| &set.status.conditions).find(|c| c["type"] == "ReplicaFailure");
    let failure = failure.map(|failure| with_update_time(failure, find("ReplicaFailure"), now));
    [Some(available), progressing, failure].into_iter().flatten().collect()
}

fn availability(rollout: &Rollout<'_>, counts: ReplicaCounts, current: Option<&Value>, now: ClockReading) -> Value {
    let enough = counts.available >= rollout.replicas() - rollout.max_unavailable();
    let (status, reason, message) = if enough {
        ("True", "MinimumReplicasAvailable", "Deployment has minimum availability.")
    } else {
        ("False", "MinimumReplicasUnavailable", "Deployment does not have minimum availability.")
    };
    match current {
        Some(current) if current["status"] == status => current.clone(),
        _ => json!({
            "type": "Available", "status": status, "reason": reason, "message": message,
            "lastUpdateTime": now.rfc3339(), "lastTransitionTime": now.rfc3339(),
        }),
    }
}

/// Converts a ReplicaSet condition to a Deployment condition, which also has `lastUpdateTime`.
fn with_update_time(condition: &Value, current: Option<&Value>, now: ClockReading) -> Value {
    let same = |current: &&Value| current["message"] == condition["message"];
    current.filter(same).cloned().unwrap_or_else(|| {
        let mut condition = condition.clone();
        condition["lastUpdateTime"] = json!(now.rfc3339());
        condition
    })
}
