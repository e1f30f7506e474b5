//! A snapshot of the kernel's addresses, routes and neighbor entries, read once per reconciliation and compared with
//! the desired state. The default is empty.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnetwork::IpNetwork;
use netlink_packet_route::AddressFamily;
use netlink_packet_route::neighbour::NeighbourState;
use netlink_packet_route::route::{RouteAttribute, RouteMessage, RouteType};
use xebec_model::networking::family::Family;
use xebec_node_plan::network::addresses::Addresses;

use super::address_and_mac;
use super::{Netlink, destination, host_prefix_len, in_main_table, output_device, source};
use crate::NetworkError;

/// A host route: destination, output device, source and metric.
type HostRoute = (IpAddr, u32, Option<IpAddr>, Option<u32>);

#[derive(Default)]
pub(crate) struct Snapshot {
    /// Each address with its device index.
    addresses: BTreeSet<(IpAddr, u32)>,
    host_routes: BTreeSet<HostRoute>,
    unreachable: BTreeSet<(IpAddr, u8)>,
    /// The devices of the IPv4 default routes.
    default_devices: BTreeSet<u32>,
    /// Only permanent entries.
    neighbours: BTreeSet<(u32, IpAddr, [u8; 6])>,
}

impl Snapshot {
    pub(crate) async fn take(netlink: &Netlink, with_v6: bool) -> Result<Snapshot, NetworkError> {
        let addresses = netlink.networks().await?.into_iter().map(|(index, network)| (network.ip(), index)).collect();
        let mut snapshot = Snapshot { addresses, ..Snapshot::default() };
        snapshot.read(netlink, Family::V4, AddressFamily::Inet).await?;
        if with_v6 {
            snapshot.read(netlink, Family::V6, AddressFamily::Inet6).await?;
        }
        Ok(snapshot)
    }

    async fn read(
        &mut self,
        netlink: &Netlink,
        family: Family,
        address_family: AddressFamily,
    ) -> Result<(), NetworkError> {
        for route in netlink.routes(family).await?.iter().filter(|route| in_main_table(route)) {
            if route.header.kind == RouteType::Unreachable {
                self.unreachable.extend(destination(route).map(|to| (to, route.header.destination_prefix_length)));
            } else if family == Family::V4 && route.header.destination_prefix_length == 0 {
                self.default_devices.extend(output_device(route));
            } else {
                self.host_routes.extend(host_route(route));
            }
        }
        let neighbours = netlink.neighbours(address_family).await?;
        for neighbour in neighbours.iter().filter(|neighbour| neighbour.header.state == NeighbourState::Permanent) {
            self.neighbours
                .extend(address_and_mac(neighbour).map(|(address, mac)| (neighbour.header.ifindex, address, mac)));
        }
        Ok(())
    }

    /// Whether the machine can send from this address. All loopback addresses count.
    pub(crate) fn is_local(&self, address: IpAddr) -> bool {
        address.is_loopback() || self.addresses.iter().any(|(local, _)| *local == address)
    }

    /// Whether replies to pods and clients of node ports arrive on this device.
    pub(crate) fn is_uplink(&self, index: u32, node_address: IpAddr) -> bool {
        self.default_devices.contains(&index) || self.addresses.contains(&(node_address, index))
    }

    /// Whether this host route exists.
    pub(crate) fn has_route(&self, route: &RouteMessage) -> bool {
        host_route(route).is_some_and(|route| self.host_routes.contains(&route))
    }

    /// Whether there is any host route to this address.
    pub(crate) fn routes_to(&self, address: IpAddr) -> bool {
        self.host_routes.iter().any(|(to, ..)| *to == address)
    }

    pub(crate) fn is_unreachable(&self, range: IpNetwork) -> bool {
        self.unreachable.contains(&(range.network(), range.prefix()))
    }

    pub(crate) fn has_neighbour(&self, index: u32, address: IpAddr, mac: [u8; 6]) -> bool {
        self.neighbours.contains(&(index, address, mac))
    }

    /// Adds a device's missing addresses and sets it up. Returns what it changed.
    pub(crate) async fn bring_up(
        &self,
        netlink: &Netlink,
        name: &str,
        addresses: Addresses,
    ) -> Result<Vec<String>, NetworkError> {
        let (device, mut changed) = (netlink.require_device(name).await?, Vec::new());
        for address in addresses.all().filter(|address| !self.addresses.contains(&(*address, device.index))) {
            netlink.set_address(device.index, address).await?;
            changed.push(format!("address {address} of device {name}"));
        }
        if !device.is_up() {
            netlink.set_up(device.index).await?;
            changed.push(format!("device {name} up"));
        }
        Ok(changed)
    }
}

/// Parses a host route. The metric is ignored for IPv6, where the kernel assigns its own; IPv4 routes get none by
/// default.
fn host_route(route: &RouteMessage) -> Option<HostRoute> {
    let to = destination(route).filter(|to| route.header.destination_prefix_length == host_prefix_len(*to))?;
    let metric = route.attributes.iter().find_map(|attribute| match attribute {
        RouteAttribute::Priority(metric) if to.is_ipv4() => Some(*metric),
        _ => None,
    });
    Some((to, output_device(route)?, source(route), metric))
}
