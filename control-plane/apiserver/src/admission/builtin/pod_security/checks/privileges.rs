//! Checks for privileged containers and privilege escalation.

use super::super::pod_info::PodInfo;
use super::super::policy::Policy;
use super::{Violation, container_violation};

/// Forbids privileged containers.
pub(super) fn privileged(_: &Policy, subject: &PodInfo) -> Option<Violation> {
    let is_privileged = |security: &k8s_openapi::api::core::v1::SecurityContext| security.privileged == Some(true);
    container_violation(
        "privileged",
        subject,
        |member| member.security.is_some_and(is_privileged),
        |names| format!("{names} must not set securityContext.privileged=true"),
    )
}

/// Requires every container to disable privilege escalation. Does not apply to Windows pods.
pub(super) fn escalation(policy: &Policy, subject: &PodInfo) -> Option<Violation> {
    if policy.includes_version(25) && subject.is_windows() {
        return None;
    }
    let disables_escalation =
        |security: &k8s_openapi::api::core::v1::SecurityContext| security.allow_privilege_escalation == Some(false);
    let rule = "allowPrivilegeEscalation != false";
    container_violation(
        rule,
        subject,
        |member| !member.security.is_some_and(disables_escalation),
        |names| format!("{names} must set securityContext.allowPrivilegeEscalation=false"),
    )
}
