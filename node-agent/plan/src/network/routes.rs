//! Computes the routes, neighbour entries and forwarding entries for reaching pods on other nodes.
//!
//! Every node has one VXLAN device. Its address is the first of the node's pod subnet, and its MAC is derived from that
//! address, so nodes need not exchange anything. For each other node there is one forwarding entry (MAC → underlay
//! address), one neighbour entry (overlay address → MAC) and one route (pod subnet via overlay address). Nothing is
//! learned or broadcast.
//!
//! Dual-stack nodes have a second neighbour entry and a second route through the same tunnel. For IPv6-only nodes, the
//! MAC is derived from the node's pseudo-IPv4 subnet (`pseudo_ipv4.rs`), and the tunnel runs over IPv6.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnetwork::{IpNetwork, Ipv4Network, Ipv6Network};
use xebec_model::encoding::fnv;

use crate::network::addresses::derive_ipv6;
use crate::network::pseudo_ipv4::ranges;

/// The name of the overlay's VXLAN device.
pub const OVERLAY_DEVICE: &str = "xebec-vx";
/// The overlay's VXLAN network identifier.
pub const OVERLAY_ID: u32 = 7862;
/// The overlay's UDP port.
pub const OVERLAY_PORT: u16 = xebec_model::networking::reserved_ports::OVERLAY;
/// The default gateway of every pod. No interface has this address: a static neighbour entry in the pod maps it to a
/// MAC.
pub const GATEWAY: Ipv4Addr = Ipv4Addr::new(169, 254, 1, 1);
/// The IPv6 default gateway of every pod.
pub const GATEWAY_V6: Ipv6Addr = Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 1);
/// The MAC of the host end of every pod's veth pair.
pub const GATEWAY_MAC: [u8; 6] = [0xee; 6];
/// The name of the pod's end of its veth pair.
pub const POD_DEVICE: &str = "eth0";
/// The name prefix of the host ends of pods' veth pairs.
pub const HOST_DEVICE_PREFIX: &str = "xv";
/// The device group of those host ends. Rules identify pod interfaces by it, because other interfaces may have the same
/// prefix.
pub const POD_DEVICE_GROUP: u32 = 7862;

const OVERLAY_MAC_PREFIX: [u8; 2] = [0x0e, 0x78];
/// The number of hexadecimal digits after the prefix. An interface name has at most 15 characters.
const HOST_DEVICE_DIGITS: usize = 12;

/// Returns the name of the host end of a pod's veth pair.
pub fn host_device(pod_uid: &str) -> String {
    let digits = format!("{:016x}", fnv::of_bytes(pod_uid.bytes()));
    format!("{HOST_DEVICE_PREFIX}{}", &digits[..HOST_DEVICE_DIGITS])
}

/// Returns the bytes that VXLAN adds to each packet sent from this address: outer Ethernet, IP, UDP and VXLAN headers.
pub fn overlay_overhead(underlay: IpAddr) -> u32 {
    if underlay.is_ipv4() { 50 } else { 70 }
}

/// Returns a pod's MAC, which is locally administered and derived from its address.
pub fn pod_mac(address: Ipv4Addr) -> [u8; 6] {
    mac([0x0a, 0x58], address)
}

/// Returns the overlay address of the node with this subnet.
pub fn overlay_address(subnet: Ipv4Network) -> Ipv4Addr {
    subnet.network()
}

/// Returns the MAC of a node's overlay device.
pub fn overlay_mac(subnet: Ipv4Network) -> [u8; 6] {
    mac(OVERLAY_MAC_PREFIX, overlay_address(subnet))
}

fn mac(prefix: [u8; 2], address: Ipv4Addr) -> [u8; 6] {
    let [a, b, c, d] = address.octets();
    [prefix[0], prefix[1], a, b, c, d]
}

/// Another node in the overlay.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Peer {
    /// The destination of VXLAN packets: the node's address or, with encryption, its tunnel address.
    pub underlay: IpAddr,
    /// The node's IPv4 pod CIDR.
    pub subnet: Ipv4Network,
    /// The node's IPv6 pod CIDR, if it has one.
    pub subnet_v6: Option<Ipv6Network>,
}

/// A kernel table entry on the overlay device. Entries sort in the order in which they must be added, so a route
/// appears only after its neighbour.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum OverlayEntry {
    /// Forwards frames for a MAC to a node.
    Forwarding {
        /// The MAC of the other node's overlay device.
        mac: [u8; 6],
        /// The other node's underlay address.
        underlay: IpAddr,
    },
    /// Maps another node's overlay address to its MAC.
    Neighbour { address: IpAddr, mac: [u8; 6] },
    /// The route to another node's pods.
    Route {
        network: IpAddr,
        prefix: u8,
        /// The other node's overlay address.
        via: IpAddr,
    },
    /// A placeholder route for the Service CIDR. The kernel looks up a destination before DNAT, which would fail on a
    /// node without a default route.
    Services { network: IpAddr, prefix: u8 },
}

impl OverlayEntry {
    /// Whether the agent creates entries of this form. Others belong to the administrator, for example the route to
    /// the clients of a VPN pod on another node. `pods_v6` is the cluster's IPv6 pod CIDR.
    pub fn has_agent_form(&self, pods_v6: Option<Ipv6Network>) -> bool {
        let is_in_cluster = |address: Ipv6Addr| pods_v6.is_some_and(|pods| pods.contains(address));
        match *self {
            OverlayEntry::Forwarding { mac, .. } => mac.starts_with(&OVERLAY_MAC_PREFIX),
            OverlayEntry::Neighbour { address: IpAddr::V4(address), mac: found } => {
                found == mac(OVERLAY_MAC_PREFIX, address)
            }
            OverlayEntry::Neighbour { address: IpAddr::V6(address), .. } => is_in_cluster(address),
            OverlayEntry::Route { network: IpAddr::V6(network), .. } => is_in_cluster(network),
            OverlayEntry::Route { network, via, .. } => network == via,
            OverlayEntry::Services { .. } => true,
        }
    }
}

/// A change to the kernel's tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OverlayChange {
    Add(OverlayEntry),
    Remove(OverlayEntry),
}

/// Returns the desired entries for these peers.
pub fn entries<'a>(peers: impl IntoIterator<Item = &'a Peer>) -> BTreeSet<OverlayEntry> {
    peers.into_iter().flat_map(entries_of).collect()
}

fn entries_of(peer: &Peer) -> Vec<OverlayEntry> {
    let (address, mac) = (overlay_address(peer.subnet), overlay_mac(peer.subnet));
    let mut entries = vec![OverlayEntry::Forwarding { mac, underlay: peer.underlay }];
    for range in ranges(peer.subnet, peer.subnet_v6) {
        let via: IpAddr = match range {
            IpNetwork::V4(_) => address.into(),
            IpNetwork::V6(range) => derive_ipv6(address, range).into(),
        };
        let route = OverlayEntry::Route { network: range.network(), prefix: range.prefix(), via };
        entries.extend([OverlayEntry::Neighbour { address: via, mac }, route]);
    }
    entries
}

fn forwarded(entry: &OverlayEntry) -> Option<[u8; 6]> {
    match entry {
        OverlayEntry::Forwarding { mac, .. } => Some(*mac),
        OverlayEntry::Neighbour { .. } | OverlayEntry::Route { .. } | OverlayEntry::Services { .. } => None,
    }
}

/// Returns the changes from the observed to the desired entries. Routes are removed first and added last. A forwarding
/// entry whose destination changes is replaced in place, so that its MAC is never unreachable.
pub fn changes(observed: &BTreeSet<OverlayEntry>, desired: &BTreeSet<OverlayEntry>) -> Vec<OverlayChange> {
    let macs: BTreeSet<[u8; 6]> = desired.iter().filter_map(forwarded).collect();
    let is_retained =
        |entry: &OverlayEntry| desired.contains(entry) || forwarded(entry).is_some_and(|mac| macs.contains(&mac));
    let removed = observed.iter().rev().filter(|entry| !is_retained(entry)).copied().map(OverlayChange::Remove);
    removed.chain(desired.difference(observed).copied().map(OverlayChange::Add)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(underlay: &str, subnet: &str) -> Peer {
        Peer { underlay: underlay.parse().unwrap(), subnet: subnet.parse().unwrap(), subnet_v6: None }
    }

    #[test]
    fn readme_documents_the_overlay_port() {
        let readme = include_str!("../../../../README.md");
        assert!(readme.contains(&format!("UDP {OVERLAY_PORT}")));
    }

    #[test]
    fn new_node_gets_a_forwarding_entry_then_a_neighbour_entry_then_a_route() {
        let desired = entries([&peer("192.0.2.2", "10.42.2.0/24")]);
        let mac = [0x0e, 0x78, 10, 42, 2, 0];
        let (underlay, via) = ("192.0.2.2".parse().unwrap(), "10.42.2.0".parse().unwrap());
        let expect = [
            OverlayChange::Add(OverlayEntry::Forwarding { mac, underlay }),
            OverlayChange::Add(OverlayEntry::Neighbour { address: via, mac }),
            OverlayChange::Add(OverlayEntry::Route { network: via, prefix: 24, via }),
        ];
        assert_eq!(changes(&BTreeSet::new(), &desired), expect);
    }

    #[test]
    fn both_families_go_through_one_tunnel() {
        let two = Peer { subnet_v6: Some("fd00:42:0:2::/64".parse().unwrap()), ..peer("192.0.2.2", "10.42.2.0/24") };
        let ipv4_only = entries([&peer("192.0.2.2", "10.42.2.0/24")]);
        let (mac, via) = ([0x0e, 0x78, 10, 42, 2, 0], "fd00:42:0:2::a2a:200".parse().unwrap());
        let expect = [
            OverlayChange::Add(OverlayEntry::Neighbour { address: via, mac }),
            OverlayChange::Add(OverlayEntry::Route { network: "fd00:42:0:2::".parse().unwrap(), prefix: 64, via }),
        ];
        assert_eq!(changes(&ipv4_only, &entries([&two])), expect);
    }

    #[test]
    fn nodes_without_ipv4_are_reached_by_ipv6_alone() {
        let subnet_v6 = "fd00:42:0:102::/64".parse().unwrap();
        let only = Peer { subnet_v6: Some(subnet_v6), ..peer("2001:db8::2", "0.1.2.0/24") };
        let (mac, via) = ([0x0e, 0x78, 0, 1, 2, 0], "fd00:42:0:102::1:200".parse().unwrap());
        let expect = [
            OverlayEntry::Forwarding { mac, underlay: "2001:db8::2".parse().unwrap() },
            OverlayEntry::Neighbour { address: via, mac },
            OverlayEntry::Route { network: subnet_v6.network().into(), prefix: 64, via },
        ];
        assert_eq!(entries([&only]), BTreeSet::from(expect));
    }

    #[test]
    fn removed_service_cidr_loses_its_route() {
        let services = |network: &str| OverlayEntry::Services { network: network.parse().unwrap(), prefix: 16 };
        let (before, after) =
            (BTreeSet::from(["10.43.0.0", "10.45.0.0"].map(services)), [services("10.43.0.0")].into());
        assert_eq!(changes(&before, &after), [OverlayChange::Remove(services("10.45.0.0"))]);
    }

    #[test]
    fn node_address_change_updates_only_its_forwarding_entry() {
        let before = entries([&peer("192.0.2.2", "10.42.2.0/24"), &peer("192.0.2.3", "10.42.3.0/24")]);
        let after = entries([&peer("192.0.2.9", "10.42.2.0/24"), &peer("192.0.2.3", "10.42.3.0/24")]);
        let mac = [0x0e, 0x78, 10, 42, 2, 0];
        let expect = [OverlayChange::Add(OverlayEntry::Forwarding { mac, underlay: "192.0.2.9".parse().unwrap() })];
        assert_eq!(changes(&before, &after), expect, "the entry is replaced without being removed first");
    }

    #[test]
    fn removed_node_loses_its_route_first() {
        let before = entries([&peer("192.0.2.2", "10.42.2.0/24")]);
        let steps = changes(&before, &BTreeSet::new());
        assert!(matches!(steps[0], OverlayChange::Remove(OverlayEntry::Route { .. })), "{steps:?}");
        assert_eq!(steps.len(), 3);
    }

    #[test]
    fn device_names_fit_and_differ() {
        let a = host_device("11111111-1111-4111-8111-111111111111");
        let b = host_device("11111111-1111-4111-8111-111111111112");
        assert!(a.len() <= 15 && a.starts_with(HOST_DEVICE_PREFIX));
        assert_ne!(a, b);
    }
}
