//! ServiceCIDR and IPAddress conventions, shared by the masters that allocate Service addresses and the controllers
//! that publish them.

use ipnetwork::IpNetwork;
use serde_json::Value;

use crate::Meta;
use crate::meta::conditions;
use crate::value::list;

/// The name of the ServiceCIDR for the range that the cluster was created with.
pub const DEFAULT_SERVICE_CIDR: &str = "kubernetes";
/// The IPAddress label that names its manager.
pub const MANAGED_BY: &str = "ipaddress.kubernetes.io/managed-by";
/// The standard manager name of the Service IP allocator.
pub const ALLOCATOR: &str = "ipallocator.k8s.io";

/// Returns the ranges of a ServiceCIDR.
pub fn ranges(service_cidr: &Value) -> impl Iterator<Item = IpNetwork> {
    list(service_cidr, "/spec/cidrs").iter().filter_map(|range| range.as_str()?.parse().ok())
}

/// Whether a ServiceCIDR is usable: its controller has not marked it as not ready.
pub fn is_usable(service_cidr: &Value) -> bool {
    conditions::find(service_cidr, "Ready").is_none_or(|ready| ready["status"] != "False")
}

/// Whether an IPAddress only mirrors a Service's allocation. Any other IPAddress reserves its address, so that no
/// Service gets it.
pub fn is_managed_by_allocator(ip_address: &Meta) -> bool {
    ip_address.labels.get(MANAGED_BY).is_some_and(|manager| manager == ALLOCATOR)
}
