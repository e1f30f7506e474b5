//! Builds the Node object: labels, taints, capacity, addresses and system info.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::api::core::v1::{
    DaemonEndpoint, Node as NodeObject, NodeAddress, NodeDaemonEndpoints, NodeFeatures, NodeRuntimeHandler,
    NodeRuntimeHandlerFeatures, NodeSpec, NodeStatus, NodeSwapStatus, NodeSystemInfo, Taint,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use xebec_model::architecture;
use xebec_model::node::EXTERNAL_IPS;
use xebec_model::storage::LOCAL_PATH_DIRECTORY;
use xebec_node_host::files::read_line;
use xebec_node_host::layout::Layout;
use xebec_node_plan::node::kernel::KernelVersion;
use xebec_node_plan::resources::NodeResources;
use xebec_node_plan::resources::eviction::thresholds::Signal;
use xebec_node_plan::resources::numa::ReservedMemory;
use xebec_node_plan::sandbox::runtimes::Runtimes;

use crate::config::AgentConfig;
use crate::linux::huge_pages::huge_pages;
use crate::linux::system::{boot_id, has_user_namespaces, kernel, os_image, swap_capacity};

/// Builds the Node object that the agent registers. `runtime` is the container runtime's name and version, `handlers`
/// are the additional runtime handlers, and `port` is the kubelet API port, if it is served.
pub fn node_object(
    config: &AgentConfig,
    size: NodeResources,
    runtime: &str,
    handlers: &Runtimes,
    port: Option<u16>,
) -> NodeObject {
    NodeObject {
        metadata: ObjectMeta {
            name: Some(config.node_name.clone()),
            labels: Some(labels(config)),
            annotations: Some(annotations(config)),
            ..ObjectMeta::default()
        },
        spec: Some(NodeSpec { taints: taints(config), ..NodeSpec::default() }),
        status: Some(NodeStatus {
            capacity: Some(resources(config, size)),
            allocatable: Some(resources(config, self::allocatable(config, size))),
            addresses: Some(addresses(config)),
            daemon_endpoints: Some(daemon_endpoints(port)),
            node_info: Some(node_info(runtime)),
            runtime_handlers: Some(runtime_handlers(handlers)),
            features: Some(NodeFeatures { supplemental_groups_policy: Some(true) }),
            ..NodeStatus::default()
        }),
    }
}

fn labels(config: &AgentConfig) -> BTreeMap<String, String> {
    let builtin = [
        ("kubernetes.io/hostname", config.node_name.as_str()),
        ("kubernetes.io/os", "linux"),
        ("kubernetes.io/arch", architecture()),
    ];
    let builtin = builtin.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned()));
    builtin.chain(config.labels.clone()).collect()
}

fn annotations(config: &AgentConfig) -> BTreeMap<String, String> {
    let local_path_dir = Layout::new(&config.data_dir).local_volumes().display().to_string();
    let external: Vec<String> = config.external_addresses.iter().map(ToString::to_string).collect();
    let external = (!external.is_empty()).then(|| (EXTERNAL_IPS.to_owned(), external.join(",")));
    external.into_iter().chain([(LOCAL_PATH_DIRECTORY.to_owned(), local_path_dir)]).collect()
}

/// Parses taints of the form `key=value:Effect` or `key:Effect`. Others are skipped; the command line has already
/// rejected them.
fn taints(config: &AgentConfig) -> Option<Vec<Taint>> {
    let taint = |text: &String| {
        let (name, effect) = text.rsplit_once(':')?;
        let (key, value) = name.split_once('=').unwrap_or((name, ""));
        let value = (!value.is_empty()).then(|| value.to_owned());
        Some(Taint { key: key.to_owned(), value, effect: effect.to_owned(), ..Taint::default() })
    };
    let taints: Vec<Taint> = config.taints.iter().filter_map(taint).collect();
    (!taints.is_empty()).then_some(taints)
}

/// Returns the resources that pods may request. This is less than they may use together, so that pods within their
/// requests are not evicted.
pub fn allocatable(config: &AgentConfig, size: NodeResources) -> NodeResources {
    let usable = usable(config, size);
    let threshold = |signal, all| config.eviction.reserved(signal, all);
    NodeResources {
        memory_bytes: usable.memory_bytes.saturating_sub(threshold(Signal::Memory, size.memory_bytes)).max(0),
        storage_bytes: usable.storage_bytes.saturating_sub(threshold(Signal::Disk, size.storage_bytes)).max(0),
        ..usable
    }
}

/// Returns the resources that all pods together may use: the capacity that is not reserved.
pub fn usable(config: &AgentConfig, size: NodeResources) -> NodeResources {
    let reserved_cpus = i64::try_from(config.reserved_cpus.len()).unwrap_or(i64::MAX).saturating_mul(1000);
    // As with the kubelet, the per-NUMA-node reservation includes the eviction threshold.
    let numa_reserved = config.numa_memory.as_ref().map_or(0, ReservedMemory::all);
    let numa_reserved = numa_reserved.saturating_sub(config.eviction.reserved(Signal::Memory, size.memory_bytes));
    let reserved_memory = config.reserved.memory_bytes.max(numa_reserved);
    // Memory in huge pages cannot be used as regular memory.
    let in_huge_pages: u64 = huge_pages().iter().map(|(_, bytes)| bytes).sum();
    let in_huge_pages = i64::try_from(in_huge_pages).unwrap_or(i64::MAX);
    NodeResources {
        cpu_milli: (size.cpu_milli - reserved_cpus.max(config.reserved.cpu_milli)).max(0),
        memory_bytes: size.memory_bytes.saturating_sub(reserved_memory).saturating_sub(in_huge_pages).max(0),
        ..size
    }
}

fn resources(config: &AgentConfig, size: NodeResources) -> BTreeMap<String, Quantity> {
    let cpu = size.cpu_milli;
    let cpu = if cpu % 1000 == 0 { (cpu / 1000).to_string() } else { format!("{cpu}m") };
    let (memory, storage) = (size.memory_bytes / 1024, size.storage_bytes / 1024);
    let huge_pages = huge_pages().into_iter().map(|(size, bytes)| (size.resource(), format!("{}Ki", bytes / 1024)));
    let others = [
        ("cpu", cpu),
        ("memory", format!("{memory}Ki")),
        ("pods", config.max_pods.to_string()),
        ("ephemeral-storage", format!("{storage}Ki")),
    ]
    .map(|(name, value)| (name.to_owned(), value));
    others.into_iter().chain(huge_pages).map(|(name, value)| (name, Quantity(value))).collect()
}

fn addresses(config: &AgentConfig) -> Vec<NodeAddress> {
    let internal = config.addresses().all().map(|address| ("InternalIP", address.to_string()));
    let external = config.external_addresses.iter().map(|address| ("ExternalIP", address.to_string()));
    let typed_addresses = internal.chain(external).chain([("Hostname", config.node_name.clone())]);
    typed_addresses.map(|(type_, address)| NodeAddress { type_: type_.to_owned(), address }).collect()
}

/// Port zero clears a port that the node reported earlier.
fn daemon_endpoints(port: Option<u16>) -> NodeDaemonEndpoints {
    NodeDaemonEndpoints { kubelet_endpoint: Some(DaemonEndpoint { port: port.unwrap_or_default().into() }) }
}

/// The default runtime has an empty name. A sandboxed runtime handles users and mounts in its own way, so no features
/// are advertised for it.
fn runtime_handlers(handlers: &Runtimes) -> Vec<NodeRuntimeHandler> {
    let (user_namespaces, read_only) = (has_user_namespaces(), kernel() >= KernelVersion::RECURSIVE_READ_ONLY);
    let others = handlers.all().map(|(name, handler)| (name, !handler.has_sandbox()));
    let described = |(name, like_runc): (&str, bool)| {
        let features = NodeRuntimeHandlerFeatures {
            recursive_read_only_mounts: Some(like_runc && read_only),
            user_namespaces: Some(like_runc && user_namespaces),
        };
        NodeRuntimeHandler { name: Some(name.to_owned()), features: Some(features) }
    };
    [("", true)].into_iter().chain(others).map(described).collect()
}

fn node_info(runtime: &str) -> NodeSystemInfo {
    NodeSystemInfo {
        architecture: architecture().to_owned(),
        boot_id: boot_id(),
        container_runtime_version: runtime.to_owned(),
        kernel_version: read_line("/proc/sys/kernel/osrelease"),
        kubelet_version: xebec_model::GIT_VERSION.to_owned(),
        machine_id: read_line("/etc/machine-id"),
        operating_system: "linux".to_owned(),
        os_image: os_image(),
        swap: swap_capacity().map(|swap_space| NodeSwapStatus { capacity: i64::try_from(swap_space.all).ok() }),
        system_uuid: read_line("/sys/class/dmi/id/product_uuid"),
        ..NodeSystemInfo::default()
    }
}

/// Returns the reference to this Node for use in events.
pub(crate) fn node_ref(name: &str) -> ObjectReference {
    let text = |text: &str| Some(text.to_owned());
    ObjectReference {
        api_version: text("v1"),
        kind: text("Node"),
        name: text(name),
        uid: text(name),
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_advertises_supplemental_groups_policy() {
        let node = node_object(&AgentConfig::default(), NodeResources::default(), "", &Runtimes::default(), None);
        let features = node.status.and_then(|status| status.features).unwrap();
        assert_eq!(features.supplemental_groups_policy, Some(true));
    }

    #[test]
    fn pods_can_use_more_than_they_may_request() {
        let size = NodeResources { cpu_milli: 4000, memory_bytes: 1 << 40, storage_bytes: 1000 };
        let config = AgentConfig::default();
        let (usable, allocatable) = (usable(&config, size), allocatable(&config, size));
        assert_eq!(usable.memory_bytes - allocatable.memory_bytes, 100 << 20);
        assert_eq!((usable.storage_bytes, allocatable.storage_bytes), (1000, 900));
        let numa_memory = ReservedMemory::read(&["0:memory=356Mi".to_owned()]).ok();
        let config = AgentConfig { numa_memory, ..config };
        assert_eq!(super::usable(&config, size), usable, "the eviction threshold is counted once");
    }

    #[test]
    fn external_addresses_are_reported_with_the_internal_one() {
        let external_addresses = vec![[198, 51, 100, 1].into()];
        let config = AgentConfig { node_name: "n1".to_owned(), external_addresses, ..AgentConfig::default() };
        let reported: Vec<String> =
            addresses(&config).iter().map(|address| format!("{} {}", address.type_, address.address)).collect();
        assert_eq!(reported, ["InternalIP 127.0.0.1", "ExternalIP 198.51.100.1", "Hostname n1"]);
        assert_eq!(annotations(&config)[EXTERNAL_IPS], "198.51.100.1");
        assert!(!annotations(&AgentConfig::default()).contains_key(EXTERNAL_IPS));
    }
}
