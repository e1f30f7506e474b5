//! Tracks the allocated pod CIDRs, so that the lowest free one is found without a scan.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::once;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use ipnetwork::IpNetwork;
use xebec_model::networking::family::Family;

/// A pod CIDR, as its index among all subnets of that size in its family.
type SubnetIndex = (Family, u128);

#[derive(Default)]
pub(super) struct AllocatedCidrs {
    /// The number of nodes that have each CIDR.
    taken: BTreeMap<SubnetIndex, usize>,
    /// The free CIDRs that directly follow an allocated one.
    gaps: BTreeSet<SubnetIndex>,
}

impl AllocatedCidrs {
    pub(super) fn insert(&mut self, range: IpNetwork) {
        let (family, number) = number(range.network());
        *self.taken.entry((family, number)).or_default() += 1;
        self.gaps.remove(&(family, number));
        if !self.taken.contains_key(&(family, number + 1)) {
            self.gaps.insert((family, number + 1));
        }
    }

    pub(super) fn remove(&mut self, range: IpNetwork) {
        let (family, number) = number(range.network());
        let Some(nodes) = self.taken.get_mut(&(family, number)) else { return };
        *nodes -= 1;
        if *nodes > 0 {
            return;
        }
        self.taken.remove(&(family, number));
        self.gaps.remove(&(family, number + 1));
        if number.checked_sub(1).is_some_and(|before| self.taken.contains_key(&(family, before))) {
            self.gaps.insert((family, number));
        }
    }

    /// Returns the unallocated CIDRs within the cluster CIDR, lowest first.
    pub(super) fn free(&self, cluster: IpNetwork) -> impl Iterator<Item = IpNetwork> {
        let (family, first) = number(cluster.network());
        let end = first + prefix(family).checked_sub(cluster.prefix()).map_or(0, |bits| 1 << bits);
        let gaps = self.gaps.range((family, first + 1)..).take_while(move |gap| **gap < (family, end));
        let run = move |start: u128| (start..end).take_while(move |next| !self.taken.contains_key(&(family, *next)));
        once(first).chain(gaps.map(|(_, start)| *start)).flat_map(run).filter_map(move |number| range(family, number))
    }
}

/// Returns the prefix length of a node's pod CIDR: room for 254 pods in IPv4, the size of one link in IPv6.
fn prefix(family: Family) -> u8 {
    match family {
        Family::V4 => 24,
        Family::V6 => 64,
    }
}

fn number(address: IpAddr) -> SubnetIndex {
    match address {
        IpAddr::V4(address) => (Family::V4, (address.to_bits() >> (32 - prefix(Family::V4))).into()),
        IpAddr::V6(address) => (Family::V6, address.to_bits() >> (128 - prefix(Family::V6))),
    }
}

fn range(family: Family, number: u128) -> Option<IpNetwork> {
    let address: IpAddr = match family {
        Family::V4 => Ipv4Addr::from_bits(u32::try_from(number << (32 - prefix(family))).ok()?).into(),
        Family::V6 => Ipv6Addr::from_bits(number << (128 - prefix(family))).into(),
    };
    IpNetwork::new(address, prefix(family)).ok()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    fn free(cluster: &str, taken: &[&str]) -> Vec<String> {
        let mut ranges = AllocatedCidrs::default();
        taken.iter().for_each(|range| ranges.insert(range.parse().unwrap()));
        ranges.free(cluster.parse().unwrap()).take(3).map(|range| range.to_string()).collect()
    }

    #[test]
    fn free_cidrs_lie_within_the_cluster_cidr() {
        assert_eq!(free("10.42.0.0/23", &["10.42.0.0/24", "10.42.7.0/24", "fd00::/64"]), ["10.42.1.0/24"]);
        assert_eq!(free("fd00:42::/63", &["10.42.0.0/24"]), ["fd00:42::/64", "fd00:42:0:1::/64"]);
        assert_eq!(free("255.255.255.0/24", &["255.255.255.0/24"]), [""; 0]);
        assert_eq!(free("10.42.0.0/25", &[]), [""; 0]);
    }

    #[test]
    fn smaller_cidr_occupies_its_whole_subnet() {
        assert_eq!(free("10.42.0.0/23", &["10.42.0.128/25"]), ["10.42.1.0/24"]);
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn free_cidrs_match_a_simple_model(changes in prop::collection::vec((0..12_u8, any::<bool>()), 0..60)) {
            let cidr = |third: u8| IpNetwork::new([10, 42, third, 0].into(), 24).unwrap();
            let (mut ranges, mut model) = (AllocatedCidrs::default(), Vec::new());
            for (third, is_insert) in changes {
                if is_insert {
                    ranges.insert(cidr(third));
                    model.push(third);
                } else if let Some(index) = model.iter().position(|taken| *taken == third) {
                    ranges.remove(cidr(model.swap_remove(index)));
                }
                let expected: Vec<IpNetwork> = (4..8).filter(|third| !model.contains(third)).map(cidr).collect();
                prop_assert_eq!(ranges.free("10.42.4.0/22".parse().unwrap()).collect::<Vec<_>>(), expected);
            }
        }
    }
}
