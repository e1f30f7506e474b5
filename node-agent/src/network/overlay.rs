//! The VXLAN device, and the entries by which other nodes' pods are reached.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnetwork::{IpNetwork, Ipv4Network};
use netlink_packet_route::AddressFamily;
use netlink_packet_route::link::{InfoData, InfoVxlan, LinkAttribute, LinkInfo};
use netlink_packet_route::neighbour::{
    NeighbourAddress, NeighbourAttribute, NeighbourFlags, NeighbourMessage, NeighbourState,
};
use netlink_packet_route::route::{RouteAttribute, RouteFlags, RouteMessage, RouteProtocol};
use rtnetlink::LinkVxlan;
use xebec_api::family::Family;
use xebec_node_plan::addresses::{Addresses, NodeV6};
use xebec_node_plan::numbers::{addresses, ranges};
use xebec_node_plan::routes::{
    OVERLAY_DEVICE, OVERLAY_ID, OVERLAY_PORT, OverlayChange, OverlayEntry, Peer, changes, entries, overlay_address,
    overlay_mac, overlay_overhead,
};

use super::netlink::{
    Device, Netlink, destination, failed, in_main_table, ip, ip_of, link_route, neighbour, output, route_to, source,
    unreachable_route, whole,
};
use super::snapshot::Snapshot;
use super::{NetworkError, sysctl};

/// When the node's address is on no device, its packets are taken to have Ethernet's size.
const DEFAULT_MTU: u32 = 1500;

/// Whether the node's address is on one of its devices. The kernel sends from no other.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AddressPresence {
    Present,
    /// It was there, and may come back.
    Lost,
    /// This agent has not seen it yet: it may be that of a NAT gateway.
    NeverSeen,
}

/// What the overlay is to be.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Overlay<'a> {
    pub(super) node_address: IpAddr,
    pub(super) presence: AddressPresence,
    pub(super) subnet: Ipv4Network,
    /// All ranges of services.
    pub(super) services: &'a [IpNetwork],
    /// Absent where the node has no IPv6.
    pub(super) v6: Option<NodeV6>,
}

impl Overlay<'_> {
    /// The node's own addresses there.
    fn addresses(&self) -> Addresses {
        addresses(overlay_address(self.subnet), self.v6.map(|v6| v6.subnet))
    }

    /// The address from which VXLAN packets are sent; absent where the kernel chooses it.
    fn tunnel_source(&self) -> Option<IpAddr> {
        Some(self.node_address).filter(|_| self.presence != AddressPresence::NeverSeen)
    }

    /// The address from which the node itself sends by a route. For Services of IPv6 the kernel takes the one on the overlay's device;
    /// the node may have no other.
    fn source_of(&self, route: OverlayEntry) -> Option<IpAddr> {
        match route {
            OverlayEntry::Route { network, .. } => self.addresses().of(Family::of(network)),
            OverlayEntry::Services { network, .. } => {
                Some(self.node_address).filter(|_| network.is_ipv4() && self.presence == AddressPresence::Present)
            }
            OverlayEntry::Forwarding { .. } | OverlayEntry::Neighbour { .. } => None,
        }
    }
}

/// The largest packet of a pod that fits through the overlay.
pub(super) async fn mtu(netlink: &Netlink, node_address: IpAddr) -> Result<u32, NetworkError> {
    let device = netlink.device_with(node_address).await?;
    let link = device.and_then(|device| device.mtu()).unwrap_or(DEFAULT_MTU);
    Ok(link.saturating_sub(overlay_overhead(node_address)))
}

/// Makes the device, its addresses and the routes of the node's own pods, as far as `found` lacks them. Returns what it has changed.
pub(super) async fn ensure(
    netlink: &Netlink,
    found: &Snapshot,
    overlay: &Overlay<'_>,
) -> Result<Vec<String>, NetworkError> {
    let mut changed = Vec::new();
    if !netlink.device(OVERLAY_DEVICE).await?.is_some_and(|device| fits(&device, overlay)) {
        netlink.delete(OVERLAY_DEVICE).await?;
        create(netlink, overlay).await?;
        changed.push(format!("device {OVERLAY_DEVICE}"));
    }
    changed.extend(sysctl::forward_from(OVERLAY_DEVICE)?);
    if overlay.v6.is_some() {
        changed.extend(sysctl::enable_ipv6(OVERLAY_DEVICE)?);
    }
    changed.extend(found.bring_up(netlink, OVERLAY_DEVICE, overlay.addresses()).await?);
    for range in ranges(overlay.subnet, overlay.v6.map(|v6| v6.subnet)) {
        if !found.is_unreachable(range) {
            netlink.set_route(unreachable_route(range.network(), range.prefix())).await?;
            changed.push(format!("route to {range}"));
        }
    }
    Ok(changed)
}

async fn create(netlink: &Netlink, overlay: &Overlay<'_>) -> Result<(), NetworkError> {
    let message = LinkVxlan::new(OVERLAY_DEVICE, OVERLAY_ID);
    // The unspecified address still decides the tunnel's family.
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

/// Whether the device is as a new one would be.
fn fits(device: &Device, overlay: &Overlay<'_>) -> bool {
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
    let from_here = device.message.attributes.iter().any(|attribute| match attribute {
        LinkAttribute::LinkInfo(infos) => infos.iter().any(is_vxlan),
        _ => false,
    });
    from_here && device.mac() == Some(&overlay_mac(overlay.subnet))
}

/// Makes the entries those of `peers` and of services, and no others. Returns what it has changed.
pub(super) async fn reconcile(
    netlink: &Netlink,
    overlay: &Overlay<'_>,
    peers: &[Peer],
) -> Result<Vec<String>, NetworkError> {
    let index = netlink.existing(OVERLAY_DEVICE).await?.index;
    let subnet_v6 = |peer: &Peer| peer.subnet_v6.filter(|_| overlay.v6.is_some());
    let peers: Vec<Peer> = peers.iter().map(|peer| Peer { subnet_v6: subnet_v6(peer), ..*peer }).collect();
    let services = overlay.services.iter().map(|range| (range.network(), range.prefix()));
    let mut wanted = entries(&peers);
    wanted.extend(services.map(|(network, prefix)| OverlayEntry::Services { network, prefix }));
    let changes = changes(&observe(netlink, index, overlay, &wanted).await?, &wanted);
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

/// What is not asked for in clusters of IPv4 alone costs them nothing.
async fn observe(
    netlink: &Netlink,
    index: u32,
    overlay: &Overlay<'_>,
    wanted: &BTreeSet<OverlayEntry>,
) -> Result<BTreeSet<OverlayEntry>, NetworkError> {
    let forwarding = netlink.neighbours(AddressFamily::Bridge).await?;
    let mut neighbours = netlink.neighbours(AddressFamily::Inet).await?;
    let mut routes = netlink.routes(Family::V4).await?;
    if overlay.v6.is_some() {
        neighbours.extend(netlink.neighbours(AddressFamily::Inet6).await?);
        routes.extend(netlink.routes(Family::V6).await?);
    }
    let ours = |message: &&NeighbourMessage| {
        message.header.ifindex == index && message.header.state == NeighbourState::Permanent
    };
    let forwarding = forwarding.iter().filter(ours).filter_map(known);
    let forwarding = forwarding.map(|(underlay, mac)| OverlayEntry::Forwarding { mac, underlay });
    let neighbours = neighbours.iter().filter(ours).filter_map(known);
    let neighbours = neighbours.map(|(address, mac)| OverlayEntry::Neighbour { address, mac });
    let route = |message: &RouteMessage| {
        let entry = observed_route(index, message)?;
        // One with another source counts as missing, and is replaced. IPv6 keeps a route whose source was removed, without it.
        (!wanted.contains(&entry) || source(message) == overlay.source_of(entry)).then_some(entry)
    };
    let routes = routes.iter().filter_map(route);
    Ok(forwarding.chain(neighbours).chain(routes).collect())
}

/// The address and the MAC of a neighbour or forwarding entry.
pub(super) fn known(message: &NeighbourMessage) -> Option<(IpAddr, [u8; 6])> {
    let address = message.attributes.iter().find_map(|attribute| match attribute {
        NeighbourAttribute::Destination(NeighbourAddress::Inet(address)) => Some((*address).into()),
        NeighbourAttribute::Destination(NeighbourAddress::Inet6(address)) => Some((*address).into()),
        NeighbourAttribute::Destination(NeighbourAddress::Other(bytes)) => ip_of(bytes),
        _ => None,
    })?;
    let mac = message.attributes.iter().find_map(|attribute| match attribute {
        NeighbourAttribute::LinkLayerAddress(mac) => mac.as_slice().try_into().ok(),
        _ => None,
    })?;
    Some((address, mac))
}

/// Routes on the overlay's device, but for those that the kernel makes there and those to single addresses, which are load balancers'.
fn observed_route(index: u32, message: &RouteMessage) -> Option<OverlayEntry> {
    let via = message.attributes.iter().find_map(|attribute| match attribute {
        RouteAttribute::Gateway(address) => ip(address),
        _ => None,
    });
    let is_kernels = message.header.protocol == RouteProtocol::Kernel;
    let ours = output(message) == Some(index) && in_main_table(message) && !is_kernels;
    let (network, prefix) = (destination(message)?, message.header.destination_prefix_length);
    match via {
        Some(via) => ours.then_some(OverlayEntry::Route { network, prefix, via }),
        None => (ours && prefix < whole(network)).then_some(OverlayEntry::Services { network, prefix }),
    }
}
