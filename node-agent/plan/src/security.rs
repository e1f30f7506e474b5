//! A container's security context over its pod's: user, groups, capabilities, what is masked.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::{AppArmorProfile, Container, PodSpec};
use serde::{Deserialize, Serialize};
use xebec_api::pod::containers;

use crate::seccomp;
use crate::selinux::Labels;

/// What a container gets without asking.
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

/// Everything there is, for privileged containers; the agent leaves out what the kernel or its own bounds lack.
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

/// The AppArmor profile that a container runs under.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum AppArmor {
    /// The agent's own, if the node can have it.
    #[default]
    Usual,
    /// The agent's own. Only where there is no AppArmor the container runs without it.
    RuntimeDefault,
    /// None.
    Unconfined,
    /// One of this name that somebody has loaded on the node.
    Localhost(String),
}

/// As whom a container runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct User {
    /// The user.
    pub uid: u32,
    /// The group.
    pub gid: u32,
    /// All groups, its own among them.
    pub additional: Vec<u32>,
}

/// What a container may do.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Security {
    /// The user, if the spec names one; else the image's holds.
    pub user: Option<u32>,
    /// The group, if the spec names one.
    pub group: Option<u32>,
    /// Groups besides.
    pub additional_groups: Vec<u32>,
    /// Leave out the groups that the image's /etc/group gives the user.
    pub only_named_groups: bool,
    /// Refuse to run as user 0.
    pub non_root: bool,
    /// All capabilities, all devices, nothing masked.
    pub privileged: bool,
    /// Its capabilities.
    pub capabilities: BTreeSet<String>,
    /// Whether its root file system is read-only.
    pub read_only_root: bool,
    /// Whether setuid programs gain nothing.
    pub no_new_privileges: bool,
    /// Show all of /proc and /sys.
    pub unmasked: bool,
    /// Which system calls it is refused.
    pub seccomp: seccomp::Profile,
    /// Its AppArmor profile.
    pub apparmor: AppArmor,
    /// Its labels of SELinux, which only the node can tell.
    pub selinux: Option<Labels>,
}

/// Combines the container's security context with its pod's.
pub fn security(spec: &PodSpec, container: &Container) -> Security {
    let pod = spec.security_context.clone().unwrap_or_default();
    let own = container.security_context.clone().unwrap_or_default();
    let privileged = own.privileged == Some(true);
    let groups = pod.supplemental_groups.iter().flatten().chain(pod.fs_group.iter()).filter_map(id);
    let asked = own.capabilities.unwrap_or_default();
    let capabilities = match privileged {
        true => ALL_CAPABILITIES.map(str::to_owned).into(),
        false => adjusted(&DEFAULT_CAPABILITIES, asked.add.as_deref(), asked.drop.as_deref()),
    };
    Security {
        user: own.run_as_user.or(pod.run_as_user).as_ref().and_then(id),
        group: own.run_as_group.or(pod.run_as_group).as_ref().and_then(id),
        additional_groups: groups.collect(),
        only_named_groups: pod.supplemental_groups_policy.as_deref() == Some("Strict"),
        non_root: own.run_as_non_root.or(pod.run_as_non_root) == Some(true),
        privileged,
        capabilities,
        read_only_root: own.read_only_root_filesystem == Some(true),
        no_new_privileges: own.allow_privilege_escalation == Some(false) && !privileged,
        unmasked: privileged || own.proc_mount.as_deref() == Some("Unmasked"),
        seccomp: seccomp::profile(spec, container),
        apparmor: apparmor(own.app_armor_profile.or(pod.app_armor_profile), privileged),
        selinux: None,
    }
}

/// The user that all containers of a pod run as, ephemeral ones included, if the spec says that they do.
pub fn only_user(spec: &PodSpec) -> Option<u32> {
    let of_pod = spec.security_context.as_ref().and_then(|context| context.run_as_user);
    let ephemeral = spec.ephemeral_containers.iter().flatten().map(|one| &one.security_context);
    let contexts = containers(spec).map(|one| &one.security_context).chain(ephemeral);
    let mut users = contexts.map(|own| own.as_ref().and_then(|own| own.run_as_user).or(of_pod));
    let first = users.next()??;
    users.all(|user| user == Some(first)).then_some(first).as_ref().and_then(id)
}

/// Who may do everything is confined only by a profile that is named.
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

/// In containerd's order: add `ALL`, drop `ALL`, add by name, drop by name.
fn adjusted(base: &[&str], add: Option<&[String]>, drop: Option<&[String]>) -> BTreeSet<String> {
    let (add, drop) = (add.unwrap_or_default(), drop.unwrap_or_default());
    let all = |names: &[String]| names.iter().any(|name| name.eq_ignore_ascii_case("ALL"));
    let base: &[&str] = match (all(add), all(drop)) {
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
    fn the_containers_apparmor_profile_comes_before_its_pods() {
        let profile = |pod: &str, own: serde_json::Value| {
            let profile = serde_json::json!({"type": pod, "localhostProfile": "pod"});
            let spec = serde_json::json!({"containers": [], "securityContext": {"appArmorProfile": profile}});
            let container = serde_json::json!({"name": "c", "securityContext": {"appArmorProfile": own}});
            security(&serde_json::from_value(spec).unwrap(), &serde_json::from_value(container).unwrap()).apparmor
        };
        let own = serde_json::json!({"type": "Localhost", "localhostProfile": "own"});
        assert_eq!(profile("Localhost", own), AppArmor::Localhost("own".to_owned()));
        assert_eq!(profile("Localhost", serde_json::Value::Null), AppArmor::Localhost("pod".to_owned()));
        assert_eq!(profile("Localhost", serde_json::json!({"type": "Unconfined"})), AppArmor::Unconfined);
        assert_eq!(profile("RuntimeDefault", serde_json::Value::Null), AppArmor::RuntimeDefault);
    }

    #[test]
    fn who_names_no_profile_is_confined_unless_privileged() {
        let of = |context: serde_json::Value| {
            let container = serde_json::json!({"name": "c", "securityContext": context});
            security(&PodSpec::default(), &serde_json::from_value(container).unwrap()).apparmor
        };
        assert_eq!(of(serde_json::json!({})), AppArmor::Usual);
        assert_eq!(of(serde_json::json!({"privileged": true})), AppArmor::Unconfined);
        let named = serde_json::json!({"type": "Localhost", "localhostProfile": "web"});
        let named = serde_json::json!({"privileged": true, "appArmorProfile": named});
        assert_eq!(of(named), AppArmor::Localhost("web".to_owned()));
    }
}
