//! Reads the machine's CPU and NUMA topology.

use std::collections::BTreeMap;
use std::path::Path;

use xebec_node_plan::resources::cpus::CpuSet;
use xebec_node_plan::resources::cpus::selection::CpuTopology;
use xebec_node_plan::resources::numa::MemoryAmounts;

use super::huge_pages;
use super::system::parse_meminfo;

/// The sysfs directory that describes the topology.
pub(crate) const SYSFS_SYSTEM_DIR: &str = "/sys/devices/system";

/// Returns the online CPUs, grouped by NUMA node and core.
pub(crate) fn topology(system: &Path) -> CpuTopology {
    let online_cpus = cpus(&system.join("cpu/online")).unwrap_or_default();
    let nodes = numbers(&system.join("node"), "node").into_iter();
    let nodes = nodes.filter_map(|node| cpus(&system.join(format!("node/node{node}/cpulist"))));
    let cores =
        online_cpus.iter().filter_map(|cpu| cpus(&system.join(format!("cpu/cpu{cpu}/topology/thread_siblings_list"))));
    let (nodes, cores) = (nodes.collect(), cores.collect());
    CpuTopology::new(online_cpus, nodes, cores)
}

/// Returns the CPUs and memory of each NUMA node. A kernel without NUMA support is treated as one node with all memory.
pub(crate) fn numa_nodes(system: &Path, memory_bytes: i64) -> BTreeMap<u32, (CpuSet, MemoryAmounts)> {
    let node = |number: u32| {
        let directory = system.join(format!("node/node{number}"));
        Some((number, (cpus(&directory.join("cpulist"))?, memory(&directory))))
    };
    let found: BTreeMap<_, _> = numbers(&system.join("node"), "node").into_iter().filter_map(node).collect();
    if !found.is_empty() {
        return found;
    }
    let online_cpus = cpus(&system.join("cpu/online")).unwrap_or_default();
    BTreeMap::from([(0, (online_cpus, MemoryAmounts::from([("memory".to_owned(), memory_bytes)])))])
}

/// Returns a NUMA node's huge pages by size, and its remaining regular memory.
fn memory(node: &Path) -> MemoryAmounts {
    let text = std::fs::read_to_string(node.join("meminfo")).unwrap_or_default();
    let to_i64 = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
    let total = parse_meminfo(&text, "MemTotal:").map_or(0, to_i64);
    let huge = huge_pages::read(&node.join("hugepages")).into_iter();
    let mut amounts: MemoryAmounts = huge.map(|(size, bytes)| (size.resource(), to_i64(bytes))).collect();
    let remaining = amounts.values().fold(total, |remaining, bytes| remaining.saturating_sub(*bytes));
    amounts.insert("memory".to_owned(), remaining.max(0));
    amounts
}

fn cpus(file: &Path) -> Option<CpuSet> {
    std::fs::read_to_string(file).ok()?.parse().ok()
}

/// Returns the sorted numbers of directories such as `node0`.
fn numbers(directory: &Path, name: &str) -> Vec<u32> {
    let entries = std::fs::read_dir(directory).into_iter().flatten().flatten();
    let number = |entry: std::fs::DirEntry| entry.file_name().to_str()?.strip_prefix(name)?.parse().ok();
    let mut numbers: Vec<u32> = entries.filter_map(number).collect();
    numbers.sort_unstable();
    numbers
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topology_and_numa_memory_are_read_from_sysfs() {
        let system = tempfile::tempdir().unwrap();
        let write = |path: &str, text: &str| {
            let path = system.path().join(path);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        };
        write("cpu/online", "0-3\n");
        write("node/node0/cpulist", "0,2\n");
        write("node/node1/cpulist", "1,3\n");
        for (cpu, siblings) in [(0, "0,2"), (1, "1,3"), (2, "0,2"), (3, "1,3")] {
            write(&format!("cpu/cpu{cpu}/topology/thread_siblings_list"), siblings);
        }
        let pairs = || ["0,2", "1,3"].map(|pair| pair.parse::<CpuSet>().unwrap()).to_vec();
        assert_eq!(topology(system.path()), CpuTopology::new("0-3".parse().unwrap(), pairs(), pairs()));
        write("node/node1/meminfo", "Node 1 MemTotal:        8192 kB\nNode 1 MemFree:         4096 kB\n");
        write("node/node1/hugepages/hugepages-2048kB/nr_hugepages", "1\n");
        let amounts = |memory, huge| {
            let huge = (huge > 0).then(|| ("hugepages-2Mi".to_owned(), huge));
            huge.into_iter().chain([("memory".to_owned(), memory)]).collect::<MemoryAmounts>()
        };
        let [first, second]: [CpuSet; 2] = pairs().try_into().unwrap();
        let nodes = [(0, (first, amounts(0, 0))), (1, (second, amounts(6 << 20, 2 << 20)))];
        assert_eq!(numa_nodes(system.path(), 7), BTreeMap::from(nodes));
        std::fs::remove_dir_all(system.path().join("node")).unwrap();
        let single_node = (0, ("0-3".parse().unwrap(), amounts(7, 0)));
        assert_eq!(numa_nodes(system.path(), 7), BTreeMap::from([single_node]));
    }
}
