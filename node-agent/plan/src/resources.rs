//! Requests and limits as the kernel takes them, and the quality of service that follows from them.

use k8s_openapi::api::core::v1::{Container, PodSpec};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use xebec_api::amounts::pod::{self, Sort};
use xebec_api::pod::containers;

use crate::promises::Requests;
use crate::restart::is_sidecar;

/// The period of the CPU quota, in microseconds: the kernel's default.
const CPU_PERIOD_US: u64 = 100_000;
/// The kernel refuses shorter quotas.
const LEAST_QUOTA_US: i64 = 1_000;
/// The kernel's bounds of CPU shares.
const LEAST_SHARES: u64 = 2;
const MOST_SHARES: u64 = 262_144;

/// What one container may use.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// Its weight against other containers: 1024 a core requested.
    pub cpu_shares: u64,
    /// Microseconds of CPU time in each period; absent: no limit.
    pub cpu_quota_us: Option<i64>,
    /// The period.
    pub cpu_period_us: u64,
    /// Bytes of memory; absent: no limit.
    pub memory_bytes: Option<i64>,
    /// Bytes of it that may go to disks. Only cgroups of version 2 count them apart.
    pub swap_bytes: i64,
}

/// The limits of a container.
pub fn limits(container: &Container) -> Limits {
    let cpu_limit = limit(container, "cpu").map(milli);
    let cpu_request = request(container, "cpu").map(milli).or(cpu_limit).unwrap_or(0);
    Limits {
        cpu_shares: shares(cpu_request),
        cpu_quota_us: cpu_limit.filter(|milli| *milli > 0).map(quota),
        cpu_period_us: CPU_PERIOD_US,
        memory_bytes: limit(container, "memory").map(whole).filter(|bytes| *bytes > 0),
        swap_bytes: 0,
    }
}

/// The same in its pod. Where it has no limit it gets that of the whole pod, since programs size themselves by their own cgroups.
pub fn limits_in(spec: &PodSpec, container: &Container) -> Limits {
    let (own, whole) = (limits(container), limits(&as_container(spec)));
    Limits {
        cpu_quota_us: own.cpu_quota_us.or(whole.cpu_quota_us),
        memory_bytes: own.memory_bytes.or(whole.memory_bytes),
        ..own
    }
}

/// What all containers of a pod may use together. Their weights count only among themselves: between pods the pods' own do. CPU is limited
/// by what the pod itself names; memory also where each container is limited, for files in memory that one has left count against none.
pub fn pod_limits(spec: &PodSpec) -> Limits {
    let requested = Requests::of(spec, |container| container.resources.as_ref());
    let whole = as_container(spec);
    let is_limited = |one: &Container| limits(one).memory_bytes.is_some();
    let memory =
        Some(pod::asked(spec, Sort::Limits)).filter(|_| is_limited(&whole) || containers(spec).all(is_limited));
    Limits {
        cpu_shares: shares(requested.cpu_milli),
        memory_bytes: memory.and_then(|amounts| Some(amounts.get("memory")?.value())),
        ..limits(&whole)
    }
}

/// How large a volume in memory may become: as large as it asks for, but no larger than what its pod may use. Absent: nothing bounds it.
pub fn memory_volume(size_limit: Option<&Quantity>, spec: &PodSpec) -> Option<i64> {
    let own = size_limit.map(whole).filter(|bytes| *bytes > 0);
    own.into_iter().chain(pod_limits(spec).memory_bytes).min()
}

/// The same for a pod whose runtime keeps its containers in one sandbox. The kernel knows only the whole, so that is limited to what they and
/// the sandbox (the pod's `overhead`) may use together, if each of them has a limit.
pub fn sandbox_limits(spec: &PodSpec) -> Limits {
    let is_limited = |name: &str| {
        let has = |container: &Container| limit(container, name).is_some_and(|amount| milli(amount) > 0);
        has(&as_container(spec)) || containers(spec).all(has)
    };
    let whole = pod::asked(spec, Sort::Limits);
    let amount = |name: &str| whole.get(name).filter(|_| is_limited(name));
    Limits {
        cpu_quota_us: amount("cpu").map(|cpu| quota(cpu.milli_value())),
        memory_bytes: amount("memory").map(|memory| memory.value()),
        ..pod_limits(spec)
    }
}

/// Microseconds in each period.
fn quota(cpu_milli: i64) -> i64 {
    cpu_milli.saturating_mul(100).max(LEAST_QUOTA_US)
}

/// The weight that a request of so many thousandths of a core gives.
pub fn shares(cpu_milli: i64) -> u64 {
    (cpu_milli.max(0).unsigned_abs().saturating_mul(1024) / 1000).clamp(LEAST_SHARES, MOST_SHARES)
}

/// How readily the kernel kills a pod when memory is short.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QosClass {
    /// Every container's requests equal its limits.
    Guaranteed,
    /// Something is requested or limited.
    Burstable,
    /// Nothing is.
    BestEffort,
}

impl QosClass {
    /// All of them.
    pub const ALL: [QosClass; 3] = [QosClass::Guaranteed, QosClass::Burstable, QosClass::BestEffort];

    /// The cgroup of its pods, below that of all pods: as a kubelet names them.
    pub fn cgroup(self) -> &'static str {
        match self {
            QosClass::Guaranteed => "",
            QosClass::Burstable => "/burstable",
            QosClass::BestEffort => "/besteffort",
        }
    }

    /// As the API writes it.
    pub fn word(self) -> &'static str {
        match self {
            QosClass::Guaranteed => "Guaranteed",
            QosClass::Burstable => "Burstable",
            QosClass::BestEffort => "BestEffort",
        }
    }
}

/// The pod's class. What it asks for as a whole counts instead of its containers' requests, if it asks for any.
pub fn qos_class(spec: &PodSpec) -> QosClass {
    let whole = as_container(spec);
    let askers: Vec<&Container> = if asks(&whole) { vec![&whole] } else { containers(spec).collect() };
    match (askers.iter().any(|asker| asks(asker)), askers.iter().all(|asker| is_pinned(asker))) {
        (false, _) => QosClass::BestEffort,
        (true, true) => QosClass::Guaranteed,
        (true, false) => QosClass::Burstable,
    }
}

/// Whether containers of this pod may have CPUs or memory for themselves. A pod that requests something as a whole divides it among them.
pub fn may_own(spec: &PodSpec) -> bool {
    qos_class(spec) == QosClass::Guaranteed && spec.resources.is_none()
}

/// Whether it requests or limits any CPU or memory. Zero is as good as nothing.
fn asks(container: &Container) -> bool {
    let amounts = |name| [request(container, name), limit(container, name)];
    ["cpu", "memory"].into_iter().flat_map(amounts).flatten().any(|amount| milli(amount) != 0)
}

/// Whether it limits both, and requests just that.
fn is_pinned(container: &Container) -> bool {
    ["cpu", "memory"].iter().all(|name| {
        let limit = limit(container, name).map(milli).filter(|limit| *limit != 0);
        limit.is_some() && request(container, name).map(milli).is_none_or(|request| Some(request) == limit)
    })
}

/// The kernel's score for killing a container when memory is short: never first for Guaranteed and what the node cannot do
/// without, first for BestEffort, and in between the less of the node's memory it requested, the sooner.
pub fn oom_score_adj(spec: &PodSpec, container: &Container, node_memory_bytes: i64) -> i32 {
    match qos_class(spec) {
        _ if spec.priority_class_name.as_deref() == Some("system-node-critical") => -997,
        QosClass::Guaranteed => -997,
        QosClass::BestEffort => 1000,
        QosClass::Burstable => {
            // A sidecar is not killed before all the containers that it serves.
            let is_init = spec.init_containers.iter().flatten().any(|init| init.name == container.name);
            let served = spec.containers.iter().map(memory_request).min().filter(|_| is_init && is_sidecar(container));
            let requested = memory_request(container).max(served.unwrap_or(0)).saturating_add(unshared_memory(spec));
            let share = requested.saturating_mul(1000) / node_memory_bytes.max(1);
            i32::try_from((1000 - share).clamp(3, 999)).expect("clamped")
        }
    }
}

/// Each container's part of the memory that the pod requests as a whole beyond what its containers request.
fn unshared_memory(spec: &PodSpec) -> i64 {
    let requested = containers(spec).map(memory_request).fold(0, i64::saturating_add);
    let count = i64::try_from(containers(spec).count()).unwrap_or(i64::MAX).max(1);
    memory_request(&as_container(spec)).saturating_sub(requested).max(0) / count
}

/// The bytes that a container requests, and those that it may use at most; zero: it says nothing.
pub(crate) fn memory_amounts(container: &Container) -> (i64, i64) {
    let limit = limit(container, "memory").map_or(0, whole).max(0);
    (request(container, "memory").map_or(limit, whole).max(0), limit)
}

fn memory_request(container: &Container) -> i64 {
    request(container, "memory").map_or(0, whole).max(0)
}

/// What the pod names as a whole, as if one container did.
pub(crate) fn as_container(spec: &PodSpec) -> Container {
    Container { resources: spec.resources.clone(), ..Container::default() }
}

/// A container's request or limit as an environment variable or file shows it: in units of `divisor`, rounded up.
pub fn shown(container: &Container, resource: &str, divisor: Option<&Quantity>, node: &NodeSize) -> Option<String> {
    let (which, name) = resource.split_once('.')?;
    let set = match which {
        "limits" => limit(container, name),
        "requests" => request(container, name).or(limit(container, name)),
        _ => return None,
    };
    let value = set.map(milli).or(match (which, name) {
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

/// What a node has, or what pods may have of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct NodeSize {
    /// Thousandths of a core.
    pub cpu_milli: i64,
    /// Bytes.
    pub memory_bytes: i64,
    /// Bytes of disk.
    pub storage_bytes: i64,
}

pub(crate) fn limit<'a>(container: &'a Container, name: &str) -> Option<&'a Quantity> {
    container.resources.as_ref()?.limits.as_ref()?.get(name)
}

fn request<'a>(container: &'a Container, name: &str) -> Option<&'a Quantity> {
    container.resources.as_ref()?.requests.as_ref()?.get(name)
}

/// Thousandths of the unit, rounded up; what cannot be read counts as nothing, for the API has validated it.
pub fn milli(quantity: &Quantity) -> i64 {
    parse(quantity).milli_value()
}

/// Whole units, rounded up.
pub fn whole(quantity: &Quantity) -> i64 {
    parse(quantity).value()
}

fn parse(quantity: &Quantity) -> xebec_api::quantity::Quantity {
    xebec_api::quantity::Quantity::parse(&quantity.0).unwrap_or_default()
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
    fn an_absurd_request_weighs_the_most_that_the_kernel_knows() {
        assert_eq!(limits(&container(&[("cpu", "9E")], &[])).cpu_shares, MOST_SHARES);
    }

    #[test]
    fn pods_weigh_what_their_containers_request_together() {
        let containers = vec![container(&[("cpu", "1")], &[]), container(&[("cpu", "500m")], &[("memory", "1Gi")])];
        let mut spec = PodSpec { containers, ..PodSpec::default() };
        let Limits { cpu_shares, cpu_quota_us, memory_bytes, .. } = pod_limits(&spec);
        assert_eq!((cpu_shares, cpu_quota_us, memory_bytes), (1536, None, None));
        assert_eq!(pod_limits(&PodSpec::default()).cpu_shares, 2);
        spec.resources = container(&[], &[("cpu", "2"), ("memory", "1Mi")]).resources;
        let Limits { cpu_quota_us, memory_bytes, .. } = pod_limits(&spec);
        assert_eq!((cpu_quota_us, memory_bytes), (Some(200_000), Some(1 << 20)), "the pod's own limits");
    }

    #[test]
    fn a_pod_has_no_more_memory_than_its_containers_together() {
        let limited = |memory: &str| container(&[], &[("memory", memory)]);
        let mut spec = PodSpec { containers: vec![limited("1Mi"), limited("2Mi")], ..PodSpec::default() };
        let volume = |spec: &PodSpec, size: &str| memory_volume(Some(&Quantity(size.to_owned())), spec);
        assert_eq!((pod_limits(&spec).memory_bytes, pod_limits(&spec).cpu_quota_us), (Some(3 << 20), None));
        assert_eq!(["1Mi", "1Gi", "0"].map(|size| volume(&spec, size)), [1 << 20, 3 << 20, 3 << 20].map(Some));
        spec.init_containers = Some(vec![limited("5Mi")]);
        assert_eq!(pod_limits(&spec).memory_bytes, Some(5 << 20), "it runs before the others");
        spec.containers.push(Container::default());
        assert_eq!((pod_limits(&spec).memory_bytes, memory_volume(None, &spec)), (None, None));
        assert_eq!(volume(&spec, "1Gi"), Some(1 << 30));
    }

    #[test]
    fn a_sandbox_may_use_what_its_containers_may_and_its_overhead() {
        let containers =
            vec![container(&[], &[("memory", "64Mi"), ("cpu", "1")]), container(&[], &[("memory", "64Mi")])];
        let overhead =
            [("memory", "32Mi"), ("cpu", "250m")].map(|(name, amount)| (name.into(), Quantity(amount.into())));
        let mut spec = PodSpec { containers, overhead: Some(overhead.into()), ..PodSpec::default() };
        let Limits { cpu_quota_us, memory_bytes, .. } = sandbox_limits(&spec);
        assert_eq!((cpu_quota_us, memory_bytes), (None, Some(160 << 20)), "one container has all CPU that there is");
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
        assert_eq!(class(container(&[("cpu", "0")], &[])), QosClass::BestEffort, "zero is as good as nothing");
        let mut spec = PodSpec { containers: vec![container(&[("cpu", "1")], &[])], ..PodSpec::default() };
        spec.resources = container(&[], &[("cpu", "1"), ("memory", "1Gi")]).resources;
        assert_eq!(qos_class(&spec), QosClass::Guaranteed, "what the pod asks for as a whole counts");
    }

    #[test]
    fn the_kernel_first_kills_who_requested_least() {
        let containers = vec![container(&[("memory", "100Mi")], &[]), Container::default()];
        let mut spec = PodSpec { containers, ..PodSpec::default() };
        let scores = |spec: &PodSpec| -> Vec<i32> {
            spec.containers.iter().map(|container| oom_score_adj(spec, container, 1000 << 20)).collect()
        };
        assert_eq!(scores(&spec), [900, 999]);
        spec.resources = container(&[("memory", "500Mi")], &[]).resources;
        assert_eq!(scores(&spec), [700, 800], "400Mi of the whole are shared equally");
        spec.priority_class_name = Some("system-node-critical".to_owned());
        assert_eq!(scores(&spec), [-997, -997]);
    }

    #[test]
    fn shown_values_are_divided_and_rounded_up() {
        let container = container(&[], &[("cpu", "1500m"), ("memory", "1Mi")]);
        let node = NodeSize { cpu_milli: 2000, memory_bytes: 1 << 30, storage_bytes: 1 << 40 };
        let shown = |resource: &str, divisor: &str| {
            shown(&container, resource, Some(&Quantity(divisor.to_owned())), &node).unwrap()
        };
        assert_eq!(shown("limits.cpu", "1"), "2");
        assert_eq!(shown("limits.cpu", "1m"), "1500");
        assert_eq!(shown("limits.memory", "1Ki"), "1024");
        assert_eq!(shown("limits.ephemeral-storage", "1Gi"), "1024", "without a limit, all that pods may have");
    }
}
