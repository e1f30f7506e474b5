//! Creates the node's subsystems and holds them together. Only `agent`, the pod workers and their `steps` get the whole
//! `Node`; every other subsystem gets only the fields that it needs.

use std::path::Path;
use std::sync::Arc;

use k8s_openapi::api::core::v1::{ObjectReference, Pod};
use tokio::sync::{Semaphore, watch};
use xebec_node_client::{Objects, TokenIssuer, Uplink};
use xebec_node_host::layout::Layout;
use xebec_node_host::saved::SaveError;
use xebec_node_network::PodNetwork;
use xebec_node_plan::desired::Desired;
use xebec_node_plan::network::addresses::Addresses;
use xebec_node_plan::node::unsupported::KernelFeatures;
use xebec_node_plan::resources::NodeResources;
use xebec_node_plan::resources::allocation::NodeAllocations;
use xebec_node_plan::resources::eviction::thresholds::Observation;
use xebec_node_plan::resources::huge_pages::PageSize;
use xebec_node_plan::resources::numa::{NumaPlacements, PlacementError};
use xebec_node_plan::resources::swap::Swap;
use xebec_node_plan::sandbox::hosts::ClusterDns;

pub use crate::compat::deprecated_node_aliases::*;
use crate::config::AgentConfig;
use crate::containerd::{Runtime, has_apparmor};
use crate::images::BuiltinImage;
use crate::images::registry::{PullRetryPolicy, Pulls};
use crate::logs::{LogStore, VAR_LOG};
use crate::node_info;
use crate::resources::cgroups::{Cgroups, PodLimits};
use crate::resources::cpus::CpuManager;
use crate::resources::device_claims::DeviceClaims;
use crate::resources::devices::Devices;
use crate::resources::numa::Numa;
use crate::volumes::csi::Csi;

/// Maximum number of concurrent container starts. On two cores, more than four lower the start rate, and slow down
/// every start and the network of running pods.
const MAX_CONCURRENT_STARTS: usize = 4;

/// The node that pods run on.
pub struct Node {
    pub config: AgentConfig,
    /// The paths under the data directory.
    pub layout: Layout,
    pub runtime: Arc<dyn Runtime>,
    /// Attaches pods to the network.
    pub network: Arc<dyn PodNetwork>,
    /// Reports pod status and events to the control plane.
    pub uplink: Uplink,
    pub images: Pulls,
    /// Issues ServiceAccount tokens for pods.
    pub tokens: Arc<dyn TokenIssuer>,
    /// The API client, used to request pod certificates.
    pub objects: Arc<dyn Objects>,
    /// Mounts volumes through CSI drivers.
    pub csi: Arc<Csi>,
    pub logs: LogStore,
    /// Measures and removes cgroups.
    pub cgroups: Cgroups,
    /// The CPU manager, which assigns exclusive CPUs to containers.
    pub cpus: CpuManager,
    /// Aligns CPUs, devices and memory on NUMA nodes (the topology manager).
    pub numa: Numa,
    /// The swap available to pods; `None` if they may not swap.
    pub swap: Option<Swap>,
    /// The huge page sizes whose usage can be limited.
    pub page_sizes: Vec<PageSize>,
    /// The device manager, which assigns devices from device plugins to containers.
    pub devices: Arc<Devices>,
    /// Prepares the devices of pods' ResourceClaims.
    pub device_claims: Arc<DeviceClaims>,
    /// Limits concurrent container starts.
    pub starts: Semaphore,
    /// The node's capacity.
    pub size: NodeResources,
    /// The part of the capacity that pods may request.
    pub allocatable: NodeResources,
    /// Whether the machine is shutting down; new pods are then rejected.
    pub shutting_down: watch::Sender<bool>,
    /// The resources allocated to pods. Pods that wait for resources are notified when some are freed.
    pub promises: watch::Sender<NodeAllocations>,
}

impl Node {
    pub(crate) fn new(
        config: AgentConfig,
        runtime: Arc<dyn Runtime>,
        network: Arc<dyn PodNetwork>,
        uplink: Uplink,
        (tokens, objects): (Arc<dyn TokenIssuer>, Arc<dyn Objects>),
        csi: Arc<Csi>,
    ) -> Result<Node, SaveError> {
        let layout = Layout::new(&config.data_dir);
        let size = crate::linux::system::node_size(&config.data_dir);
        let (unreserved, allocatable) = (node_info::usable(&config, size), node_info::allocatable(&config, size));
        let (max_parallel_pulls, registry_config_files) = (config.max_parallel_image_pulls, config.registries.clone());
        let builtin_image = BuiltinImage::new(&config.program);
        let limits = PodLimits {
            processes_of_pod: config.pod_max_pids,
            processes: crate::linux::system::pid_capacity().map(pod_pid_limit),
            memory: u64::try_from(unreserved.memory_bytes).ok().filter(|bytes| *bytes > 0),
        };
        let cgroups = Cgroups::new(&config.root_cgroup).with_limits(limits);
        let allocations = NodeAllocations::new(allocatable).with_exclusive_cpus(config.whole_cpus);
        let allocations = allocations.with_numa_memory(config.numa_memory.is_some());
        Ok(Node {
            images: Pulls::new(
                runtime.clone(),
                registry_config_files,
                builtin_image,
                max_parallel_pulls,
                PullRetryPolicy::default(),
            ),
            logs: LogStore::new(layout.logs(), config.show_logs.then_some(Path::new(VAR_LOG))),
            cpus: CpuManager::new(&config, cgroups.clone()),
            numa: Numa::new(&config, size, cgroups.clone()),
            swap: config.limited_swap.then(|| swap(size, &cgroups)).flatten(),
            cgroups,
            page_sizes: crate::linux::huge_pages::limited_page_sizes(),
            devices: Arc::default(),
            device_claims: DeviceClaims::open(&config)?,
            starts: Semaphore::new(MAX_CONCURRENT_STARTS),
            shutting_down: watch::Sender::new(false),
            promises: watch::Sender::new(allocations),
            size,
            allocatable,
            layout,
            config,
            runtime,
            network,
            uplink,
            tokens,
            objects,
            csi,
        })
    }

    /// Updates the cgroup limits and CPU shares of all pods together, which depend on the current pods and their
    /// requests.
    pub fn update_cgroup_shares(&self) {
        let allocations = self.promises.borrow().clone();
        self.cgroups.limit_all(|uid| allocations.of(uid).cpu_milli);
    }

    /// Returns the confinement features that the kernel supports.
    pub fn security_modules(&self) -> KernelFeatures {
        KernelFeatures {
            apparmor: has_apparmor(),
            selinux: crate::linux::system::has_selinux(),
            user_namespaces: crate::linux::system::has_user_namespaces(),
        }
    }

    /// Reserves the exclusive resources of a new pod's containers. Nothing is reserved for a pod with a sandboxed
    /// runtime: it gets no exclusive CPUs or memory, and its devices are allocated when it starts.
    pub(crate) fn reserve_exclusive_resources(&self, desired: &Desired) -> Result<NumaPlacements, PlacementError> {
        let runtime = self.runtime.handlers().of(&desired.pod, &desired.references).ok().flatten();
        if runtime.is_some_and(|runtime| runtime.handler.has_sandbox()) {
            return Ok(NumaPlacements::new());
        }
        self.cpus.check(desired.spec())?;
        let uid = desired.pod.metadata.uid.as_deref().unwrap_or_default();
        self.numa.place(&self.cpus, &self.devices, uid, desired.spec())
    }

    /// Returns the node's addresses in the cluster's IP families.
    pub fn addresses(&self) -> Addresses {
        let node_addresses = self.config.addresses();
        Addresses { v6: node_addresses.v6.filter(|_| self.network.has_ipv6()), ..node_addresses }
    }

    /// Returns the cluster DNS settings for pods.
    pub fn cluster_dns(&self) -> ClusterDns {
        let server = self.config.cluster_dns.or_else(|| self.network.name_server());
        ClusterDns { server, domain: self.config.cluster_domain.clone() }
    }

    /// Emits a Normal event for a pod.
    pub fn normal_event(&self, pod: &Pod, reason: &str, message: &str) {
        self.uplink.event(&reference(pod), "Normal", reason, message);
    }

    /// Emits a Warning event for a pod.
    pub fn warning_event(&self, pod: &Pod, reason: &str, message: &str) {
        self.uplink.event(&reference(pod), "Warning", reason, message);
    }
}

/// Returns the swap available to pods, if the node has swap and can measure their usage of it.
fn swap(size: NodeResources, cgroups: &Cgroups) -> Option<Swap> {
    let capacity = crate::linux::system::swap_capacity().filter(|_| cgroups.is_unified());
    if capacity.is_none() {
        tracing::warn!("pods cannot use swap: it requires swap space and cgroup v2");
    }
    let swap_bytes = i64::try_from(capacity?.all).unwrap_or(i64::MAX);
    Some(Swap { memory_bytes: size.memory_bytes, swap_bytes })
}

/// Returns the PID limit for all pods together. The node needs some PIDs itself, if only to evict a pod that takes them
/// all.
fn pod_pid_limit(capacity: Observation) -> u64 {
    capacity.all - capacity.all / 20
}

fn reference(pod: &Pod) -> ObjectReference {
    ObjectReference {
        api_version: Some("v1".to_owned()),
        kind: Some("Pod".to_owned()),
        name: pod.metadata.name.clone(),
        namespace: pod.metadata.namespace.clone(),
        uid: pod.metadata.uid.clone(),
        ..ObjectReference::default()
    }
}
