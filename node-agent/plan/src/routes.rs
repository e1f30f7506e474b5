//! Which routes, neighbours and forwarding entries lead to the other nodes' pods.
//!
//! Every node has one VXLAN device. Its address is the first of the node's pod subnet and its MAC follows from that address,
//! so nodes need to tell each other nothing: for each other node there is one forwarding entry (MAC → underlay address), one
//! neighbour (overlay address → MAC) and one route (pod subnet via overlay address). Nothing is learned or broadcast.
//!
//! Where nodes have a range of IPv6 too, there are a second neighbour and a second route. The tunnel is the same. Where they have nothing
//! else, the MAC follows from the node's numbers (`numbers.rs`), and the tunnel is of IPv6.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnetwork::{IpNetwork, Ipv4Network, Ipv6Network};
use xebec_api::fnv;

use crate::addresses::beside;
use crate::numbers::ranges;

/// The overlay's device.
pub const OVERLAY_DEVICE: &str = "xebec-vx";
/// Its VXLAN network identifier.
pub const OVERLAY_ID: u32 = 7862;
/// Its UDP port.
pub const OVERLAY_PORT: u16 = xebec_api::reserved_ports::OVERLAY;
/// The gateway that every pod sees. It exists on no device: a static neighbour entry in the pod gives it a MAC.
pub const GATEWAY: Ipv4Addr = Ipv4Addr::new(169, 254, 1, 1);
/// The same of IPv6.
pub const GATEWAY_V6: Ipv6Addr = Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 1);
/// The MAC of the host's end of every pod's veth.
pub const GATEWAY_MAC: [u8; 6] = [0xee; 6];
/// The name of the pod's end of its veth.
pub const POD_DEVICE: &str = "eth0";
/// What the names of the host's ends of pods' veths begin with.
pub const HOST_DEVICE_PREFIX: &str = "xv";
/// The device group of those ends. Rules know pods' devices by it, since other devices may have the same prefix.
pub const POD_DEVICE_GROUP: u32 = 7862;

/// Hexadecimal digits after the prefix; a device's name has 15 characters at most.
const HOST_DEVICE_DIGITS: usize = 12;

/// The name of the host's end of a pod's veth.
pub fn host_device(pod_uid: &str) -> String {
    let digits = format!("{:016x}", fnv::of_bytes(pod_uid.bytes()));
    format!("{HOST_DEVICE_PREFIX}{}", &digits[..HOST_DEVICE_DIGITS])
}

/// What VXLAN adds to each packet that it sends from there: outer Ethernet, IP, UDP and VXLAN headers.
pub fn overlay_overhead(underlay: IpAddr) -> u32 {
    if underlay.is_ipv4() { 50 } else { 70 }
}

/// The MAC of a pod: locally administered, and following from its address.
pub fn pod_mac(address: Ipv4Addr) -> [u8; 6] {
    mac([0x0a, 0x58], address)
}

/// The overlay address of a node.
pub fn overlay_address(subnet: Ipv4Network) -> Ipv4Addr {
    subnet.network()
}

/// The MAC of a node's overlay device.
pub fn overlay_mac(subnet: Ipv4Network) -> [u8; 6] {
    mac([0x0e, 0x78], overlay_address(subnet))
}

fn mac(prefix: [u8; 2], address: Ipv4Addr) -> [u8; 6] {
    let [a, b, c, d] = address.octets();
    [prefix[0], prefix[1], a, b, c, d]
}

/// Another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Peer {
    /// Where its VXLAN packets go: to its own address, or encrypted to its tunnel address.
    pub underlay: IpAddr,
    /// Its pods.
    pub subnet: Ipv4Network,
    /// Their addresses of IPv6, if they have any.
    pub subnet_v6: Option<Ipv6Network>,
}

/// One entry of the kernel's tables, always on the overlay's device. The order is the order in which they are added, so a
/// route appears only when its neighbour is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum OverlayEntry {
    /// Frames for this MAC go to that node.
    Forwarding {
        /// The other overlay device.
        mac: [u8; 6],
        /// Its node.
        underlay: IpAddr,
    },
    /// The MAC of another node's overlay address.
    Neighbour {
        /// The overlay address.
        address: IpAddr,
        /// Its device.
        mac: [u8; 6],
    },
    /// The pods of another node.
    Route {
        /// The subnet's first address.
        network: IpAddr,
        /// The subnet's prefix length.
        prefix: u8,
        /// The other node's overlay address.
        via: IpAddr,
    },
    /// Services. Nobody is there: a destination is looked up before it is translated, and without a default route this is what is found.
    Services {
        /// The range's first address.
        network: IpAddr,
        /// Its prefix length.
        prefix: u8,
    },
}

/// One step.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OverlayChange {
    /// Add the entry.
    Add(OverlayEntry),
    /// Remove it.
    Remove(OverlayEntry),
}

/// All entries that there should be.
pub fn entries<'a>(peers: impl IntoIterator<Item = &'a Peer>) -> BTreeSet<OverlayEntry> {
    peers.into_iter().flat_map(entries_of).collect()
}

fn entries_of(peer: &Peer) -> Vec<OverlayEntry> {
    let (address, mac) = (overlay_address(peer.subnet), overlay_mac(peer.subnet));
    let mut entries = vec![OverlayEntry::Forwarding { mac, underlay: peer.underlay }];
    for range in ranges(peer.subnet, peer.subnet_v6) {
        let via: IpAddr = match range {
            IpNetwork::V4(_) => address.into(),
            IpNetwork::V6(range) => beside(address, range).into(),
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

/// The steps from what is to what should be. Routes go first and come last. Frames for a MAC that go elsewhere from now on are never
/// without a way: what is added takes the place of what was there.
pub fn changes(observed: &BTreeSet<OverlayEntry>, wanted: &BTreeSet<OverlayEntry>) -> Vec<OverlayChange> {
    let macs: BTreeSet<[u8; 6]> = wanted.iter().filter_map(forwarded).collect();
    let stays =
        |entry: &OverlayEntry| wanted.contains(entry) || forwarded(entry).is_some_and(|mac| macs.contains(&mac));
    let removed = observed.iter().rev().filter(|entry| !stays(entry)).copied().map(OverlayChange::Remove);
    removed.chain(wanted.difference(observed).copied().map(OverlayChange::Add)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(underlay: &str, subnet: &str) -> Peer {
        Peer { underlay: underlay.parse().unwrap(), subnet: subnet.parse().unwrap(), subnet_v6: None }
    }

    #[test]
    fn the_readme_names_the_port_that_is_used() {
        let readme = include_str!("../../../README.md");
        assert!(readme.contains(&format!("UDP {OVERLAY_PORT}")));
    }

    #[test]
    fn a_new_node_gets_forwarding_then_neighbour_then_route() {
        let wanted = entries([&peer("192.0.2.2", "10.42.2.0/24")]);
        let mac = [0x0e, 0x78, 10, 42, 2, 0];
        let (underlay, via) = ("192.0.2.2".parse().unwrap(), "10.42.2.0".parse().unwrap());
        let expect = [
            OverlayChange::Add(OverlayEntry::Forwarding { mac, underlay }),
            OverlayChange::Add(OverlayEntry::Neighbour { address: via, mac }),
            OverlayChange::Add(OverlayEntry::Route { network: via, prefix: 24, via }),
        ];
        assert_eq!(changes(&BTreeSet::new(), &wanted), expect);
    }

    #[test]
    fn both_families_go_through_one_tunnel() {
        let two = Peer { subnet_v6: Some("fd00:42:0:2::/64".parse().unwrap()), ..peer("192.0.2.2", "10.42.2.0/24") };
        let of_ipv4 = entries([&peer("192.0.2.2", "10.42.2.0/24")]);
        let (mac, via) = ([0x0e, 0x78, 10, 42, 2, 0], "fd00:42:0:2::a2a:200".parse().unwrap());
        let expect = [
            OverlayChange::Add(OverlayEntry::Neighbour { address: via, mac }),
            OverlayChange::Add(OverlayEntry::Route { network: "fd00:42:0:2::".parse().unwrap(), prefix: 64, via }),
        ];
        assert_eq!(changes(&of_ipv4, &entries([&two])), expect);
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
    fn a_range_of_services_that_is_gone_loses_its_route() {
        let services = |network: &str| OverlayEntry::Services { network: network.parse().unwrap(), prefix: 16 };
        let (before, after) =
            (BTreeSet::from(["10.43.0.0", "10.45.0.0"].map(services)), [services("10.43.0.0")].into());
        assert_eq!(changes(&before, &after), [OverlayChange::Remove(services("10.45.0.0"))]);
    }

    #[test]
    fn a_node_that_moved_changes_its_forwarding_only() {
        let before = entries([&peer("192.0.2.2", "10.42.2.0/24"), &peer("192.0.2.3", "10.42.3.0/24")]);
        let after = entries([&peer("192.0.2.9", "10.42.2.0/24"), &peer("192.0.2.3", "10.42.3.0/24")]);
        let mac = [0x0e, 0x78, 10, 42, 2, 0];
        let expect = [OverlayChange::Add(OverlayEntry::Forwarding { mac, underlay: "192.0.2.9".parse().unwrap() })];
        assert_eq!(changes(&before, &after), expect, "it is never without a way");
    }

    #[test]
    fn a_node_that_left_loses_its_route_first() {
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
