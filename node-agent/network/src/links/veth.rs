//! The pods' network devices: one routed veth pair per pod.
//!
//! ```text
//!  pod netns                                        node netns
//!  eth0  10.42.1.5/32  ───────── veth ─────────  xv1f2e…   10.42.1.5/32 dev xv1f2e…
//!  default via 169.254.1.1 (static neighbor)               static neighbor 10.42.1.5
//! ```
//!
//! An IPv6 address is routed in the same way, with fe80::1 as the gateway. An IPv6-only cluster has only that.
//!
//! The IPv4 route sets the node's address as the source of the node's own traffic. The kernel deletes such a route when
//! that address is removed, so a second route without a source serves as a fallback.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::fd::RawFd;
use std::path::Path;

use netlink_packet_route::link::{InfoData, InfoKind, InfoVeth, LinkAttribute, LinkMessage};
use netlink_packet_route::route::{RouteAttribute, RouteMessage};
use rtnetlink::{LinkMessageBuilder, LinkUnspec, LinkVeth};
use xebec_model::networking::family::Family;
use xebec_node_plan::network::addresses::Addresses;
use xebec_node_plan::network::routes::{
    GATEWAY, GATEWAY_MAC, GATEWAY_V6, HOST_DEVICE_PREFIX, POD_DEVICE, POD_DEVICE_GROUP, host_device,
};

use crate::netlink::snapshot::Snapshot;
use crate::netlink::{Device, Netlink, failed, host_prefix_len, is_errno, link_route, route_to};
use crate::{NetworkError, namespace, sysctl};

/// The metric of the route without a source.
const FALLBACK_METRIC: u32 = 1;

/// The desired configuration of a pod's device.
#[derive(Debug, Clone)]
pub(crate) struct PodDevice {
    pub(crate) host_name: String,
    pub(crate) mac: [u8; 6],
    pub(crate) addresses: Addresses,
    pub(crate) mtu: u32,
    /// The source address of the node's own IPv4 traffic to the pod, while the node has that address. For IPv6 the node
    /// uses its own address in its pod CIDR.
    pub(crate) node_address: Option<IpAddr>,
    /// Whether the cluster is known to have no IPv6.
    pub(crate) disables_v6: bool,
}

impl PodDevice {
    fn has_v6(&self) -> bool {
        self.addresses.of_family(Family::V6).is_some()
    }
}

/// Attaches the namespace at `netns`, and returns the host end. An existing device retains its MTU.
pub(crate) async fn attach(netlink: &Netlink, netns: &Path, device: &PodDevice) -> Result<Device, NetworkError> {
    let pod_side = device.clone();
    let created = namespace::in_netns(netns, move |host| configure_pod(host, pod_side)).await?;
    if !created {
        // The name is taken by a leftover of an earlier sandbox of this pod.
        netlink.delete(&device.host_name).await?;
        let pod_side = device.clone();
        let created = namespace::in_netns(netns, move |host| configure_pod(host, pod_side)).await?;
        if !created {
            return Err(NetworkError::NoDevice(device.host_name.clone()));
        }
    }
    let host_end = netlink.require_device(&device.host_name).await?;
    let device = PodDevice { mtu: host_end.mtu().unwrap_or(device.mtu), ..device.clone() };
    configure_host(netlink, &Snapshot::default(), &host_end, &device).await?;
    Ok(host_end)
}

/// Reattaches a pod whose device has disappeared from the node. If it was only renamed or moved, the pod still has the
/// other end.
pub(crate) async fn reattach(netlink: &Netlink, netns: &Path, device: &PodDevice) -> Result<Device, NetworkError> {
    namespace::in_netns(netns, |_| async { Netlink::open()?.delete(POD_DEVICE).await }).await?;
    attach(netlink, netns, device).await
}

/// Sets loopback up. It is down in a new namespace, and CNI plugins leave that to their caller.
pub(crate) async fn bring_up_loopback(netns: &Path) -> Result<(), NetworkError> {
    namespace::in_netns(netns, |_| async { set_loopback_up(&Netlink::open()?).await }).await
}

async fn set_loopback_up(netlink: &Netlink) -> Result<(), NetworkError> {
    netlink.set_up(netlink.require_device("lo").await?.index).await
}

/// Deletes the pod's device, which also removes its routes.
pub(crate) async fn detach(netlink: &Netlink, pod_uid: &str) -> Result<(), NetworkError> {
    netlink.delete(&host_device(pod_uid)).await
}

/// Removes the devices of pods that are not among `live`.
pub(crate) async fn sweep(netlink: &Netlink, live: &BTreeSet<String>) -> Result<(), NetworkError> {
    for device in netlink.devices().await? {
        let is_pod_device = device.name.starts_with(HOST_DEVICE_PREFIX) && device.mac() == Some(&GATEWAY_MAC);
        if is_pod_device && !live.contains(&device.name) {
            netlink.delete(&device.name).await?;
        }
    }
    Ok(())
}

/// Configures the pod's side, from inside its namespace. Returns false if the host end's name is taken.
async fn configure_pod(host: RawFd, device: PodDevice) -> Result<bool, NetworkError> {
    let netlink = Netlink::open()?;
    set_loopback_up(&netlink).await?;
    if netlink.device(POD_DEVICE).await?.is_none() {
        match netlink.create(POD_DEVICE, veth_pair(host, &device)).await {
            Err(error) if is_errno(&error, libc::EEXIST) => return Ok(false),
            other => other.map_err(failed(format!("create device {}", device.host_name)))?,
        }
    }
    let index = netlink.require_device(POD_DEVICE).await?.index;
    if device.has_v6() {
        sysctl::enable_ipv6(POD_DEVICE)?;
    }
    for address in device.addresses.all() {
        netlink.set_address(index, address).await?;
    }
    netlink.set_up(index).await?;
    for address in device.addresses.all() {
        let gateway = if address.is_ipv4() { GATEWAY.into() } else { GATEWAY_V6.into() };
        add_default_route(&netlink, index, gateway).await?;
    }
    Ok(true)
}

/// Adds the default route through the gateway, which is on this link although no device there has its address.
async fn add_default_route(netlink: &Netlink, index: u32, gateway: IpAddr) -> Result<(), NetworkError> {
    netlink.set_neighbour(index, gateway, GATEWAY_MAC).await?;
    netlink.set_route(link_route(gateway, host_prefix_len(gateway), index, None)).await?;
    let unspecified: IpAddr =
        if gateway.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let mut default = route_to(unspecified, 0);
    default.attributes.extend([RouteAttribute::Gateway(gateway.into()), RouteAttribute::Oif(index)]);
    netlink.set_route(default).await
}

/// Builds one request that creates both ends, each in its namespace.
fn veth_pair(host: RawFd, device: &PodDevice) -> LinkMessage {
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

/// Applies the settings that the host end lacks according to `snapshot`, and returns what it changed.
pub(crate) async fn configure_host(
    netlink: &Netlink,
    snapshot: &Snapshot,
    host_end: &Device,
    device: &PodDevice,
) -> Result<Vec<String>, NetworkError> {
    let (index, name) = (host_end.index, &device.host_name);
    let mut changed = sysctl::forward_from(name)?;
    if device.has_v6() {
        changed.extend(sysctl::enable_ipv6(name)?);
    } else if device.disables_v6 {
        changed.extend(sysctl::disable_ipv6(name)?);
    }
    let attributes = [
        (host_end.is_in_group(POD_DEVICE_GROUP), LinkAttribute::Group(POD_DEVICE_GROUP), "group"),
        (host_end.mac() == Some(&GATEWAY_MAC), LinkAttribute::Address(GATEWAY_MAC.to_vec()), "MAC address"),
        (host_end.mtu() == Some(device.mtu), LinkAttribute::Mtu(device.mtu), "MTU"),
    ];
    for (is_correct, attribute, description) in attributes {
        if !is_correct {
            netlink.set_attribute(index, attribute).await?;
            changed.push(format!("{description} of device {name}"));
        }
    }
    if !host_end.is_up() {
        netlink.set_up(index).await?;
        changed.push(format!("device {name} up"));
    }
    for address in device.addresses.all() {
        if !snapshot.has_neighbour(index, address, device.mac) {
            netlink.set_neighbour(index, address, device.mac).await?;
            changed.push(format!("neighbour {address}"));
        }
        for route in routes(address, index, device.node_address).filter(|route| !snapshot.has_route(route)) {
            netlink.set_route(route).await?;
            changed.push(format!("route to pod {address}"));
        }
    }
    Ok(changed)
}

fn routes(pod: IpAddr, index: u32, node_address: Option<IpAddr>) -> impl Iterator<Item = RouteMessage> {
    let mut plain = link_route(pod, host_prefix_len(pod), index, None);
    if pod.is_ipv4() {
        plain.attributes.push(RouteAttribute::Priority(FALLBACK_METRIC));
    }
    let source = node_address.filter(|_| pod.is_ipv4());
    std::iter::once(plain).chain(source.map(|source| link_route(pod, host_prefix_len(pod), index, Some(source))))
}
