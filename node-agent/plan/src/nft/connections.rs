//! The size of the connection tracking table, and each pod's share of it.
//!
//! The node and all its pods share one table, and the kernel drops everybody's new connections when it is full. nftables' `ct count` walks
//! all of a pod's connections for each new one, so it cannot serve as a limit of tens of thousands. Instead, pods are only counted, and
//! the largest users limited, while the table is nearly full.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// kube-proxy's `conntrack.maxPerCore` and `conntrack.min`.
const PER_CORE: u64 = 32_768;
const LEAST: u64 = 131_072;
/// A pod with no more than this fraction of the table (one twentieth) is never limited.
const GUARANTEED: u64 = 20;

/// How many entries the table should have room for, at least.
pub fn table_size(cores: u64) -> u64 {
    cores.saturating_mul(PER_CORE).max(LEAST)
}

/// How full the table is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TableUsage {
    /// Entries in use.
    pub used: u64,
    /// Entries at most; 0 means no limit.
    pub size: u64,
}

impl TableUsage {
    /// Whether three quarters are in use.
    pub fn is_nearly_full(self) -> bool {
        self.size > 0 && self.used >= self.size - self.size / 4
    }

    /// The pods that may open no more connections, given how many each has opened: the largest users, until all others together use
    /// less than half of the table.
    pub fn over_share(self, connections: &BTreeMap<IpAddr, u64>) -> BTreeSet<IpAddr> {
        let large = connections.iter().filter(|(_, count)| self.is_nearly_full() && **count > self.size / GUARANTEED);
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
    fn the_table_is_as_large_as_with_kube_proxy() {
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
