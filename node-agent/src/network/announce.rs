//! Answers who asks for the addresses of load balancers that the masters have given this node, by ARP or neighbour discovery. The kernel
//! does it, so it goes on without an agent: an address is a proxied neighbour at the device where it is asked for, and a route leads it
//! elsewhere, without which the kernel would not answer ARP. The rules of services take what comes for it before it is routed.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv6Addr, SocketAddrV6};
use std::os::fd::AsRawFd;
use std::time::Duration;

use netlink_packet_route::neighbour::{NeighbourAddress, NeighbourAttribute, NeighbourFlags, NeighbourMessage};
use netlink_packet_route::route::RouteMessage;
use nix::ifaddrs::getifaddrs;
use nix::sys::socket::{
    AddressFamily as SocketFamily, LinkAddr, MsgFlags, SockFlag, SockProtocol, SockType, SockaddrIn6, sendto,
    setsockopt, socket, sockopt,
};
use xebec_api::family::Family;
use xebec_node_plan::addresses::Addresses;
use xebec_node_plan::announce::{Answer, advertisement, announcement, answers};
use xebec_node_plan::routes::OVERLAY_DEVICE;

use super::netlink::{Device, Netlink, destination, in_main_table, link_route, neighbour, output, whole};
use super::{NetworkError, sysctl};

/// How often a change is announced, and how long after each other: a frame may be lost.
const ROUNDS: usize = 3;
const PAUSE: Duration = Duration::from_secs(1);
/// All stations of a link.
const EVERYBODY: Ipv6Addr = Ipv6Addr::new(0xff02, 0, 0, 0, 0, 0, 0, 1);
/// As many as there can be. Advertisements with fewer left may have come from another link, and do not count.
const HOPS: i32 = 255;

/// Answers for these addresses, and for no others. Returns what it has added.
pub(super) async fn reconcile(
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
    let (wanted, mut changed) = (answers(addresses, &networks, node), Vec::new());
    let overlay = netlink.existing(OVERLAY_DEVICE).await?.index;
    for answer in present.difference(&wanted) {
        remove(netlink, answer).await?;
        if !addresses.contains(&answer.address) {
            netlink.delete_route(link_route(answer.address, whole(answer.address), overlay, None)).await?;
        }
    }
    for answer in &wanted {
        let Some(device) = netlink.device_at(answer.device).await? else { continue };
        let Answer { address, .. } = *answer;
        changed.extend(sysctl::answer_at_once(&device.name, Family::of(address))?);
        if present.contains(answer) {
            continue;
        }
        // The node's own address of IPv6 is chosen by the kernel, as for Services.
        let source = Some(node.first).filter(|_| address.is_ipv4() && has_address);
        netlink.set_route(link_route(address, whole(address), overlay, source)).await?;
        netlink.set_proxy(answer.device, address).await?;
        tracing::info!(%address, device = device.name, "this node answers for the address");
        announce(device, address);
        changed.push(format!("load balancer address {address}"));
    }
    Ok(changed)
}

/// For which addresses this node answers by our doing: those that lead into the overlay without being anybody's.
pub(super) async fn observe(netlink: &Netlink) -> Result<BTreeSet<Answer>, NetworkError> {
    let proxies = netlink.proxies().await?;
    let Some(overlay) = netlink.device(OVERLAY_DEVICE).await?.filter(|_| !proxies.is_empty()) else {
        return Ok(BTreeSet::new());
    };
    let led = |route: &RouteMessage| {
        let to = destination(route)?;
        let is_one = route.header.destination_prefix_length == whole(to) && in_main_table(route);
        (is_one && output(route) == Some(overlay.index)).then_some(to)
    };
    let answers: BTreeSet<Answer> = proxies.iter().filter_map(answer).collect();
    let mut ours = BTreeSet::new();
    for family in answers.iter().map(|answer| Family::of(answer.address)).collect::<BTreeSet<_>>() {
        ours.extend(netlink.routes(family).await?.iter().filter_map(led));
    }
    Ok(answers.into_iter().filter(|answer| ours.contains(&answer.address)).collect())
}

fn answer(message: &NeighbourMessage) -> Option<Answer> {
    let address = message.attributes.iter().find_map(|attribute| match attribute {
        NeighbourAttribute::Destination(NeighbourAddress::Inet(address)) => Some((*address).into()),
        NeighbourAttribute::Destination(NeighbourAddress::Inet6(address)) => Some((*address).into()),
        _ => None,
    })?;
    Some(Answer { device: message.header.ifindex, address })
}

/// Ceases to answer for good, and leaves the device as others are.
pub(super) async fn withdraw(netlink: &Netlink, answer: &Answer) -> Result<(), NetworkError> {
    remove(netlink, answer).await?;
    match netlink.device_at(answer.device).await? {
        Some(device) => sysctl::answer_as_usual(&device.name, Family::of(answer.address)),
        None => Ok(()),
    }
}

async fn remove(netlink: &Netlink, answer: &Answer) -> Result<(), NetworkError> {
    let mut message = neighbour(answer.device, answer.address, None);
    message.header.flags = NeighbourFlags::Proxy;
    netlink.delete_neighbour(message).await
}

/// Tells the network, a few times, while everything else goes on.
fn announce(device: Device, address: IpAddr) {
    let Some(mac) = device.mac().and_then(|mac| <[u8; 6]>::try_from(mac).ok()) else { return };
    tokio::spawn(async move {
        for _ in 0..ROUNDS {
            let sent = match address {
                IpAddr::V4(address) => send(&device.name, &announcement(mac, address)),
                IpAddr::V6(address) => advertise(device.index, &advertisement(mac, address)),
            };
            if let Err(error) = sent {
                tracing::warn!(%address, device = device.name, %error, "cannot announce an address");
            }
            tokio::time::sleep(PAUSE).await;
        }
    });
}

fn send(device: &str, frames: &[Vec<u8>]) -> io::Result<()> {
    let mut devices = getifaddrs()?.filter(|one| one.interface_name == device);
    let to: Option<LinkAddr> = devices.find_map(|one| one.address?.as_link_addr().copied());
    let to = to.ok_or(io::ErrorKind::NotFound)?;
    let socket = socket(SocketFamily::Packet, SockType::Raw, SockFlag::SOCK_CLOEXEC, None)?;
    for frame in frames {
        sendto(socket.as_raw_fd(), frame, &to, MsgFlags::empty())?;
    }
    Ok(())
}

/// Tells everybody on the device's link.
fn advertise(device: u32, message: &[u8]) -> io::Result<()> {
    let socket = socket(SocketFamily::Inet6, SockType::Raw, SockFlag::SOCK_CLOEXEC, SockProtocol::IcmpV6)?;
    setsockopt(&socket, sockopt::Ipv6MulticastHops, &HOPS)?;
    let to = SockaddrIn6::from(SocketAddrV6::new(EVERYBODY, 0, 0, device));
    sendto(socket.as_raw_fd(), message, &to, MsgFlags::empty())?;
    Ok(())
}
