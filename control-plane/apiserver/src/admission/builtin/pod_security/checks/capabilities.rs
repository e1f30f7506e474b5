//! Checks for Linux capabilities.

use super::super::pod_info::PodInfo;
use super::super::policy::Policy;
use super::{Violation, container_violation};

/// The capabilities that container runtimes grant by default.
const DEFAULT_CAPABILITIES: [&str; 13] = [
    "AUDIT_WRITE",
    "CHOWN",
    "DAC_OVERRIDE",
    "FOWNER",
    "FSETID",
    "KILL",
    "MKNOD",
    "NET_BIND_SERVICE",
    "SETFCAP",
    "SETGID",
    "SETPCAP",
    "SETUID",
    "SYS_CHROOT",
];

/// Forbids adding capabilities beyond the runtime's defaults.
pub(super) fn added(_: &Policy, subject: &PodInfo) -> Option<Violation> {
    let mut non_default: Vec<&str> = subject
        .all_containers()
        .flat_map(|member| member.capabilities().and_then(|set| set.add.as_deref()).unwrap_or_default())
        .map(String::as_str)
        .filter(|name| !DEFAULT_CAPABILITIES.contains(name))
        .collect();
    non_default.sort_unstable();
    non_default.dedup();
    let adds = |name: &String| non_default.contains(&name.as_str());
    container_violation(
        "non-default capabilities",
        subject,
        |member| member.capabilities().is_some_and(|set| set.add.iter().flatten().any(adds)),
        |names| format!("{names} must not include {} in securityContext.capabilities.add", quoted(&non_default)),
    )
}

/// Requires dropping `ALL`; only `NET_BIND_SERVICE` may be added back.
pub(super) fn not_dropped(policy: &Policy, subject: &PodInfo) -> Option<Violation> {
    if policy.includes_version(25) && subject.is_windows() {
        return None;
    }
    let is_compliant = |set: &k8s_openapi::api::core::v1::Capabilities| {
        let drops_all = set.drop.iter().flatten().any(|name| name == "ALL");
        drops_all && set.add.iter().flatten().all(|name| name == "NET_BIND_SERVICE")
    };
    container_violation(
        "unrestricted capabilities",
        subject,
        |member| !member.capabilities().is_some_and(is_compliant),
        |names| {
            format!(
                "{names} must set securityContext.capabilities.drop=[\"ALL\"] and add nothing but \"NET_BIND_SERVICE\""
            )
        },
    )
}

fn quoted(names: &[&str]) -> String {
    names.iter().map(|name| format!("\"{name}\"")).collect::<Vec<_>>().join(", ")
}
