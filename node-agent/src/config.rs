//! Agent configuration.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::PathBuf;
use std::time::Duration;

use xebec_model::networking::family::Family;
use xebec_model::pod::PodValidator;
use xebec_node_network::cni::CniConfig;
use xebec_node_plan::images::gc::ImageGcPolicy;
use xebec_node_plan::network::addresses::Addresses;
use xebec_node_plan::node::shutdown::ShutdownPeriods;
use xebec_node_plan::pod_spec::restart;
use xebec_node_plan::resources::cpus::{CpuOptions, CpuSet};
use xebec_node_plan::resources::eviction::policy::EvictionPolicy;
use xebec_node_plan::resources::numa::{ReservedMemory, TopologyPolicy, TopologyScope};
use xebec_node_plan::resources::reserved::ReservedResources;

use crate::images::registry::RegistryFiles;
use crate::logs::Rotation;

/// The agent's settings. Everything else is detected at runtime.
#[derive(Clone, Debug)]
pub struct AgentConfig {
    /// The node's name: a DNS label, and the name in its certificate.
    pub node_name: String,
    /// The directory for all of this node's state.
    pub data_dir: PathBuf,
    /// Masters, as `host:port` or `https://host:port`. One is enough; the others are discovered.
    pub servers: Vec<String>,
    /// The join token. Not needed after the node has joined.
    pub token: Option<String>,
    /// The address at which other nodes reach this node.
    pub node_address: IpAddr,
    /// The node's additional IPv6 address, if any.
    pub node_address_v6: Option<Ipv6Addr>,
    /// The node's external addresses, if they differ.
    pub external_addresses: Vec<IpAddr>,
    /// Socket of an external containerd. If `None`, the agent runs its own under `data_dir`.
    pub containerd_address: Option<PathBuf>,
    /// The containerd binary that the agent runs.
    pub containerd_binary: PathBuf,
    /// CNI plugin configuration. If `None`, the agent connects pods itself.
    pub cni: Option<CniConfig>,
    /// The OCI runtime: `runc` or `crun`, or a path.
    pub runtime: PathBuf,
    /// The parent cgroup of all pods, such as `xebec`. Nodes that share a machine need different ones.
    pub root_cgroup: String,
    /// Whether container logs also appear in `/var/log`, where log collectors expect them. Only one node per machine
    /// may enable this.
    pub show_logs: bool,
    /// Rotation limits for container logs.
    pub log_rotation: Rotation,
    /// The kubelet directory for CSI drivers and device plugins, whose manifests use `/var/lib/kubelet`. Defaults to
    /// `kubelet` in the data directory. Nodes that share a machine need different ones.
    pub kubelet_dir: Option<PathBuf>,
    /// Port of the kubelet API that metrics collectors scrape; zero disables it.
    pub kubelet_port: u16,
    /// Labels of the Node object.
    pub labels: BTreeMap<String, String>,
    /// Taints of the Node object, as `key=value:Effect`.
    pub taints: Vec<String>,
    /// Maximum number of pods on this node.
    pub max_pods: u32,
    /// Maximum processes and threads per pod; `None` means no per-pod limit.
    pub pod_max_pids: Option<u64>,
    /// Whether containers that request whole CPUs get exclusive CPUs (the CPU manager's static policy).
    pub whole_cpus: bool,
    /// Options of the static CPU policy.
    pub cpu_options: CpuOptions,
    /// CPUs that are neither assigned exclusively to containers nor allocatable to pods.
    pub reserved_cpus: CpuSet,
    /// The topology manager policy: whether a pod's exclusive resources are aligned on the same NUMA nodes.
    pub topology_policy: TopologyPolicy,
    /// Whether alignment applies per container or per pod.
    pub topology_scope: TopologyScope,
    /// Memory reserved on each NUMA node under the memory manager's static policy; `None` disables the policy.
    pub numa_memory: Option<ReservedMemory>,
    /// Maximum restart back-off of a container.
    pub longest_back_off: Duration,
    /// Resources that are not allocatable to pods.
    pub reserved: ReservedResources,
    /// Whether containers may swap, as with the kubelet's `LimitedSwap`.
    pub limited_swap: bool,
    /// Unsafe sysctls that pods may set in addition to the safe ones, such as `kernel.msg*`.
    pub allowed_unsafe_sysctls: Vec<String>,
    /// Eviction thresholds.
    pub eviction: EvictionPolicy,
    /// Garbage collection policy for unused images.
    pub image_rules: ImageGcPolicy,
    /// How long a machine shutdown waits for pods to terminate.
    pub shutdown_periods: ShutdownPeriods,
    /// A directory or single file of static pod manifests, which run even without masters.
    pub pod_manifest_path: Option<PathBuf>,
    /// Defaults and validates static pods. If unset, the API server's rules apply.
    pub pod_validator: Option<&'static dyn PodValidator>,
    /// The DNS server for pods. Defaults to the cluster DNS, which this agent serves on its node.
    pub cluster_dns: Option<IpAddr>,
    /// The DNS domain of Services.
    pub cluster_domain: String,
    /// The `resolv.conf` with the upstream resolvers. Defaults to the system's.
    pub resolv_conf: Option<PathBuf>,
    /// The files that configure registries.
    pub registries: RegistryFiles,
    /// Maximum number of concurrent image pulls.
    pub max_parallel_image_pulls: usize,
    /// Whether the node pulls images from other nodes and serves its own to them.
    pub share_images: bool,
    /// The executable from which the image `xebec.local/xebec` is built: the agent's own.
    pub program: PathBuf,
}

impl Default for AgentConfig {
    fn default() -> AgentConfig {
        AgentConfig {
            node_name: String::new(),
            data_dir: PathBuf::from("/var/lib/xebec/agent"),
            servers: Vec::new(),
            token: None,
            node_address: IpAddr::V4(Ipv4Addr::LOCALHOST),
            node_address_v6: None,
            external_addresses: Vec::new(),
            containerd_address: None,
            containerd_binary: PathBuf::from("containerd"),
            cni: None,
            runtime: PathBuf::from("runc"),
            root_cgroup: "xebec".to_owned(),
            show_logs: false,
            log_rotation: Rotation::default(),
            kubelet_dir: None,
            kubelet_port: xebec_model::networking::reserved_ports::KUBELET,
            labels: BTreeMap::new(),
            taints: Vec::new(),
            max_pods: 250,
            pod_max_pids: None,
            whole_cpus: false,
            cpu_options: CpuOptions::default(),
            reserved_cpus: CpuSet::default(),
            topology_policy: TopologyPolicy::default(),
            topology_scope: TopologyScope::default(),
            numa_memory: None,
            longest_back_off: restart::MAX_BACK_OFF,
            reserved: ReservedResources::default(),
            limited_swap: false,
            allowed_unsafe_sysctls: Vec::new(),
            eviction: EvictionPolicy::default(),
            image_rules: ImageGcPolicy::default(),
            shutdown_periods: ShutdownPeriods::default(),
            pod_manifest_path: None,
            pod_validator: None,
            cluster_dns: None,
            cluster_domain: "cluster.local".to_owned(),
            resolv_conf: None,
            registries: RegistryFiles::default(),
            max_parallel_image_pulls: 5,
            share_images: true,
            program: PathBuf::from("/proc/self/exe"),
        }
    }
}

impl AgentConfig {
    /// The node's addresses.
    pub fn addresses(&self) -> Addresses {
        Addresses { first: self.node_address, v6: self.node_address_v6 }
    }

    /// Adapts the configuration to a cluster whose primary IP family is `family`. Returns `None` if the node has no
    /// such address.
    pub fn with_primary_family(self, family: Family) -> Option<AgentConfig> {
        let node_address = self.addresses().of_family(family)?;
        Some(AgentConfig {
            node_address,
            node_address_v6: self.node_address_v6.filter(|_| family == Family::V4),
            ..self
        })
    }

    /// Returns the kubelet directory for CSI drivers and device plugins.
    pub fn kubelet_dir(&self) -> PathBuf {
        self.kubelet_dir.clone().unwrap_or_else(|| self.data_dir.join("kubelet"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_family_selects_primary_node_address() {
        let both = AgentConfig { node_address_v6: Some(Ipv6Addr::LOCALHOST), ..AgentConfig::default() };
        let addresses_for = |config: &AgentConfig, family| {
            let addresses =
                config.clone().with_primary_family(family)?.addresses().all().map(|address| address.to_string());
            Some(addresses.collect::<Vec<_>>().join(" "))
        };
        assert_eq!(addresses_for(&both, Family::V4).as_deref(), Some("127.0.0.1 ::1"));
        assert_eq!(addresses_for(&both, Family::V6).as_deref(), Some("::1"));
        assert_eq!(addresses_for(&AgentConfig::default(), Family::V6), None);
    }
}
