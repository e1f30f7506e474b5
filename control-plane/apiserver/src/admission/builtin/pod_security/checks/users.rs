//! Checks that containers do not run as root.

use super::super::pod_info::{ContainerInfo, PodInfo};
use super::super::policy::Policy;
use super::{Violation, container_violation};

/// Requires `runAsNonRoot` for every container, set on the pod or on the container. Pods in a user namespace are
/// exempt, because their root is not the host's.
pub(super) fn may_be_root(policy: &Policy, subject: &PodInfo) -> Option<Violation> {
    if uses_user_namespace(policy, subject) {
        return None;
    }
    let by_pod = subject.spec.security_context.as_ref().and_then(|context| context.run_as_non_root) == Some(true);
    let of_container = |member: &ContainerInfo<'_>| member.security.and_then(|security| security.run_as_non_root);
    container_violation(
        "runAsNonRoot != true",
        subject,
        |member| !of_container(member).unwrap_or(by_pod),
        |names| format!("pod or {names} must set securityContext.runAsNonRoot=true"),
    )
}

/// Forbids `runAsUser: 0`.
pub(super) fn is_root(policy: &Policy, subject: &PodInfo) -> Option<Violation> {
    if uses_user_namespace(policy, subject) {
        return None;
    }
    let pod = subject.spec.security_context.as_ref().and_then(|context| context.run_as_user);
    if pod == Some(0) {
        return Some(Violation { rule: "runAsUser=0", detail: "pod must not set runAsUser=0".to_owned() });
    }
    let of_container = |member: &ContainerInfo<'_>| member.security.and_then(|security| security.run_as_user);
    container_violation(
        "runAsUser=0",
        subject,
        |member| of_container(member) == Some(0),
        |names| format!("{names} must not set runAsUser=0"),
    )
}

/// Whether the pod uses a user namespace and the policy version takes that into account.
pub(super) fn uses_user_namespace(policy: &Policy, subject: &PodInfo) -> bool {
    policy.includes_version(35) && subject.spec.host_users == Some(false)
}
