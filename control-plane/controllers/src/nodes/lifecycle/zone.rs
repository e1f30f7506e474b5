//! Limits the eviction rate when many nodes are not ready. The cause is then more likely the network, the pods are
//! still running, and the remaining nodes could not take them all.
//!
//! | not-ready nodes in a zone | nodes whose pods are evicted |
//! | --- | --- |
//! | up to two | all |
//! | fewer than 55 % | one every 10 s |
//! | more, in a zone of up to 50 nodes | none |
//! | more, in a larger zone | one every 100 s |
//! | all, while other zones have ready nodes | one every 10 s: the zone is down |
//! | all nodes of the cluster | none |
//!
//! A node whose evictions are held back does not get the `NoExecute` taint for its state. So its pods get their full
//! toleration time after the zone recovers, and by then most nodes are ready again.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;

use super::taints::evicting_since;
use super::{MonitoredNode, key};
use crate::key::Key;
use crate::state::{ClusterState, Entry, Readiness, Transition, ZoneBucket};
use crate::time::ClockReading;

/// The percentage of not-ready nodes at which the whole zone is considered unhealthy.
const UNHEALTHY_ZONE_PERCENT: usize = 55;
/// Up to this many not-ready nodes are treated as independent failures, however small the zone.
const MAX_INDEPENDENT_FAILURES: usize = 2;
/// In an unhealthy zone with more nodes than this, evictions slow down instead of stopping.
const LARGE_ZONE_THRESHOLD: usize = 50;
/// The interval between evicting two nodes: Kubernetes' `--node-eviction-rate` of 0.1.
const EVICTION_INTERVAL: Duration = Duration::from_secs(10);
/// The interval in a large unhealthy zone: `--secondary-node-eviction-rate` of 0.01.
const SECONDARY_EVICTION_INTERVAL: Duration = Duration::from_secs(100);
/// The delay before a new node gets the `NoExecute` taint. It is usually ready by then and has no pods before, so this
/// saves writes when thousands of nodes join.
const JOIN_GRACE: Duration = Duration::from_secs(5);

/// When pods may be evicted from a node that is not ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EvictionTiming {
    Now,
    /// Check again after this delay.
    In(Duration),
    /// Not before the zone has recovered.
    Held,
}

/// How fast the nodes of a zone may have their pods evicted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EvictionRate {
    All,
    OneEvery(Duration),
    None,
}

impl EvictionRate {
    fn of([ready, unready]: [usize; 2]) -> Self {
        let total = ready + unready;
        match total > LARGE_ZONE_THRESHOLD {
            _ if unready <= MAX_INDEPENDENT_FAILURES => Self::All,
            _ if unready * 100 < total * UNHEALTHY_ZONE_PERCENT || ready == 0 => Self::OneEvery(EVICTION_INTERVAL),
            true => Self::OneEvery(SECONDARY_EVICTION_INTERVAL),
            false => Self::None,
        }
    }
}

pub(super) fn eviction_timing(state: &ClusterState, node: &MonitoredNode<'_>, now: ClockReading) -> EvictionTiming {
    if node.info.readiness == Readiness::Ready {
        return EvictionTiming::Now;
    }
    if !state.any_node_ready() {
        return EvictionTiming::Held;
    }
    let join_remaining = node.entry.created().and_then(|created| now.until(created, JOIN_GRACE));
    // Ignores a creation time in the future: the clock of the master that created the node may have been ahead.
    if let Some(remaining) = join_remaining.filter(|remaining| *remaining <= JOIN_GRACE) {
        return EvictionTiming::In(remaining);
    }
    match EvictionRate::of(node_counts(state, node.info.zone.as_deref())) {
        EvictionRate::All => EvictionTiming::Now,
        EvictionRate::OneEvery(interval) => queued_timing(state, node, interval, now),
        EvictionRate::None => EvictionTiming::Held,
    }
}

/// Returns the number of ready and not-ready nodes in a zone.
fn node_counts(state: &ClusterState, zone: Option<&str>) -> [usize; 2] {
    [true, false].map(|is_ready| state.zone_node_count(&ZoneBucket::new(zone, is_ready)))
}

/// Finds the node's place in the eviction queue. Tainted nodes are ordered by the time of their taint, so a new leader
/// sees the same order; the others follow in name order.
fn queued_timing(
    state: &ClusterState,
    node: &MonitoredNode<'_>,
    interval: Duration,
    now: ClockReading,
) -> EvictionTiming {
    let (name, tainted_at) = (&node.entry.reference.name, evicting_since(node.info));
    // A node that was tainted long ago does not queue again ahead of one that has just become unreachable.
    if tainted_at.is_some_and(|tainted_at| now.until(tainted_at, interval).is_none()) {
        return EvictionTiming::Now;
    }
    let (mut last, mut ahead): (Option<Timestamp>, u32) = (None, 0);
    for other in state.zone_nodes(&ZoneBucket::new(node.info.zone.as_deref(), false)) {
        let other_name = &other.reference.name;
        match other.facts.node().and_then(evicting_since) {
            _ if other_name == name => {}
            Some(time) if tainted_at.is_none_or(|tainted_at| (time, other_name) < (tainted_at, name)) => {
                last = last.max(Some(time))
            }
            None if tainted_at.is_none() && other_name < name => ahead += 1,
            _ => {}
        }
    }
    let reference_time = ClockReading { wall: tainted_at.unwrap_or(now.wall), ..now };
    let remaining = last.and_then(|last| reference_time.until(last, interval)).unwrap_or_default() + interval * ahead;
    // Waits at most one interval, because the nodes ahead may recover in the meantime.
    if remaining.is_zero() { EvictionTiming::Now } else { EvictionTiming::In(remaining.min(interval)) }
}

/// Enqueues the not-ready nodes of each zone whose eviction rate this change affects.
pub(super) fn enqueue_on_rate_change(state: &ClusterState, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let zones: BTreeSet<_> = change.sides().filter_map(|node| Some(&node.facts.node()?.zone)).collect();
    for zone in zones {
        let after = node_counts(state, zone.as_deref());
        if EvictionRate::of(after) != EvictionRate::of(node_counts_before(after, zone.as_deref(), change)) {
            // Includes nodes that are not counted in the zone, because its rate applies to them too.
            keys.extend(state.unready_nodes(zone.as_deref()).map(|node| key(&node.reference.name)));
        }
    }
}

/// Returns the result that [`node_counts`] had before the change.
fn node_counts_before([ready, unready]: [usize; 2], zone: Option<&str>, change: &Transition<'_>) -> [usize; 2] {
    let count = |node: Option<&Entry>, is_ready| {
        let place = node.and_then(ZoneBucket::of);
        usize::from(place == Some(ZoneBucket::new(zone, is_ready)))
    };
    let revert = |size: usize, is_ready| size + count(change.before, is_ready) - count(change.after, is_ready);
    [revert(ready, true), revert(unready, false)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn eviction_rate_drops_when_most_of_a_zone_is_not_ready() {
        let check =
            |ready, unready, expect| assert_eq!(EvictionRate::of([ready, unready]), expect, "{ready} and {unready}");
        check(1, 0, EvictionRate::All);
        check(1, 2, EvictionRate::All);
        check(1, 3, EvictionRate::None);
        check(3, 3, EvictionRate::OneEvery(EVICTION_INTERVAL));
        check(9, 11, EvictionRate::None);
        check(10, 11, EvictionRate::OneEvery(EVICTION_INTERVAL));
        check(0, 4, EvictionRate::OneEvery(EVICTION_INTERVAL));
        check(22, 28, EvictionRate::None);
        check(22, 29, EvictionRate::OneEvery(SECONDARY_EVICTION_INTERVAL));
        check(950, 50, EvictionRate::OneEvery(EVICTION_INTERVAL));
    }
}
