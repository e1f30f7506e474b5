//! Answers ARP and neighbor discovery for the load balancer addresses that the masters have assigned to this node.
//!
//! The kernel does the answering, so it continues while the agent is down: each address is a proxy neighbor entry on
//! the device where it is requested, and has a route through another device, without which the kernel would not answer
//! ARP. The Service rules handle its traffic before it is routed.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddrV6};
use std::os::fd::AsRawFd;
use std::time::Duration;

use netlink_packet_route::neighbour::{NeighbourAddress, NeighbourAttribute, NeighbourFlags, NeighbourMessage};
use netlink_packet_route::route::{RouteAttribute, RouteMessage};
use nix::ifaddrs::getifaddrs;
use nix::sys::socket::{
    AddressFamily as SocketFamily, LinkAddr, MsgFlags, SockFlag, SockProtocol, SockType, SockaddrIn6, sendto,
    setsockopt, socket, sockopt,
};
use xebec_model::networking::family::Family;
use xebec_node_plan::network::addresses::Addresses;
use xebec_node_plan::network::announce::{
    AnnouncedAddress, assign_interfaces, gratuitous_arp, neighbour_advertisement,
};
use xebec_node_plan::network::routes::OVERLAY_DEVICE;
use xebec_proto::task;

use crate::netlink::{
    Device, Netlink, destination, host_prefix_len, in_main_table, link_route, neighbour, output_device,
};
use crate::{NetworkError, sysctl};

/// How many times a change is announced, and at what interval; a frame can be lost.
const ANNOUNCEMENT_COUNT: usize = 3;
const ANNOUNCEMENT_INTERVAL: Duration = Duration::from_secs(1);
/// The all-nodes multicast address.
const ALL_NODES: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
/// The maximum. Advertisements with a lower hop limit may come from another link, and are ignored.
const HOP_LIMIT: i32 = 255;

/// Answers for exactly these addresses. Returns descriptions of what was added.
pub(crate) async fn reconcile(
    netlink: &Netlink,
    node: Addresses,
    addresses: &BTreeSet<IpAddr>,
) -> Result<Vec<String>, NetworkError> {
    let present = observe(netlink).await?;
    if addresses.is_empty() && present.is_empty() {
        return Ok(Vec::new());
    }
    let networks = netlink.networks().await?;
    let has_address = networks.iter().any(|(_, network)| network.ip() == node.first);
    let (desired, mut changed) = (assign_interfaces(addresses, &networks, node), Vec::new());
    let overlay = netlink.require_device(OVERLAY_DEVICE).await?.index;
    for entry in present.difference(&desired) {
        remove(netlink, entry).await?;
        if !addresses.contains(&entry.address) {
            netlink.delete_route(link_route(entry.address, host_prefix_len(entry.address), overlay, None)).await?;
        }
    }
    for entry in &desired {
        let Some(device) = netlink.device_at(entry.device).await? else { continue };
        let AnnouncedAddress { address, .. } = *entry;
        changed.extend(sysctl::enable_immediate_proxying(&device.name, Family::of(address))?);
        changed.extend(sysctl::forward_on_uplink(&device.name, Family::of(address))?);
        if present.contains(entry) {
            continue;
        }
        // For IPv6 the kernel chooses the source address, as it does for Services.
        let source = Some(node.first).filter(|_| address.is_ipv4() && has_address);
        netlink.set_route(link_route(address, host_prefix_len(address), overlay, source)).await?;
        netlink.set_proxy(entry.device, address).await?;
        tracing::info!(%address, device = device.name, "announcing load balancer address from this node");
        announce(device, address);
        changed.push(format!("load balancer address {address}"));
    }
    Ok(changed)
}

/// Returns the proxy neighbor entries that the agent created: those whose address has a host route into the overlay.
pub(crate) async fn observe(netlink: &Netlink) -> Result<BTreeSet<AnnouncedAddress>, NetworkError> {
    let proxies = netlink.proxies().await?;
    let Some(overlay) = netlink.device(OVERLAY_DEVICE).await?.filter(|_| !proxies.is_empty()) else {
        return Ok(BTreeSet::new());
    };
    let overlay_host_route = |route: &RouteMessage| {
        let to = destination(route)?;
        let is_host_route = route.header.destination_prefix_length == host_prefix_len(to) && in_main_table(route);
        let has_gateway = route.attributes.iter().any(|attribute| matches!(attribute, RouteAttribute::Gateway(_)));
        (is_host_route && !has_gateway && output_device(route) == Some(overlay.index)).then_some(to)
    };
    let entries: BTreeSet<AnnouncedAddress> = proxies.iter().filter_map(parse_proxy_entry).collect();
    let mut managed = BTreeSet::new();
    for family in entries.iter().map(|entry| Family::of(entry.address)).collect::<BTreeSet<_>>() {
        managed.extend(netlink.routes(family).await?.iter().filter_map(overlay_host_route));
    }
    Ok(entries.into_iter().filter(|entry| managed.contains(&entry.address)).collect())
}

fn parse_proxy_entry(message: &NeighbourMessage) -> Option<AnnouncedAddress> {
    let address = message.attributes.iter().find_map(|attribute| match attribute {
        NeighbourAttribute::Destination(NeighbourAddress::Inet(address)) => Some((*address).into()),
        NeighbourAttribute::Destination(NeighbourAddress::Inet6(address)) => Some((*address).into()),
        _ => None,
    })?;
    Some(AnnouncedAddress { device: message.header.ifindex, address })
}

/// Stops answering for an address permanently, and restores the device's default settings.
pub(crate) async fn withdraw(netlink: &Netlink, entry: &AnnouncedAddress) -> Result<(), NetworkError> {
    remove(netlink, entry).await?;
    match netlink.device_at(entry.device).await? {
        Some(device) => sysctl::restore_proxy_delay(&device.name, Family::of(entry.address)),
        None => Ok(()),
    }
}

async fn remove(netlink: &Netlink, entry: &AnnouncedAddress) -> Result<(), NetworkError> {
    let mut message = neighbour(entry.device, entry.address, None);
    message.header.flags = NeighbourFlags::Proxy;
    netlink.delete_neighbour(message).await
}

/// Sends a few gratuitous ARP or neighbor advertisements in the background.
fn announce(device: Device, address: IpAddr) {
    task::spawn(async move {
        for _ in 0..ANNOUNCEMENT_COUNT {
            if let Err(error) = announce_once(&device, address) {
                tracing::warn!(%address, device = device.name, %error, "failed to announce load balancer address");
            }
            tokio::time::sleep(ANNOUNCEMENT_INTERVAL).await;
        }
    });
}

/// Announces that the address is now on this device, unless the device has no hardware address.
pub(crate) fn announce_once(device: &Device, address: IpAddr) -> io::Result<()> {
    let Some(mac) = device.mac().and_then(|mac| <[u8; 6]>::try_from(mac).ok()) else { return Ok(()) };
    match address {
        IpAddr::V4(address) => send(&device.name, &gratuitous_arp(mac, address)),
        IpAddr::V6(address) => advertise(device.index, &neighbour_advertisement(mac, address)),
    }
}

pub(super) fn send(device: &str, frames: &[Vec<u8>]) -> io::Result<()> {
    let mut devices = getifaddrs()?.filter(|interface| interface.interface_name == device);
    let to: Option<LinkAddr> = devices.find_map(|interface| interface.address?.as_link_addr().copied());
    let to = to.ok_or(io::ErrorKind::NotFound)?;
    let socket = socket(SocketFamily::Packet, SockType::Raw, SockFlag::SOCK_CLOEXEC, None)?;
    for frame in frames {
        sendto(socket.as_raw_fd(), frame, &to, MsgFlags::empty())?;
    }
    Ok(())
}

/// Sends an advertisement to all nodes on the device's link.
fn advertise(device: u32, message: &[u8]) -> io::Result<()> {
    let socket = socket(SocketFamily::Inet6, SockType::Raw, SockFlag::SOCK_CLOEXEC, SockProtocol::IcmpV6)?;
    setsockopt(&socket, sockopt::Ipv6MulticastHops, &HOP_LIMIT)?;
    let to = SockaddrIn6::from(SocketAddrV6::new(ALL_NODES, 0, 0, device));
    sendto(socket.as_raw_fd(), message, &to, MsgFlags::empty())?;
    Ok(())
}
