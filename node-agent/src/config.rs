//! How an agent is configured.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use xebec_api::family::Family;
use xebec_node_plan::addresses::Addresses;
use xebec_node_plan::cpus::{CpuOptions, CpuSet};
use xebec_node_plan::eviction::rules::Rules;
use xebec_node_plan::numa::{Policy, ReservedMemory, Scope};
use xebec_node_plan::reclaim::ImageRules;
use xebec_node_plan::reserved::Reserved;
use xebec_node_plan::restart;
use xebec_node_plan::shutdown::ShutdownPeriods;

use crate::cni::CniConfig;
use crate::images::registry::RegistryFiles;
use crate::logs::Rotation;

/// Everything an agent is told; the rest it finds out.
#[derive(Clone, Debug)]
pub struct AgentConfig {
    /// The node's name: a DNS label, and the name in its certificate.
    pub node_name: String,
    /// Where everything of this node is kept.
    pub data_dir: PathBuf,
    /// `host:port` or `https://host:port` of masters; one is enough, the others are learnt.
    pub servers: Vec<String>,
    /// Needed to join; not after that.
    pub token: Option<String>,
    /// The node's address, by which other nodes reach it.
    pub node_address: IpAddr,
    /// Its address of IPv6 beside that, if it has one.
    pub node_address_v6: Option<Ipv6Addr>,
    /// Those by which the world outside reaches it, if they are others.
    pub external_addresses: Vec<IpAddr>,
    /// A containerd that somebody else runs; absent: the agent runs its own under `data_dir`.
    pub containerd_address: Option<PathBuf>,
    /// The containerd to run.
    pub containerd_binary: PathBuf,
    /// The plugins that connect pods; absent: the agent does it.
    pub cni: Option<CniConfig>,
    /// The OCI runtime: `runc` or `crun`, or a path.
    pub runtime: PathBuf,
    /// The cgroup under which pods get theirs, such as `xebec`. Nodes that share a machine need different ones.
    pub root_cgroup: String,
    /// Whether logs show in `/var/log` too, where collectors look for them. Of the nodes that share a machine, one may.
    pub show_logs: bool,
    /// How long logs of containers become.
    pub log_rotation: Rotation,
    /// Where storage drivers and device plugins find a kubelet's directories; absent: `kubelet` in the data directory. Their manifests name
    /// `/var/lib/kubelet`. Nodes that share a machine need different ones.
    pub kubelet_dir: Option<PathBuf>,
    /// Where collectors find what they ask a kubelet for; zero: nowhere.
    pub kubelet_port: u16,
    /// Labels of the Node object.
    pub labels: BTreeMap<String, String>,
    /// Taints of the Node object, as `key=value:Effect`.
    pub taints: Vec<String>,
    /// No more pods than this run here.
    pub max_pods: u32,
    /// No pod has more processes and threads than this; absent: none has a limit of its own.
    pub pod_max_pids: Option<u64>,
    /// Whether containers that ask for whole CPUs get some for themselves: the CPU manager's static policy.
    pub whole_cpus: bool,
    /// What there is to heed then.
    pub cpu_options: CpuOptions,
    /// CPUs that are not given to single containers, and not promised to pods.
    pub reserved_cpus: CpuSet,
    /// Whether pods have what they have for themselves on the same NUMA nodes: the topology manager's policy.
    pub topology_policy: Policy,
    /// Whether that is for each container, or for all of a pod together.
    pub topology_scope: Scope,
    /// Memory of NUMA nodes that is not given to containers under the memory manager's static policy; absent: that is off.
    pub numa_memory: Option<ReservedMemory>,
    /// No container that ended waits longer until it is started again.
    pub longest_back_off: Duration,
    /// What is not promised to pods.
    pub reserved: Reserved,
    /// Whether containers may swap, each as much as a kubelet's `LimitedSwap` lets it.
    pub limited_swap: bool,
    /// Kernel parameters that pods may set beside those that harm nobody, such as `kernel.msg*`.
    pub allowed_unsafe_sysctls: Vec<String>,
    /// How much has to be left on the node; pods go when there is less.
    pub eviction: Rules,
    /// When images go that no pod wants.
    pub image_rules: ImageRules,
    /// How long a shutdown of the machine waits for pods to end.
    pub shutdown_periods: ShutdownPeriods,
    /// A directory of Pods that this node runs whether or not there are masters, or one file of them.
    pub pod_manifest_path: Option<PathBuf>,
    /// The name server for pods; absent: that of the cluster, which this agent is for the node.
    pub cluster_dns: Option<IpAddr>,
    /// The domain of services' names.
    pub cluster_domain: String,
    /// The `resolv.conf` that names the resolvers for everything else; absent: the system's.
    pub resolv_conf: Option<PathBuf>,
    /// Where the node is told about registries.
    pub registries: RegistryFiles,
    /// No more images than this are fetched at a time.
    pub max_parallel_image_pulls: usize,
    /// Whether it takes images from other nodes, and gives them what it has.
    pub share_images: bool,
    /// The program that the image `xebec.local/xebec` is made of: the agent's own.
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
            kubelet_port: xebec_api::reserved_ports::KUBELET,
            labels: BTreeMap::new(),
            taints: Vec::new(),
            max_pods: 250,
            pod_max_pids: None,
            whole_cpus: false,
            cpu_options: CpuOptions::default(),
            reserved_cpus: CpuSet::default(),
            topology_policy: Policy::default(),
            topology_scope: Scope::default(),
            numa_memory: None,
            longest_back_off: restart::LONGEST,
            reserved: Reserved::default(),
            limited_swap: false,
            allowed_unsafe_sysctls: Vec::new(),
            eviction: Rules::default(),
            image_rules: ImageRules::default(),
            shutdown_periods: ShutdownPeriods::default(),
            pod_manifest_path: None,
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

    /// The same for a cluster whose nodes are known by addresses of this family; `None` if the node has none.
    pub fn known_by(self, family: Family) -> Option<AgentConfig> {
        let node_address = self.addresses().of(family)?;
        Some(AgentConfig {
            node_address,
            node_address_v6: self.node_address_v6.filter(|_| family == Family::V4),
            ..self
        })
    }

    /// Where storage drivers and device plugins find a kubelet's directories.
    pub fn kubelet_dir(&self) -> PathBuf {
        self.kubelet_dir.clone().unwrap_or_else(|| self.data_dir.join("kubelet"))
    }
}

/// Where things lie under the data directory.
#[derive(Clone, Debug)]
pub struct Layout {
    root: PathBuf,
}

impl Layout {
    /// The layout under `data_dir`.
    pub fn new(data_dir: &Path) -> Layout {
        Layout { root: data_dir.to_owned() }
    }

    /// Image archives that are imported when they appear.
    pub fn images(&self) -> PathBuf {
        self.root.join("images")
    }

    /// Our own containerd: configuration, root, state, socket, log.
    pub fn containerd(&self) -> PathBuf {
        self.root.join("containerd")
    }

    /// One directory a pod.
    pub fn pods(&self) -> PathBuf {
        self.root.join("pods")
    }

    /// Everything kept of one pod but its logs.
    pub fn pod(&self, uid: &str) -> PathBuf {
        self.pods().join(uid)
    }

    /// Directories that are kept for claims, one a volume. They are people's data.
    pub fn kept(&self) -> PathBuf {
        self.root.join("storage")
    }

    /// Where volumes on NFS servers are mounted, one directory a pod.
    pub fn nfs(&self) -> PathBuf {
        self.root.join("nfs")
    }

    /// Logs of containers, one directory a pod.
    pub fn logs(&self) -> PathBuf {
        self.root.join("logs")
    }

    /// FIFOs of commands run in containers.
    pub fn exec(&self) -> PathBuf {
        self.root.join("exec")
    }

    /// Seccomp profiles of the node's own, which containers name as `Localhost`.
    pub fn seccomp(&self) -> PathBuf {
        self.root.join("seccomp")
    }

    /// Where the OCI runtime keeps its state. Short and on the root of the data directory, for sockets live below it.
    pub fn runtime_root(&self) -> PathBuf {
        self.root.join("runtime")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_cluster_says_which_of_a_nodes_addresses_comes_first() {
        let both = AgentConfig { node_address_v6: Some(Ipv6Addr::LOCALHOST), ..AgentConfig::default() };
        let known = |config: &AgentConfig, family| {
            let addresses = config.clone().known_by(family)?.addresses().all().map(|address| address.to_string());
            Some(addresses.collect::<Vec<_>>().join(" "))
        };
        assert_eq!(known(&both, Family::V4).as_deref(), Some("127.0.0.1 ::1"));
        assert_eq!(known(&both, Family::V6).as_deref(), Some("::1"));
        assert_eq!(known(&AgentConfig::default(), Family::V6), None);
    }
}
