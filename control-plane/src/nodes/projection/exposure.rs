//! How a Service is reached beside its cluster address, and who may: traffic policies, further addresses, source ranges.

use k8s_openapi::api::core::v1::LoadBalancerIngress;
use xebec_api::Meta;
use xebec_api::service::{ServiceFacts, is_left_to_others, source_ranges};
use xebec_proto::v1::{AddressRange, NetworkService};

use super::ranges::{Block, ranges};

/// A traffic policy that keeps traffic on the node that it has reached.
const LOCAL: &str = "Local";

/// The service with what the object says of its exposure. One that is left to others has none.
pub(super) fn add(service: NetworkService, meta: &Meta, facts: &ServiceFacts) -> NetworkService {
    if is_left_to_others(meta) {
        return NetworkService { left_to_others: true, ..service };
    }
    let ServiceFacts { spec, ingress } = facts;
    let port = spec.health_check_node_port.and_then(|port| u32::try_from(port).ok());
    NetworkService {
        internal_local: spec.internal_traffic_policy.as_deref() == Some(LOCAL),
        external_local: spec.external_traffic_policy.as_deref() == Some(LOCAL),
        health_check_port: port.unwrap_or_default(),
        balancer_addresses: balancer_addresses(ingress),
        source_ranges: admitted(&source_ranges(meta, spec)),
        external_addresses: spec.external_ips.clone().unwrap_or_default(),
        ..service
    }
}

/// Those to which traffic comes as it was sent. Where a balancer speaks for its clients, it comes to the node ports.
pub(super) fn balancer_addresses(ingress: &[LoadBalancerIngress]) -> Vec<String> {
    let points = ingress.iter().filter(|point| point.ip_mode.as_deref() != Some("Proxy"));
    points.filter_map(|point| point.ip.clone()).collect()
}

/// No range at all lets everybody in, and agents of older releases know none of IPv6. So where nobody may come by IPv4, a range says it.
fn admitted(listed: &[&str]) -> Vec<AddressRange> {
    let blocks = listed.iter().filter_map(|text| text.parse().ok());
    let blocks: Vec<Block> = blocks.map(|whole| Block { whole, except: Vec::new() }).collect();
    let mut ranges = ranges(&blocks);
    if !listed.is_empty() && blocks.iter().all(|block| block.whole.is_ipv6()) {
        let nobody = "0.0.0.0".to_owned();
        ranges.insert(0, AddressRange { first: nobody.clone(), last: nobody });
    }
    ranges
}
