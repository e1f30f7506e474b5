//! Renews pods of older templates, node by node: as many at once as may be away, or, with surge, as may have a second pod.
//!
//! A node that takes no pods any more, by a taint, may keep the one that it has, but not its old template: that pod goes, and none comes.

use super::BURST;
use super::fit::Fit;
use super::pod::Step;
use super::set::Set;
use crate::workload::pod::Replica;
use crate::world::DaemonNode;

/// The next steps. Pods that are not ready are replaced at once, and cost nothing.
pub(super) fn advance<'a>(set: &Set<'a>) -> Vec<Step<'a>> {
    if set.updates_on_delete() {
        Vec::new()
    } else if set.max_surge() > 0 {
        surge(set)
    } else {
        replace(set)
    }
}

/// The nodes that should run a pod, or may keep theirs.
const TENDED: &[Fit] = &[Fit::Runs, Fit::Keeps];

/// Old pods go first, and the next come once they are gone.
fn replace<'a>(set: &Set<'a>) -> Vec<Step<'a>> {
    let away = set.count(|node| TENDED.contains(&node.fit) && !is_covered(set, node));
    let room = set.max_unavailable().saturating_sub(away);
    due(set, TENDED, room).map(|(node, pod)| Step::Delete(node, pod)).collect()
}

/// New pods come first. Where none comes, the old one stays until as many others work as are wanted.
fn surge<'a>(set: &Set<'a>) -> Vec<Step<'a>> {
    let room = set.max_surge().saturating_sub(set.count(|node| node.fit == Fit::Runs && node.active().count() > 1));
    let coming = due(set, &[Fit::Runs], room).map(|(node, _)| Step::Create(node));
    let spare = set.count(|node| TENDED.contains(&node.fit) && is_covered(set, node)).saturating_sub(set.wanted());
    let going = due(set, &[Fit::Keeps], spare).map(|(node, pod)| Step::Delete(node, pod));
    coming.chain(going).collect()
}

/// Whether a node takes nothing of the budget. A new pod must be available for that. An old one serves as soon as it is ready.
fn is_covered(set: &Set<'_>, node: DaemonNode<'_>) -> bool {
    set.is_served(node) || old_pod(set, node).is_some_and(|pod| pod.facts.ready)
}

/// The nodes of these kinds whose pod is renewed now: those where it is not ready, and `room` of the others, the available ones last.
fn due<'a>(set: &Set<'a>, kinds: &[Fit], room: usize) -> impl Iterator<Item = (DaemonNode<'a>, Replica<'a>)> {
    let outdated = |is_ready: bool, is_available: bool| {
        let is_such = move |pod: Replica<'_>| (pod.facts.ready, set.is_available(pod)) == (is_ready, is_available);
        set.nodes(move |node| kinds.contains(&node.fit) && old_pod(set, node).is_some_and(is_such))
    };
    let ready = outdated(true, false).chain(outdated(true, true));
    let nodes = outdated(false, false).chain(ready.take(room)).take(BURST);
    nodes.filter_map(|node| Some((node, old_pod(set, node)?)))
}

/// The only pod of a node, if it is to be renewed.
fn old_pod<'a>(set: &Set<'a>, node: DaemonNode<'a>) -> Option<Replica<'a>> {
    let mut unfinished = node.pods().filter(|pod| !pod.facts.phase.is_final());
    let only = unfinished.next().filter(|_| unfinished.next().is_none())?;
    (only.is_active() && !set.revisions.is_latest(only.entry)).then_some(only)
}
