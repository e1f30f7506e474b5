//! Rolling update: deletes pods of older templates, highest ordinal first, so that they are recreated from the latest
//! one.

use xebec_model::pod::outage::is_persistent;

use super::scale::delete;
use super::set::StatefulSetContext;
use crate::action::Action;
use crate::state::Phase;
use crate::state::replica::Replica;

/// Deletes as many old pods as `maxUnavailable` allows, counting those that are already unavailable. Old pods that are
/// not ready are deleted first. A ready pod serves traffic even before
/// `minReadySeconds` has passed, so it waits for its turn.
pub(super) fn advance(set: &StatefulSetContext<'_>) -> Vec<Action> {
    if set.updates_on_delete() {
        return Vec::new();
    }
    let is_old = |(ordinal, pod): &(i64, &Replica<'_>)| {
        pod.is_active() && set.gets_latest(*ordinal) && !set.revisions.is_latest(pod.entry)
    };
    let old = set.desired_pods().rev().filter(is_old).map(|(_, pod)| pod);
    let (ready, unready): (Vec<&Replica<'_>>, Vec<&Replica<'_>>) = old.partition(|pod| pod.info.ready);
    let required = usize::try_from(set.replicas() - set.max_unavailable()).unwrap_or(0);
    let available = set.desired_pods().filter(|(_, pod)| set.is_available(pod)).count();
    let only_ready = ready.iter().filter(|pod| !set.is_available(pod)).count();
    let budget = (available + only_ready).saturating_sub(required);
    let mut spare = available.saturating_sub(required);
    let leaves_enough_available = |pod: &&Replica<'_>| {
        let remaining = spare.checked_sub(usize::from(set.is_available(pod)));
        spare = remaining.unwrap_or(0);
        remaining.is_some()
    };
    let due = ready.into_iter().take(budget).take_while(leaves_enough_available);
    replaceable(set, unready, required).into_iter().chain(due).map(|pod| delete(set, pod)).collect()
}

/// Returns the unready pods to replace now. Those that run with data may be recovering, or hold its only copies, so no
/// more than `maxUnavailable` of them are being replaced at a time.
fn replaceable<'a, 'b>(
    set: &StatefulSetContext<'_>,
    unready: Vec<&'a Replica<'b>>,
    required: usize,
) -> Vec<&'a Replica<'b>> {
    let (with_data, mut pods): (Vec<_>, Vec<_>) = unready.into_iter().partition(|pod| {
        pod.info.phase != Phase::Pending
            && pod.entry.object.has_volume(|volume| is_persistent(volume) || volume.empty_dir.is_some())
    });
    let is_settled =
        |pod: &Replica<'_>| pod.is_active() && (set.is_available(pod) || !set.revisions.is_latest(pod.entry));
    let settled = set.desired_pods().filter(|(_, pod)| is_settled(pod)).count();
    let budget = settled.saturating_sub(required + pods.len());
    pods.extend(with_data.into_iter().take(budget));
    pods
}
