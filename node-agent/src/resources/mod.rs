//! Assigns the node's resources to containers: cgroups, exclusive CPUs, NUMA nodes, and devices from device plugins and
//! DRA drivers.

pub mod cgroups;
pub mod cpus;
pub mod device_claims;
pub mod devices;
pub(crate) mod numa;
