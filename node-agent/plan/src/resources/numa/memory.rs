//! The memory manager: tracks memory by NUMA node and its assignment to containers of Guaranteed pods.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{Container, PodSpec};
use serde::{Deserialize, Serialize};
use xebec_model::quantity::Quantity;

use crate::pod_spec::restart::non_concurrent_containers;
use crate::resources::numa_nodes::NumaNodes;
use crate::resources::{allows_exclusive_resources, whole_units};

/// Bytes of memory and huge pages, by resource name.
pub type MemoryAmounts = BTreeMap<String, i64>;

/// The resource name of ordinary memory.
const MEMORY: &str = "memory";

/// The memory assigned to a container from a set of NUMA nodes.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemoryAssignment {
    /// The NUMA nodes that provide it together.
    pub nodes: NumaNodes,
    pub amounts: MemoryAmounts,
}

/// The memory of all NUMA nodes and its assignments.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NumaMemory {
    sizes: BTreeMap<u32, MemoryAmounts>,
    /// Keyed by pod UID and container name.
    assignments: BTreeMap<String, BTreeMap<String, MemoryAssignment>>,
}

impl NumaMemory {
    /// Subtracts `reserved` from `sizes`. If it adds up to less than `min_reserved` bytes, the remainder is reserved on
    /// the lowest-numbered nodes.
    pub fn new(mut sizes: BTreeMap<u32, MemoryAmounts>, reserved: &ReservedMemory, min_reserved: i64) -> NumaMemory {
        let mut rest = min_reserved.saturating_sub(reserved.all()).max(0);
        for (node, amounts) in &mut sizes {
            let bytes = amounts.entry(MEMORY.to_owned()).or_default();
            *bytes = (*bytes - reserved.bytes_on(*node)).max(0);
            let withheld = rest.min(*bytes);
            (*bytes, rest) = (*bytes - withheld, rest - withheld);
        }
        NumaMemory { sizes, assignments: BTreeMap::new() }
    }

    /// Returns a copy without assignments.
    pub(super) fn without_assignments(&self) -> NumaMemory {
        NumaMemory { sizes: self.sizes.clone(), assignments: BTreeMap::new() }
    }

    /// Assigns a container's requests on these nodes. Returns whether they have enough.
    pub(super) fn allocate(&mut self, uid: &str, spec: &PodSpec, container: &Container, nodes: NumaNodes) -> bool {
        let amounts = pinned_requests(spec, container);
        if amounts.is_empty() {
            return true;
        }
        let reusable = non_concurrent_containers(spec, &container.name);
        if self.overlaps_other_group(uid, &reusable, nodes) {
            return false;
        }
        let mut after = self.clone();
        let pod = after.assignments.entry(uid.to_owned()).or_default();
        reuse_from(pod, &reusable, nodes, &amounts);
        let resources: Vec<String> = amounts.keys().cloned().collect();
        pod.insert(container.name.clone(), MemoryAssignment { nodes, amounts });
        let suffices = resources.iter().all(|resource| after.used(nodes, resource) <= after.size(nodes, resource));
        if suffices {
            *self = after;
        }
        suffices
    }

    /// Records an existing assignment.
    pub(super) fn adopt(&mut self, uid: &str, container: &str, assignment: MemoryAssignment) {
        self.assignments.entry(uid.to_owned()).or_default().insert(container.to_owned(), assignment);
    }

    /// Returns a container's assignment, or `None` if it may use the memory of all nodes.
    pub fn assignment(&self, uid: &str, container: &str) -> Option<&MemoryAssignment> {
        self.assignments.get(uid)?.get(container)
    }

    /// Returns the allocatable memory of each NUMA node, whether assigned or not.
    pub fn allocatable(&self) -> Vec<MemoryAssignment> {
        let assignment = |(node, amounts): (&u32, &MemoryAmounts)| MemoryAssignment {
            nodes: [*node].into_iter().collect(),
            amounts: amounts.clone(),
        };
        self.sizes.iter().map(assignment).collect()
    }

    /// Releases a pod's assignments.
    pub fn release(&mut self, uid: &str) {
        self.assignments.remove(uid);
    }

    /// Whether another assignment uses a different, overlapping set of nodes. It would then be unknown how much of that
    /// memory is on which node.
    fn overlaps_other_group(&self, uid: &str, reusable: &[String], nodes: NumaNodes) -> bool {
        let of_pod = |(pod, assignments): (&String, &BTreeMap<String, MemoryAssignment>)| {
            let concurrent = assignments.iter().filter(|(name, _)| pod != uid || !reusable.contains(name));
            concurrent.map(|(_, assignment)| assignment.nodes).any(|others| others != nodes && others.intersects(nodes))
        };
        self.assignments.iter().any(of_pod)
    }

    fn used(&self, nodes: NumaNodes, resource: &str) -> i64 {
        let assignments =
            self.assignments.values().flat_map(BTreeMap::values).filter(|assignment| assignment.nodes == nodes);
        assignments
            .filter_map(|assignment| assignment.amounts.get(resource))
            .fold(0_i64, |sum, bytes| sum.saturating_add(*bytes))
    }

    fn size(&self, nodes: NumaNodes, resource: &str) -> i64 {
        let sizes = nodes.iter().filter_map(|node| self.sizes.get(&node)?.get(resource));
        sizes.fold(0_i64, |sum, bytes| sum.saturating_add(*bytes))
    }
}

/// Reuses the memory of containers that never run at the same time as the next one, because the scheduler counts it
/// only once.
fn reuse_from(
    pod: &mut BTreeMap<String, MemoryAssignment>,
    reusable: &[String],
    nodes: NumaNodes,
    amounts: &MemoryAmounts,
) {
    for (resource, amount) in amounts {
        let mut missing = *amount;
        for name in reusable {
            let assignment = pod.get_mut(name).filter(|assignment| assignment.nodes == nodes);
            if let Some(held) = assignment.and_then(|assignment| assignment.amounts.get_mut(resource)) {
                let part = missing.min(*held);
                (*held, missing) = (*held - part, missing - part);
            }
        }
    }
}

/// Returns the amounts that must be pinned to NUMA nodes for a container.
fn pinned_requests(spec: &PodSpec, container: &Container) -> MemoryAmounts {
    if !allows_exclusive_resources(spec) {
        return MemoryAmounts::new();
    }
    let requests = container.resources.iter().flat_map(|resources| resources.requests.iter().flatten());
    let memory = requests.filter(|(name, _)| *name == MEMORY || name.starts_with("hugepages-"));
    memory.map(|(name, amount)| (name.clone(), whole_units(amount))).filter(|(_, bytes)| *bytes > 0).collect()
}

/// Bytes of memory reserved for the system, by NUMA node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReservedMemory(BTreeMap<u32, i64>);

/// The error for an invalid or duplicate memory reservation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is an invalid or duplicate NUMA memory reservation; expected a value such as 0:memory=1Gi")]
pub struct ParseReservedMemoryError(String);

impl ReservedMemory {
    /// Parses the kubelet's syntax, with nodes in separate values or separated by semicolons.
    pub fn read(texts: &[String]) -> Result<ReservedMemory, ParseReservedMemoryError> {
        let mut found = BTreeMap::new();
        let parts = texts.iter().flat_map(|text| text.split(';')).map(str::trim).filter(|part| !part.is_empty());
        for part in parts {
            let invalid = || ParseReservedMemoryError(part.to_owned());
            let (node, bytes) = reserved(part).ok_or_else(invalid)?;
            if found.insert(node, bytes).is_some() {
                return Err(invalid());
            }
        }
        Ok(ReservedMemory(found))
    }

    /// Returns the NUMA nodes that have a reservation.
    pub fn nodes(&self) -> impl Iterator<Item = u32> {
        self.0.keys().copied()
    }

    /// Returns the total in bytes.
    pub fn all(&self) -> i64 {
        self.0.values().fold(0_i64, |sum, bytes| sum.saturating_add(*bytes))
    }

    fn bytes_on(&self, node: u32) -> i64 {
        self.0.get(&node).copied().unwrap_or_default()
    }
}

fn reserved(part: &str) -> Option<(u32, i64)> {
    let (node, amount) = part.split_once(':')?;
    let bytes = Quantity::parse(amount.trim().strip_prefix("memory=")?).ok()?.value();
    Some((node.trim().parse().ok()?, bytes)).filter(|_| bytes >= 0)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Two nodes with 8 allocatable bytes each, and 2 bytes of huge pages on the second.
    fn memory() -> NumaMemory {
        let amounts =
            |memory, huge| MemoryAmounts::from([(MEMORY.to_owned(), memory), ("hugepages-2Mi".to_owned(), huge)]);
        NumaMemory::new([(0, amounts(10, 0)), (1, amounts(9, 2))].into(), &reserved_of(&["0:memory=1;1:memory=1"]), 3)
    }

    fn reserved_of(texts: &[&str]) -> ReservedMemory {
        ReservedMemory::read(&texts.iter().map(|text| (*text).to_owned()).collect::<Vec<_>>()).unwrap()
    }

    /// Returns a Guaranteed pod whose init and regular containers request these amounts of memory.
    fn spec(init: &[&str], main: &[&str]) -> PodSpec {
        let container = |bytes: &&str| {
            let amounts = json!({"cpu": "1", "memory": bytes});
            json!({"name": format!("of-{bytes}"), "resources": {"requests": amounts, "limits": amounts}})
        };
        let containers_with = |amounts: &[&str]| amounts.iter().map(container).collect::<Vec<_>>();
        serde_json::from_value(json!({"initContainers": containers_with(init), "containers": containers_with(main)}))
            .unwrap()
    }

    fn allocate(memory: &mut NumaMemory, uid: &str, spec: &PodSpec, nodes: &[u32]) -> bool {
        let nodes = nodes.iter().copied().collect();
        xebec_model::pod_resources::containers(spec).all(|container| memory.allocate(uid, spec, container, nodes))
    }

    #[test]
    fn allocatable_excludes_reserved_memory() {
        let memory = memory();
        let size = |nodes: &[u32], resource| memory.size(nodes.iter().copied().collect(), resource);
        assert_eq!([size(&[0], MEMORY), size(&[1], MEMORY), size(&[0, 1], MEMORY)], [8, 8, 16]);
        let all = memory
            .allocatable()
            .into_iter()
            .map(|assignment| (assignment.nodes.list().to_string(), assignment.amounts[MEMORY]));
        assert_eq!(all.collect::<Vec<_>>(), [("0".to_owned(), 8), ("1".to_owned(), 8)]);
        assert_eq!([size(&[0], "hugepages-2Mi"), size(&[0, 1], "hugepages-2Mi"), size(&[5], MEMORY)], [0, 2, 0]);
    }

    #[test]
    fn containers_reuse_the_memory_of_init_containers() {
        let mut memory = memory();
        assert!(allocate(&mut memory, "a", &spec(&["5"], &["3", "4"]), &[0]), "at most seven bytes are in use at once");
        assert!(!allocate(&mut memory, "b", &spec(&[], &["2"]), &[0]));
        assert!(allocate(&mut memory, "b", &spec(&[], &["1"]), &[0]));
        assert_eq!(
            (memory.assignment("b", "of-2"), memory.assignment("b", "of-1").unwrap().amounts[MEMORY]),
            (None, 1)
        );
        memory.release("a");
        assert!(allocate(&mut memory, "c", &spec(&["6"], &["7"]), &[0]));
        let shared = serde_json::from_value(json!({"containers": [{"name": "a"}]})).unwrap();
        assert!(
            allocate(&mut memory, "d", &shared, &[0]) && memory.assignment("d", "a").is_none(),
            "a container without requests gets no assignment"
        );
    }

    #[test]
    fn multi_node_group_cannot_overlap_a_single_node_assignment() {
        let mut memory = memory();
        assert!(allocate(&mut memory, "a", &spec(&[], &["9"]), &[0, 1]));
        assert!(!allocate(&mut memory, "b", &spec(&[], &["1"]), &[0]));
        assert!(allocate(&mut memory, "b", &spec(&[], &["7"]), &[0, 1]));
        assert!(!allocate(&mut memory, "c", &spec(&[], &["1"]), &[0, 1]));
    }

    #[test]
    fn reserved_memory_is_parsed_as_by_the_kubelet() {
        assert_eq!(reserved_of(&["0:memory=1Ki; 1:memory=2Ki"]), reserved_of(&["0:memory=1Ki", "1:memory=2Ki"]));
        assert_eq!(reserved_of(&[]).all(), 0);
        for invalid in ["1Gi", "0:memory=-1", "0:memory=1;0:memory=1", "0:hugepages-2Mi=1Gi", "x:memory=1"] {
            assert!(ReservedMemory::read(&[invalid.to_owned()]).is_err(), "{invalid}");
        }
    }
}
