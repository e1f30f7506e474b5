//! Each node's volume limit and volume count per CSI driver. A claim's volume counts once per node, however many pods
//! use it there.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::ClaimKey;

/// A node's volume limit and count for one driver.
#[derive(Clone, Copy, Default)]
struct VolumeSlots {
    /// `None` if the driver reports no limit.
    limit: Option<i64>,
    used: i64,
}

#[derive(Default)]
struct DriverSlots {
    by_node: BTreeMap<Arc<str>, VolumeSlots>,
    /// The nodes that have a limit, ordered by remaining slots, fewest first.
    remaining: BTreeSet<(i64, Arc<str>)>,
}

/// The volume limits and counts of all drivers.
#[derive(Default)]
pub(super) struct VolumeLimits {
    drivers: BTreeMap<Arc<str>, DriverSlots>,
    /// The driver and the nodes for which each claim is counted.
    counted: BTreeMap<ClaimKey, (Arc<str>, BTreeSet<Arc<str>>)>,
}

impl VolumeSlots {
    fn remaining(self) -> Option<i64> {
        self.limit.map(|limit| limit - self.used)
    }
}

impl DriverSlots {
    fn change(&mut self, node: &Arc<str>, change: impl FnOnce(&mut VolumeSlots)) {
        let mut slots = self.by_node.remove(node).unwrap_or_default();
        if let Some(remaining) = slots.remaining() {
            self.remaining.remove(&(remaining, node.clone()));
        }
        change(&mut slots);
        if let Some(remaining) = slots.remaining() {
            self.remaining.insert((remaining, node.clone()));
        }
        if slots.limit.is_some() || slots.used != 0 {
            self.by_node.insert(node.clone(), slots);
        }
    }
}

impl VolumeLimits {
    /// Sets a node's limits, for each driver that reports one.
    pub(super) fn set(&mut self, node: &Arc<str>, mut limit: BTreeMap<String, i64>) {
        for (name, driver) in &mut self.drivers {
            driver.change(node, |slots| slots.limit = limit.remove(&**name));
        }
        for (name, limit) in limit {
            self.drivers.entry(name.into()).or_default().change(node, |slots| slots.limit = Some(limit));
        }
    }

    /// Records that the claim's volume, of this driver, is used on exactly these nodes.
    pub(super) fn count(&mut self, claim: &ClaimKey, driver: Option<&str>, nodes: BTreeSet<Arc<str>>) {
        if let Some((driver, nodes)) = self.counted.remove(claim) {
            self.add(&driver, &nodes, -1);
        }
        if let Some(driver) = driver.filter(|_| !nodes.is_empty()) {
            let driver: Arc<str> = driver.into();
            self.add(&driver, &nodes, 1);
            self.counted.insert(claim.clone(), (driver, nodes));
        }
    }

    fn add(&mut self, driver: &Arc<str>, nodes: &BTreeSet<Arc<str>>, delta: i64) {
        let driver = self.drivers.entry(driver.clone()).or_default();
        nodes.iter().for_each(|node| driver.change(node, |slots| slots.used += delta));
    }

    /// Returns the nodes on which these claims, all of one driver, would exceed the limit.
    pub(super) fn full_nodes<'a>(
        &'a self,
        driver: &str,
        claims: &'a [&ClaimKey],
    ) -> impl Iterator<Item = &'a Arc<str>> {
        let requested = i64::try_from(claims.len()).unwrap_or(i64::MAX);
        let nodes = self.drivers.get(driver).into_iter().flat_map(|driver| &driver.remaining);
        let tight = nodes.take_while(move |(remaining, _)| *remaining < requested);
        tight.filter(move |(remaining, node)| self.missing(claims, node) > (*remaining).max(0)).map(|(_, node)| node)
    }

    /// Counts the claims whose volumes are not on the node yet.
    fn missing(&self, claims: &[&ClaimKey], node: &Arc<str>) -> i64 {
        let is_on_node = |claim: &ClaimKey| self.counted.get(claim).is_some_and(|(_, nodes)| nodes.contains(node));
        claims.iter().filter(|claim| !is_on_node(claim)).count() as i64
    }
}
