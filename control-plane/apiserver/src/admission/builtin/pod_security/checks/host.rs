//! Checks for access to the host: host processes, namespaces and ports, and addresses that the node agent connects to
//! on a pod's behalf.

use k8s_openapi::api::core::v1::{LifecycleHandler, Probe};

use super::super::pod_info::{ContainerInfo, PodInfo};
use super::super::policy::Policy;
use super::{Violation, container_violation, violation};

/// Forbids Windows HostProcess containers.
pub(super) fn process(_: &Policy, subject: &PodInfo) -> Option<Violation> {
    let pod = subject.spec.security_context.as_ref().and_then(|context| context.windows_options.as_ref());
    let pod = pod.is_some_and(|options| options.host_process == Some(true));
    let of_member = |member: &ContainerInfo<'_>| {
        let options = member.security.and_then(|security| security.windows_options.as_ref());
        options.is_some_and(|options| options.host_process == Some(true))
    };
    if pod {
        let detail = "pod must not set securityContext.windowsOptions.hostProcess=true".to_owned();
        return Some(Violation { rule: "hostProcess", detail });
    }
    container_violation("hostProcess", subject, of_member, |names| {
        format!("{names} must not set securityContext.windowsOptions.hostProcess=true")
    })
}

/// Forbids sharing the host's network, PID or IPC namespace.
pub(super) fn namespaces(_: &Policy, subject: &PodInfo) -> Option<Violation> {
    let spec = &subject.spec;
    let flags = [("hostNetwork", spec.host_network), ("hostPID", spec.host_pid), ("hostIPC", spec.host_ipc)];
    let set = flags.iter().filter(|(_, set)| *set == Some(true)).map(|(name, _)| format!("{name}=true"));
    violation("host namespaces", set.collect())
}

/// Forbids host ports.
pub(super) fn ports(_: &Policy, subject: &PodInfo) -> Option<Violation> {
    let host_ports = |member: &ContainerInfo<'_>| {
        let ports = member.ports.iter().filter_map(|port| port.host_port);
        ports.filter(|port| *port != 0).collect::<Vec<_>>()
    };
    let mut used: Vec<i32> = subject.all_containers().flat_map(|member| host_ports(&member)).collect();
    used.sort_unstable();
    used.dedup();
    let port_list: Vec<String> = used.iter().map(ToString::to_string).collect();
    container_violation(
        "hostPort",
        subject,
        |member| !host_ports(member).is_empty(),
        |names| {
            format!(
                "{names} must not use hostPort{} {}",
                if port_list.len() == 1 { "" } else { "s" },
                port_list.join(", ")
            )
        },
    )
}

/// Forbids a `host` in probes and lifecycle hooks, which the node runs, so that they can reach only the pod.
pub(super) fn probes(_: &Policy, subject: &PodInfo) -> Option<Violation> {
    let probe = |probe: &Probe| {
        let http = probe.http_get.as_ref().and_then(|http| http.host.as_deref());
        is_host_set(http) || is_host_set(probe.tcp_socket.as_ref().and_then(|tcp| tcp.host.as_deref()))
    };
    let hook = |hook: &LifecycleHandler| {
        let http = hook.http_get.as_ref().and_then(|http| http.host.as_deref());
        is_host_set(http) || is_host_set(hook.tcp_socket.as_ref().and_then(|tcp| tcp.host.as_deref()))
    };
    let violates = |member: &ContainerInfo<'_>| {
        let hooks = member.lifecycle.iter().flat_map(|lifecycle| [&lifecycle.post_start, &lifecycle.pre_stop]);
        member.probes.iter().flatten().any(|item| probe(item)) || hooks.flatten().any(hook)
    };
    container_violation("probe or lifecycle host", subject, violates, |names| {
        format!("{names} must not set a host in probes or lifecycle hooks")
    })
}

fn is_host_set(host: Option<&str>) -> bool {
    host.is_some_and(|host| !host.is_empty())
}
