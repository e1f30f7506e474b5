//! Applies a change of `spec.replicas`. During a rollout, or while paused, the change is spread proportionally over the
//! ReplicaSets that have pods, so that each template keeps its share.
//!
//! Each ReplicaSet records in annotations the Deployment's size when the set was last scaled. A resize is detected from
//! these, regardless of who made it and when.

use super::rollout::{DESIRED_REPLICAS_ANNOTATION, MAX_REPLICAS_ANNOTATION, OwnedReplicaSet, Rollout};
use crate::action::Action;

pub(super) fn resize(rollout: &Rollout<'_>) -> Vec<Action> {
    let mut active: Vec<&OwnedReplicaSet<'_>> = rollout.sets().filter(|set| set.replicas > 0).collect();
    let resized = active.iter().any(|set| {
        set.numeric_annotation(DESIRED_REPLICAS_ANNOTATION).is_some_and(|desired| desired != rollout.replicas())
    });
    if !resized && !rollout.paused() {
        return Vec::new();
    }
    match active.as_slice() {
        [] => rollout.new.as_ref().map(|new| scale_single(rollout, new)).unwrap_or_default(),
        [set] => scale_single(rollout, set),
        _ if rollout.recreates() => Vec::new(),
        _ => {
            if !resized {
                return Vec::new();
            }
            let change = allowed_total(rollout) - rollout.total();
            sort_for_scaling(&mut active, change);
            scale_proportionally(rollout, &active, change)
        }
    }
}

/// Scales the only relevant ReplicaSet to the full size. A Deployment that was paused before its first rollout has no
/// ReplicaSet to scale.
fn scale_single(rollout: &Rollout<'_>, set: &OwnedReplicaSet<'_>) -> Vec<Action> {
    if set.replicas == rollout.replicas()
        && set.numeric_annotation(DESIRED_REPLICAS_ANNOTATION) == Some(rollout.replicas())
    {
        return Vec::new();
    }
    rollout.scale(set, rollout.replicas())
}

fn allowed_total(rollout: &Rollout<'_>) -> i64 {
    if rollout.replicas() == 0 { 0 } else { rollout.max_replicas() }
}

/// Sorts largest first. Among sets of equal size, the newer is scaled up first and the older is scaled down first.
fn sort_for_scaling(sets: &mut [&OwnedReplicaSet<'_>], change: i64) {
    sets.sort_by(|a, b| {
        let by_age = a.entry.created().cmp(&b.entry.created());
        let by_age = if change > 0 { by_age.reverse() } else { by_age };
        b.replicas.cmp(&a.replicas).then(by_age)
    });
}

/// Spreads the change proportionally; the rounding remainder goes to the first set.
fn scale_proportionally(rollout: &Rollout<'_>, sets: &[&OwnedReplicaSet<'_>], change: i64) -> Vec<Action> {
    let mut assigned = 0;
    let mut sizes: Vec<i64> = sets
        .iter()
        .map(|set| {
            let part = clamp_to_remaining(proportion(rollout, set), change - assigned);
            assigned += part;
            set.replicas + part
        })
        .collect();
    if let Some(first) = sizes.first_mut() {
        *first = (*first + change - assigned).max(0);
    }
    sets.iter().zip(sizes).flat_map(|(set, size)| rollout.scale(set, size)).collect()
}

/// Returns the change that would preserve the set's share of the total.
fn proportion(rollout: &Rollout<'_>, set: &OwnedReplicaSet<'_>) -> i64 {
    if rollout.replicas() == 0 {
        return -set.replicas;
    }
    let before = set
        .numeric_annotation(MAX_REPLICAS_ANNOTATION)
        .filter(|max| *max > 0)
        .unwrap_or_else(|| rollout.total().max(1));
    (set.replicas * rollout.max_replicas() * 2 + before) / (before * 2) - set.replicas
}

/// Limits `part` to the remainder of the change.
fn clamp_to_remaining(part: i64, remaining: i64) -> i64 {
    if remaining >= 0 { part.clamp(0, remaining) } else { part.clamp(remaining, 0) }
}
