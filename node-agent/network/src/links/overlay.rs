//! Manages the VXLAN device, and the entries through which pods on other nodes are reached.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnetwork::{IpNetwork, Ipv4Network};
use netlink_packet_route::AddressFamily;
use netlink_packet_route::link::{InfoData, InfoVxlan, LinkAttribute, LinkInfo};
use netlink_packet_route::neighbour::{NeighbourFlags, NeighbourMessage, NeighbourState};
use netlink_packet_route::route::{RouteAttribute, RouteFlags, RouteMessage, RouteProtocol};
use rtnetlink::LinkVxlan;
use xebec_model::networking::family::Family;
use xebec_node_plan::network::addresses::{Addresses, NodeV6};
use xebec_node_plan::network::pseudo_ipv4::{addresses, ranges};
use xebec_node_plan::network::routes::{
    OVERLAY_DEVICE, OVERLAY_ID, OVERLAY_PORT, OverlayChange, OverlayEntry, Peer, changes, entries, overlay_address,
    overlay_mac, overlay_overhead,
};

use crate::netlink::address_and_mac;
use crate::netlink::snapshot::Snapshot;
use crate::netlink::{
    Device, Netlink, destination, failed, host_prefix_len, in_main_table, ip, link_route, neighbour, output_device,
    route_to, source, unreachable_route,
};
use crate::{NetworkError, sysctl};

/// Ethernet's MTU, which is assumed if no device has the node's address.
const DEFAULT_MTU: u32 = 1500;

/// Whether the node's address is on one of its devices. The kernel cannot send from any other address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AddressPresence {
    Present,
    /// The address was removed, and may come back.
    Lost,
    /// This agent has never seen the address; it may belong to a NAT gateway.
    NeverSeen,
}

/// The desired configuration of the overlay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Overlay<'a> {
    pub(crate) node_address: IpAddr,
    pub(crate) presence: AddressPresence,
    pub(crate) subnet: Ipv4Network,
    /// All Service CIDRs.
    pub(crate) services: &'a [IpNetwork],
    /// `None` if the node has no IPv6.
    pub(crate) v6: Option<NodeV6>,
}

impl Overlay<'_> {
    /// Returns the node's own addresses on the overlay.
    fn addresses(&self) -> Addresses {
        addresses(overlay_address(self.subnet), self.v6.map(|v6| v6.subnet))
    }

    /// Returns the source address of VXLAN packets, or `None` if the kernel chooses it.
    fn tunnel_source(&self) -> Option<IpAddr> {
        Some(self.node_address).filter(|_| self.presence != AddressPresence::NeverSeen)
    }

    /// Returns a route's preferred source address. For IPv6 Services the kernel picks the one on the overlay device;
    /// the node may have no other.
    fn source_of(&self, route: OverlayEntry) -> Option<IpAddr> {
        match route {
            OverlayEntry::Route { network, .. } => self.addresses().of_family(Family::of(network)),
            OverlayEntry::Services { network, .. } => {
                Some(self.node_address).filter(|_| network.is_ipv4() && self.presence == AddressPresence::Present)
            }
            OverlayEntry::Forwarding { .. } | OverlayEntry::Neighbour { .. } => None,
        }
    }
}

/// Returns the pod MTU that fits through the overlay.
pub(crate) async fn mtu(netlink: &Netlink, node_address: IpAddr) -> Result<u32, NetworkError> {
    let device = netlink.device_with(node_address).await?;
    let link = device.and_then(|device| device.mtu()).unwrap_or(DEFAULT_MTU);
    Ok(link.saturating_sub(overlay_overhead(node_address)))
}

/// Creates the device, its addresses and the routes for the node's own pod CIDRs, where `snapshot` lacks them. Returns
/// what it changed.
pub(crate) async fn ensure(
    netlink: &Netlink,
    snapshot: &Snapshot,
    overlay: &Overlay<'_>,
) -> Result<Vec<String>, NetworkError> {
    let mut changed = Vec::new();
    if !netlink.device(OVERLAY_DEVICE).await?.is_some_and(|device| matches_config(&device, overlay)) {
        netlink.delete(OVERLAY_DEVICE).await?;
        create(netlink, overlay).await?;
        changed.push(format!("device {OVERLAY_DEVICE}"));
    }
    changed.extend(sysctl::forward_from(OVERLAY_DEVICE)?);
    if overlay.v6.is_some() {
        changed.extend(sysctl::enable_ipv6(OVERLAY_DEVICE)?);
    }
    changed.extend(snapshot.bring_up(netlink, OVERLAY_DEVICE, overlay.addresses()).await?);
    for range in ranges(overlay.subnet, overlay.v6.map(|v6| v6.subnet)) {
        if !snapshot.is_unreachable(range) {
            netlink.set_route(unreachable_route(range.network(), range.prefix())).await?;
            changed.push(format!("route to {range}"));
        }
    }
    Ok(changed)
}

async fn create(netlink: &Netlink, overlay: &Overlay<'_>) -> Result<(), NetworkError> {
    let message = LinkVxlan::new(OVERLAY_DEVICE, OVERLAY_ID);
    // Even the unspecified address determines the tunnel's IP family.
    let message = match overlay.tunnel_source() {
        Some(IpAddr::V4(address)) => message.local(address),
        Some(IpAddr::V6(address)) => message.local6(address),
        None if overlay.node_address.is_ipv4() => message.local(Ipv4Addr::UNSPECIFIED),
        None => message.local6(Ipv6Addr::UNSPECIFIED),
    };
    let message = message
        .port(OVERLAY_PORT)
        .learning(false)
        .address(overlay_mac(overlay.subnet).to_vec())
        .mtu(mtu(netlink, overlay.node_address).await?)
        .build();
    netlink.create(OVERLAY_DEVICE, message).await.map_err(failed(format!("create device {OVERLAY_DEVICE}")))
}

/// Whether the device has the configuration that a new one would get.
fn matches_config(device: &Device, overlay: &Overlay<'_>) -> bool {
    let local = |info: &InfoVxlan| match info {
        InfoVxlan::Local(local) => Some(IpAddr::V4(*local)),
        InfoVxlan::Local6(local) => Some(IpAddr::V6(*local)),
        _ => None,
    };
    let is_vxlan = |info: &LinkInfo| match info {
        LinkInfo::Data(InfoData::Vxlan(infos)) => {
            infos.contains(&InfoVxlan::Id(OVERLAY_ID)) && infos.iter().find_map(local) == overlay.tunnel_source()
        }
        _ => false,
    };
    let has_same_tunnel = device.message.attributes.iter().any(|attribute| match attribute {
        LinkAttribute::LinkInfo(infos) => infos.iter().any(is_vxlan),
        _ => false,
    });
    has_same_tunnel && device.mac() == Some(&overlay_mac(overlay.subnet))
}

/// Makes the overlay's entries exactly those for `peers` and the Service CIDRs. Returns what it changed.
pub(crate) async fn reconcile(
    netlink: &Netlink,
    overlay: &Overlay<'_>,
    peers: &[Peer],
) -> Result<Vec<String>, NetworkError> {
    let index = netlink.require_device(OVERLAY_DEVICE).await?.index;
    let subnet_v6 = |peer: &Peer| peer.subnet_v6.filter(|_| overlay.v6.is_some());
    let peers: Vec<Peer> = peers.iter().map(|peer| Peer { subnet_v6: subnet_v6(peer), ..*peer }).collect();
    let services = overlay.services.iter().map(|range| (range.network(), range.prefix()));
    let mut desired = entries(&peers);
    desired.extend(services.map(|(network, prefix)| OverlayEntry::Services { network, prefix }));
    let changes = changes(&observe(netlink, index, overlay, &desired).await?, &desired);
    for change in &changes {
        tracing::debug!(?change, "overlay");
        match *change {
            OverlayChange::Add(entry) => add(netlink, index, overlay, entry).await?,
            OverlayChange::Remove(entry) => remove(netlink, index, entry).await?,
        }
    }
    Ok(changes.iter().map(describe).collect())
}

fn describe(change: &OverlayChange) -> String {
    let (OverlayChange::Add(entry) | OverlayChange::Remove(entry)) = change;
    match entry {
        OverlayEntry::Forwarding { underlay, .. } => format!("forwarding entry for {underlay}"),
        OverlayEntry::Neighbour { address, .. } => format!("neighbour {address}"),
        OverlayEntry::Route { network, prefix, .. } | OverlayEntry::Services { network, prefix } => {
            format!("route to {network}/{prefix}")
        }
    }
}

async fn add(netlink: &Netlink, index: u32, overlay: &Overlay<'_>, entry: OverlayEntry) -> Result<(), NetworkError> {
    match entry {
        OverlayEntry::Forwarding { mac, underlay } => {
            let request = netlink.handle().neighbours().add_bridge(index, &mac).destination(underlay);
            let request = request.flags(NeighbourFlags::Own).replace();
            request.execute().await.map_err(failed(format!("forward to {underlay}")))
        }
        OverlayEntry::Neighbour { address, mac } => netlink.set_neighbour(index, address, mac).await,
        OverlayEntry::Route { network, prefix, via } => {
            let mut route = route_via(index, (network, prefix), via);
            route.header.flags.insert(RouteFlags::Onlink);
            let source = overlay.source_of(entry);
            route.attributes.extend(source.map(|source| RouteAttribute::PrefSource(source.into())));
            netlink.set_route(route).await
        }
        OverlayEntry::Services { network, prefix } => {
            netlink.set_route(link_route(network, prefix, index, overlay.source_of(entry))).await
        }
    }
}

fn route_via(index: u32, (network, prefix): (IpAddr, u8), via: IpAddr) -> RouteMessage {
    let mut route = route_to(network, prefix);
    route.attributes.extend([RouteAttribute::Oif(index), RouteAttribute::Gateway(via.into())]);
    route
}

async fn remove(netlink: &Netlink, index: u32, entry: OverlayEntry) -> Result<(), NetworkError> {
    match entry {
        OverlayEntry::Forwarding { mac, underlay } => {
            let mut message = neighbour(index, underlay, Some(mac));
            message.header.family = AddressFamily::Bridge;
            message.header.flags = NeighbourFlags::Own;
            netlink.delete_neighbour(message).await
        }
        OverlayEntry::Neighbour { address, mac } => {
            netlink.delete_neighbour(neighbour(index, address, Some(mac))).await
        }
        OverlayEntry::Route { network, prefix, via } => {
            netlink.delete_route(route_via(index, (network, prefix), via)).await
        }
        OverlayEntry::Services { network, prefix } => {
            netlink.delete_route(link_route(network, prefix, index, None)).await
        }
    }
}

/// Reads the agent's current entries. IPv6 state is not queried in IPv4-only clusters.
async fn observe(
    netlink: &Netlink,
    index: u32,
    overlay: &Overlay<'_>,
    desired: &BTreeSet<OverlayEntry>,
) -> Result<BTreeSet<OverlayEntry>, NetworkError> {
    let forwarding = netlink.neighbours(AddressFamily::Bridge).await?;
    let mut neighbours = netlink.neighbours(AddressFamily::Inet).await?;
    let mut routes = netlink.routes(Family::V4).await?;
    if overlay.v6.is_some() {
        neighbours.extend(netlink.neighbours(AddressFamily::Inet6).await?);
        routes.extend(netlink.routes(Family::V6).await?);
    }
    let is_managed = |message: &&NeighbourMessage| {
        message.header.ifindex == index && message.header.state == NeighbourState::Permanent
    };
    let forwarding = forwarding.iter().filter(is_managed).filter_map(address_and_mac);
    let forwarding = forwarding.map(|(underlay, mac)| OverlayEntry::Forwarding { mac, underlay });
    let neighbours = neighbours.iter().filter(is_managed).filter_map(address_and_mac);
    let neighbours = neighbours.map(|(address, mac)| OverlayEntry::Neighbour { address, mac });
    let route = |message: &RouteMessage| {
        let entry = observed_route(index, message)?;
        // A route with a different source counts as missing, and is replaced. With IPv6, a route whose source address
        // was removed remains without a source.
        let is_obsolete = !desired.contains(&entry) && matches!(entry, OverlayEntry::Route { .. });
        (is_obsolete || source(message) == overlay.source_of(entry)).then_some(entry)
    };
    let routes = routes.iter().filter_map(route);
    let pods_v6 = overlay.v6.map(|v6| v6.ranges.pods);
    let is_ours = |entry: &OverlayEntry| desired.contains(entry) || entry.has_agent_form(pods_v6);
    Ok(forwarding.chain(neighbours).chain(routes).filter(is_ours).collect())
}

/// Parses a route on the overlay device. Skips routes of other protocols, and host routes, which belong to load
/// balancer addresses.
fn observed_route(index: u32, message: &RouteMessage) -> Option<OverlayEntry> {
    let via = message.attributes.iter().find_map(|attribute| match attribute {
        RouteAttribute::Gateway(address) => ip(address),
        _ => None,
    });
    let is_static = message.header.protocol == RouteProtocol::Static;
    let is_managed = output_device(message) == Some(index) && in_main_table(message) && is_static;
    let (network, prefix) = (destination(message)?, message.header.destination_prefix_length);
    match via {
        Some(via) => is_managed.then_some(OverlayEntry::Route { network, prefix, via }),
        None => (is_managed && prefix < host_prefix_len(network)).then_some(OverlayEntry::Services { network, prefix }),
    }
}
