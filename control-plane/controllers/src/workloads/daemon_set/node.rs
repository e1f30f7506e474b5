//! Reconciles a DaemonSet's pods on one node, apart from template updates.

use std::time::Duration;

use super::pod::{PodStep, failures_before};
use super::set::DaemonSetContext;
use crate::state::DaemonNode;
use crate::state::daemons::fit::NodeFit;
use crate::state::replica::Replica;
use crate::time::ClockReading;

/// Backoff before the second failed pod on a node is replaced; doubles with each further failure. The first is replaced
/// immediately.
const INITIAL_BACKOFF: Duration = Duration::from_secs(1);
const MAX_BACKOFF: Duration = Duration::from_secs(15 * 60);

/// Returns the pods to create or delete on a node.
pub(super) fn reconcile_node<'a>(set: &DaemonSetContext<'a>, node: DaemonNode<'a>) -> Vec<PodStep<'a>> {
    let present = node.pods().filter(|pod| !pod.entry.is_deleting());
    match node.fit {
        NodeFit::MustNotRun => present.map(|pod| PodStep::Delete(node, pod)).collect(),
        // Pods bound to a deleted node are left to the pod garbage collector.
        NodeFit::NodeMissing => {
            present.filter(|pod| pod.info.node.is_none()).map(|pod| PodStep::Delete(node, pod)).collect()
        }
        NodeFit::ShouldRun | NodeFit::KeepExisting => {
            let mut steps = delete_excess(set, node);
            if remaining_backoff(set, node).is_none() {
                steps.extend(present.filter(|pod| pod.info.phase.is_final()).map(|pod| PodStep::Delete(node, pod)));
                let is_free = node.pods().all(|pod| pod.info.phase.is_final());
                steps.extend((is_free && node.fit == NodeFit::ShouldRun).then_some(PodStep::Create(node)));
            }
            steps
        }
    }
}

/// Deletes excess pods. A node may have one pod of the latest template, plus one older pod for as long as it is needed.
/// Among duplicates, the healthiest pod is retained.
///
/// If the strategy stops allowing surge, the new pod is deleted: it may be waiting for a host port that the old pod
/// holds until it is updated.
fn delete_excess<'a>(set: &DaemonSetContext<'a>, node: DaemonNode<'a>) -> Vec<PodStep<'a>> {
    let mut active: Vec<Replica<'a>> = node.active().collect();
    active.sort_by_key(|pod| (!set.is_available(*pod), !pod.info.ready));
    let (new, old): (Vec<Replica<'a>>, Vec<Replica<'a>>) =
        active.into_iter().partition(|pod| set.revisions.is_latest(pod.entry));
    let is_replaced = match (new.first(), old.first()) {
        (Some(new), Some(old)) => set.is_available(*new) || !old.info.ready,
        _ => false,
    };
    let new_to_keep = usize::from(is_replaced || old.is_empty() || set.max_surge() > 0);
    let old_to_keep = usize::from(!is_replaced);
    new.into_iter()
        .skip(new_to_keep)
        .chain(old.into_iter().skip(old_to_keep))
        .map(|pod| PodStep::Delete(node, pod))
        .collect()
}

/// Returns the node's terminated pods of the latest template. Failures of older templates do not predict those of the
/// next pod.
fn terminated_pods<'a>(set: &DaemonSetContext<'a>, node: DaemonNode<'a>) -> impl Iterator<Item = Replica<'a>> {
    node.pods().filter(move |pod| pod.info.phase.is_final() && set.revisions.is_latest(pod.entry))
}

/// Returns the remaining backoff before the node's failed pods are replaced, so that a pod that cannot run there does
/// not cause a hot loop.
pub(super) fn remaining_backoff(set: &DaemonSetContext<'_>, node: DaemonNode<'_>) -> Option<Duration> {
    terminated_pods(set, node).filter_map(|pod| pod_backoff(pod, set.now)).max()
}

fn pod_backoff(pod: Replica<'_>, now: ClockReading) -> Option<Duration> {
    let doublings = failures_before(pod).checked_sub(1)?;
    let created = pod.entry.created()?;
    now.until(created, xebec_backoff::delay(INITIAL_BACKOFF, MAX_BACKOFF, doublings))
}

/// Returns the number of consecutive pod failures on a node. A long-lived pod restarts the count.
pub(super) fn consecutive_failures(set: &DaemonSetContext<'_>, node: DaemonNode<'_>) -> u32 {
    let count = |pod: Replica<'_>| {
        let created = pod.entry.created();
        let is_recent = created.is_some_and(|created| set.now.until(created, MAX_BACKOFF * 2).is_some());
        if is_recent { failures_before(pod).saturating_add(1) } else { 1 }
    };
    terminated_pods(set, node).map(count).max().unwrap_or(0)
}
