//! The topology manager: aligns containers' exclusive CPUs, devices and memory on NUMA nodes.
//!
//! The placement is decided in [`xebec_node_plan::resources::numa`] when a pod is admitted. It is saved with the pod, so that it
//! survives an agent restart.

use std::io;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use k8s_openapi::api::core::v1::PodSpec;
use xebec_node_plan::resources::NodeResources;
use xebec_node_plan::resources::cpus::CpuPool;
use xebec_node_plan::resources::devices::{DeviceAllocations, Inventory};
use xebec_node_plan::resources::numa;
use xebec_node_plan::resources::numa::{
    ExclusiveResources, MemoryAssignment, NumaMemory, NumaPlacements, PlacementError, TopologyPolicy,
};

use crate::config::AgentConfig;
use crate::linux::topology::{SYSFS_SYSTEM_DIR, numa_nodes};
use crate::resources::cgroups::Cgroups;
use crate::resources::cpus::CpuManager;
use crate::resources::devices::Devices;

/// The machine's NUMA nodes, and the memory that is assigned on them. Clones share their state.
#[derive(Clone)]
pub struct Numa {
    plan: Arc<numa::TopologyManager>,
    cgroups: Cgroups,
    /// `None` if the memory manager is off: all containers then use the memory of all NUMA nodes.
    memory: Arc<Mutex<Option<NumaMemory>>>,
}

impl Numa {
    /// Reads this machine's NUMA topology.
    pub fn new(config: &AgentConfig, size: NodeResources, cgroups: Cgroups) -> Numa {
        let found = numa_nodes(Path::new(SYSFS_SYSTEM_DIR), size.memory_bytes);
        let memory = config.numa_memory.as_ref().map(|reserved| {
            for node in reserved.nodes().filter(|node| !found.contains_key(node)) {
                tracing::warn!(node, "--reserved-memory names a NUMA node that this machine does not have");
            }
            let sizes = found.iter().map(|(node, (_, memory))| (*node, memory.clone()));
            NumaMemory::new(sizes.collect(), reserved, config.reserved.memory_bytes)
        });
        let nodes = found.into_iter().map(|(node, (cpus, _))| (node, cpus)).collect();
        let plan = numa::TopologyManager { policy: config.topology_policy, scope: config.topology_scope, nodes };
        Numa { plan: Arc::new(plan), cgroups, memory: Arc::new(Mutex::new(memory)) }
    }

    /// Reserves resources for the containers of a new pod.
    pub fn place(
        &self,
        cpus: &CpuManager,
        devices: &Devices,
        uid: &str,
        spec: &PodSpec,
    ) -> Result<NumaPlacements, PlacementError> {
        if self.plan.policy == TopologyPolicy::None && self.lock().is_none() {
            return Ok(NumaPlacements::new());
        }
        self.change(cpus, devices, |stock, inventory| {
            let (remaining, placements) = self.plan.place(stock, inventory, uid, spec)?;
            *stock = remaining;
            Ok(placements)
        })
    }

    /// Restores the placements that a previous agent made for a pod.
    pub fn restore(&self, cpus: &CpuManager, devices: &Devices, uid: &str, placements: &NumaPlacements) {
        if !placements.is_empty() {
            self.change(cpus, devices, |stock, _| self.plan.adopt(stock, uid, placements));
        }
    }

    /// Binds a created but not yet started container to its assigned memory nodes.
    pub fn bind(&self, uid: &str, container: &str, cgroup: &str) -> io::Result<()> {
        let nodes = self.lock().as_ref().and_then(|memory| Some(memory.assignment(uid, container)?.nodes));
        nodes.map_or(Ok(()), |nodes| self.cgroups.set_memory_nodes(cgroup, nodes))
    }

    /// Returns the memory assigned to a container on specific NUMA nodes.
    pub fn memory_of(&self, uid: &str, container: &str) -> Option<MemoryAssignment> {
        self.lock().as_ref().and_then(|memory| memory.assignment(uid, container).cloned())
    }

    /// Returns the allocatable memory of each NUMA node; empty if the memory manager is off.
    pub fn memory(&self) -> Vec<MemoryAssignment> {
        self.lock().as_ref().map(NumaMemory::allocatable).unwrap_or_default()
    }

    /// Releases a pod's memory after its containers are gone.
    pub fn release(&self, uid: &str) {
        if let Some(memory) = &mut *self.lock() {
            memory.release(uid);
        }
    }

    fn change<T>(
        &self,
        cpus: &CpuManager,
        devices: &Devices,
        change: impl FnOnce(&mut ExclusiveResources, &Inventory) -> T,
    ) -> T {
        let memory = &mut *self.lock();
        devices.change(|inventory, holdings| {
            cpus.change(|pool| with_combined_stock(pool, holdings, memory, |stock| change(stock, inventory)))
        })
    }

    fn lock(&self) -> MutexGuard<'_, Option<NumaMemory>> {
        self.memory.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Runs `change` on the combined CPU, device and memory assignments, and writes the result back.
fn with_combined_stock<T>(
    pool: Option<&mut CpuPool>,
    devices: &mut DeviceAllocations,
    memory: &mut Option<NumaMemory>,
    change: impl FnOnce(&mut ExclusiveResources) -> T,
) -> T {
    let mut stock =
        ExclusiveResources { cpus: pool.as_deref().cloned(), devices: devices.clone(), memory: memory.clone() };
    let changed = change(&mut stock);
    if let Some((pool, cpus)) = pool.zip(stock.cpus) {
        *pool = cpus;
    }
    (*devices, *memory) = (stock.devices, stock.memory);
    changed
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use xebec_node_plan::resources::cpus::CpuSet;
    use xebec_node_plan::resources::cpus::selection::CpuTopology;
    use xebec_node_plan::resources::numa::{MemoryAmounts, ReservedMemory, TopologyScope};

    use super::*;

    /// An agent on a machine with two NUMA nodes, each with two CPUs and a gigabyte.
    fn agent(mount: &Path) -> (Numa, CpuManager, Devices) {
        let nodes = [(0_u32, "0-1"), (1, "2-3")].map(|(node, cpus)| (node, cpus.parse::<CpuSet>().unwrap()));
        let sizes = [0_u32, 1].map(|node| (node, MemoryAmounts::from([("memory".to_owned(), 1 << 30)])));
        let topology =
            CpuTopology::new("0-3".parse().unwrap(), nodes.iter().map(|(_, cpus)| cpus.clone()).collect(), vec![]);
        let plan = numa::TopologyManager {
            policy: TopologyPolicy::SingleNumaNode,
            scope: TopologyScope::Container,
            nodes: nodes.into(),
        };
        let memory = Mutex::new(Some(NumaMemory::new(sizes.into(), &ReservedMemory::default(), 0)));
        let cgroups = Cgroups::at(mount);
        let cpus = CpuManager::with_pool(Some(CpuPool::new(topology, &CpuSet::default())), cgroups.clone());
        (Numa { plan: Arc::new(plan), cgroups, memory: Arc::new(memory) }, cpus, Devices::default())
    }

    fn spec(cpu: &str) -> PodSpec {
        let amounts = json!({"cpu": cpu, "memory": "600Mi"});
        let container = json!({"name": "a", "resources": {"requests": amounts, "limits": amounts}});
        serde_json::from_value(json!({"containers": [container]})).unwrap()
    }

    #[test]
    fn placements_survive_an_agent_restart() {
        let mount = tempfile::tempdir().unwrap();
        let (numa, cpus, devices) = agent(mount.path());
        let placements = numa.place(&cpus, &devices, "u", &spec("2")).unwrap();
        assert_eq!(cpus.exclusive("u", "a").to_string(), "2-3", "the first CPU stays in the shared pool");

        let (numa, cpus, devices) = agent(mount.path());
        numa.restore(&cpus, &devices, "u", &placements);
        assert_eq!(cpus.exclusive("u", "a").to_string(), "2-3");
        assert_eq!(numa.place(&cpus, &devices, "v", &spec("2")).unwrap_err().reason(), "TopologyAffinityError");

        let file = mount.path().join("xebec/podu/1/cpuset.mems");
        std::fs::create_dir_all(file.parent().unwrap()).unwrap();
        std::fs::write(&file, "\n").unwrap();
        numa.bind("u", "a", "/xebec/podu/1").unwrap();
        assert_eq!(std::fs::read_to_string(&file).unwrap(), "1");
        numa.bind("other", "a", "/xebec/podother/1").unwrap();
        cpus.release("u");
        numa.release("u");
        assert!(numa.place(&cpus, &devices, "v", &spec("2")).is_ok());
    }
}
