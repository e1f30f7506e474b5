//! One node: what keeps the set's pods there as they should be, whatever the template.

use std::time::Duration;

use super::fit::Fit;
use super::pod::{Step, failures_before};
use super::set::Set;
use crate::time::Moment;
use crate::workload::pod::Replica;
use crate::world::DaemonNode;

/// For how long the second pod that fails on a node is left as it is; doubled with each further one. The first is replaced at once.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const LONGEST_PAUSE: Duration = Duration::from_secs(15 * 60);

/// The next steps for a node.
pub(super) fn settle<'a>(set: &Set<'a>, node: DaemonNode<'a>) -> Vec<Step<'a>> {
    let present = node.pods().filter(|pod| !pod.entry.is_deleting());
    match node.fit {
        Fit::Refuses => present.map(|pod| Step::Delete(node, pod)).collect(),
        // What is bound to a node that has gone is the pod garbage collector's.
        Fit::Gone => present.filter(|pod| pod.facts.node.is_none()).map(|pod| Step::Delete(node, pod)).collect(),
        Fit::Runs | Fit::Keeps => {
            let mut steps = surplus(set, node);
            if until_replaced(set, node).is_none() {
                steps.extend(present.filter(|pod| pod.facts.phase.is_final()).map(|pod| Step::Delete(node, pod)));
                let is_free = node.pods().all(|pod| pod.facts.phase.is_final());
                steps.extend((is_free && node.fit == Fit::Runs).then_some(Step::Create(node)));
            }
            steps
        }
    }
}

/// One pod of the newest template may be there, and one of an older as long as that is needed. Of several the one that works stays.
///
/// If the strategy stops allowing surge, the new pod goes: it may wait for a host port that the old one holds until its turn comes.
fn surplus<'a>(set: &Set<'a>, node: DaemonNode<'a>) -> Vec<Step<'a>> {
    let mut active: Vec<Replica<'a>> = node.active().collect();
    active.sort_by_key(|pod| (!set.is_available(*pod), !pod.facts.ready));
    let (new, old): (Vec<Replica<'a>>, Vec<Replica<'a>>) =
        active.into_iter().partition(|pod| set.revisions.is_latest(pod.entry));
    let is_replaced = match (new.first(), old.first()) {
        (Some(new), Some(old)) => set.is_available(*new) || !old.facts.ready,
        _ => false,
    };
    let kept_new = usize::from(is_replaced || old.is_empty() || set.max_surge() > 0);
    let kept_old = usize::from(!is_replaced);
    new.into_iter().skip(kept_new).chain(old.into_iter().skip(kept_old)).map(|pod| Step::Delete(node, pod)).collect()
}

/// Pods of the newest template that have ended on a node. Those of older ones are no example for the next.
fn failed<'a>(set: &Set<'a>, node: DaemonNode<'a>) -> impl Iterator<Item = Replica<'a>> {
    node.pods().filter(move |pod| pod.facts.phase.is_final() && set.revisions.is_latest(pod.entry))
}

/// How long these are left as they are, so that a pod that cannot run on its node does not keep everybody busy.
pub(super) fn until_replaced(set: &Set<'_>, node: DaemonNode<'_>) -> Option<Duration> {
    failed(set, node).filter_map(|pod| pause(pod, set.now)).max()
}

fn pause(pod: Replica<'_>, now: Moment) -> Option<Duration> {
    let before = failures_before(pod).checked_sub(1)?;
    let came = pod.entry.created()?;
    now.until(came, FIRST_PAUSE.saturating_mul(1 << before.min(16)).min(LONGEST_PAUSE))
}

/// How many pods have failed on a node in a row. One that lived for long begins anew.
pub(super) fn failures(set: &Set<'_>, node: DaemonNode<'_>) -> u32 {
    let count = |pod: Replica<'_>| {
        let came = pod.entry.created();
        let is_young = came.is_some_and(|came| set.now.until(came, LONGEST_PAUSE * 2).is_some());
        if is_young { failures_before(pod).saturating_add(1) } else { 1 }
    };
    failed(set, node).map(count).max().unwrap_or(0)
}
