//! Asks who is on a link, by ARP or neighbour discovery, which firewalls let through.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use netlink_packet_route::AddressFamily;
use netlink_packet_route::link::LinkFlags;
use netlink_packet_route::neighbour::{NeighbourFlags, NeighbourState};
use netlink_packet_route::route::RouteAttribute;
use tokio::time::{Instant, sleep};
use xebec_model::networking::family::Family;

use crate::NetworkError;
use crate::links::probe;
use crate::netlink::{Netlink, address_and_mac, destination, failed, in_main_table, ip, neighbour, output_device};

/// The kernel asks once a second, so this covers one lost frame.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(1200);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Whether this machine would hear others.
#[derive(Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum LinkState {
    /// Packets arrive, or nobody can be asked.
    Up,
    /// Only address resolution works, which a switch or hypervisor may answer by itself. With the reason.
    Silent(String),
    /// With the reason.
    Down(String),
    /// The machine has neither the address nor a default route.
    Unconfigured,
}

/// Checks the device that has `address`, or else that of the default route.
pub async fn link_state(address: Option<IpAddr>, family: Family) -> Result<LinkState, NetworkError> {
    let netlink = Netlink::open()?;
    let mut defaults = netlink.routes(family).await?;
    defaults.retain(|route| in_main_table(route) && destination(route).is_none());
    let own = netlink.networks().await?.into_iter().find(|(_, network)| Some(network.ip()) == address);
    let index = own.map(|(index, _)| index).or_else(|| defaults.iter().find_map(output_device));
    let Some(index) = index else { return Ok(LinkState::Unconfigured) };
    let Some(device) = netlink.device_at(index).await? else { return Ok(LinkState::Unconfigured) };
    let flags = device.message.header.flags;
    if !flags.contains(LinkFlags::LowerUp) {
        return Ok(LinkState::Down(format!("{} has no carrier", device.name)));
    }
    let routes = defaults.iter().filter(|route| output_device(route) == Some(index));
    let gateway = routes.flat_map(|route| &route.attributes).find_map(|attribute| match attribute {
        RouteAttribute::Gateway(gateway) => ip(gateway),
        _ => None,
    });
    let Some(gateway) = gateway.filter(|_| !flags.contains(LinkFlags::Noarp)) else { return Ok(LinkState::Up) };
    let known = entries(&netlink, index).await?;
    let is_static = known.iter().any(|entry| entry.address == gateway && entry.is_static);
    if is_static || !matches!(probe::receives_packets(index, gateway).await, Ok(false)) {
        return Ok(LinkState::Up);
    }
    let others: BTreeSet<IpAddr> = known.iter().map(|entry| entry.address).filter(|other| *other != gateway).collect();
    let name = device.name;
    Ok(match tokio::try_join!(ask(&netlink, index, [gateway].into()), ask(&netlink, index, others))? {
        (None, None) => LinkState::Down(format!("neither the gateway {gateway} nor another machine answers on {name}")),
        (gateway, other) if other.is_some() && other != gateway => LinkState::Up,
        _ => LinkState::Silent(format!("no packet arrives on {name}, and the gateway {gateway} answers no ping")),
    })
}

/// Returns the hardware address of another machine that answers for one of the addresses now. The kernel's earlier
/// answers are dropped, and static entries are left alone.
pub(crate) async fn ask(
    netlink: &Netlink,
    device: u32,
    mut asked: BTreeSet<IpAddr>,
) -> Result<Option<[u8; 6]>, NetworkError> {
    for entry in entries(netlink, device).await?.iter().filter(|entry| entry.is_static) {
        asked.remove(&entry.address);
    }
    for address in &asked {
        netlink.delete_neighbour(neighbour(device, *address, None)).await?;
        let request = netlink.handle().neighbours().add(device, *address).replace();
        let resolving = request.state(NeighbourState::None).flags(NeighbourFlags::Use).execute();
        resolving.await.map_err(failed(format!("resolve {address}")))?;
    }
    let deadline = Instant::now() + ANSWER_TIMEOUT;
    while !asked.is_empty() && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
        let found = entries(netlink, device).await?;
        if let Some(entry) = found.iter().find(|entry| !entry.is_static && asked.contains(&entry.address)) {
            return Ok(Some(entry.mac));
        }
    }
    Ok(None)
}

struct Entry {
    address: IpAddr,
    mac: [u8; 6],
    is_static: bool,
}

/// Returns the resolved neighbours of a device.
async fn entries(netlink: &Netlink, device: u32) -> Result<Vec<Entry>, NetworkError> {
    let all = netlink.neighbours(AddressFamily::Unspec).await?;
    let resolved = all.iter().filter(|message| message.header.ifindex == device).filter_map(|message| {
        let (address, mac) = address_and_mac(message)?;
        let is_static = matches!(message.header.state, NeighbourState::Permanent | NeighbourState::Noarp);
        Some(Entry { address, mac, is_static })
    });
    Ok(resolved.collect())
}
