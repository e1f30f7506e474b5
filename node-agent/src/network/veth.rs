//! The pods' devices: one veth pair a pod, routed.
//!
//! ```text
//!  pod netns                                        node netns
//!  eth0  10.42.1.5/32  ───────── veth ─────────  xv1f2e…   10.42.1.5/32 dev xv1f2e…
//!  default via 169.254.1.1 (static neighbour)              static neighbour 10.42.1.5
//! ```
//!
//! An address of IPv6 is led in the same way, with fe80::1 for a gateway. A cluster of IPv6 alone has nothing else.
//!
//! The route of IPv4 names the node's address as the source of what the node itself sends. The kernel deletes such a route with that
//! address, so a second one without a source stands behind it.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::fd::RawFd;
use std::path::Path;

use netlink_packet_route::link::{InfoData, InfoKind, InfoVeth, LinkAttribute, LinkMessage};
use netlink_packet_route::route::{RouteAttribute, RouteMessage};
use rtnetlink::{LinkMessageBuilder, LinkUnspec, LinkVeth};
use xebec_api::family::Family;
use xebec_node_plan::addresses::Addresses;
use xebec_node_plan::routes::{
    GATEWAY, GATEWAY_MAC, GATEWAY_V6, HOST_DEVICE_PREFIX, POD_DEVICE, POD_DEVICE_GROUP, host_device,
};

use super::netlink::{Device, Netlink, failed, is_errno, link_route, route_to, whole};
use super::snapshot::Snapshot;
use super::{NetworkError, namespace, sysctl};

/// The metric of the route without a source.
const FALLBACK: u32 = 1;

/// What a pod's device is to be.
#[derive(Debug, Clone)]
pub(super) struct PodDevice {
    pub(super) host_name: String,
    pub(super) mac: [u8; 6],
    pub(super) addresses: Addresses,
    pub(super) mtu: u32,
    /// Source of what the node itself sends to the pod over IPv4, while the node has its address. Over IPv6 that is its own address in the
    /// range of its pods.
    pub(super) node_address: Option<IpAddr>,
    /// Whether the cluster is known to have no IPv6.
    pub(super) refuses_v6: bool,
}

impl PodDevice {
    fn has_v6(&self) -> bool {
        self.addresses.of(Family::V6).is_some()
    }
}

/// Connects the namespace at `netns`. Returns the node's end. A device that exists already keeps its MTU.
pub(super) async fn attach(netlink: &Netlink, netns: &Path, device: &PodDevice) -> Result<Device, NetworkError> {
    let inside = device.clone();
    let created = namespace::within(netns, move |host| configure_pod(host, inside)).await?;
    if !created {
        // The name belongs to what is left of an earlier sandbox of this pod.
        netlink.delete(&device.host_name).await?;
        let inside = device.clone();
        let created = namespace::within(netns, move |host| configure_pod(host, inside)).await?;
        if !created {
            return Err(NetworkError::NoDevice(device.host_name.clone()));
        }
    }
    let host_end = netlink.existing(&device.host_name).await?;
    let device = PodDevice { mtu: host_end.mtu().unwrap_or(device.mtu), ..device.clone() };
    configure_host(netlink, &Snapshot::default(), &host_end, &device).await?;
    Ok(host_end)
}

/// Connects a pod again whose device has disappeared from the node. If it was only renamed or moved, the pod still has the other end.
pub(super) async fn reattach(netlink: &Netlink, netns: &Path, device: &PodDevice) -> Result<Device, NetworkError> {
    namespace::within(netns, |_| async { Netlink::open()?.delete(POD_DEVICE).await }).await?;
    attach(netlink, netns, device).await
}

/// In a new namespace, nobody is reached at loopback. Plugins leave that to whoever calls them.
pub(crate) async fn open_loopback(netns: &Path) -> Result<(), NetworkError> {
    namespace::within(netns, |_| async { set_loopback_up(&Netlink::open()?).await }).await
}

async fn set_loopback_up(netlink: &Netlink) -> Result<(), NetworkError> {
    netlink.set_up(netlink.existing("lo").await?.index).await
}

/// Takes the pod's device away, and with it its route.
pub(super) async fn detach(netlink: &Netlink, pod_uid: &str) -> Result<(), NetworkError> {
    netlink.delete(&host_device(pod_uid)).await
}

/// Removes the devices of pods that are not among `live`.
pub(super) async fn sweep(netlink: &Netlink, live: &BTreeSet<String>) -> Result<(), NetworkError> {
    for device in netlink.devices().await? {
        let ours = device.name.starts_with(HOST_DEVICE_PREFIX) && device.mac() == Some(&GATEWAY_MAC);
        if ours && !live.contains(&device.name) {
            netlink.delete(&device.name).await?;
        }
    }
    Ok(())
}

/// Inside the pod. Returns false when the host's name is taken.
async fn configure_pod(host: RawFd, device: PodDevice) -> Result<bool, NetworkError> {
    let netlink = Netlink::open()?;
    set_loopback_up(&netlink).await?;
    if netlink.device(POD_DEVICE).await?.is_none() {
        match netlink.create(POD_DEVICE, pair(host, &device)).await {
            Err(error) if is_errno(&error, libc::EEXIST) => return Ok(false),
            other => other.map_err(failed(format!("create device {}", device.host_name)))?,
        }
    }
    let index = netlink.existing(POD_DEVICE).await?.index;
    if device.has_v6() {
        sysctl::enable_ipv6(POD_DEVICE)?;
    }
    for address in device.addresses.all() {
        netlink.set_address(index, address).await?;
    }
    netlink.set_up(index).await?;
    for address in device.addresses.all() {
        let gateway = if address.is_ipv4() { GATEWAY.into() } else { GATEWAY_V6.into() };
        lead_out(&netlink, index, gateway).await?;
    }
    Ok(true)
}

/// Everything goes to the gateway, which is on this link though it has no address there.
async fn lead_out(netlink: &Netlink, index: u32, gateway: IpAddr) -> Result<(), NetworkError> {
    netlink.set_neighbour(index, gateway, GATEWAY_MAC).await?;
    netlink.set_route(link_route(gateway, whole(gateway), index, None)).await?;
    let anywhere: IpAddr = if gateway.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let mut default = route_to(anywhere, 0);
    default.attributes.extend([RouteAttribute::Gateway(gateway.into()), RouteAttribute::Oif(index)]);
    netlink.set_route(default).await
}

/// One request makes both ends, each in its namespace.
fn pair(host: RawFd, device: &PodDevice) -> LinkMessage {
    let peer = LinkMessageBuilder::<LinkUnspec>::new()
        .name(device.host_name.clone())
        .address(GATEWAY_MAC.to_vec())
        .mtu(device.mtu)
        .link_group(POD_DEVICE_GROUP)
        .setns_by_fd(host)
        .build();
    LinkMessageBuilder::<LinkVeth>::new_with_info_kind(InfoKind::Veth)
        .name(POD_DEVICE)
        .address(device.mac.to_vec())
        .mtu(device.mtu)
        .set_info_data(InfoData::Veth(InfoVeth::Peer(peer)))
        .build()
}

/// Sets what the node's end lacks according to `found`, and returns what that was.
pub(super) async fn configure_host(
    netlink: &Netlink,
    found: &Snapshot,
    host_end: &Device,
    device: &PodDevice,
) -> Result<Vec<String>, NetworkError> {
    let (index, name) = (host_end.index, &device.host_name);
    let mut changed = sysctl::forward_from(name)?;
    if device.has_v6() {
        changed.extend(sysctl::enable_ipv6(name)?);
    } else if device.refuses_v6 {
        changed.extend(sysctl::disable_ipv6(name)?);
    }
    let attributes = [
        (host_end.is_in_group(POD_DEVICE_GROUP), LinkAttribute::Group(POD_DEVICE_GROUP), "group"),
        (host_end.mac() == Some(&GATEWAY_MAC), LinkAttribute::Address(GATEWAY_MAC.to_vec()), "MAC address"),
        (host_end.mtu() == Some(device.mtu), LinkAttribute::Mtu(device.mtu), "MTU"),
    ];
    for (is_right, attribute, what) in attributes {
        if !is_right {
            netlink.set_attribute(index, attribute).await?;
            changed.push(format!("{what} of device {name}"));
        }
    }
    if !host_end.is_up() {
        netlink.set_up(index).await?;
        changed.push(format!("device {name} up"));
    }
    for address in device.addresses.all() {
        if !found.has_neighbour(index, address, device.mac) {
            netlink.set_neighbour(index, address, device.mac).await?;
            changed.push(format!("neighbour {address}"));
        }
        for route in routes(address, index, device.node_address).filter(|route| !found.has_route(route)) {
            netlink.set_route(route).await?;
            changed.push(format!("route to pod {address}"));
        }
    }
    Ok(changed)
}

fn routes(pod: IpAddr, index: u32, node_address: Option<IpAddr>) -> impl Iterator<Item = RouteMessage> {
    let mut plain = link_route(pod, whole(pod), index, None);
    if pod.is_ipv4() {
        plain.attributes.push(RouteAttribute::Priority(FALLBACK));
    }
    let source = node_address.filter(|_| pod.is_ipv4());
    std::iter::once(plain).chain(source.map(|source| link_route(pod, whole(pod), index, Some(source))))
}
