//! Namespaced sysctls: the defaults for every pod, and those that a pod may set.

use std::path::{Component, Path};

use k8s_openapi::api::core::v1::PodSpec;

/// The error for a sysctl that the pod may not set.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "securityContext.sysctls: {0} is not allowed on this node; namespaced sysctls can be allowed with the \
     node's --allowed-unsafe-sysctls"
)]
pub struct ForbiddenSysctl(pub String);

/// A sysctl and its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sysctl {
    /// The path under `/proc/sys`, such as `net/ipv4/tcp_syncookies`.
    pub path: String,
    pub value: String,
    /// Whether the pod requested it. Defaults are skipped if the kernel lacks them.
    pub asked: bool,
}

impl Sysctl {
    /// Whether it belongs to the IPC namespace rather than the network namespace.
    pub fn is_ipc(&self) -> bool {
        is_ipc(&self.path)
    }
}

/// Defaults that let a process without capabilities listen on any port of the pod's addresses, and use ping.
const DEFAULTS: [(&str, &str); 2] =
    [("net/ipv4/ip_unprivileged_port_start", "0"), ("net/ipv4/ping_group_range", "0 2147483647")];

/// The namespaced sysctls that Kubernetes considers safe for other pods.
const SAFE: [&str; 12] = [
    "kernel/shm_rmid_forced",
    "net/ipv4/ip_local_port_range",
    "net/ipv4/ip_local_reserved_ports",
    "net/ipv4/ip_unprivileged_port_start",
    "net/ipv4/ping_group_range",
    "net/ipv4/tcp_fin_timeout",
    "net/ipv4/tcp_keepalive_intvl",
    "net/ipv4/tcp_keepalive_probes",
    "net/ipv4/tcp_keepalive_time",
    "net/ipv4/tcp_rmem",
    "net/ipv4/tcp_syncookies",
    "net/ipv4/tcp_wmem",
];

/// The prefixes of sysctls in the IPC namespace.
const IPC_PREFIXES: [&str; 4] = ["fs/mqueue/", "kernel/msg", "kernel/sem", "kernel/shm"];

/// Returns a pod's sysctls in the order in which they are set. `allowed` lists the permitted unsafe ones; a trailing
/// `*` matches any suffix.
pub fn sysctls(spec: &PodSpec, allowed: &[String]) -> Result<Vec<Sysctl>, ForbiddenSysctl> {
    let network = spec.host_network != Some(true);
    let common = DEFAULTS.iter().filter(|_| network);
    let common = common.map(|(path, value)| Ok(Sysctl { path: (*path).into(), value: (*value).into(), asked: false }));
    let pod_sysctls = spec.security_context.iter().flat_map(|context| context.sysctls.iter().flatten());
    let pod_sysctls = pod_sysctls.map(|sysctl| {
        let path = path(&sysctl.name);
        let is_allowed = SAFE.contains(&path.as_str()) || allowed.iter().any(|pattern| matches_pattern(pattern, &path));
        if !is_namespaced(&path, spec) || !is_allowed {
            return Err(ForbiddenSysctl(sysctl.name.clone()));
        }
        Ok(Sysctl { path, value: sysctl.value.clone(), asked: true })
    });
    common.chain(pod_sysctls).collect()
}

/// Whether the sysctl belongs to a namespace that the pod does not share with the host.
fn is_namespaced(path: &str, spec: &PodSpec) -> bool {
    let is_plain = Path::new(path).components().all(|part| matches!(part, Component::Normal(_)));
    let in_network_namespace = path.starts_with("net/") && spec.host_network != Some(true);
    let in_ipc_namespace = is_ipc(path) && spec.host_ipc != Some(true);
    is_plain && (in_network_namespace || in_ipc_namespace)
}

fn is_ipc(path: &str) -> bool {
    IPC_PREFIXES.iter().any(|prefix| path.starts_with(prefix))
}

fn matches_pattern(pattern: &str, path: &str) -> bool {
    let pattern = self::path(pattern);
    pattern.strip_suffix('*').map_or(pattern == path, |prefix| path.starts_with(prefix))
}

/// Converts a sysctl name to a path. Names use dots, or slashes if a component contains dots.
fn path(name: &str) -> String {
    match name.find(['.', '/']).map(|index| &name[index..=index]) {
        Some("/") => name.to_owned(),
        _ => name
            .chars()
            .map(|character| match character {
                '.' => '/',
                '/' => '.',
                other => other,
            })
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn check(spec: serde_json::Value, name: &str, expect: Result<&str, ()>) {
        check_allowing(&[], spec, name, expect);
    }

    fn check_allowing(allowed: &[&str], mut spec: serde_json::Value, name: &str, expect: Result<&str, ()>) {
        spec["containers"] = json!([]);
        spec["securityContext"] = json!({"sysctls": [{"name": name, "value": "1"}]});
        let allowed: Vec<String> = allowed.iter().map(|name| (*name).to_owned()).collect();
        let found = sysctls(&serde_json::from_value(spec).unwrap(), &allowed);
        let last = found.map(|entries| entries.last().unwrap().path.clone());
        assert_eq!(last, expect.map(str::to_owned).map_err(|()| ForbiddenSysctl(name.to_owned())));
    }

    #[test]
    fn pods_may_set_safe_namespaced_sysctls() {
        check(json!({}), "net.ipv4.tcp_syncookies", Ok("net/ipv4/tcp_syncookies"));
        check(json!({}), "net/ipv4/tcp_syncookies", Ok("net/ipv4/tcp_syncookies"));
        check(json!({}), "kernel.shm_rmid_forced", Ok("kernel/shm_rmid_forced"));
        check(json!({"hostNetwork": true}), "net.ipv4.tcp_syncookies", Err(()));
        check(json!({"hostIPC": true}), "kernel.shm_rmid_forced", Err(()));
        check(json!({}), "vm.swappiness", Err(()));
        check(json!({}), "net/../vm/swappiness", Err(()));
    }

    #[test]
    fn node_can_allow_unsafe_namespaced_sysctls() {
        let allowed = ["net.core.somaxconn", "kernel.msg*", "vm.*", "net.*"];
        check_allowing(&allowed[..1], json!({}), "net.core.somaxconn", Ok("net/core/somaxconn"));
        check_allowing(&allowed[..1], json!({}), "net.core.somaxconn2", Err(()));
        check_allowing(&allowed, json!({}), "kernel.msgmax", Ok("kernel/msgmax"));
        check_allowing(&allowed, json!({"hostIPC": true}), "kernel.msgmax", Err(()));
        check_allowing(&allowed, json!({}), "vm.swappiness", Err(()));
        check_allowing(&allowed, json!({}), "net/../vm/swappiness", Err(()));
    }

    #[test]
    fn every_pod_with_a_network_may_listen_on_low_ports() {
        let sysctls_of = |spec| sysctls(&serde_json::from_value(spec).unwrap(), &[]).unwrap();
        let first = &sysctls_of(json!({"containers": []}))[0];
        assert_eq!((first.path.as_str(), first.value.as_str()), ("net/ipv4/ip_unprivileged_port_start", "0"));
        assert_eq!(sysctls_of(json!({"containers": [], "hostNetwork": true})), []);
    }
}
