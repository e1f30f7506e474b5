//! Deletes old ReplicaSets beyond `revisionHistoryLimit` once the rollout is complete.

use super::progress;
use super::rollout::{OwnedReplicaSet, Rollout};
use crate::action::Action;
use crate::workloads::history;

pub(super) fn clean_up(rollout: &Rollout<'_>) -> Vec<Action> {
    if !progress::is_complete(rollout) {
        return Vec::new();
    }
    let scaled_down = rollout.old.iter().filter(|set| is_scaled_down(set)).map(|set| (set.revision(), set.entry));
    history::clean_up(scaled_down, rollout.spec.revision_history_limit)
}

fn is_scaled_down(set: &OwnedReplicaSet<'_>) -> bool {
    let observed = set.status.observed_generation >= set.entry.meta().generation;
    observed && set.replicas == 0 && set.status.replicas == 0 && !set.entry.is_deleting()
}
