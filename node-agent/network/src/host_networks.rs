//! Finds the machine's own networks and routes that a pod or Service range would cut off.

use ipnetwork::IpNetwork;
use netlink_packet_route::route::{RouteAttribute, RouteMessage, RouteType};
use xebec_model::networking::family::Family;
use xebec_node_plan::network::routes::{GATEWAY_MAC, HOST_DEVICE_PREFIX};

use crate::NetworkError;
use crate::links::is_tunnel;
use crate::netlink::{Device, Netlink, destination, in_main_table, ip, output_device};

/// Describes an address, route or gateway of the machine that lies within `range`, other than Xebec's own. A wider
/// route, such as a VPN's 10.0.0.0/8, does not count.
pub async fn overlap(range: IpNetwork) -> Result<Option<String>, NetworkError> {
    let netlink = Netlink::open()?;
    let devices = netlink.devices().await?;
    let foreign = |index: u32| devices.iter().find(|device| device.index == index && !is_own(device));
    for (index, network) in netlink.networks().await? {
        if let Some(device) = foreign(index).filter(|_| range.contains(network.ip())) {
            return Ok(Some(format!("address {network} on {}", device.name)));
        }
    }
    let routes = netlink.routes(Family::of(range.ip())).await?;
    let mut usable = routes.iter().filter(|route| in_main_table(route) && route.header.kind == RouteType::Unicast);
    Ok(usable
        .find_map(|route| Some(format!("{} on {}", part_within(route, range)?, foreign(output_device(route)?)?.name))))
}

fn is_own(device: &Device) -> bool {
    is_tunnel(&device.name) || (device.name.starts_with(HOST_DEVICE_PREFIX) && device.mac() == Some(&GATEWAY_MAC))
}

fn part_within(route: &RouteMessage, range: IpNetwork) -> Option<String> {
    let prefix = route.header.destination_prefix_length;
    if let Some(to) = destination(route).filter(|to| range.contains(*to) && prefix >= range.prefix()) {
        return Some(format!("route to {to}/{prefix}"));
    }
    route.attributes.iter().find_map(|attribute| match attribute {
        RouteAttribute::Gateway(via) => ip(via).filter(|via| range.contains(*via)).map(|via| format!("gateway {via}")),
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use std::net::IpAddr;

    use super::*;
    use crate::netlink::route_to;

    #[test]
    fn only_routes_and_gateways_inside_the_range_overlap() {
        let cases = [
            ("10.42.7.0/24", "192.0.2.1", Some("route to 10.42.7.0/24")),
            ("10.42.0.0/16", "192.0.2.1", Some("route to 10.42.0.0/16")),
            ("0.0.0.0/0", "10.42.0.1", Some("gateway 10.42.0.1")),
            ("10.42.0.0/15", "192.0.2.1", None),
            ("10.44.0.0/24", "192.0.2.1", None),
        ];
        for (to, via, expected) in cases {
            let to: IpNetwork = to.parse().unwrap();
            let mut route = route_to(to.ip(), to.prefix());
            route.attributes.push(RouteAttribute::Gateway(via.parse::<IpAddr>().unwrap().into()));
            assert_eq!(part_within(&route, "10.42.0.0/16".parse().unwrap()).as_deref(), expected);
        }
    }
}
