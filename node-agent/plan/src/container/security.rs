//! Merges a container's security context with its pod's: user, groups, capabilities and masked paths.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{AppArmorProfile, Container, PodSpec};
use serde::{Deserialize, Serialize};
use xebec_model::pod_resources::containers;

use crate::container::seccomp;
use crate::container::selinux::SelinuxLabels;

/// The capabilities that a container has by default.
const DEFAULT_CAPABILITIES: [&str; 14] = [
    "CAP_AUDIT_WRITE",
    "CAP_CHOWN",
    "CAP_DAC_OVERRIDE",
    "CAP_FOWNER",
    "CAP_FSETID",
    "CAP_KILL",
    "CAP_MKNOD",
    "CAP_NET_BIND_SERVICE",
    "CAP_NET_RAW",
    "CAP_SETFCAP",
    "CAP_SETGID",
    "CAP_SETPCAP",
    "CAP_SETUID",
    "CAP_SYS_CHROOT",
];

/// All capabilities, for privileged containers. The agent omits those that the kernel or its own bounding set lacks.
const ALL_CAPABILITIES: [&str; 41] = [
    "CAP_AUDIT_CONTROL",
    "CAP_AUDIT_READ",
    "CAP_AUDIT_WRITE",
    "CAP_BLOCK_SUSPEND",
    "CAP_BPF",
    "CAP_CHECKPOINT_RESTORE",
    "CAP_CHOWN",
    "CAP_DAC_OVERRIDE",
    "CAP_DAC_READ_SEARCH",
    "CAP_FOWNER",
    "CAP_FSETID",
    "CAP_IPC_LOCK",
    "CAP_IPC_OWNER",
    "CAP_KILL",
    "CAP_LEASE",
    "CAP_LINUX_IMMUTABLE",
    "CAP_MAC_ADMIN",
    "CAP_MAC_OVERRIDE",
    "CAP_MKNOD",
    "CAP_NET_ADMIN",
    "CAP_NET_BIND_SERVICE",
    "CAP_NET_BROADCAST",
    "CAP_NET_RAW",
    "CAP_PERFMON",
    "CAP_SETFCAP",
    "CAP_SETGID",
    "CAP_SETPCAP",
    "CAP_SETUID",
    "CAP_SYSLOG",
    "CAP_SYS_ADMIN",
    "CAP_SYS_BOOT",
    "CAP_SYS_CHROOT",
    "CAP_SYS_MODULE",
    "CAP_SYS_NICE",
    "CAP_SYS_PACCT",
    "CAP_SYS_PTRACE",
    "CAP_SYS_RAWIO",
    "CAP_SYS_RESOURCE",
    "CAP_SYS_TIME",
    "CAP_SYS_TTY_CONFIG",
    "CAP_WAKE_ALARM",
];

/// The AppArmor profile of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum AppArmor {
    /// No profile was specified: the agent's own is used if the node can load it.
    #[default]
    Usual,
    /// The agent's own profile. The container runs without it only if the node has no AppArmor.
    RuntimeDefault,
    Unconfined,
    /// A profile with this name that is already loaded on the node.
    Localhost(String),
}

/// The user and groups that a container runs as.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    pub uid: u32,
    pub gid: u32,
    /// All groups, including the primary one.
    pub additional: Vec<u32>,
}

/// The effective security settings of a container.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ContainerSecurity {
    /// The user from the spec; if `None`, the image's user applies.
    pub user: Option<u32>,
    /// The group from the spec, if any.
    pub group: Option<u32>,
    /// Supplemental groups.
    pub additional_groups: Vec<u32>,
    /// Ignore the user's groups in the image's `/etc/group` (`supplementalGroupsPolicy: Strict`).
    pub only_named_groups: bool,
    /// Fail if the container would run as UID 0.
    pub non_root: bool,
    /// All capabilities and devices, and no masked paths.
    pub privileged: bool,
    pub capabilities: BTreeSet<String>,
    pub read_only_root: bool,
    /// Whether setuid executables gain no privileges.
    pub no_new_privileges: bool,
    /// Do not mask any part of `/proc` and `/sys`.
    pub unmasked: bool,
    /// The seccomp profile.
    pub seccomp: seccomp::Profile,
    pub apparmor: AppArmor,
    /// The SELinux labels. Only the node can determine them.
    pub selinux: Option<SelinuxLabels>,
}

/// Merges the container's security context with its pod's.
pub fn security(spec: &PodSpec, container: &Container) -> ContainerSecurity {
    let pod = spec.security_context.clone().unwrap_or_default();
    let container_context = container.security_context.clone().unwrap_or_default();
    let privileged = container_context.privileged == Some(true);
    let groups = pod.supplemental_groups.iter().flatten().chain(pod.fs_group.iter()).filter_map(id);
    let requested = container_context.capabilities.unwrap_or_default();
    let capabilities = match privileged {
        true => ALL_CAPABILITIES.map(str::to_owned).into(),
        false => adjusted(&DEFAULT_CAPABILITIES, requested.add.as_deref(), requested.drop.as_deref()),
    };
    ContainerSecurity {
        user: container_context.run_as_user.or(pod.run_as_user).as_ref().and_then(id),
        group: container_context.run_as_group.or(pod.run_as_group).as_ref().and_then(id),
        additional_groups: groups.collect(),
        only_named_groups: pod.supplemental_groups_policy.as_deref() == Some("Strict"),
        non_root: container_context.run_as_non_root.or(pod.run_as_non_root) == Some(true),
        privileged,
        capabilities,
        read_only_root: container_context.read_only_root_filesystem == Some(true),
        no_new_privileges: container_context.allow_privilege_escalation == Some(false) && !privileged,
        unmasked: privileged || container_context.proc_mount.as_deref() == Some("Unmasked"),
        seccomp: seccomp::profile(spec, container),
        apparmor: apparmor(container_context.app_armor_profile.or(pod.app_armor_profile), privileged),
        selinux: None,
    }
}

/// Returns the user that all containers of a pod run as, including ephemeral ones, if the spec gives them the same one.
pub fn common_user(spec: &PodSpec) -> Option<u32> {
    let pod_user = spec.security_context.as_ref().and_then(|context| context.run_as_user);
    let ephemeral = spec.ephemeral_containers.iter().flatten().map(|container| &container.security_context);
    let contexts = containers(spec).map(|container| &container.security_context).chain(ephemeral);
    let mut users = contexts.map(|container_context| {
        container_context.as_ref().and_then(|container_context| container_context.run_as_user).or(pod_user)
    });
    let first = users.next()??;
    users.all(|user| user == Some(first)).then_some(first).as_ref().and_then(id)
}

/// A privileged container is confined only by an explicit `Localhost` profile.
fn apparmor(profile: Option<AppArmorProfile>, privileged: bool) -> AppArmor {
    let (kind, name) = profile.map_or_else(Default::default, |profile| (profile.type_, profile.localhost_profile));
    match (kind.as_str(), name) {
        ("Localhost", Some(name)) => AppArmor::Localhost(name),
        ("Unconfined", _) => AppArmor::Unconfined,
        _ if privileged => AppArmor::Unconfined,
        ("RuntimeDefault", _) => AppArmor::RuntimeDefault,
        _ => AppArmor::Usual,
    }
}

fn id(value: &i64) -> Option<u32> {
    u32::try_from(*value).ok()
}

/// Applies changes in containerd's order: add `ALL`, drop `ALL`, add by name, drop by name.
fn adjusted(base: &[&str], add: Option<&[String]>, drop: Option<&[String]>) -> BTreeSet<String> {
    let (add, drop) = (add.unwrap_or_default(), drop.unwrap_or_default());
    let includes_all = |names: &[String]| names.iter().any(|name| name.eq_ignore_ascii_case("ALL"));
    let base: &[&str] = match (includes_all(add), includes_all(drop)) {
        (_, true) => &[],
        (true, false) => &ALL_CAPABILITIES,
        (false, false) => base,
    };
    let named = |names: &[String]| -> BTreeSet<String> {
        names.iter().filter(|name| !name.eq_ignore_ascii_case("ALL")).map(|name| full_name(name)).collect()
    };
    let dropped = named(drop);
    base.iter().map(|name| (*name).to_owned()).chain(named(add)).filter(|name| !dropped.contains(name)).collect()
}

fn full_name(name: &str) -> String {
    let name = name.to_ascii_uppercase();
    if name.starts_with("CAP_") { name } else { format!("CAP_{name}") }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn capabilities(add: &[&str], drop: &[&str]) -> BTreeSet<String> {
        let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>();
        adjusted(&DEFAULT_CAPABILITIES, Some(&words(add)), Some(&words(drop)))
    }

    #[test]
    fn dropping_wins_over_adding_unless_only_the_addition_names_the_capability() {
        assert_eq!(capabilities(&["ALL"], &["ALL"]).len(), 0);
        assert_eq!(capabilities(&["NET_RAW"], &["NET_RAW"]).len(), 13);
        assert_eq!(capabilities(&[], &["ALL"]).len(), 0);
        assert_eq!(capabilities(&["NET_ADMIN"], &["ALL"]), BTreeSet::from(["CAP_NET_ADMIN".to_owned()]));
        assert_eq!(capabilities(&[], &["NET_RAW"]).len(), 13);
        assert_eq!(capabilities(&["ALL"], &[]).len(), 41);
    }

    #[test]
    fn container_apparmor_profile_overrides_the_pod_profile() {
        let profile = |pod: &str, container_profile: serde_json::Value| {
            let profile = serde_json::json!({"type": pod, "localhostProfile": "pod"});
            let spec = serde_json::json!({"containers": [], "securityContext": {"appArmorProfile": profile}});
            let container = serde_json::json!({"name": "c", "securityContext": {"appArmorProfile": container_profile}});
            security(&serde_json::from_value(spec).unwrap(), &serde_json::from_value(container).unwrap()).apparmor
        };
        let container_profile = serde_json::json!({"type": "Localhost", "localhostProfile": "own"});
        assert_eq!(profile("Localhost", container_profile), AppArmor::Localhost("own".to_owned()));
        assert_eq!(profile("Localhost", serde_json::Value::Null), AppArmor::Localhost("pod".to_owned()));
        assert_eq!(profile("Localhost", serde_json::json!({"type": "Unconfined"})), AppArmor::Unconfined);
        assert_eq!(profile("RuntimeDefault", serde_json::Value::Null), AppArmor::RuntimeDefault);
    }

    #[test]
    fn container_without_a_profile_is_confined_unless_privileged() {
        let apparmor_for = |context: serde_json::Value| {
            let container = serde_json::json!({"name": "c", "securityContext": context});
            security(&PodSpec::default(), &serde_json::from_value(container).unwrap()).apparmor
        };
        assert_eq!(apparmor_for(serde_json::json!({})), AppArmor::Usual);
        assert_eq!(apparmor_for(serde_json::json!({"privileged": true})), AppArmor::Unconfined);
        let named = serde_json::json!({"type": "Localhost", "localhostProfile": "web"});
        let named = serde_json::json!({"privileged": true, "appArmorProfile": named});
        assert_eq!(apparmor_for(named), AppArmor::Localhost("web".to_owned()));
    }
}
