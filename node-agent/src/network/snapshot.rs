//! The addresses, routes and neighbours that the kernel has, read once for a whole comparison. The default has none.

use std::collections::BTreeSet;
use std::net::IpAddr;

use ipnetwork::IpNetwork;
use netlink_packet_route::AddressFamily;
use netlink_packet_route::neighbour::NeighbourState;
use netlink_packet_route::route::{RouteAttribute, RouteMessage, RouteType};
use xebec_api::family::Family;
use xebec_node_plan::addresses::Addresses;

use super::NetworkError;
use super::netlink::{Netlink, destination, in_main_table, output, source, whole};
use super::overlay::known;

/// A route to one address: where to, by which device, from which source, and its metric.
type HostRoute = (IpAddr, u32, Option<IpAddr>, Option<u32>);

/// See the module's documentation.
#[derive(Default)]
pub(super) struct Snapshot {
    /// Each with its device.
    addresses: BTreeSet<(IpAddr, u32)>,
    host_routes: BTreeSet<HostRoute>,
    unreachable: BTreeSet<(IpAddr, u8)>,
    /// The permanent ones.
    neighbours: BTreeSet<(u32, IpAddr, [u8; 6])>,
}

impl Snapshot {
    pub(super) async fn take(netlink: &Netlink, with_v6: bool) -> Result<Snapshot, NetworkError> {
        let addresses = netlink.networks().await?.into_iter().map(|(index, network)| (network.ip(), index)).collect();
        let mut snapshot = Snapshot { addresses, ..Snapshot::default() };
        snapshot.read(netlink, Family::V4, AddressFamily::Inet).await?;
        if with_v6 {
            snapshot.read(netlink, Family::V6, AddressFamily::Inet6).await?;
        }
        Ok(snapshot)
    }

    async fn read(&mut self, netlink: &Netlink, family: Family, of: AddressFamily) -> Result<(), NetworkError> {
        for route in netlink.routes(family).await?.iter().filter(|route| in_main_table(route)) {
            if route.header.kind == RouteType::Unreachable {
                self.unreachable.extend(destination(route).map(|to| (to, route.header.destination_prefix_length)));
            } else {
                self.host_routes.extend(host_route(route));
            }
        }
        let neighbours = netlink.neighbours(of).await?;
        for neighbour in neighbours.iter().filter(|neighbour| neighbour.header.state == NeighbourState::Permanent) {
            self.neighbours.extend(known(neighbour).map(|(address, mac)| (neighbour.header.ifindex, address, mac)));
        }
        Ok(())
    }

    /// Whether the machine can send from this address. It has all of loopback's.
    pub(super) fn is_local(&self, address: IpAddr) -> bool {
        address.is_loopback() || self.addresses.iter().any(|(own, _)| *own == address)
    }

    /// Whether this route to one address is there.
    pub(super) fn has_route(&self, route: &RouteMessage) -> bool {
        host_route(route).is_some_and(|route| self.host_routes.contains(&route))
    }

    /// Whether any route leads to just this address.
    pub(super) fn routes_to(&self, address: IpAddr) -> bool {
        self.host_routes.iter().any(|(to, ..)| *to == address)
    }

    pub(super) fn is_unreachable(&self, range: IpNetwork) -> bool {
        self.unreachable.contains(&(range.network(), range.prefix()))
    }

    pub(super) fn has_neighbour(&self, index: u32, address: IpAddr, mac: [u8; 6]) -> bool {
        self.neighbours.contains(&(index, address, mac))
    }

    /// Gives a device the addresses that it lacks, and sets it up. Returns what it has changed.
    pub(super) async fn bring_up(
        &self,
        netlink: &Netlink,
        name: &str,
        addresses: Addresses,
    ) -> Result<Vec<String>, NetworkError> {
        let (device, mut changed) = (netlink.existing(name).await?, Vec::new());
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

/// The kernel gives routes of IPv6 a metric of its own, and those of IPv4 none.
fn host_route(route: &RouteMessage) -> Option<HostRoute> {
    let to = destination(route).filter(|to| route.header.destination_prefix_length == whole(*to))?;
    let metric = route.attributes.iter().find_map(|attribute| match attribute {
        RouteAttribute::Priority(metric) if to.is_ipv4() => Some(*metric),
        _ => None,
    });
    Some((to, output(route)?, source(route), metric))
}
