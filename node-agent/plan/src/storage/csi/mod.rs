//! Volumes served by Container Storage Interface (CSI) drivers: the CSI requests that a pod's volumes need, the
//! volumes' paths on the node, and which driver calls have completed.
//!
//! Drivers run in pods and expect the node to behave like a kubelet.

pub mod builtin;
pub mod directories;
pub mod held_volumes;
pub mod plugin;
pub mod request;

use std::collections::BTreeMap;
use std::time::Duration;

use k8s_openapi::api::storage::v1::CSIDriverSpec;

/// The specs of the cluster's CSIDriver objects, by driver name.
pub type CsiDriverSpecs = BTreeMap<String, CSIDriverSpec>;

/// Returns how often the driver is queried for the node's volume limit, or `None` if the limit is static.
pub fn allocatable_update_period(driver: &CSIDriverSpec) -> Option<Duration> {
    let seconds = u64::try_from(driver.node_allocatable_update_period_seconds?).ok();
    seconds.filter(|seconds| *seconds > 0).map(Duration::from_secs)
}
