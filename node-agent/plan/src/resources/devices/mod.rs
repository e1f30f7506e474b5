//! The device manager: tracks the devices that device plugins advertise, such as GPUs, and allocates them to
//! containers.
//!
//! An [`Inventory`] lists the plugins' devices, and [`DeviceAllocations`] records those that containers have. From
//! both, [`choose`] determines the candidates for a container, among which the plugin's preferred allocation decides.
//!
//! The scheduler only counts devices. The specific devices are chosen here, when the container starts.

mod allocations;
pub mod cdi;
mod inventory;
pub mod registration;
mod selection;

use std::collections::{BTreeMap, BTreeSet};

pub use allocations::{DeviceAccess, DeviceAllocations, DeviceGrant, DeviceGrants, DeviceNode, HostMount};
pub use inventory::{Device, DeviceCounts, DeviceResource, Inventory, LocatedDevice};
pub use selection::{Candidates, DeviceChoice, DeviceRequest, DeviceShortage, choose, device_requests};

use crate::resources::cpus::CpuSet;

/// The hardware that is assigned exclusively to a container. It is stored with the container, so that a restarted agent
/// can recover it.
#[derive(Clone, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Hardware {
    /// Devices from device plugins.
    #[serde(default)]
    pub devices: DeviceGrants,
    /// The Container Device Interface names for the pod's ResourceClaims.
    #[serde(default)]
    pub claimed: BTreeSet<String>,
    /// Exclusive CPUs; empty if the container uses the shared pool.
    #[serde(default)]
    pub cpus: CpuSet,
    /// Huge page limits in bytes, by cgroup page size name.
    #[serde(default)]
    pub huge_pages: BTreeMap<String, i64>,
}

impl Hardware {
    /// Returns the plugins' allocation responses for the container's devices.
    pub fn access(&self) -> impl Iterator<Item = &DeviceAccess> {
        self.devices.values().filter_map(|grant| grant.access.as_ref())
    }

    /// Returns the environment variables from those responses.
    pub fn env(&self) -> Vec<(String, String)> {
        self.access().flat_map(|access| access.env.clone()).collect()
    }
}
