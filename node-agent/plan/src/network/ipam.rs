//! Allocates pod IP addresses from the node's subnet.
//!
//! Addresses are allocated round-robin, so that a released address stays unused as long as possible: peers may still
//! have connections to it. The first address of the subnet is the node's overlay endpoint, and the last is the
//! broadcast address.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use ipnetwork::Ipv4Network;
use serde::{Deserialize, Serialize};

/// The reason why no address can be allocated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum IpamError {
    #[error("this node has no pod subnet yet")]
    NoSubnet,
    #[error("no free address in {0}")]
    Exhausted(Ipv4Network),
}

/// The pod addresses of one node. This value is persisted as it is.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ipam {
    subnet: Option<Subnet>,
    addresses: BTreeMap<String, Ipv4Addr>,
    last: Option<Ipv4Addr>,
}

/// Stored as its parts, so that the persisted form does not depend on another crate's.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Subnet {
    network: Ipv4Addr,
    prefix: u8,
}

impl Ipam {
    /// Returns the node's subnet, if it has one.
    pub fn subnet(&self) -> Option<Ipv4Network> {
        self.subnet.and_then(|subnet| Ipv4Network::new(subnet.network, subnet.prefix).ok())
    }

    /// Sets the subnet for future allocations. Existing addresses stay valid. Returns whether the subnet changed.
    pub fn set_subnet(&mut self, subnet: Ipv4Network) -> bool {
        let subnet = Some(Subnet { network: subnet.network(), prefix: subnet.prefix() });
        std::mem::replace(&mut self.subnet, subnet) != subnet
    }

    /// Returns the address allocated to a pod.
    pub fn address(&self, uid: &str) -> Option<Ipv4Addr> {
        self.addresses.get(uid).copied()
    }

    /// Allocates an address, or returns the one that the pod already has.
    pub fn allocate(&mut self, uid: &str) -> Result<Ipv4Addr, IpamError> {
        if let Some(address) = self.address(uid) {
            return Ok(address);
        }
        let subnet = self.subnet().ok_or(IpamError::NoSubnet)?;
        let address = self.next_free(subnet).ok_or(IpamError::Exhausted(subnet))?;
        self.addresses.insert(uid.to_owned(), address);
        self.last = Some(address);
        Ok(address)
    }

    /// Releases the pod's address.
    pub fn release(&mut self, uid: &str) -> Option<Ipv4Addr> {
        self.addresses.remove(uid)
    }

    /// Replaces all allocations with those of the given pods.
    pub fn adopt(&mut self, live: impl IntoIterator<Item = (String, Ipv4Addr)>) {
        self.addresses = live.into_iter().collect();
    }

    fn next_free(&self, subnet: Ipv4Network) -> Option<Ipv4Addr> {
        let first = subnet.network().to_bits().checked_add(1)?;
        let end = subnet.broadcast().to_bits();
        let after_last = self.last.map_or(first, |last| last.to_bits().saturating_add(1));
        let start = if (first..end).contains(&after_last) { after_last } else { first };
        let used: BTreeSet<Ipv4Addr> = self.addresses.values().copied().collect();
        (start..end).chain(first..start).map(Ipv4Addr::from_bits).find(|address| !used.contains(address))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ipam(subnet: &str) -> Ipam {
        let mut ipam = Ipam::default();
        assert!(ipam.set_subnet(subnet.parse().unwrap()));
        ipam
    }

    fn allocate(ipam: &mut Ipam, uid: &str) -> String {
        ipam.allocate(uid).map_or_else(|error| error.to_string(), |address| address.to_string())
    }

    #[test]
    fn addresses_are_allocated_round_robin() {
        let mut ipam = ipam("10.42.1.0/30");
        assert_eq!(allocate(&mut ipam, "a"), "10.42.1.1");
        assert_eq!(allocate(&mut ipam, "a"), "10.42.1.1");
        assert_eq!(ipam.release("a"), Some("10.42.1.1".parse().unwrap()));
        assert_eq!(allocate(&mut ipam, "b"), "10.42.1.2", "a released address is not reused immediately");
        assert_eq!(allocate(&mut ipam, "c"), "10.42.1.1");
        assert_eq!(allocate(&mut ipam, "d"), "no free address in 10.42.1.0/30");
    }

    #[test]
    fn allocation_fails_without_a_subnet() {
        assert_eq!(Ipam::default().allocate("a"), Err(IpamError::NoSubnet));
    }

    #[test]
    fn adopt_replaces_allocations_with_those_of_live_pods() {
        let mut ipam = ipam("10.42.1.0/24");
        allocate(&mut ipam, "gone");
        ipam.adopt([("a".to_owned(), "10.42.1.9".parse().unwrap())]);
        assert_eq!(ipam.address("gone"), None);
        assert_eq!(allocate(&mut ipam, "a"), "10.42.1.9");
        assert_eq!(allocate(&mut ipam, "b"), "10.42.1.2");
    }

    #[test]
    fn state_survives_serialization() {
        let mut before = ipam("10.42.1.0/24");
        allocate(&mut before, "a");
        let saved = serde_json::to_string(&before).unwrap();
        let mut after: Ipam = serde_json::from_str(&saved).unwrap();
        assert_eq!(before, after);
        assert!(!after.set_subnet("10.42.1.0/24".parse().unwrap()));
    }
}
