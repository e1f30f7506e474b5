//! Renews pods of older templates: they are deleted, the highest ordinal first, and come back with the newest one.

use super::scale::delete;
use super::set::Set;
use crate::action::Action;
use crate::workload::pod::Replica;

/// Deletes as many as may be unavailable beside those that are already. Old pods that are not ready go first, and cost nothing. One that is
/// ready serves traffic, also before `minReadySeconds` has passed, and waits for its turn.
pub(super) fn advance(set: &Set<'_>) -> Vec<Action> {
    if set.updates_on_delete() {
        return Vec::new();
    }
    let is_old = |(ordinal, pod): &(i64, &Replica<'_>)| {
        pod.is_active() && set.gets_latest(*ordinal) && !set.revisions.is_latest(pod.entry)
    };
    let old = set.wanted().rev().filter(is_old).map(|(_, pod)| pod);
    let (ready, unready): (Vec<&Replica<'_>>, Vec<&Replica<'_>>) = old.partition(|pod| pod.facts.ready);
    let required = usize::try_from(set.replicas() - set.max_unavailable()).unwrap_or(0);
    let available = set.wanted().filter(|(_, pod)| set.is_available(pod)).count();
    let only_ready = ready.iter().filter(|pod| !set.is_available(pod)).count();
    let room = (available + only_ready).saturating_sub(required);
    let mut spare = available.saturating_sub(required);
    let leaves_enough_available = |pod: &&Replica<'_>| {
        let left = spare.checked_sub(usize::from(set.is_available(pod)));
        spare = left.unwrap_or(0);
        left.is_some()
    };
    let due = ready.into_iter().take(room).take_while(leaves_enough_available);
    unready.into_iter().chain(due).map(|pod| delete(set, pod)).collect()
}
