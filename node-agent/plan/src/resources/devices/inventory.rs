//! The devices that device plugins have advertised.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::resources::numa_nodes::NumaNodes;
use crate::unix_millis::UnixMillis;

/// A restarting plugin is expected back within this time. After that, its devices no longer count towards capacity.
const PLUGIN_GRACE_PERIOD: Duration = Duration::from_secs(300);

/// A device as reported by its plugin.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Device {
    /// Whether the device may be allocated.
    pub healthy: bool,
    /// The NUMA nodes that the device is local to.
    pub numa_nodes: Vec<i64>,
}

impl Device {
    fn nodes(&self) -> NumaNodes {
        self.numa_nodes.iter().filter_map(|number| u32::try_from(*number).ok()).collect()
    }
}

/// The devices of one resource, such as `nvidia.com/gpu`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeviceResource {
    /// Keyed by the plugin's device ID.
    pub devices: BTreeMap<String, Device>,
    /// Since when the resource has had no connected plugin; `None` while it has one.
    pub silent_since: Option<UnixMillis>,
}

/// A device with its resource name and NUMA topology.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LocatedDevice {
    pub resource: String,
    /// The plugin's device ID.
    pub id: String,
    /// The NUMA nodes that the device is local to, if the plugin reports them.
    pub numa_nodes: Vec<i64>,
}

/// The node's capacity and allocatable count for one resource.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DeviceCounts {
    pub capacity: usize,
    /// The number of healthy devices.
    pub allocatable: usize,
}

/// The devices of all resources that plugins have registered.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Inventory(BTreeMap<String, DeviceResource>);

impl Inventory {
    /// Records a resource whose plugin has not listed its devices yet.
    pub fn register(&mut self, name: &str, now: UnixMillis) {
        let unknown = || DeviceResource { silent_since: Some(now), ..DeviceResource::default() };
        self.0.entry(name.to_owned()).or_insert_with(unknown);
    }

    /// Records the plugin's current device list.
    pub fn list(&mut self, name: &str, devices: BTreeMap<String, Device>) {
        self.0.insert(name.to_owned(), DeviceResource { devices, silent_since: None });
    }

    /// Records that the plugin has disconnected.
    pub fn disconnect(&mut self, name: &str, now: UnixMillis) {
        if let Some(resource) = self.0.get_mut(name) {
            resource.silent_since.get_or_insert(now);
        }
    }

    /// Returns the devices of a resource, or `None` if no plugin has ever registered it.
    pub fn get(&self, name: &str) -> Option<&DeviceResource> {
        self.0.get(name)
    }

    /// Describes a device, even if its plugin no longer lists it.
    pub fn locate(&self, resource: &str, id: &str) -> LocatedDevice {
        let known = self.0.get(resource).and_then(|resource| resource.devices.get(id));
        let numa_nodes = known.map(|device| device.numa_nodes.clone()).unwrap_or_default();
        LocatedDevice { resource: resource.to_owned(), id: id.to_owned(), numa_nodes }
    }

    /// Returns all allocatable devices.
    pub fn healthy(&self) -> impl Iterator<Item = LocatedDevice> {
        self.0.iter().flat_map(move |(name, resource)| resource.healthy().map(move |id| self.locate(name, id)))
    }

    /// Returns the device counts of each resource.
    pub fn counts(&self, now: UnixMillis) -> BTreeMap<String, DeviceCounts> {
        self.0.iter().map(|(name, resource)| (name.clone(), resource.counts(now))).collect()
    }
}

impl DeviceResource {
    /// Returns the IDs of the devices that can be allocated now.
    pub fn healthy(&self) -> impl Iterator<Item = &String> {
        let is_connected = self.silent_since.is_none();
        self.devices.iter().filter(move |(_, device)| is_connected && device.healthy).map(|(id, _)| id)
    }

    /// Whether a container may continue to use a device. It may unless a connected plugin no longer reports the device
    /// as healthy.
    pub fn may_keep(&self, id: &str) -> bool {
        self.silent_since.is_some() || self.devices.get(id).is_some_and(|device| device.healthy)
    }

    /// Whether the plugin reports NUMA topology.
    pub fn has_topology(&self) -> bool {
        self.devices.values().any(|device| !device.numa_nodes.is_empty())
    }

    /// Returns a predicate for devices that are local to one of these NUMA nodes. Without topology information, all
    /// devices match.
    pub(super) fn numa_filter(&self, nodes: Option<NumaNodes>) -> impl Fn(&str) -> bool {
        let nodes = nodes.filter(|_| self.has_topology());
        move |id| nodes.is_none_or(|nodes| self.devices.get(id).is_some_and(|device| device.nodes().intersects(nodes)))
    }

    fn counts(&self, now: UnixMillis) -> DeviceCounts {
        let is_expired = self.silent_since.is_some_and(|since| now.since(since) > PLUGIN_GRACE_PERIOD);
        DeviceCounts { capacity: if is_expired { 0 } else { self.devices.len() }, allocatable: self.healthy().count() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn capacity_and_allocatable_follow_health_and_plugin_state() {
        let mut inventory = Inventory::default();
        let check = |inventory: &Inventory, now, capacity, allocatable| {
            assert_eq!(inventory.counts(UnixMillis(now))["a/b"], DeviceCounts { capacity, allocatable }, "at {now}");
        };
        inventory.register("a/b", UnixMillis(0));
        check(&inventory, 0, 0, 0);
        let device = |healthy| Device { healthy, ..Device::default() };
        inventory.list("a/b", [("0".to_owned(), device(true)), ("1".to_owned(), device(false))].into());
        inventory.register("a/b", UnixMillis(1));
        check(&inventory, 1, 2, 1);
        inventory.disconnect("a/b", UnixMillis(2));
        inventory.disconnect("a/b", UnixMillis(200_000));
        check(&inventory, 300_002, 2, 0);
        check(&inventory, 300_003, 0, 0);
        inventory.disconnect("c/d", UnixMillis(2));
        assert!(inventory.get("c/d").is_none(), "the resource was never registered");
    }
}
