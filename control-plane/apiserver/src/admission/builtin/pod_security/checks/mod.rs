//! The checks of the Pod Security Standards, in the order in which violations are reported.

mod capabilities;
mod host;
mod kernel;
mod privileges;
mod seccomp;
mod users;
mod volumes;

use super::pod_info::{ContainerInfo, PodInfo};
use super::policy::{Level, Policy};

/// A violated check: its name, and the offending fields.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Violation {
    pub(super) rule: &'static str,
    pub(super) detail: String,
}

/// A check, its level, and the minor version that introduced it.
struct SecurityCheck {
    level: Level,
    since: u32,
    check: fn(&Policy, &PodInfo) -> Option<Violation>,
}

const fn baseline(check: fn(&Policy, &PodInfo) -> Option<Violation>) -> SecurityCheck {
    SecurityCheck { level: Level::Baseline, since: 0, check }
}

const fn restricted(since: u32, check: fn(&Policy, &PodInfo) -> Option<Violation>) -> SecurityCheck {
    SecurityCheck { level: Level::Restricted, since, check }
}

static CHECKS: [SecurityCheck; 18] = [
    baseline(host::process),
    baseline(host::namespaces),
    baseline(privileges::privileged),
    baseline(capabilities::added),
    baseline(volumes::host_path),
    baseline(host::ports),
    SecurityCheck { level: Level::Baseline, since: 34, check: host::probes },
    baseline(kernel::app_armor),
    baseline(kernel::se_linux),
    baseline(kernel::proc_mount),
    baseline(seccomp::unconfined),
    baseline(kernel::sysctls),
    restricted(0, volumes::kinds),
    restricted(8, privileges::escalation),
    restricted(22, capabilities::not_dropped),
    restricted(0, users::may_be_root),
    restricted(23, users::is_root),
    restricted(19, seccomp::not_set),
];

/// Returns all of the subject's violations of the policy in one line, or `None` if there are none.
pub(super) fn describe_violations(policy: &Policy, subject: &PodInfo) -> Option<String> {
    let applies = |rule: &&SecurityCheck| rule.level <= policy.level && policy.includes_version(rule.since);
    let violations = CHECKS.iter().filter(applies).filter_map(|rule| (rule.check)(policy, subject));
    let descriptions: Vec<String> =
        violations.map(|violation| format!("{} ({})", violation.rule, violation.detail)).collect();
    (!descriptions.is_empty()).then(|| descriptions.join(", "))
}

/// Returns a violation that lists the containers that fail a check, or `None` if all pass.
fn container_violation(
    rule: &'static str,
    subject: &PodInfo,
    violates: impl Fn(&ContainerInfo<'_>) -> bool,
    detail: impl FnOnce(&str) -> String,
) -> Option<Violation> {
    let names: Vec<&str> =
        subject.all_containers().filter(|member| violates(member)).map(|member| member.name).collect();
    (!names.is_empty()).then(|| Violation { rule, detail: detail(&format_containers(&names)) })
}

/// Formats `container "a"` or `containers "a", "b"`.
fn format_containers(names: &[&str]) -> String {
    let quoted: Vec<String> = names.iter().map(|name| format!("\"{name}\"")).collect();
    format!("container{} {}", if names.len() == 1 { "" } else { "s" }, quoted.join(", "))
}

fn violation(rule: &'static str, parts: Vec<String>) -> Option<Violation> {
    (!parts.is_empty()).then(|| Violation { rule, detail: parts.join(", ") })
}
