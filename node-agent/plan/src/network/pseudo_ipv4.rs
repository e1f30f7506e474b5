//! Pseudo-IPv4 addresses for IPv6-only clusters.
//!
//! Nodes allocate pods and identify each other by IPv4 address: MAC addresses are derived from it, and IPv6 addresses
//! end in the same bits. An IPv6-only cluster uses pseudo-addresses from the unused range 0.0.0.0/8 for that. For
//! example, the node with the range `fd00:42:0:102::/64` has the pseudo-subnet 0.1.2.0/24, and its fifth pod has the
//! address `fd00:42:0:102::1:205`.

use std::net::{Ipv4Addr, Ipv6Addr};

use ipnetwork::{IpNetwork, Ipv4Network, Ipv6Network};

use crate::network::addresses::{Addresses, derive_ipv6};

/// A placeholder for the pod or Service CIDR in IPv4 rules when the cluster has none.
pub const PLACEHOLDER_CIDR: Ipv4Network =
    Ipv4Network::new_checked(Ipv4Addr::new(0, 255, 255, 255), 32).expect("32 is a valid IPv4 prefix length");

/// Prefix length of a pseudo-subnet, enough for 254 pods.
const PREFIX: u8 = 24;
/// The pseudo-address is the last 32 bits of the IPv6 address, so the node's range must leave them free.
const MAX_IPV6_PREFIX: u8 = 96;

/// Returns the pseudo-subnet of the node with this range. Nodes are distinguished by the last 16 bits of their prefix.
pub fn pseudo_subnet(range: Ipv6Network) -> Option<Ipv4Network> {
    let node_index = range.network().to_bits().checked_shr(128 - u32::from(range.prefix()))? & 0xffff;
    let first = u32::try_from(node_index).ok()? << (32 - PREFIX);
    Ipv4Network::new(Ipv4Addr::from_bits(first), PREFIX).ok().filter(|_| range.prefix() <= MAX_IPV6_PREFIX)
}

/// Whether this is a pseudo-address rather than a real one.
pub fn is_pseudo_address(address: Ipv4Addr) -> bool {
    address.octets()[0] == 0
}

/// Returns the pseudo-address embedded in an IPv6 address.
pub fn pseudo_address_of(address: Ipv6Addr) -> Ipv4Addr {
    let [.., a, b, c, d] = address.octets();
    Ipv4Addr::new(a, b, c, d)
}

/// Returns the real addresses for an IPv4 address or pseudo-address, given the node's IPv6 pod CIDR.
pub fn addresses(ipv4: Ipv4Addr, range: Option<Ipv6Network>) -> Addresses {
    match range.map(|range| derive_ipv6(ipv4, range)) {
        Some(only) if is_pseudo_address(ipv4) => Addresses { first: only.into(), v6: None },
        v6 => Addresses { first: ipv4.into(), v6 },
    }
}

/// Returns a node's real pod CIDRs.
pub fn ranges(subnet: Ipv4Network, subnet_v6: Option<Ipv6Network>) -> impl Iterator<Item = IpNetwork> {
    let v4 = Some(IpNetwork::V4(subnet)).filter(|_| !is_pseudo_address(subnet.network()));
    v4.into_iter().chain(subnet_v6.map(IpNetwork::V6))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pseudo_subnet_is_derived_from_the_node_range() {
        let check = |range: &str, expect: Option<&str>| {
            let subnet = pseudo_subnet(range.parse().unwrap());
            assert_eq!(subnet.map(|subnet| subnet.to_string()).as_deref(), expect, "{range}");
        };
        check("fd00:42:0:102::/64", Some("0.1.2.0/24"));
        check("fd00:42::/64", Some("0.0.0.0/24"));
        check("fd00:42:0:0:7::/80", Some("0.0.7.0/24"));
        check("fd00:42::700/120", None);
        check("::/0", None);
    }

    #[test]
    fn ipv6_address_ends_in_its_pseudo_address() {
        let range = "fd00:42:0:102::/64".parse().unwrap();
        let ipv4 = Ipv4Addr::new(0, 1, 2, 5);
        let pod = addresses(ipv4, Some(range));
        let address: Ipv6Addr = "fd00:42:0:102::1:205".parse().unwrap();
        assert_eq!((pod, pseudo_address_of(address)), (Addresses { first: address.into(), v6: None }, ipv4));
        let both = addresses(Ipv4Addr::new(10, 42, 1, 5), Some(range));
        assert_eq!(
            both.all().map(|address| address.to_string()).collect::<Vec<_>>(),
            ["10.42.1.5", "fd00:42:0:102::a2a:105"]
        );
    }

    #[test]
    fn pod_cidrs_exclude_the_pseudo_subnet() {
        let texts = |subnet: &str, v6: Option<&str>| {
            let ranges = ranges(subnet.parse().unwrap(), v6.map(|range| range.parse().unwrap()));
            ranges.map(|range| range.to_string()).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(texts("10.42.1.0/24", None), "10.42.1.0/24");
        assert_eq!(texts("10.42.1.0/24", Some("fd00::/64")), "10.42.1.0/24 fd00::/64");
        assert_eq!(texts("0.0.1.0/24", Some("fd00::/64")), "fd00::/64");
    }
}
