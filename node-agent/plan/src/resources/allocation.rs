//! Tracks the CPU and memory that a node has allocated to its pods, and decides whether a resize fits.
//!
//! New pods get their allocation immediately, because admission has already checked that they fit
//! (`node/admission.rs`). A running pod that requests more gets it if the node has enough free. Otherwise it waits
//! until other pods need less, or indefinitely if the node is too small.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::PodSpec;
use serde::{Deserialize, Serialize};

use super::requests::Requests;
use crate::resources::{NodeResources, allows_exclusive_resources};

/// The reason why a resize is not granted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ResizeRejection {
    /// Other pods hold the resources. The resize is retried when they need less.
    Deferred(String),
    /// The resize can never be granted on this node.
    Infeasible(String),
}

/// A resource of which the node has too little.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shortage {
    /// The resource name, as in pod specs.
    pub resource: &'static str,
    /// Whether the request would not fit even on an empty node.
    pub lasts: bool,
    /// A human-readable message.
    pub message: String,
}

/// The allocations of all pods on a node.
#[derive(Clone, Debug, Default)]
pub struct NodeAllocations {
    allocatable: NodeResources,
    /// Whether containers may get exclusive CPUs.
    exclusive_cpus: bool,
    /// Whether container memory may be pinned to NUMA nodes.
    numa_memory: bool,
    pods: BTreeMap<String, Requests>,
}

impl NodeAllocations {
    /// Starts without allocations. `allocatable` is the total available to pods.
    pub fn new(allocatable: NodeResources) -> NodeAllocations {
        NodeAllocations { allocatable, ..NodeAllocations::default() }
    }

    /// Sets whether containers may get exclusive CPUs.
    #[must_use]
    pub fn with_exclusive_cpus(self, exclusive_cpus: bool) -> NodeAllocations {
        NodeAllocations { exclusive_cpus, ..self }
    }

    /// Sets whether container memory may be pinned to NUMA nodes.
    #[must_use]
    pub fn with_numa_memory(self, numa_memory: bool) -> NodeAllocations {
        NodeAllocations { numa_memory, ..self }
    }

    /// Whether this pod's memory is pinned to NUMA nodes.
    pub fn pins_memory(&self, spec: &PodSpec) -> bool {
        self.numa_memory && allows_exclusive_resources(spec)
    }

    /// Whether this pod's containers may have exclusive CPUs. The specific CPUs are chosen when they start.
    pub fn pins_cpus(&self, spec: &PodSpec) -> bool {
        self.exclusive_cpus && allows_exclusive_resources(spec)
    }

    /// Checks whether the pod may change its allocation to `requested`. A request that does not grow is always
    /// accepted.
    pub fn check_resize(&self, uid: &str, requested: Requests) -> Result<(), ResizeRejection> {
        let current = self.of(uid);
        let others = self.pods.iter().filter(|(other, _)| *other != uid);
        let shortages = self.shortages(requested, current, others.map(|(_, pod)| *pod));
        let message = shortages.iter().map(|shortage| shortage.message.as_str()).collect::<Vec<_>>().join("; ");
        match (shortages.is_empty(), shortages.iter().any(|shortage| shortage.lasts)) {
            (true, _) => Ok(()),
            (false, true) => Err(ResizeRejection::Infeasible(message)),
            (false, false) => Err(ResizeRejection::Deferred(message)),
        }
    }

    /// Returns the resources that do not suffice for a pod to grow from `current` to `requested`, given the other pods'
    /// allocations.
    pub fn shortages(
        &self,
        requested: Requests,
        current: Requests,
        others: impl Iterator<Item = Requests>,
    ) -> Vec<Shortage> {
        let used = others.fold(Requests::default(), Requests::saturating_add);
        let NodeResources { cpu_milli, memory_bytes, .. } = self.allocatable;
        let cpu = (requested.cpu_milli, current.cpu_milli, used.cpu_milli, cpu_milli);
        let memory = (requested.memory_bytes, current.memory_bytes, used.memory_bytes, memory_bytes);
        let insufficient = [("cpu", "m", cpu), ("memory", " bytes", memory)].into_iter();
        let insufficient = insufficient.filter(|(_, _, (requested, current, used, allocatable))| {
            requested > current && *requested > allocatable - used
        });
        let shortages = insufficient.map(|(resource, unit, (requested, _, used, allocatable))| {
            let free = (allocatable - used).max(0);
            let message = format!(
                "{resource}: {requested}{unit} requested, {free}{unit} of the node's {allocatable}{unit} are free"
            );
            Shortage { resource, lasts: requested > allocatable, message }
        });
        shortages.collect()
    }

    /// Returns a pod's allocation.
    pub fn of(&self, uid: &str) -> Requests {
        self.pods.get(uid).copied().unwrap_or_default()
    }

    /// Sets a pod's allocation, or removes it with `None`. Returns whether resources were freed.
    pub fn set(&mut self, uid: &str, requests: Option<Requests>) -> bool {
        let before = match requests {
            Some(requests) => self.pods.insert(uid.to_owned(), requests),
            None => self.pods.remove(uid),
        };
        let (before, now) = (before.unwrap_or_default(), requests.unwrap_or_default());
        before.cpu_milli > now.cpu_milli || before.memory_bytes > now.memory_bytes
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn pod_level_resources_get_no_exclusive_cpus() {
        let allocations = NodeAllocations::default().with_exclusive_cpus(true);
        let amounts = json!({"cpu": "2", "memory": "1Gi"});
        let resources = json!({"requests": amounts, "limits": amounts});
        let container_level = json!({"containers": [{"name": "a", "resources": resources}]});
        let pod_level = json!({"containers": [{"name": "a"}], "resources": resources});
        let pins = |spec| allocations.pins_cpus(&serde_json::from_value(spec).unwrap());
        assert_eq!([container_level, pod_level].map(pins), [true, false]);
    }

    #[test]
    fn only_growing_requests_must_fit() {
        let mut allocations =
            NodeAllocations::new(NodeResources { cpu_milli: 2000, memory_bytes: 1000, storage_bytes: 0 });
        let requests = |cpu_milli, memory_bytes| Requests { cpu_milli, memory_bytes };
        assert!(!allocations.set("a", Some(requests(1500, 600))));
        assert!(
            !allocations.set("b", Some(requests(500, 600))),
            "a new pod is recorded even if it overcommits the node"
        );
        assert_eq!(
            allocations.check_resize("a", requests(1000, 600)),
            Ok(()),
            "memory is overcommitted, but the request does not grow"
        );
        let deferred = "cpu: 1600m requested, 1500m of the node's 2000m are free";
        assert_eq!(allocations.check_resize("a", requests(1600, 600)), Err(ResizeRejection::Deferred(deferred.into())));
        let infeasible = "memory: 1001 bytes requested, 400 bytes of the node's 1000 bytes are free";
        assert_eq!(
            allocations.check_resize("a", requests(1500, 1001)),
            Err(ResizeRejection::Infeasible(infeasible.into()))
        );
        assert!(allocations.set("b", None));
        assert_eq!(allocations.check_resize("a", requests(1600, 600)), Ok(()));
    }
}
