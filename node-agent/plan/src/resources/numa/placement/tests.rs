//! Tests the placement of containers on NUMA nodes.

use serde_json::{Value, json};

use super::*;
use crate::resources::cpus::selection::CpuTopology;
use crate::resources::devices::Device;
use crate::resources::numa::{MemoryAmounts, ReservedMemory};

const GPU: &str = "example.com/gpu";

/// Two NUMA nodes, each with four CPUs and 100 bytes of memory. The first CPU is reserved.
fn pools() -> ExclusiveResources {
    let nodes = nodes().into_values().collect();
    let sizes = [0_u32, 1].map(|node| (node, MemoryAmounts::from([("memory".to_owned(), 100)])));
    ExclusiveResources {
        cpus: Some(CpuPool::new(CpuTopology::new("0-7".parse().unwrap(), nodes, Vec::new()), &CpuSet::default())),
        devices: DeviceAllocations::default(),
        memory: Some(NumaMemory::new(sizes.into(), &ReservedMemory::default(), 0)),
    }
}

fn nodes() -> BTreeMap<u32, CpuSet> {
    [(0_u32, "0-3"), (1, "4-7")].map(|(node, cpus)| (node, cpus.parse::<CpuSet>().unwrap())).into()
}

/// Returns one GPU for each list of NUMA nodes.
fn gpus(numa_nodes: &[&[i64]]) -> Inventory {
    let mut inventory = Inventory::default();
    let device = |(number, numa_nodes): (usize, &&[i64])| {
        (format!("gpu{number}"), Device { healthy: true, numa_nodes: numa_nodes.to_vec() })
    };
    inventory.list(GPU, numa_nodes.iter().enumerate().map(device).collect());
    inventory
}

fn container(name: &str, cpu: &str, memory: &str, gpus: &str) -> Value {
    let amounts = json!({"cpu": cpu, "memory": memory, GPU: gpus});
    json!({"name": name, "resources": {"requests": amounts, "limits": amounts}})
}

fn spec(containers: &[Value]) -> PodSpec {
    serde_json::from_value(json!({"containers": containers})).unwrap()
}

fn numa(policy: TopologyPolicy, scope: TopologyScope) -> TopologyManager {
    TopologyManager { policy, scope, nodes: nodes() }
}

/// Formats each container's CPUs, devices and memory nodes.
fn describe(placements: &NumaPlacements) -> Vec<String> {
    let ids = |placement: &NumaPlacement| {
        placement.devices.values().flat_map(|grant| grant.ids.clone()).collect::<Vec<_>>().join(",")
    };
    let memory = |placement: &NumaPlacement| {
        placement.memory.as_ref().map(|share| share.nodes.list().to_string()).unwrap_or_default()
    };
    placements
        .iter()
        .map(|(name, placement)| format!("{name}: {}/{}/{}", placement.cpus, ids(placement), memory(placement)))
        .collect()
}

/// Admits the pods one after another, simulating an agent restart before each.
fn check(numa: &TopologyManager, inventory: &Inventory, pods: &[(PodSpec, Result<&[&str], &str>)]) {
    let mut known: Vec<NumaPlacements> = Vec::new();
    for (number, (spec, expect)) in pods.iter().enumerate() {
        let mut pools = pools();
        known.iter().enumerate().for_each(|(uid, placements)| numa.adopt(&mut pools, &uid.to_string(), placements));
        let found = numa.place(&pools, inventory, &number.to_string(), spec);
        let actual = found.as_ref().map(|(_, placements)| describe(placements)).map_err(PlacementError::reason);
        assert_eq!(
            actual,
            expect.map(|lines| lines.iter().map(|line| (*line).to_owned()).collect::<Vec<_>>()),
            "pod {number}"
        );
        known.push(found.map(|(_, placements)| placements).unwrap_or_default());
    }
}

#[test]
fn single_numa_node_policy_aligns_resources_or_rejects_the_pod() {
    let (inventory, two) = (gpus(&[&[0], &[1]]), spec(&[container("a", "2", "60", "1")]));
    check(
        &numa(TopologyPolicy::SingleNumaNode, TopologyScope::Container),
        &inventory,
        &[
            (two.clone(), Ok(&["a: 1-2/gpu0/0"])),
            (two.clone(), Ok(&["a: 4-5/gpu1/1"])),
            (spec(&[container("a", "2", "10", "0")]), Ok(&["a: 6-7//1"])),
            (spec(&[container("a", "1", "60", "0")]), Err("TopologyAffinityError")),
            (spec(&[json!({"name": "a"})]), Ok(&[])),
        ],
    );
}

#[test]
fn scope_selects_container_or_pod_alignment() {
    let both = spec(&[container("a", "3", "10", "0"), container("b", "3", "10", "0")]);
    let per_container: &[&str] = &["a: 1-3//0", "b: 4-6//1"];
    let check = |policy, scope, expect| check(&numa(policy, scope), &gpus(&[]), &[(both.clone(), expect)]);
    check(TopologyPolicy::SingleNumaNode, TopologyScope::Container, Ok(per_container));
    check(TopologyPolicy::SingleNumaNode, TopologyScope::Pod, Err("TopologyAffinityError"));
}

#[test]
fn devices_without_topology_do_not_constrain_placement() {
    let one_container = spec(&[container("a", "2", "10", "1")]);
    check(&numa(TopologyPolicy::Restricted, TopologyScope::Pod), &gpus(&[&[]]), &[(one_container, Ok(&["a: 1-2//0"]))]);
}

#[test]
fn best_effort_admits_unaligned_pods() {
    let large = spec(&[container("a", "3", "10", "1")]);
    check(
        &numa(TopologyPolicy::BestEffort, TopologyScope::Container),
        &gpus(&[&[1]]),
        &[
            (large.clone(), Ok(&["a: 4-6/gpu0/1"])),
            (spec(&[container("a", "3", "10", "0")]), Ok(&["a: 1-3//0"])),
            (spec(&[container("a", "2", "10", "0")]), Ok(&["a: //0"])),
        ],
    );
}

#[test]
fn memory_is_pinned_even_with_policy_none() {
    let requesting = |memory| spec(&[container("a", "2", memory, "0")]);
    check(
        &numa(TopologyPolicy::None, TopologyScope::Container),
        &gpus(&[]),
        &[
            (requesting("80"), Ok(&["a: //0"])),
            (requesting("80"), Ok(&["a: //1"])),
            (requesting("30"), Err("UnexpectedAdmissionError")),
            (requesting("20"), Ok(&["a: //0"])),
        ],
    );
}
