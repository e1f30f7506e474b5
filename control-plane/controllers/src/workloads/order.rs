//! Ranks replicas for deletion when scaling down, least valuable first.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use crate::state::replica::Replica;

/// Returns the `count` pods to delete first.
pub(crate) fn pods_to_delete(mut active: Vec<Replica<'_>>, count: usize) -> Vec<Replica<'_>> {
    if count == 0 {
        return Vec::new();
    }
    if count < active.len() {
        let pods_per_node = ready_pods_per_node(&active);
        active.sort_by_cached_key(|pod| rank(pod, &pods_per_node));
        active.truncate(count);
    }
    active
}

/// Counts the workload's ready pods on each node.
fn ready_pods_per_node(active: &[Replica<'_>]) -> BTreeMap<String, usize> {
    let mut pods_per_node = BTreeMap::new();
    for pod in active.iter().filter(|pod| pod.info.ready) {
        *pods_per_node.entry(node(pod)).or_default() += 1;
    }
    pods_per_node
}

fn node(pod: &Replica<'_>) -> String {
    pod.info.node.as_deref().unwrap_or_default().to_owned()
}

/// The sort key for deletion. In order: unscheduled first; Pending, then Unknown, then Running; not ready; lower
/// deletion cost; on a node with more replicas; ready for a shorter time; more restarts; newer; and finally by name,
/// for a total order.
fn rank(pod: &Replica<'_>, pods_per_node: &BTreeMap<String, usize>) -> impl Ord + use<> {
    let info = pod.info;
    let colocated = pods_per_node.get(&node(pod)).copied().unwrap_or(0);
    let created = pod.entry.created();
    let primary = (info.node.is_some(), info.phase, info.ready, info.deletion_cost);
    let ready_since = info.ready.then_some(info.ready_since).flatten();
    let history = (Reverse(ready_since), Reverse(info.restarts), Reverse(created));
    (primary, Reverse(colocated), history, pod.entry.reference.name.clone())
}
