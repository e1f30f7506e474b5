//! Assigns revision numbers to a Deployment's templates, so that users can roll back.
//!
//! The ReplicaSet of the current template always has the highest revision. A rollback reuses the template's old
//! ReplicaSet, which gets a new revision and records its earlier ones. The Deployment carries the revision of its
//! current ReplicaSet.

use std::collections::BTreeMap;

use serde_json::json;
use xebec_model::workloads::rollback;

use super::rollout::{
    DESIRED_REPLICAS_ANNOTATION, MAX_REPLICAS_ANNOTATION, OwnedReplicaSet, REVISION_ANNOTATION, Rollout,
};
use crate::action::Action;

const HISTORY_ANNOTATION: &str = "deployment.kubernetes.io/revision-history";
/// Maximum number of earlier revisions that a ReplicaSet records; older ones are dropped.
const MAX_HISTORY_ENTRIES: usize = 10;
/// Deployment annotations that are not copied to its ReplicaSets.
const NOT_INHERITED: [&str; 6] = [
    rollback::ROLLED_BACK,
    rollback::HELM_WAITS,
    REVISION_ANNOTATION,
    DESIRED_REPLICAS_ANNOTATION,
    MAX_REPLICAS_ANNOTATION,
    "kubectl.kubernetes.io/last-applied-configuration",
];

/// Returns the highest revision of the old ReplicaSets plus one.
pub(super) fn next(rollout: &Rollout<'_>) -> i64 {
    rollout.old.iter().map(OwnedReplicaSet::revision).max().unwrap_or(0) + 1
}

/// Returns the Deployment's annotations that its ReplicaSets inherit.
pub(super) fn inherited(rollout: &Rollout<'_>) -> BTreeMap<String, String> {
    let annotations = rollout.entry.meta().annotations.iter();
    annotations.filter(|(key, _)| !NOT_INHERITED.contains(&key.as_str())).map(|(k, v)| (k.clone(), v.clone())).collect()
}

/// Updates the annotations of the current ReplicaSet, then those of the Deployment.
pub(super) fn number(rollout: &Rollout<'_>) -> Vec<Action> {
    let Some(new) = &rollout.new else { return Vec::new() };
    let missing = missing_annotations(rollout, new);
    if !missing.is_empty() {
        let patch = json!({"metadata": {"annotations": missing}});
        return vec![Action::Patch { target: new.entry.exact_target(), status: false, patch }];
    }
    let current = new.revision().to_string();
    if rollout.entry.meta().annotations.get(REVISION_ANNOTATION) == Some(&current) {
        return Vec::new();
    }
    let patch = json!({"metadata": {"annotations": {REVISION_ANNOTATION: current}}});
    vec![Action::Patch { target: rollout.entry.exact_target(), status: false, patch }]
}

fn missing_annotations(rollout: &Rollout<'_>, new: &OwnedReplicaSet<'_>) -> BTreeMap<String, String> {
    let mut desired = inherited(rollout);
    let next = next(rollout);
    if new.revision() < next {
        desired.insert(REVISION_ANNOTATION.into(), next.to_string());
        if new.revision() > 0 {
            desired.insert(HISTORY_ANNOTATION.into(), extended_history(new));
        }
    }
    let current = &new.entry.meta().annotations;
    desired.retain(|key, value| current.get(key) != Some(value));
    desired
}

/// Returns the ReplicaSet's revision history with its current revision appended.
fn extended_history(set: &OwnedReplicaSet<'_>) -> String {
    let before = set.entry.meta().annotations.get(HISTORY_ANNOTATION).map(String::as_str).unwrap_or_default();
    let mut numbers: Vec<&str> = before.split(',').filter(|entry| !entry.is_empty()).collect();
    let current = set.revision().to_string();
    numbers.push(&current);
    numbers[numbers.len().saturating_sub(MAX_HISTORY_ENTRIES)..].join(",")
}
