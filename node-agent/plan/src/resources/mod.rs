//! The node's CPUs, memory and devices, and each pod's share of them.
//!
//! This module converts requests and limits to cgroup settings, and derives the QoS class. Its submodules build on
//! that: allocation to pods, the CPU, device and topology managers, dynamic resource allocation, and eviction.

pub mod allocation;
pub mod cpus;
pub mod device_claims;
pub mod devices;
pub mod eviction;
pub mod huge_pages;
pub mod numa;
pub mod numa_nodes;
pub mod requests;
pub mod reserved;
pub mod swap;

use k8s_openapi::api::core::v1::{Container, PodSpec};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use requests::Requests;
use xebec_model::pod_resources::containers;
use xebec_model::pod_resources::pod::{self, RequirementKind};

pub use crate::compat::deprecated_resources_aliases::*;
use crate::pod_spec::restart::is_sidecar;

/// The CPU quota period in microseconds; the kernel's default.
const CPU_PERIOD_US: u64 = 100_000;
/// The kernel rejects smaller quotas.
const MIN_QUOTA_US: i64 = 1_000;
/// The kernel's bounds for CPU shares.
const MIN_SHARES: u64 = 2;
const MAX_SHARES: u64 = 262_144;

/// The cgroup limits of a container or pod.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CgroupLimits {
    /// The CPU weight: 1024 per requested core.
    pub cpu_shares: u64,
    /// Microseconds of CPU time per period; `None` is unlimited.
    pub cpu_quota_us: Option<i64>,
    pub cpu_period_us: u64,
    /// `None` is unlimited.
    pub memory_bytes: Option<i64>,
    /// The bytes that may be swapped out. Only cgroup v2 accounts for them separately.
    pub swap_bytes: i64,
}

/// Returns a container's own limits.
pub fn limits(container: &Container) -> CgroupLimits {
    let cpu_limit = limit(container, "cpu").map(milli);
    let cpu_request = request(container, "cpu").map(milli).or(cpu_limit).unwrap_or(0);
    CgroupLimits {
        cpu_shares: shares(cpu_request),
        cpu_quota_us: cpu_limit.filter(|milli| *milli > 0).map(quota),
        cpu_period_us: CPU_PERIOD_US,
        memory_bytes: limit(container, "memory").map(whole_units).filter(|bytes| *bytes > 0),
        swap_bytes: 0,
    }
}

/// Like `limits`, but a missing limit is inherited from the pod level, because applications size themselves from their
/// own cgroup.
pub fn effective_limits(spec: &PodSpec, container: &Container) -> CgroupLimits {
    let (container_level, pod_level) = (limits(container), limits(&as_container(spec)));
    CgroupLimits {
        cpu_quota_us: container_level.cpu_quota_us.or(pod_level.cpu_quota_us),
        memory_bytes: container_level.memory_bytes.or(pod_level.memory_bytes),
        ..container_level
    }
}

/// Returns the limits of the pod's cgroup. Container weights apply only within the pod; between pods, the pod's weight
/// applies. CPU is limited only by a pod-level limit. Memory is also limited if every container has a limit, because
/// in-memory files left by a container are charged to no container.
pub fn pod_limits(spec: &PodSpec) -> CgroupLimits {
    let requested = Requests::of(spec, |container| container.resources.as_ref());
    let pod_level = as_container(spec);
    let is_limited = |container: &Container| limits(container).memory_bytes.is_some();
    let memory = Some(pod::from_spec(spec, RequirementKind::Limits))
        .filter(|_| is_limited(&pod_level) || containers(spec).all(is_limited));
    CgroupLimits {
        cpu_shares: shares(requested.cpu_milli),
        memory_bytes: memory.and_then(|amounts| Some(amounts.get("memory")?.value())),
        ..limits(&pod_level)
    }
}

/// Returns the size of a memory-backed volume: its `sizeLimit`, capped by the pod's memory limit. `None` is unlimited.
pub fn memory_volume_size(size_limit: Option<&Quantity>, spec: &PodSpec) -> Option<i64> {
    let volume_limit = size_limit.map(whole_units).filter(|bytes| *bytes > 0);
    volume_limit.into_iter().chain(pod_limits(spec).memory_bytes).min()
}

/// Like `pod_limits`, for a pod whose runtime runs its containers in one sandbox. The kernel sees only the sandbox, so
/// it is limited to the sum of the containers' limits and the pod's `overhead`, if every container has a limit.
pub fn sandbox_limits(spec: &PodSpec) -> CgroupLimits {
    let is_limited = |name: &str| {
        let has_limit = |container: &Container| limit(container, name).is_some_and(|amount| milli(amount) > 0);
        has_limit(&as_container(spec)) || containers(spec).all(has_limit)
    };
    let totals = pod::from_spec(spec, RequirementKind::Limits);
    let amount = |name: &str| totals.get(name).filter(|_| is_limited(name));
    CgroupLimits {
        cpu_quota_us: amount("cpu").map(|cpu| quota(cpu.milli_value())),
        memory_bytes: amount("memory").map(|memory| memory.value()),
        ..pod_limits(spec)
    }
}

/// Converts millicores to microseconds per period.
fn quota(cpu_milli: i64) -> i64 {
    cpu_milli.saturating_mul(100).max(MIN_QUOTA_US)
}

/// Converts a request in millicores to CPU shares.
pub fn shares(cpu_milli: i64) -> u64 {
    (cpu_milli.max(0).unsigned_abs().saturating_mul(1024) / 1000).clamp(MIN_SHARES, MAX_SHARES)
}

/// A pod's quality of service class, which determines how early it is killed under memory pressure.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QosClass {
    /// Every container's requests equal its limits.
    Guaranteed,
    /// There is at least one request or limit.
    Burstable,
    /// There are no requests or limits.
    BestEffort,
}

impl QosClass {
    pub const ALL: [QosClass; 3] = [QosClass::Guaranteed, QosClass::Burstable, QosClass::BestEffort];

    /// Returns the class's cgroup below that of all pods, named as by the kubelet.
    pub fn cgroup(self) -> &'static str {
        match self {
            QosClass::Guaranteed => "",
            QosClass::Burstable => "/burstable",
            QosClass::BestEffort => "/besteffort",
        }
    }

    /// Returns the name used in the API.
    pub fn as_str(self) -> &'static str {
        match self {
            QosClass::Guaranteed => "Guaranteed",
            QosClass::Burstable => "Burstable",
            QosClass::BestEffort => "BestEffort",
        }
    }
}

/// Returns the pod's QoS class. Pod-level resources, if set, are used instead of the containers'.
pub fn qos_class(spec: &PodSpec) -> QosClass {
    let pod_level = as_container(spec);
    let subjects: Vec<&Container> =
        if has_resources(&pod_level) { vec![&pod_level] } else { containers(spec).collect() };
    match (subjects.iter().any(|subject| has_resources(subject)), subjects.iter().all(|subject| is_guaranteed(subject)))
    {
        (false, _) => QosClass::BestEffort,
        (true, true) => QosClass::Guaranteed,
        (true, false) => QosClass::Burstable,
    }
}

/// Whether the pod's containers may get exclusive CPUs or pinned memory. A pod with pod-level resources shares them
/// among its containers instead.
pub fn allows_exclusive_resources(spec: &PodSpec) -> bool {
    qos_class(spec) == QosClass::Guaranteed && spec.resources.is_none()
}

/// Whether the container has a non-zero CPU or memory request or limit.
fn has_resources(container: &Container) -> bool {
    let amounts = |name| [request(container, name), limit(container, name)];
    ["cpu", "memory"].into_iter().flat_map(amounts).flatten().any(|amount| milli(amount) != 0)
}

/// Whether the container limits both CPU and memory, with requests equal to the limits.
fn is_guaranteed(container: &Container) -> bool {
    ["cpu", "memory"].iter().all(|name| {
        let limit = limit(container, name).map(milli).filter(|limit| *limit != 0);
        limit.is_some() && request(container, name).map(milli).is_none_or(|request| Some(request) == limit)
    })
}

/// Returns the container's OOM score adjustment. Guaranteed and node-critical pods are killed last, and BestEffort pods
/// first. In between, the smaller a container's share of the node's memory, the earlier it is killed.
pub fn oom_score_adj(spec: &PodSpec, container: &Container, node_memory_bytes: i64) -> i32 {
    match qos_class(spec) {
        _ if spec.priority_class_name.as_deref() == Some("system-node-critical") => -997,
        QosClass::Guaranteed => -997,
        QosClass::BestEffort => 1000,
        QosClass::Burstable => {
            // A sidecar is not killed before all the containers that it serves.
            let is_init = spec.init_containers.iter().flatten().any(|init| init.name == container.name);
            let min_served =
                spec.containers.iter().map(memory_request).min().filter(|_| is_init && is_sidecar(container));
            let requested =
                memory_request(container).max(min_served.unwrap_or(0)).saturating_add(unshared_memory(spec));
            let share = requested.saturating_mul(1000) / node_memory_bytes.max(1);
            i32::try_from((1000 - share).clamp(3, 999)).expect("the value was clamped to 3..=999")
        }
    }
}

/// Returns each container's equal share of the pod-level memory request that exceeds the containers' requests.
fn unshared_memory(spec: &PodSpec) -> i64 {
    let requested = containers(spec).map(memory_request).fold(0, i64::saturating_add);
    let count = i64::try_from(containers(spec).count()).unwrap_or(i64::MAX).max(1);
    memory_request(&as_container(spec)).saturating_sub(requested).max(0) / count
}

/// Returns a container's memory request and limit in bytes; zero if unset.
pub(crate) fn memory_amounts(container: &Container) -> (i64, i64) {
    let limit = limit(container, "memory").map_or(0, whole_units).max(0);
    (request(container, "memory").map_or(limit, whole_units).max(0), limit)
}

fn memory_request(container: &Container) -> i64 {
    request(container, "memory").map_or(0, whole_units).max(0)
}

/// Returns the pod-level resources in the form of a container.
pub(crate) fn as_container(spec: &PodSpec) -> Container {
    Container { resources: spec.resources.clone(), ..Container::default() }
}

/// Returns a container's request or limit for the downward API, in units of `divisor`, rounded up.
pub fn downward_api_value(
    container: &Container,
    resource: &str,
    divisor: Option<&Quantity>,
    node: &NodeResources,
) -> Option<String> {
    let (section, name) = resource.split_once('.')?;
    let set = match section {
        "limits" => limit(container, name),
        "requests" => request(container, name).or(limit(container, name)),
        _ => return None,
    };
    let value = set.map(milli).or(match (section, name) {
        ("limits", "cpu") => Some(node.cpu_milli),
        ("limits", "memory") => Some(node.memory_bytes.saturating_mul(1000)),
        ("limits", "ephemeral-storage") => Some(node.storage_bytes.saturating_mul(1000)),
        ("requests", _) => Some(0),
        ("limits", name) if name.starts_with("hugepages-") => Some(0),
        _ => None,
    })?;
    let divisor = divisor.map(milli).filter(|divisor| *divisor > 0).unwrap_or(1000);
    Some(value.saturating_add(divisor - 1).div_euclid(divisor).to_string())
}

/// A node's capacity or allocatable resources.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeResources {
    /// Millicores.
    pub cpu_milli: i64,
    pub memory_bytes: i64,
    /// Bytes of ephemeral storage.
    pub storage_bytes: i64,
}

pub(crate) fn limit<'a>(container: &'a Container, name: &str) -> Option<&'a Quantity> {
    container.resources.as_ref()?.limits.as_ref()?.get(name)
}

fn request<'a>(container: &'a Container, name: &str) -> Option<&'a Quantity> {
    container.resources.as_ref()?.requests.as_ref()?.get(name)
}

/// Returns the quantity in thousandths, rounded up. An invalid quantity counts as zero, because the API server has
/// validated it.
pub fn milli(quantity: &Quantity) -> i64 {
    parse(quantity).milli_value()
}

/// Returns the quantity in whole units, rounded up.
pub fn whole_units(quantity: &Quantity) -> i64 {
    parse(quantity).value()
}

fn parse(quantity: &Quantity) -> xebec_model::quantity::Quantity {
    xebec_model::quantity::Quantity::parse(&quantity.0).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn container(requests: &[(&str, &str)], limits: &[(&str, &str)]) -> Container {
        let map = |items: &[(&str, &str)]| {
            Some(items.iter().map(|(name, value)| ((*name).to_owned(), Quantity((*value).to_owned()))).collect())
        };
        let resources = k8s_openapi::api::core::v1::ResourceRequirements {
            requests: map(requests),
            limits: map(limits),
            ..Default::default()
        };
        Container { resources: Some(resources), ..Container::default() }
    }

    #[test]
    fn quantities_become_kernel_numbers() {
        let limits = limits(&container(&[("cpu", "250m")], &[("cpu", "1.5"), ("memory", "64Mi")]));
        assert_eq!(limits.cpu_shares, 256);
        assert_eq!(limits.cpu_quota_us, Some(150_000));
        assert_eq!(limits.memory_bytes, Some(67_108_864));
    }

    #[test]
    fn huge_cpu_request_is_capped_at_the_maximum_shares() {
        assert_eq!(limits(&container(&[("cpu", "9E")], &[])).cpu_shares, MAX_SHARES);
    }

    #[test]
    fn pod_shares_are_the_sum_of_container_requests() {
        let containers = vec![container(&[("cpu", "1")], &[]), container(&[("cpu", "500m")], &[("memory", "1Gi")])];
        let mut spec = PodSpec { containers, ..PodSpec::default() };
        let CgroupLimits { cpu_shares, cpu_quota_us, memory_bytes, .. } = pod_limits(&spec);
        assert_eq!((cpu_shares, cpu_quota_us, memory_bytes), (1536, None, None));
        assert_eq!(pod_limits(&PodSpec::default()).cpu_shares, 2);
        spec.resources = container(&[], &[("cpu", "2"), ("memory", "1Mi")]).resources;
        let CgroupLimits { cpu_quota_us, memory_bytes, .. } = pod_limits(&spec);
        assert_eq!((cpu_quota_us, memory_bytes), (Some(200_000), Some(1 << 20)), "pod-level limits apply");
    }

    #[test]
    fn pod_memory_limit_is_the_sum_of_container_limits() {
        let limited = |memory: &str| container(&[], &[("memory", memory)]);
        let mut spec = PodSpec { containers: vec![limited("1Mi"), limited("2Mi")], ..PodSpec::default() };
        let volume = |spec: &PodSpec, size: &str| memory_volume_size(Some(&Quantity(size.to_owned())), spec);
        assert_eq!((pod_limits(&spec).memory_bytes, pod_limits(&spec).cpu_quota_us), (Some(3 << 20), None));
        assert_eq!(["1Mi", "1Gi", "0"].map(|size| volume(&spec, size)), [1 << 20, 3 << 20, 3 << 20].map(Some));
        spec.init_containers = Some(vec![limited("5Mi")]);
        assert_eq!(pod_limits(&spec).memory_bytes, Some(5 << 20), "an init container runs before the others");
        spec.containers.push(Container::default());
        assert_eq!((pod_limits(&spec).memory_bytes, memory_volume_size(None, &spec)), (None, None));
        assert_eq!(volume(&spec, "1Gi"), Some(1 << 30));
    }

    #[test]
    fn sandbox_limit_includes_the_pod_overhead() {
        let containers =
            vec![container(&[], &[("memory", "64Mi"), ("cpu", "1")]), container(&[], &[("memory", "64Mi")])];
        let overhead =
            [("memory", "32Mi"), ("cpu", "250m")].map(|(name, amount)| (name.into(), Quantity(amount.into())));
        let mut spec = PodSpec { containers, overhead: Some(overhead.into()), ..PodSpec::default() };
        let CgroupLimits { cpu_quota_us, memory_bytes, .. } = sandbox_limits(&spec);
        assert_eq!((cpu_quota_us, memory_bytes), (None, Some(160 << 20)), "one container has no CPU limit");
        spec.containers.truncate(1);
        assert_eq!(sandbox_limits(&spec).cpu_quota_us, Some(125_000));
    }

    #[test]
    fn classes_follow_requests_and_limits() {
        let class = |container: Container| qos_class(&PodSpec { containers: vec![container], ..PodSpec::default() });
        assert_eq!(class(Container::default()), QosClass::BestEffort);
        assert_eq!(class(container(&[("cpu", "1")], &[])), QosClass::Burstable);
        assert_eq!(class(container(&[], &[("cpu", "1"), ("memory", "1Gi")])), QosClass::Guaranteed);
        assert_eq!(class(container(&[("cpu", "500m")], &[("cpu", "1"), ("memory", "1Gi")])), QosClass::Burstable);
        assert_eq!(class(container(&[("cpu", "0")], &[])), QosClass::BestEffort, "a zero request counts as none");
        let mut spec = PodSpec { containers: vec![container(&[("cpu", "1")], &[])], ..PodSpec::default() };
        spec.resources = container(&[], &[("cpu", "1"), ("memory", "1Gi")]).resources;
        assert_eq!(qos_class(&spec), QosClass::Guaranteed, "pod-level resources take precedence");
    }

    #[test]
    fn smaller_memory_request_gets_a_higher_oom_score() {
        let containers = vec![container(&[("memory", "100Mi")], &[]), Container::default()];
        let mut spec = PodSpec { containers, ..PodSpec::default() };
        let scores = |spec: &PodSpec| -> Vec<i32> {
            spec.containers.iter().map(|container| oom_score_adj(spec, container, 1000 << 20)).collect()
        };
        assert_eq!(scores(&spec), [900, 999]);
        spec.resources = container(&[("memory", "500Mi")], &[]).resources;
        assert_eq!(scores(&spec), [700, 800], "the remaining 400Mi of the pod's request are shared equally");
        spec.priority_class_name = Some("system-node-critical".to_owned());
        assert_eq!(scores(&spec), [-997, -997]);
    }

    #[test]
    fn downward_api_values_are_divided_and_rounded_up() {
        let container = container(&[], &[("cpu", "1500m"), ("memory", "1Mi")]);
        let node = NodeResources { cpu_milli: 2000, memory_bytes: 1 << 30, storage_bytes: 1 << 40 };
        let downward_api_value = |resource: &str, divisor: &str| {
            downward_api_value(&container, resource, Some(&Quantity(divisor.to_owned())), &node).unwrap()
        };
        assert_eq!(downward_api_value("limits.cpu", "1"), "2");
        assert_eq!(downward_api_value("limits.cpu", "1m"), "1500");
        assert_eq!(downward_api_value("limits.memory", "1Ki"), "1024");
        assert_eq!(
            downward_api_value("limits.ephemeral-storage", "1Gi"),
            "1024",
            "without a limit, the node's allocatable amount is used"
        );
    }
}
