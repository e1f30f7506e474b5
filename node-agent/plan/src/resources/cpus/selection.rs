//! Selects which free CPUs a container gets.
//!
//! CPUs come from a single NUMA node if one has enough, so that memory is local. The node with the fewest CPUs to spare
//! is preferred, to keep the others unfragmented. Within a node, whole cores come first, because sibling threads slow
//! each other down; a single thread is taken from a core that is already partly used.

use std::cmp::Reverse;

use super::CpuSet;

/// The CPUs of a machine, grouped by NUMA node and by core.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CpuTopology {
    all: CpuSet,
    nodes: Vec<CpuSet>,
    cores: Vec<CpuSet>,
}

impl CpuTopology {
    /// CPUs that are in no NUMA node form one extra node. A CPU that is in no core forms its own core.
    pub fn new(all: CpuSet, nodes: Vec<CpuSet>, cores: Vec<CpuSet>) -> CpuTopology {
        let (mut nodes, remaining) = disjoint(&all, nodes);
        nodes.extend(Some(remaining).filter(|remaining| !remaining.is_empty()));
        let (mut cores, remaining) = disjoint(&all, cores);
        cores.extend(remaining.iter().map(|cpu| CpuSet::from_iter([cpu])));
        CpuTopology { all, nodes, cores }
    }

    pub fn all(&self) -> &CpuSet {
        &self.all
    }

    /// Returns the maximum number of threads per core.
    pub(super) fn threads_per_core(&self) -> usize {
        self.cores.iter().map(CpuSet::len).max().unwrap_or(1)
    }

    /// Returns the CPUs of those cores that are entirely in `cpus`.
    pub(super) fn in_whole_cores(&self, cpus: &CpuSet) -> CpuSet {
        self.cores.iter().filter(|core| core.intersection(cpus) == **core).flat_map(CpuSet::iter).collect()
    }
}

/// Restricts the groups to `all` and removes overlaps. Also returns the CPUs that are in no group.
fn disjoint(all: &CpuSet, groups: Vec<CpuSet>) -> (Vec<CpuSet>, CpuSet) {
    let (mut found, mut remaining) = (Vec::new(), all.clone());
    for group in groups {
        let group = group.intersection(&remaining);
        if !group.is_empty() {
            remaining = remaining.difference(&group);
            found.push(group);
        }
    }
    (found, remaining)
}

/// Takes `count` of the free CPUs. Returns `None` if there are too few.
pub fn take(topology: &CpuTopology, free: &CpuSet, count: usize) -> Option<CpuSet> {
    let mut taken = CpuSet::default();
    while taken.len() < count {
        let missing = count - taken.len();
        let node_cpus = best_node(topology, &free.difference(&taken), missing)?;
        taken = taken.union_with(&take_from_node(topology, &node_cpus, missing));
    }
    Some(taken)
}

/// Returns the free CPUs of the best NUMA node: one that has enough, or else the one with the most.
fn best_node(topology: &CpuTopology, free: &CpuSet, missing: usize) -> Option<CpuSet> {
    let threads_per_core = topology.cores.iter().map(CpuSet::len).max()?;
    let in_cores = missing - missing % threads_per_core;
    let candidates =
        topology.nodes.iter().map(|node| node.intersection(free)).filter(|candidate| !candidate.is_empty());
    let candidates: Vec<CpuSet> = candidates.collect();
    let whole_core_shortfall = |candidate: &CpuSet| in_cores.saturating_sub(topology.in_whole_cores(candidate).len());
    let large_enough = candidates.iter().filter(|candidate| candidate.len() >= missing);
    let best = large_enough.min_by_key(|candidate| (whole_core_shortfall(candidate), candidate.len()));
    best.or_else(|| candidates.iter().min_by_key(|candidate| Reverse(candidate.len()))).cloned()
}

/// Takes `missing` CPUs from `node_cpus`, or all of them if there are fewer.
fn take_from_node(topology: &CpuTopology, node_cpus: &CpuSet, missing: usize) -> CpuSet {
    let mut taken = CpuSet::default();
    for core in topology.cores.iter().filter(|core| core.intersection(node_cpus) == **core) {
        if taken.len() + core.len() <= missing {
            taken = taken.union_with(core);
        }
    }
    let remaining = node_cpus.difference(&taken);
    let mut cores: Vec<CpuSet> = topology.cores.iter().map(|core| core.intersection(&remaining)).collect();
    cores.sort_by_key(CpuSet::len);
    let single = cores.iter().flat_map(CpuSet::iter).take(missing - taken.len());
    taken.union_with(&single.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two NUMA nodes with four cores of two threads each, numbered as Linux does.
    fn topology() -> CpuTopology {
        let nodes = ["0-3,8-11", "4-7,12-15"].map(|node| node.parse::<CpuSet>().unwrap());
        let cores = (0..8).map(|core| [core, core + 8].into_iter().collect());
        CpuTopology::new("0-15".parse().unwrap(), nodes.into(), cores.collect())
    }

    fn check(taken: &str, count: usize, expect: Option<&str>) {
        let free = topology().all().difference(&taken.parse().unwrap());
        let found = take(&topology(), &free, count).map(|found| found.to_string());
        assert_eq!(found.as_deref(), expect, "{count} without {taken:?}");
    }

    #[test]
    fn whole_cores_come_first() {
        check("", 2, Some("0,8"));
        check("", 4, Some("0-1,8-9"));
        check("", 3, Some("0-1,8"));
        check("0", 2, Some("1,9"));
    }

    #[test]
    fn single_thread_comes_from_a_partly_used_core() {
        check("", 1, Some("0"));
        check("1", 1, Some("9"));
        check("1", 3, Some("0,8-9"));
    }

    #[test]
    fn smallest_sufficient_numa_node_is_chosen() {
        check("0,8", 2, Some("1,9"));
        check("4-5,12-13", 4, Some("6-7,14-15"));
        check("4-5,12-13", 6, Some("0-2,8-10"));
        check("0-3", 2, Some("4,12"));
    }

    #[test]
    fn large_request_spans_as_few_numa_nodes_as_possible() {
        check("", 8, Some("0-3,8-11"));
        check("", 10, Some("0-4,8-12"));
        check("0,8", 8, Some("4-7,12-15"));
        check("0,8", 10, Some("1,4-7,9,12-15"));
        check("", 16, Some("0-15"));
        check("0", 16, None);
    }

    #[test]
    fn unknown_topology_treats_each_cpu_as_a_core() {
        let topology = CpuTopology::new("0-3".parse().unwrap(), Vec::new(), Vec::new());
        assert_eq!(take(&topology, topology.all(), 2), Some("0-1".parse().unwrap()));
    }
}
