//! A pod's effective resource requests and limits. Quotas, the scheduler and nodes all use this module, so they always
//! agree.
//!
//! Regular containers run together with sidecars (restartable init containers). Other init containers run earlier, one
//! at a time, each alongside the sidecars started before it. Pod-level CPU, memory and huge pages replace the container
//! totals, and pod overhead is added on top. This matches Kubernetes 1.35 (`k8s.io/component-helpers/resource`).

use k8s_openapi::api::core::v1::{Container, Pod, PodSpec, PodStatus, ResourceRequirements};

use super::{Amounts, add, raise, read};

/// Selects requests or limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RequirementKind {
    Requests,
    Limits,
}

impl RequirementKind {
    /// Returns the selected resource list.
    pub fn of(self, resources: Option<&ResourceRequirements>) -> Amounts {
        let list = resources.and_then(|resources| match self {
            RequirementKind::Requests => resources.requests.as_ref(),
            RequirementKind::Limits => resources.limits.as_ref(),
        });
        list.map(read).unwrap_or_default()
    }
}

/// Returns the pod's effective resources according to its spec.
pub fn from_spec(spec: &PodSpec, kind: RequirementKind) -> Amounts {
    effective(spec, kind, |container| kind.of(container.resources.as_ref()))
}

/// Returns the resources that a pod occupies. During a resize, each container counts with the maximum of its desired,
/// allocated and actual resources.
pub fn occupied(pod: &Pod, kind: RequirementKind) -> Amounts {
    match (&pod.spec, &pod.status) {
        (None, _) => Amounts::new(),
        (Some(spec), None) => from_spec(spec, kind),
        (Some(spec), Some(status)) => effective(spec, kind, |container| max_during_resize(container, status, kind)),
    }
}

/// Returns the pod's effective resources, using `container_resources` to get those of each container.
pub fn effective<'a>(
    spec: &'a PodSpec,
    kind: RequirementKind,
    container_resources: impl Fn(&'a Container) -> Amounts,
) -> Amounts {
    let mut amounts = peak_usage(spec, container_resources);
    let pod_level = kind.of(spec.resources.as_ref());
    amounts.extend(pod_level.into_iter().filter(|(name, _)| is_pod_level_resource(name)));
    let mut overhead = spec.overhead.as_ref().map(read).unwrap_or_default();
    if kind == RequirementKind::Limits {
        // Overhead is only added to limits that are set.
        overhead.retain(|name, _| amounts.get(name).is_some_and(|limit| !limit.is_zero()));
    }
    add(&mut amounts, &overhead);
    amounts
}

/// Returns the larger of all running containers together and any init container plus the sidecars before it.
pub fn peak_usage<'a>(spec: &'a PodSpec, container_resources: impl Fn(&'a Container) -> Amounts) -> Amounts {
    let (mut sidecars, mut peak) = (Amounts::new(), Amounts::new());
    for container in spec.init_containers.iter().flatten() {
        let mut with_sidecars = sidecars.clone();
        add(&mut with_sidecars, &container_resources(container));
        raise(&mut peak, &with_sidecars);
        if container.restart_policy.as_deref() == Some("Always") {
            sidecars = with_sidecars;
        }
    }
    let mut concurrent = sidecars;
    spec.containers.iter().for_each(|container| add(&mut concurrent, &container_resources(container)));
    raise(&mut peak, &concurrent);
    peak
}

/// Whether `resource` may be set at pod level.
pub fn is_pod_level_resource(resource: &str) -> bool {
    matches!(resource, "cpu" | "memory") || resource.starts_with("hugepages-")
}

/// Returns the maximum of a container's desired, allocated and actual resources. The desired ones are ignored if the
/// resize is infeasible.
fn max_during_resize(container: &Container, status: &PodStatus, kind: RequirementKind) -> Amounts {
    let desired = kind.of(container.resources.as_ref());
    let mut statuses = [&status.container_statuses, &status.init_container_statuses].into_iter().flatten().flatten();
    let container_status = statuses
        .find(|container_status| container_status.name == container.name && container_status.resources.is_some());
    let Some(container_status) = container_status else { return desired };
    let mut max = if is_infeasible(status) { Amounts::new() } else { desired };
    raise(&mut max, &kind.of(container_status.resources.as_ref()));
    if let (RequirementKind::Requests, Some(allocated)) = (kind, &container_status.allocated_resources) {
        raise(&mut max, &read(allocated));
    }
    max
}

fn is_infeasible(status: &PodStatus) -> bool {
    let pending = status.conditions.iter().flatten().find(|condition| condition.type_ == "PodResizePending");
    pending.is_some_and(|condition| condition.reason.as_deref() == Some("Infeasible"))
}
