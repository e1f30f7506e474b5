//! Checks one pod's cgroups: that its containers are in the right ones, and that all have their limits.

use k8s_openapi::api::core::v1::Container;
use xebec_node_plan::pod::observed::{Observed, Running};
use xebec_node_plan::pod::resize::ResizeStep;
use xebec_node_plan::pod_spec::lookup::INIT;
use xebec_node_plan::pod_spec::lookup::container_of;
use xebec_node_plan::resources::huge_pages;
use xebec_node_plan::resources::qos_class;

use crate::linux::drift::Drift;
use crate::sandbox::is_process_of;
use crate::steps::PodContext;

/// Restores what has changed, and returns the findings.
pub(in crate::pods) fn restore_cgroups(pod: &PodContext, observed: &Observed) -> Vec<Drift> {
    let (spec, cgroups) = (pod.desired.spec(), &pod.node.cgroups);
    let running =
        observed.containers.iter().filter_map(|(name, record)| Some((record.running()?, container_of(spec, name)?)));
    let running: Vec<_> = running.collect();
    if running.is_empty() {
        return Vec::new();
    }
    let pod_cgroup = cgroups.pod_of_class(pod.uid(), qos_class(spec));
    // A sandboxed runtime manages the cgroups below the pod's itself.
    let has_sandboxed_runtime = observed.has_runtime_sandbox();
    let containers = || running.iter().filter(|_| !has_sandboxed_runtime);
    let cgroup = |instance: &Running| format!("{pod_cgroup}/{}", instance.id);
    let mut drifts = Vec::new();
    for (instance, container) in containers() {
        drifts.extend(restore_members(pod, container, &cgroup(instance), instance.pid));
    }
    // During a resize, both the old and the new limits are valid.
    if running.iter().any(|(instance, container)| observed.resize(container, instance) != ResizeStep::Done) {
        return drifts;
    }
    let pages = huge_pages::pod_limits(spec, &pod.node.page_sizes);
    drifts.extend(cgroups.restore_pod(&pod_cgroup, &pod.pod_level_limits(has_sandboxed_runtime), &pages));
    for (instance, container) in containers().filter(|(_, container)| container.name != INIT) {
        let cgroup = cgroup(instance);
        drifts.extend(cgroups.restore_container(&cgroup, &pod.limits(container), pod.node.swap.is_some()));
        drifts.extend(restore_cpuset(pod, &container.name, &cgroup));
    }
    drifts
}

fn restore_members(pod: &PodContext, container: &Container, cgroup: &str, pid: u32) -> Vec<Drift> {
    let is_privileged = container.security_context.as_ref().is_some_and(|context| context.privileged == Some(true));
    let hierarchies = pod.node.cgroups.misplaced(cgroup, pid, is_privileged);
    // The container may have exited, and its PID may have been reused.
    if hierarchies.is_empty() || !is_process_of(pid, pod.uid()) {
        return Vec::new();
    }
    pod.node.cgroups.restore_members(cgroup, pid, &hierarchies)
}

/// Restores a container's cpuset. Applies only on nodes that assign exclusive CPUs or memory.
fn restore_cpuset(pod: &PodContext, container: &str, cgroup: &str) -> Option<Drift> {
    let node = &pod.node;
    if node.cpus.allocatable().is_empty() && node.numa.memory_of(pod.uid(), container).is_none() {
        return None;
    }
    let before = node.cgroups.cpuset(cgroup);
    let placed =
        node.cpus.place(pod.uid(), container, cgroup).and_then(|()| node.numa.bind(pod.uid(), container, cgroup));
    let has_changed = match &placed {
        Ok(()) => node.cgroups.cpuset(cgroup) != before,
        Err(error) => error.kind() != std::io::ErrorKind::NotFound,
    };
    let [cpus, nodes] = before;
    has_changed.then(|| Drift::new(format!("cgroup {cgroup} had the CPUs {cpus} and the NUMA nodes {nodes}"), placed))
}
