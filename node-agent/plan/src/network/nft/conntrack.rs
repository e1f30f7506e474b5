//! The size of the connection tracking table, and each pod's share of it.
//!
//! The node and all its pods share one table, and the kernel drops all new connections when it is full. nftables'
//! `ct count` walks all of a pod's connections for each new one, so it cannot enforce a limit of tens of thousands.
//! Instead, connections are counted, and the largest users limited, only while the table is nearly full.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// kube-proxy's `conntrack.maxPerCore` and `conntrack.min`.
const PER_CORE: u64 = 32_768;
const MIN_SIZE: u64 = 131_072;
/// A pod that uses at most one twentieth of the table is never limited.
const GUARANTEED_SHARE_DIVISOR: u64 = 20;

/// Returns the minimum table size for this number of cores.
pub fn table_size(cores: u64) -> u64 {
    cores.saturating_mul(PER_CORE).max(MIN_SIZE)
}

/// The usage of the conntrack table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TableUsage {
    /// Entries in use.
    pub used: u64,
    /// Maximum number of entries; 0 means unlimited.
    pub size: u64,
}

impl TableUsage {
    /// Whether at least three quarters of the table is in use.
    pub fn is_nearly_full(self) -> bool {
        self.size > 0 && self.used >= self.size - self.size / 4
    }

    /// Returns the pods that may open no more connections, given each pod's count: the largest users, until all others
    /// together use less than half of the table.
    pub fn over_share(self, connections: &BTreeMap<IpAddr, u64>) -> BTreeSet<IpAddr> {
        let large = connections
            .iter()
            .filter(|(_, count)| self.is_nearly_full() && **count > self.size / GUARANTEED_SHARE_DIVISOR);
        let mut large: Vec<(u64, IpAddr)> = large.map(|(pod, count)| (*count, *pod)).collect();
        large.sort_unstable();
        let (mut limited, mut others) = (BTreeSet::new(), self.used);
        while let Some((count, pod)) = large.pop().filter(|_| others >= self.size / 2) {
            limited.insert(pod);
            others = others.saturating_sub(count);
        }
        limited
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conntrack_table_size_matches_kube_proxy() {
        assert_eq!([1, 4, 16].map(table_size), [131_072, 131_072, 524_288]);
    }

    #[test]
    fn only_the_largest_users_of_a_nearly_full_table_are_limited() {
        let pod = |number: u8| IpAddr::from([10, 42, 1, number]);
        let check = |used: u64, counts: &[u64], expect: &[u8]| {
            let connections = (0..).zip(counts).map(|(number, count)| (pod(number), *count)).collect();
            let limited = TableUsage { used, size: 1000 }.over_share(&connections);
            assert_eq!(limited, expect.iter().copied().map(pod).collect(), "{used}: {counts:?}");
        };
        check(740, &[740], &[]);
        check(800, &[150, 640], &[1]);
        check(800, &[190, 210, 205, 195], &[1, 2]);
        check(990, &[50, 10], &[]);
    }
}
