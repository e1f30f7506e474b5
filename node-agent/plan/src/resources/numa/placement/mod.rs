//! Reserves the exclusive resources of a new pod.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{Container, PodSpec};
use serde::{Deserialize, Serialize};
use xebec_model::pod_resources::containers;

use super::policy::{TopologyHint, Unaligned};
use super::{MemoryAssignment, NumaMemory, TopologyPolicy, TopologyScope};
use crate::resources::allows_exclusive_resources;
use crate::resources::cpus;
use crate::resources::cpus::{CpuPool, CpuSet, CpuShortage};
use crate::resources::devices::{DeviceAllocations, DeviceGrants, DeviceResource, Inventory, device_requests};
use crate::resources::numa_nodes::NumaNodes;

/// The node's exclusively assignable resources and their assignments.
#[derive(Clone, Debug, Default)]
pub struct ExclusiveResources {
    /// `None` if all containers share all CPUs.
    pub cpus: Option<CpuPool>,
    /// Devices from device plugins.
    pub devices: DeviceAllocations,
    /// `None` if all containers use the memory of all NUMA nodes.
    pub memory: Option<NumaMemory>,
}

/// The resources reserved for a container at pod admission.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NumaPlacement {
    /// The NUMA nodes that its CPUs and devices are aligned to; `None` means any.
    pub nodes: Option<NumaNodes>,
    /// Its exclusive CPUs.
    pub cpus: CpuSet,
    /// Its devices. It may get others on the same NUMA nodes if the plugin prefers them.
    pub devices: DeviceGrants,
    /// Its memory; `None` if it uses the memory of all nodes.
    pub memory: Option<MemoryAssignment>,
}

/// The placements of a pod, by container name.
pub type NumaPlacements = BTreeMap<String, NumaPlacement>;

/// The reason why a pod's resources cannot be placed as the node's policies require.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum PlacementError {
    /// The resources cannot be aligned as the topology manager policy requires.
    #[error("{0}: cannot be allocated with the NUMA alignment that --topology-manager-policy requires")]
    Apart(String),
    #[error("no set of NUMA nodes has enough free memory or huge pages for container {0}")]
    Memory(String),
    /// A container would share a core, which the CPU manager's options forbid.
    #[error(transparent)]
    Cores(#[from] CpuShortage),
}

impl PlacementError {
    /// Returns the kubelet's status reason for the error.
    pub fn reason(&self) -> &'static str {
        match self {
            PlacementError::Apart(_) => "TopologyAffinityError",
            PlacementError::Memory(_) => "UnexpectedAdmissionError",
            PlacementError::Cores(_) => "SMTAlignmentError",
        }
    }
}

/// The machine's NUMA nodes and the topology manager settings.
#[derive(Clone, Debug, Default)]
pub struct TopologyManager {
    /// The topology manager policy.
    pub policy: TopologyPolicy,
    /// Whether resources are aligned per container or per pod.
    pub scope: TopologyScope,
    /// The CPUs of each NUMA node.
    pub nodes: BTreeMap<u32, CpuSet>,
}

impl TopologyManager {
    /// Reserves the resources of a new pod. Returns the updated assignments and the pod's placements.
    pub fn place(
        &self,
        pools: &ExclusiveResources,
        inventory: &Inventory,
        uid: &str,
        spec: &PodSpec,
    ) -> Result<(ExclusiveResources, NumaPlacements), PlacementError> {
        let all_containers: Vec<&Container> = containers(spec).collect();
        let group_size = match self.scope {
            TopologyScope::Container => 1,
            TopologyScope::Pod => all_containers.len().max(1),
        };
        let (mut pools, mut placements) = (pools.clone(), NumaPlacements::new());
        for containers in all_containers.chunks(group_size) {
            let nodes = AlignmentGroup { numa: self, inventory, uid, spec, containers }.place(&mut pools)?;
            let named = containers.iter().map(|container| container.name.clone());
            placements.extend(named.map(|name| (name, NumaPlacement { nodes, ..NumaPlacement::default() })));
        }
        for (name, placement) in &mut placements {
            placement.cpus =
                pools.cpus.as_ref().and_then(|pool| pool.exclusive(uid, name)).cloned().unwrap_or_default();
            placement.devices = pools.devices.granted(uid, name).cloned().unwrap_or_default();
            placement.memory = pools.memory.as_ref().and_then(|memory| memory.assignment(uid, name)).cloned();
        }
        placements.retain(|_, placement| *placement != NumaPlacement::default());
        Ok((pools, placements))
    }

    /// Restores the reservations that a previous agent process made for a pod, unless they have been assigned elsewhere
    /// since.
    pub fn adopt(&self, pools: &mut ExclusiveResources, uid: &str, placements: &NumaPlacements) {
        for (container, placement) in placements {
            placement.nodes.iter().for_each(|nodes| self.confine(pools, uid, container, *nodes));
            pools.devices.reserve_free(uid, container, &placement.devices);
            if let Some(pool) = &mut pools.cpus {
                pool.reserve_free(uid, container, &placement.cpus);
            }
            if let Some((memory, share)) = pools.memory.as_mut().zip(placement.memory.clone()) {
                memory.adopt(uid, container, share);
            }
        }
    }

    fn confine(&self, pools: &mut ExclusiveResources, uid: &str, container: &str, nodes: NumaNodes) {
        pools.devices.confine(uid, container, nodes);
        if let Some(pool) = &mut pools.cpus {
            pool.confine(uid, container, self.cpus_of(nodes));
        }
    }

    fn cpus_of(&self, nodes: NumaNodes) -> CpuSet {
        let cpus = nodes.iter().filter_map(|node| self.nodes.get(&node));
        cpus.fold(CpuSet::default(), |merged, cpus| merged.union_with(cpus))
    }

    /// Returns all sets of NUMA nodes, smallest first.
    fn sets(&self) -> Vec<NumaNodes> {
        self.nodes.keys().copied().collect::<NumaNodes>().subsets()
    }
}

/// Containers of a pod whose resources come from the same NUMA nodes.
struct AlignmentGroup<'a> {
    numa: &'a TopologyManager,
    inventory: &'a Inventory,
    uid: &'a str,
    spec: &'a PodSpec,
    containers: &'a [&'a Container],
}

impl AlignmentGroup<'_> {
    /// Allocates the group's resources and returns their NUMA nodes. If no set fits and the policy tolerates that,
    /// memory is allocated wherever it is free, and the rest when the containers start.
    fn place(&self, pools: &mut ExclusiveResources) -> Result<Option<NumaNodes>, PlacementError> {
        if self.numa.policy == TopologyPolicy::None {
            return self.allocate_memory_anywhere(pools).map(|()| None);
        }
        let (resources, hints): (Vec<String>, Vec<TopologyHint>) = self.hints(pools).into_iter().unzip();
        let nodes = self.numa.policy.choose(&self.numa.sets(), &hints);
        let Some(nodes) = nodes.map_err(|Unaligned| PlacementError::Apart(resources.join(", ")))? else {
            return self.allocate_memory_anywhere(pools).map(|()| None);
        };
        if let Some(pool) = &mut pools.cpus {
            self.allocate_cpus(pool, nodes);
        }
        for resource in self.topology_aware_devices() {
            self.allocate_devices(&mut pools.devices, &resource, nodes);
        }
        if let Some(memory) = &mut pools.memory {
            self.allocate_memory(memory, nodes);
        }
        Ok(Some(nodes))
    }

    /// Returns where each requested resource is available.
    fn hints(&self, pools: &ExclusiveResources) -> Vec<(String, TopologyHint)> {
        let mut hints = Vec::new();
        let want_cpus = self.containers.iter().any(|container| cpus::exclusive_cpu_count(self.spec, container) > 0);
        if let Some(pool) = pools.cpus.as_ref().filter(|_| want_cpus) {
            let hint = self.hint(pool, &pool.without_assignments(), |pool, nodes| self.allocate_cpus(pool, nodes));
            hints.push(("cpu".to_owned(), hint));
        }
        for resource in self.topology_aware_devices() {
            let allocate = |devices: &mut DeviceAllocations, nodes| self.allocate_devices(devices, &resource, nodes);
            let hint = self.hint(&pools.devices, &DeviceAllocations::default(), allocate);
            hints.push((resource, hint));
        }
        if let Some(memory) = pools.memory.as_ref().filter(|_| allows_exclusive_resources(self.spec)) {
            let hint =
                self.hint(memory, &memory.without_assignments(), |memory, nodes| self.allocate_memory(memory, nodes));
            hints.push(("memory".to_owned(), hint));
        }
        hints
    }

    /// Tests on which node sets the resource fits, both now and if nothing were assigned.
    fn hint<T: Clone>(&self, pools: &T, empty: &T, allocate: impl Fn(&mut T, NumaNodes) -> bool) -> TopologyHint {
        let sets = self.numa.sets();
        let fits = |pools: &T, nodes: &NumaNodes| allocate(&mut pools.clone(), *nodes);
        TopologyHint {
            min_nodes: sets.iter().find(|nodes| fits(empty, nodes)).map(|nodes| nodes.count()),
            fitting: sets.iter().filter(|nodes| fits(pools, nodes)).copied().collect(),
        }
    }

    /// Returns the requested device resources whose plugins report NUMA topology.
    fn topology_aware_devices(&self) -> BTreeSet<String> {
        let requested = self
            .containers
            .iter()
            .flat_map(|container| device_requests(self.inventory, self.uid, self.spec, container));
        let resources = requested.map(|requested| requested.resource);
        resources.filter(|name| self.inventory.get(name).is_some_and(DeviceResource::has_topology)).collect()
    }

    fn allocate_cpus(&self, pool: &mut CpuPool, nodes: NumaNodes) -> bool {
        let node_cpus = self.numa.cpus_of(nodes);
        self.containers.iter().all(|container| {
            pool.confine(self.uid, &container.name, node_cpus.clone());
            pool.allocate(self.uid, self.spec, container).is_ok()
        })
    }

    fn allocate_devices(&self, devices: &mut DeviceAllocations, resource: &str, nodes: NumaNodes) -> bool {
        self.containers.iter().all(|container| {
            devices.confine(self.uid, &container.name, nodes);
            let requested = device_requests(self.inventory, self.uid, self.spec, container);
            let mut requested = requested.iter().filter(|requested| requested.resource == resource);
            requested.all(|requested| devices.reserve(self.inventory, requested, &[]).is_ok())
        })
    }

    fn allocate_memory(&self, memory: &mut NumaMemory, nodes: NumaNodes) -> bool {
        self.containers.iter().all(|container| memory.allocate(self.uid, self.spec, container, nodes))
    }

    /// Allocates each container's memory on the smallest set of nodes that has enough.
    fn allocate_memory_anywhere(&self, pools: &mut ExclusiveResources) -> Result<(), PlacementError> {
        let Some(memory) = &mut pools.memory else { return Ok(()) };
        for container in self.containers {
            let mut sets = self.numa.sets().into_iter();
            if !sets.any(|nodes| memory.allocate(self.uid, self.spec, container, nodes)) {
                return Err(PlacementError::Memory(container.name.clone()));
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
