//! The order in which the processes of a cluster are upgraded.

use std::fmt;

/// Which role is upgraded first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpgradeOrder {
    /// The order that `docs/guides/upgrade.md` prescribes.
    MastersFirst,
    /// The opposite of the documented order.
    AgentsFirst,
}

/// A process of a cluster, by zero-based index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClusterProcess {
    /// `xebec server`.
    Master(usize),
    /// `xebec agent`.
    Worker(usize),
}

impl fmt::Display for ClusterProcess {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ClusterProcess::Master(index) => write!(f, "m{}", index + 1),
            ClusterProcess::Worker(index) => write!(f, "w{}", index + 1),
        }
    }
}

/// Returns all processes of a cluster in upgrade order. A rollback uses the reverse order.
pub fn order(order: UpgradeOrder, masters: usize, workers: usize) -> Vec<ClusterProcess> {
    let (masters, workers) = ((0..masters).map(ClusterProcess::Master), (0..workers).map(ClusterProcess::Worker));
    match order {
        UpgradeOrder::MastersFirst => masters.chain(workers).collect(),
        UpgradeOrder::AgentsFirst => workers.chain(masters).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_process_is_upgraded_once() {
        let names = |first: UpgradeOrder| {
            order(first, 2, 1).iter().map(ClusterProcess::to_string).collect::<Vec<_>>().join(" ")
        };
        assert_eq!([names(UpgradeOrder::MastersFirst), names(UpgradeOrder::AgentsFirst)], ["m1 m2 w1", "w1 m1 m2"]);
    }
}
