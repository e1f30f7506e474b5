//! Where Services have their addresses, and who has one: what masters, who give them, and controllers, which show them, must agree on.

use ipnetwork::IpNetwork;
use serde_json::Value;

use crate::value::list;
use crate::{Meta, conditions};

/// The ServiceCIDR of the range that the cluster was made with.
pub const OWN: &str = "kubernetes";
/// The label of an IPAddress that says who keeps it.
pub const MANAGED_BY: &str = "ipaddress.kubernetes.io/managed-by";
/// Whoever gives Services their addresses is called so in any cluster.
pub const ALLOCATOR: &str = "ipallocator.k8s.io";

/// The ranges of a ServiceCIDR.
pub fn ranges(service_cidr: &Value) -> impl Iterator<Item = IpNetwork> {
    list(service_cidr, "/spec/cidrs").iter().filter_map(|range| range.as_str()?.parse().ok())
}

/// Whether its controller has found nothing against a ServiceCIDR.
pub fn is_usable(service_cidr: &Value) -> bool {
    conditions::find(service_cidr, "Ready").is_none_or(|ready| ready["status"] != "False")
}

/// Whether an IPAddress only shows who has the address. Any other keeps it from being given to a Service.
pub fn is_shown(ip_address: &Meta) -> bool {
    ip_address.labels.get(MANAGED_BY).is_some_and(|manager| manager == ALLOCATOR)
}
