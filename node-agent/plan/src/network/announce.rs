//! Layer 2 announcement of load balancer IPs: decides on which interface this node answers for each address, and builds
//! the packets that announce a takeover. IPv4 uses ARP, IPv6 uses neighbour discovery.
//!
//! The addresses are not assigned to any interface, so they expose only the Services' ports and nothing else on the
//! node.

use std::collections::BTreeSet;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnetwork::IpNetwork;

use crate::network::addresses::Addresses;

/// An address, and the interface on which ARP or neighbour solicitations for it are answered.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct AnnouncedAddress {
    /// The interface index.
    pub device: u32,
    pub address: IpAddr,
}

/// Assigns each address to the interface whose network contains it, or else to the one with the node's own address of
/// that family. `networks` lists the networks of the node's interfaces.
pub fn assign_interfaces(
    addresses: &BTreeSet<IpAddr>,
    networks: &[(u32, IpNetwork)],
    node: Addresses,
) -> BTreeSet<AnnouncedAddress> {
    let device = |address: IpAddr| {
        let matching_networks = networks.iter().filter(|(_, network)| network.contains(address));
        matching_networks.max_by_key(|(_, network)| network.prefix()).map(|(device, _)| *device)
    };
    let node_device = |address: IpAddr| {
        let node_address = node.all().find(|node_address| node_address.is_ipv4() == address.is_ipv4())?;
        networks.iter().find(|(_, network)| network.ip() == node_address).map(|(device, _)| *device)
    };
    let assign = |address: &IpAddr| {
        let device = device(*address).or_else(|| node_device(*address))?;
        Some(AnnouncedAddress { device, address: *address })
    };
    addresses.iter().filter_map(assign).collect()
}

/// Builds gratuitous ARP frames, which announce that the address is now at this MAC. Some hosts honour only requests
/// and others only replies, so both are returned.
pub fn gratuitous_arp(mac: [u8; 6], address: Ipv4Addr) -> [Vec<u8>; 2] {
    const BROADCAST: [u8; 6] = [0xff; 6];
    let frame = |operation: u8, target: [u8; 6]| {
        // EtherType ARP; Ethernet and IPv4, with addresses of six and four bytes.
        let head = [0x08, 0x06, 0, 1, 0x08, 0, 6, 4, 0, operation];
        [&BROADCAST[..], &mac, &head, &mac, &address.octets(), &target, &address.octets()].concat()
    };
    [frame(1, [0; 6]), frame(2, BROADCAST)]
}

/// Builds an unsolicited neighbour advertisement, the IPv6 equivalent of gratuitous ARP. The kernel fills in the ICMPv6
/// checksum.
pub fn neighbour_advertisement(mac: [u8; 6], address: Ipv6Addr) -> Vec<u8> {
    // Type, code, checksum placeholder, and the override flag.
    const HEAD: [u8; 8] = [136, 0, 0, 0, 0x20, 0, 0, 0];
    // Target link-layer address option, eight bytes long including the MAC.
    const OPTION: [u8; 2] = [2, 1];
    [&HEAD[..], &address.octets(), &OPTION, &mac].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_is_announced_on_the_interface_of_its_network() {
        let networks = [(1, "127.0.0.1/8"), (2, "10.0.0.7/24"), (3, "192.0.2.7/24"), (4, "192.0.2.65/26")];
        let networks_v6 = [(2, "fe80::7/64"), (2, "2001:db8::7/128"), (3, "fe80::7/64"), (3, "2001:db8:0:3::7/64")];
        let networks = networks.into_iter().chain(networks_v6);
        let networks: Vec<(u32, IpNetwork)> =
            networks.map(|(device, network)| (device, network.parse().unwrap())).collect();
        let check = |address: &str, node: Addresses, expect: Option<u32>| {
            let address: IpAddr = address.parse().unwrap();
            let assigned = assign_interfaces(&BTreeSet::from([address]), &networks, node);
            let expect: BTreeSet<AnnouncedAddress> =
                expect.map(|device| AnnouncedAddress { device, address }).into_iter().collect();
            assert_eq!(assigned, expect);
        };
        let node = Addresses::from([10, 0, 0, 7]);
        check("192.0.2.10", node, Some(3));
        check("192.0.2.100", node, Some(4));
        check("198.51.100.1", node, Some(2));
        check("198.51.100.1", [10, 0, 0, 8].into(), None);
        check("2001:db8:0:3::100", node, Some(3));
        check("2001:db8::100", node, None);
        check("2001:db8::100", Addresses { v6: Some("2001:db8::7".parse().unwrap()), ..node }, Some(2));
    }

    #[test]
    fn arp_and_neighbour_advertisement_packets_are_well_formed() {
        let mac = [2, 0, 0, 0, 0, 7];
        let [request, reply] = gratuitous_arp(mac, Ipv4Addr::new(192, 0, 2, 100));
        let expect: [[u8; 14]; 3] = [
            [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 2, 0, 0, 0, 0, 7, 8, 6],
            [0, 1, 8, 0, 6, 4, 0, 1, 2, 0, 0, 0, 0, 7],
            [192, 0, 2, 100, 0, 0, 0, 0, 0, 0, 192, 0, 2, 100],
        ];
        assert_eq!(request, expect.concat());
        assert_eq!((reply.len(), reply[21], &reply[32..38]), (42, 2, &[0xff; 6][..]));

        let expect: [[u8; 8]; 4] = [
            [136, 0, 0, 0, 0x20, 0, 0, 0],
            [0x20, 0x01, 0x0d, 0xb8, 0, 0, 0, 0],
            [0, 0, 0, 0, 0, 0, 1, 0],
            [2, 1, 2, 0, 0, 0, 0, 7],
        ];
        assert_eq!(neighbour_advertisement(mac, "2001:db8::100".parse().unwrap()), expect.concat());
    }
}
