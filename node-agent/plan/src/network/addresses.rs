//! IP addresses of pods and nodes. The primary address is IPv4 if the cluster has an IPv4 range, and IPv6 otherwise.

use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnetwork::Ipv6Network;
use serde::{Deserialize, Serialize};
use xebec_model::networking::family::Family;

/// The addresses of a pod or a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Addresses {
    /// The primary address.
    pub first: IpAddr,
    /// The additional IPv6 address in a dual-stack cluster.
    pub v6: Option<Ipv6Addr>,
}

impl Addresses {
    /// Returns all addresses, primary first.
    pub fn all(self) -> impl Iterator<Item = IpAddr> {
        std::iter::once(self.first).chain(self.v6.map(IpAddr::V6))
    }

    /// Returns the address of an IP family.
    pub fn of_family(self, family: Family) -> Option<IpAddr> {
        self.all().find(|address| Family::of(*address) == family)
    }
}

impl From<IpAddr> for Addresses {
    fn from(primary: IpAddr) -> Addresses {
        Addresses { first: primary, v6: None }
    }
}

impl From<[u8; 4]> for Addresses {
    fn from(primary: [u8; 4]) -> Addresses {
        IpAddr::from(primary).into()
    }
}

/// The IPv6 ranges of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RangesV6 {
    /// The pod CIDR.
    pub pods: Ipv6Network,
    /// The Service CIDR.
    pub services: Ipv6Network,
}

impl RangesV6 {
    /// Whether the address is in one of the ranges.
    pub fn contains(&self, address: Ipv6Addr) -> bool {
        self.pods.contains(address) || self.services.contains(address)
    }
}

/// The IPv6 configuration of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeV6 {
    /// The cluster's ranges.
    pub ranges: RangesV6,
    /// The node's pod CIDR.
    pub subnet: Ipv6Network,
}

/// Derives an IPv6 address in `range` from an IPv4 address, by copying as many low bits as the range leaves free. Nodes
/// therefore need no second allocator, and can compute each other's IPv6 addresses.
pub fn derive_ipv6(address: Ipv4Addr, range: Ipv6Network) -> Ipv6Addr {
    let host_bits = u128::from(address.to_bits()) & !range.mask().to_bits();
    Ipv6Addr::from_bits(range.network().to_bits() | host_bits)
}

/// An inclusive range of addresses of one family.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct AddressRange {
    pub first: IpAddr,
    pub last: IpAddr,
}

impl fmt::Display for AddressRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let AddressRange { first, last } = self;
        if first == last { write!(f, "{first}") } else { write!(f, "{first}-{last}") }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn derived_ipv6_address_ends_with_the_ipv4_bits() {
        let check = |range: &str, expect: &str| {
            let address = derive_ipv6(Ipv4Addr::new(10, 42, 1, 5), range.parse().unwrap());
            assert_eq!(address, expect.parse::<Ipv6Addr>().unwrap());
        };
        check("fd00:42:0:1::/64", "fd00:42:0:1::a2a:105");
        check("fd00:42::100/120", "fd00:42::105");
    }

    #[test]
    fn ipv4_address_is_primary() {
        let both = Addresses { v6: Some(Ipv6Addr::LOCALHOST), ..[127, 0, 0, 1].into() };
        assert_eq!(both.all().map(|address| address.to_string()).collect::<Vec<_>>(), ["127.0.0.1", "::1"]);
        assert_eq!(both.of_family(Family::V6), Some(Ipv6Addr::LOCALHOST.into()));
        assert_eq!(Addresses::from(IpAddr::V6(Ipv6Addr::LOCALHOST)).of_family(Family::V4), None);
    }
}
