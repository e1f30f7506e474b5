//! The RollingUpdate strategy: scales the new ReplicaSet up within `maxSurge` and the old ones down within
//! `maxUnavailable`.

use super::new_set;
use super::rollout::{OwnedReplicaSet, Rollout};
use crate::action::Action;

pub(super) fn advance(rollout: &Rollout<'_>) -> Vec<Action> {
    let scale_up = scale_up_new(rollout);
    if scale_up.is_empty() { scale_down_old(rollout) } else { scale_up }
}

/// Scales the new ReplicaSet to the size that is currently allowed.
fn scale_up_new(rollout: &Rollout<'_>) -> Vec<Action> {
    match &rollout.new {
        None => new_set::create(rollout, scale_up_budget(rollout, 0)),
        Some(new) => {
            let to = if new.replicas > rollout.replicas() {
                rollout.replicas()
            } else {
                new.replicas + scale_up_budget(rollout, new.replicas)
            };
            if to == new.replicas { Vec::new() } else { rollout.scale(new, to) }
        }
    }
}

/// Returns how many pods the new ReplicaSet may add: all sets together stay within `maxSurge`, and the new set within
/// `spec.replicas`.
fn scale_up_budget(rollout: &Rollout<'_>, new: i64) -> i64 {
    let free = rollout.max_replicas() - rollout.total();
    free.min(rollout.replicas() - new).max(0)
}

/// Scales the old ReplicaSets down, oldest first, as long as enough pods stay available. Removes pods that are not
/// ready first, then ready pods that are not yet available, then available pods.
fn scale_down_old(rollout: &Rollout<'_>) -> Vec<Action> {
    let min_available = rollout.replicas() - rollout.max_unavailable();
    let new_unavailable = rollout.new.as_ref().map_or(0, |new| new.replicas - new.available());
    let allowed = rollout.total() - min_available - new_unavailable;
    if allowed <= 0 {
        return Vec::new();
    }
    let mut sizes: Vec<i64> = rollout.old.iter().map(|set| set.replicas).collect();
    let remaining = reduce_towards(&rollout.old, &mut sizes, allowed, OwnedReplicaSet::ready);
    let remaining = reduce_towards(&rollout.old, &mut sizes, remaining, OwnedReplicaSet::available);
    let available: i64 = rollout.sets().map(OwnedReplicaSet::available).sum();
    reduce_available(&mut sizes, remaining.min(available - min_available));
    let changed = rollout.old.iter().zip(sizes).filter(|(set, size)| set.replicas != *size);
    changed.flat_map(|(set, size)| rollout.scale(set, size)).collect()
}

/// Reduces each size towards `keeps(set)`, by at most `allowed` pods in total. Returns the unused part of `allowed`.
fn reduce_towards<'a>(
    sets: &[OwnedReplicaSet<'a>],
    sizes: &mut [i64],
    mut allowed: i64,
    floor: fn(&OwnedReplicaSet<'a>) -> i64,
) -> i64 {
    for (set, size) in sets.iter().zip(sizes) {
        let taken = (*size - floor(set)).clamp(0, allowed);
        *size -= taken;
        allowed -= taken;
    }
    allowed
}

fn reduce_available(sizes: &mut [i64], mut allowed: i64) {
    for size in sizes {
        let taken = (*size).min(allowed).max(0);
        *size -= taken;
        allowed -= taken;
    }
}
