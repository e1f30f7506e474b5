//! Rolling update: replaces pods of older templates node by node, within `maxUnavailable` or `maxSurge`.
//!
//! A node whose taint blocks new pods may keep its pod, but not one with an old template: that pod is deleted and not
//! replaced.

use super::BURST;
use super::pod::PodStep;
use super::set::DaemonSetContext;
use crate::state::DaemonNode;
use crate::state::daemons::fit::NodeFit;
use crate::state::replica::Replica;

/// Returns the next update steps. Pods that are not ready are replaced immediately and do not count against the budget.
pub(super) fn advance<'a>(set: &DaemonSetContext<'a>) -> Vec<PodStep<'a>> {
    if set.updates_on_delete() {
        Vec::new()
    } else if set.max_surge() > 0 {
        surge(set)
    } else {
        replace(set)
    }
}

/// The nodes that should run a pod or may keep an existing one.
const ELIGIBLE: &[NodeFit] = &[NodeFit::ShouldRun, NodeFit::KeepExisting];

/// Update without surge: deletes old pods first; replacements are created once they are removed.
fn replace<'a>(set: &DaemonSetContext<'a>) -> Vec<PodStep<'a>> {
    let unavailable = set.count(|node| ELIGIBLE.contains(&node.fit) && !is_serving(set, node));
    let budget = set.max_unavailable().saturating_sub(unavailable);
    due_for_update(set, ELIGIBLE, budget).map(|(node, pod)| PodStep::Delete(node, pod)).collect()
}

/// Update with surge: creates new pods first. On a node that gets no new pod, the old one stays until the desired
/// number of other pods are serving.
fn surge<'a>(set: &DaemonSetContext<'a>) -> Vec<PodStep<'a>> {
    let budget =
        set.max_surge().saturating_sub(set.count(|node| node.fit == NodeFit::ShouldRun && node.active().count() > 1));
    let creations = due_for_update(set, &[NodeFit::ShouldRun], budget).map(|(node, _)| PodStep::Create(node));
    let spare = set.count(|node| ELIGIBLE.contains(&node.fit) && is_serving(set, node)).saturating_sub(set.desired());
    let deletions = due_for_update(set, &[NodeFit::KeepExisting], spare).map(|(node, pod)| PodStep::Delete(node, pod));
    creations.chain(deletions).collect()
}

/// Whether a node does not count against `maxUnavailable`. A new pod must be available for that; an old pod only has to
/// be ready.
fn is_serving(set: &DaemonSetContext<'_>, node: DaemonNode<'_>) -> bool {
    set.has_available_pod(node) || old_pod(set, node).is_some_and(|pod| pod.info.ready)
}

/// Returns the nodes with one of these fits whose pod is updated now: all whose pod is not ready, and `budget` of the
/// others, available pods last.
fn due_for_update<'a>(
    set: &DaemonSetContext<'a>,
    fits: &[NodeFit],
    budget: usize,
) -> impl Iterator<Item = (DaemonNode<'a>, Replica<'a>)> {
    let outdated = |is_ready: bool, is_available: bool| {
        let has_state = move |pod: Replica<'_>| (pod.info.ready, set.is_available(pod)) == (is_ready, is_available);
        set.nodes(move |node| fits.contains(&node.fit) && old_pod(set, node).is_some_and(has_state))
    };
    let ready = outdated(true, false).chain(outdated(true, true));
    let nodes = outdated(false, false).chain(ready.take(budget)).take(BURST);
    nodes.filter_map(|node| Some((node, old_pod(set, node)?)))
}

/// Returns a node's only unfinished pod, if it has an old template.
fn old_pod<'a>(set: &DaemonSetContext<'a>, node: DaemonNode<'a>) -> Option<Replica<'a>> {
    let mut unfinished = node.pods().filter(|pod| !pod.info.phase.is_final());
    let only = unfinished.next().filter(|_| unfinished.next().is_none())?;
    (only.is_active() && !set.revisions.is_latest(only.entry)).then_some(only)
}
