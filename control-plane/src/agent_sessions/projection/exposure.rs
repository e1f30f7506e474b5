//! How a Service is exposed beyond its cluster IP: traffic policies, external and load balancer addresses, and source
//! ranges.

use k8s_openapi::api::core::v1::LoadBalancerIngress;
use xebec_model::Meta;
use xebec_model::networking::service::{ServiceInfo, is_ignored_by_proxy, source_ranges};
use xebec_proto::v1::{AddressRange, NetworkService};

use super::ranges::{Block, ranges};

/// The traffic policy that keeps traffic on the node where it arrived.
const LOCAL: &str = "Local";

/// Adds the Service's exposure settings. A Service that another proxy handles gets none.
pub(super) fn add(service: NetworkService, meta: &Meta, info: &ServiceInfo) -> NetworkService {
    if is_ignored_by_proxy(meta) {
        return NetworkService { left_to_others: true, ..service };
    }
    let ServiceInfo { spec, ingress } = info;
    let port = spec.health_check_node_port.and_then(|port| u32::try_from(port).ok());
    NetworkService {
        internal_local: spec.internal_traffic_policy.as_deref() == Some(LOCAL),
        external_local: spec.external_traffic_policy.as_deref() == Some(LOCAL),
        health_check_port: port.unwrap_or_default(),
        balancer_addresses: balancer_addresses(ingress),
        source_ranges: allowed_ranges(&source_ranges(meta, spec)),
        external_addresses: spec.external_ips.clone().unwrap_or_default(),
        ..service
    }
}

/// Returns the load balancer addresses that traffic arrives at unchanged. With `ipMode: Proxy`, traffic arrives at the
/// node ports instead.
pub(super) fn balancer_addresses(ingress: &[LoadBalancerIngress]) -> Vec<String> {
    let entries = ingress.iter().filter(|entry| entry.ip_mode.as_deref() != Some("Proxy"));
    entries.filter_map(|entry| entry.ip.clone()).collect()
}

/// Converts source ranges. An empty list allows all clients, and agents of older releases ignore IPv6 ranges. If no
/// IPv4 client is allowed, a placeholder IPv4 range is therefore added.
fn allowed_ranges(listed: &[&str]) -> Vec<AddressRange> {
    let blocks = listed.iter().filter_map(|text| text.parse().ok());
    let blocks: Vec<Block> = blocks.map(|cidr| Block { cidr, except: Vec::new() }).collect();
    let mut ranges = ranges(&blocks);
    if !listed.is_empty() && blocks.iter().all(|block| block.cidr.is_ipv6()) {
        let placeholder = "0.0.0.0".to_owned();
        ranges.insert(0, AddressRange { first: placeholder.clone(), last: placeholder });
    }
    ranges
}
