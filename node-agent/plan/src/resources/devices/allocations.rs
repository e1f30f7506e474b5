//! Tracks which containers have which devices, and how they access them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{DeviceChoice, DeviceRequest, DeviceShortage, Inventory, choose};
use crate::resources::numa_nodes::NumaNodes;

/// A container's allocated devices, by resource.
pub type DeviceGrants = BTreeMap<String, DeviceGrant>;

/// A container's devices of one resource.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceGrant {
    /// The plugin's device IDs.
    pub ids: BTreeSet<String>,
    /// The plugin's `Allocate` response; `None` until it has responded.
    pub access: Option<DeviceAccess>,
}

/// The settings that a container needs to use its devices, as returned by the plugin.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceAccess {
    /// Environment variables.
    pub env: BTreeMap<String, String>,
    pub mounts: Vec<HostMount>,
    pub nodes: Vec<DeviceNode>,
    /// Annotations for the OCI runtime.
    pub annotations: BTreeMap<String, String>,
    /// Container Device Interface names.
    pub cdi: Vec<String>,
}

/// A host file or directory that is mounted into a container.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostMount {
    /// The path on the host.
    pub source: String,
    /// The path in the container.
    pub destination: String,
    pub read_only: bool,
}

/// A host device, or a directory of devices, that a container may use.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeviceNode {
    /// The path on the host.
    pub source: String,
    /// The path in the container.
    pub destination: String,
    /// A combination of `r`, `w` and `m`.
    pub permissions: String,
}

/// The devices allocated to the node's containers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DeviceAllocations {
    /// Keyed by pod UID and container name.
    granted: BTreeMap<String, BTreeMap<String, DeviceGrants>>,
    /// The NUMA nodes that a container's devices are confined to, by pod UID and container name.
    numa_affinity: BTreeMap<String, BTreeMap<String, NumaNodes>>,
}

impl DeviceAllocations {
    /// Records the devices of a container that is already running.
    pub fn adopt(&mut self, uid: &str, container: &str, granted: DeviceGrants) {
        if !granted.is_empty() {
            self.granted.entry(uid.to_owned()).or_default().insert(container.to_owned(), granted);
        }
    }

    /// Confines a container's devices to these NUMA nodes.
    pub(crate) fn confine(&mut self, uid: &str, container: &str, numa_affinity: NumaNodes) {
        self.numa_affinity.entry(uid.to_owned()).or_default().insert(container.to_owned(), numa_affinity);
    }

    /// Returns the NUMA nodes that a container's devices are confined to, if any.
    pub(super) fn numa_affinity(&self, uid: &str, container: &str) -> Option<NumaNodes> {
        self.numa_affinity.get(uid)?.get(container).copied()
    }

    /// Reserves the free devices among `devices` for a container that has none of their resource yet. The plugin has
    /// not been called for them yet.
    pub(crate) fn reserve_free(&mut self, uid: &str, container: &str, devices: &DeviceGrants) {
        for (resource, grant) in devices {
            let taken = self.taken(resource);
            let ids: BTreeSet<String> = grant.ids.iter().filter(|id| !taken.contains(id)).cloned().collect();
            if self.grant(uid, container, resource).is_none() && !ids.is_empty() {
                let pod = self.granted.entry(uid.to_owned()).or_default();
                pod.entry(container.to_owned())
                    .or_default()
                    .insert(resource.clone(), DeviceGrant { ids, access: None });
            }
        }
    }

    /// Reserves devices for a container, using the plugin's preferred ones where there is a choice.
    pub fn reserve(
        &mut self,
        inventory: &Inventory,
        request: &DeviceRequest,
        preferred: &[String],
    ) -> Result<BTreeSet<String>, DeviceShortage> {
        let ids = match choose(inventory, self, request)? {
            DeviceChoice::Kept(grant) => grant.ids,
            DeviceChoice::Open(candidates) => candidates.select(preferred),
        };
        self.assign(request, DeviceGrant { ids: ids.clone(), access: None });
        Ok(ids)
    }

    /// Records a container's devices of a resource, taking them over from other containers of the pod if necessary.
    pub fn assign(&mut self, request: &DeviceRequest, grant: DeviceGrant) {
        let pod = self.granted.entry(request.uid.clone()).or_default();
        for other in pod.values_mut().filter_map(|granted| granted.get_mut(&request.resource)) {
            other.ids.retain(|id| !grant.ids.contains(id));
        }
        pod.entry(request.container.clone()).or_default().insert(request.resource.clone(), grant);
    }

    /// Releases a container's devices of one resource.
    pub fn unassign(&mut self, request: &DeviceRequest) {
        if let Some(granted) = self.granted.get_mut(&request.uid).and_then(|pod| pod.get_mut(&request.container)) {
            granted.remove(&request.resource);
        }
    }

    /// Releases all devices of a pod.
    pub fn release(&mut self, uid: &str) {
        self.granted.remove(uid);
        self.numa_affinity.remove(uid);
    }

    /// Returns a container's devices.
    pub fn granted(&self, uid: &str, container: &str) -> Option<&DeviceGrants> {
        self.granted.get(uid)?.get(container)
    }

    /// Returns a container's devices of one resource.
    pub fn grant(&self, uid: &str, container: &str, resource: &str) -> Option<&DeviceGrant> {
        self.granted(uid, container)?.get(resource)
    }

    /// Returns the IDs of all allocated devices of a resource.
    pub fn taken(&self, resource: &str) -> BTreeSet<&String> {
        let granted = self.granted.values().flat_map(BTreeMap::values);
        granted.filter_map(|granted| granted.get(resource)).flat_map(|grant| &grant.ids).collect()
    }
}
