//! How fast pods are evicted where many nodes are not ready: then it is rather the network that is broken, the pods run
//! on, and the nodes that are left could not take them all.
//!
//! | nodes of a zone that are not ready | from how many pods are evicted |
//! | --- | --- |
//! | up to two | all of them |
//! | fewer than 55 % | one in 10 s |
//! | more, in a zone of up to 50 nodes | none |
//! | more, in a larger one | one in 100 s |
//! | all, while nodes of other zones are ready | one in 10 s: the zone is down |
//! | all of the cluster | none |
//!
//! A node from which nobody is evicted has no taint of effect NoExecute for its state. So pods have all the time that they
//! tolerate once the zone has recovered, and most nodes are back by then.

use std::collections::BTreeSet;
use std::time::Duration;

use jiff::Timestamp;

use super::taints::evicting_since;
use super::{MonitoredNode, key};
use crate::controller::Key;
use crate::time::Moment;
use crate::world::{Entry, Readiness, Transition, World, ZonePlace};

/// Where so many of a hundred nodes are not ready, it is the zone that has a problem.
const BROKEN_PERCENT: usize = 55;
/// So few may have one each, however small the zone.
const BY_THEMSELVES: usize = 2;
/// In a zone of more nodes pods are still evicted, slowly.
const LARGE: usize = 50;
/// Between one node and the next: Kubernetes' `--node-eviction-rate` of 0.1.
const PAUSE: Duration = Duration::from_secs(10);
/// The same in a large zone that has a problem: `--secondary-node-eviction-rate` of 0.01.
const LONG_PAUSE: Duration = Duration::from_secs(100);
/// Who joins is ready by then, as a rule, and has no pods before. So thousands that join cost fewer writes.
const JOINS: Duration = Duration::from_secs(5);

/// Whether pods may be evicted from a node because it is not ready.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EvictionTiming {
    /// They may.
    Now,
    /// Others come first.
    In(Duration),
    /// Not before the zone has recovered.
    Held,
}

/// How many nodes of a zone may lose their pods.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EvictionRate {
    All,
    OneIn(Duration),
    None,
}

impl EvictionRate {
    fn of([ready, unready]: [usize; 2]) -> Self {
        let all = ready + unready;
        match all > LARGE {
            _ if unready <= BY_THEMSELVES => Self::All,
            _ if unready * 100 < all * BROKEN_PERCENT || ready == 0 => Self::OneIn(PAUSE),
            true => Self::OneIn(LONG_PAUSE),
            false => Self::None,
        }
    }
}

pub(super) fn turn(world: &World, node: &MonitoredNode<'_>, now: Moment) -> EvictionTiming {
    if node.facts.readiness == Readiness::Ready {
        return EvictionTiming::Now;
    }
    if !world.any_node_ready() {
        return EvictionTiming::Held;
    }
    let joins = node.entry.created().and_then(|created| now.until(created, JOINS));
    // Another master's clock may have been ahead when it was created.
    if let Some(left) = joins.filter(|left| *left <= JOINS) {
        return EvictionTiming::In(left);
    }
    match EvictionRate::of(sizes(world, node.facts.zone.as_deref())) {
        EvictionRate::All => EvictionTiming::Now,
        EvictionRate::OneIn(pause) => in_line(world, node, pause, now),
        EvictionRate::None => EvictionTiming::Held,
    }
}

/// How many nodes of a zone are ready, and how many are not.
fn sizes(world: &World, zone: Option<&str>) -> [usize; 2] {
    [true, false].map(|is_ready| world.count_at(&ZonePlace::new(zone, is_ready)))
}

/// Who has its turn shows by the time of its taint, so whoever leads next knows too. The others come by their names.
fn in_line(world: &World, node: &MonitoredNode<'_>, pause: Duration, now: Moment) -> EvictionTiming {
    let (name, own) = (&node.entry.reference.name, evicting_since(node.facts));
    // A node that had its turn long ago does not queue again before one that was just lost.
    if own.is_some_and(|own| now.until(own, pause).is_none()) {
        return EvictionTiming::Now;
    }
    let (mut last, mut before): (Option<Timestamp>, u32) = (None, 0);
    for other in world.nodes_at(&ZonePlace::new(node.facts.zone.as_deref(), false)) {
        let other_name = &other.reference.name;
        match other.facts.node().and_then(evicting_since) {
            _ if other_name == name => {}
            Some(time) if own.is_none_or(|own| (time, other_name) < (own, name)) => last = last.max(Some(time)),
            None if own.is_none() && other_name < name => before += 1,
            _ => {}
        }
    }
    let moment = Moment { wall: own.unwrap_or(now.wall), ..now };
    let left = last.and_then(|last| moment.until(last, pause)).unwrap_or_default() + pause * before;
    // Those before it may recover meanwhile.
    if left.is_zero() { EvictionTiming::Now } else { EvictionTiming::In(left.min(pause)) }
}

/// Adds the nodes of which something else is true because pods of their zone are evicted at another rate by this change.
pub(super) fn concern(world: &World, change: &Transition<'_>, keys: &mut BTreeSet<Key>) {
    let zones: BTreeSet<_> = change.sides().filter_map(|node| Some(&node.facts.node()?.zone)).collect();
    for zone in zones {
        let after = sizes(world, zone.as_deref());
        if EvictionRate::of(after) != EvictionRate::of(before(after, zone.as_deref(), change)) {
            // Those that do not count in the zone wait for it too.
            keys.extend(world.unready_nodes(zone.as_deref()).map(|node| key(&node.reference.name)));
        }
    }
}

/// What [`sizes`] were before a change.
fn before([ready, unready]: [usize; 2], zone: Option<&str>, change: &Transition<'_>) -> [usize; 2] {
    let count = |node: Option<&Entry>, is_ready| {
        let place = node.and_then(ZonePlace::of);
        usize::from(place == Some(ZonePlace::new(zone, is_ready)))
    };
    let undone = |size: usize, is_ready| size + count(change.before, is_ready) - count(change.after, is_ready);
    [undone(ready, true), undone(unready, false)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zone_goes_slower_when_most_of_it_is_not_ready() {
        let check =
            |ready, unready, expect| assert_eq!(EvictionRate::of([ready, unready]), expect, "{ready} and {unready}");
        check(1, 0, EvictionRate::All);
        check(1, 2, EvictionRate::All);
        check(1, 3, EvictionRate::None);
        check(3, 3, EvictionRate::OneIn(PAUSE));
        check(9, 11, EvictionRate::None);
        check(10, 11, EvictionRate::OneIn(PAUSE));
        check(0, 4, EvictionRate::OneIn(PAUSE));
        check(22, 28, EvictionRate::None);
        check(22, 29, EvictionRate::OneIn(LONG_PAUSE));
        check(950, 50, EvictionRate::OneIn(PAUSE));
    }
}
