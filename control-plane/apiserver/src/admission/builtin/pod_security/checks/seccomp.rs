//! Checks for seccomp profiles.

use k8s_openapi::api::core::v1::SeccompProfile;

use super::super::pod_info::{ContainerInfo, PodInfo};
use super::super::policy::Policy;
use super::{Violation, container_violation, violation};

fn confines(profile: &SeccompProfile) -> bool {
    matches!(profile.type_.as_str(), "RuntimeDefault" | "Localhost")
}

fn of_pod(subject: &PodInfo) -> Option<&SeccompProfile> {
    subject.spec.security_context.as_ref()?.seccomp_profile.as_ref()
}

fn of_member<'a>(member: &ContainerInfo<'a>) -> Option<&'a SeccompProfile> {
    member.security?.seccomp_profile.as_ref()
}

/// Forbids the `Unconfined` profile.
pub(super) fn unconfined(_: &Policy, subject: &PodInfo) -> Option<Violation> {
    let is_unconfined = |profile: &SeccompProfile| !confines(profile);
    let mut parts = Vec::new();
    if of_pod(subject).is_some_and(is_unconfined) {
        parts.push("pod must not set securityContext.seccompProfile.type to \"Unconfined\"".to_owned());
    }
    let of_containers = container_violation(
        "seccompProfile",
        subject,
        |member| of_member(member).is_some_and(is_unconfined),
        |names| format!("{names} must not set securityContext.seccompProfile.type to \"Unconfined\""),
    );
    parts.extend(of_containers.map(|violation| violation.detail));
    violation("seccompProfile", parts)
}

/// Requires a profile for every container, set on the pod or on the container.
pub(super) fn not_set(policy: &Policy, subject: &PodInfo) -> Option<Violation> {
    if policy.includes_version(25) && subject.is_windows() {
        return None;
    }
    let is_confined_by_pod = of_pod(subject).is_some_and(confines);
    let lacks_profile =
        |member: &ContainerInfo<'_>| of_member(member).map_or(!is_confined_by_pod, |profile| !confines(profile));
    container_violation("seccompProfile", subject, lacks_profile, |names| {
        format!("pod or {names} must set securityContext.seccompProfile.type to \"RuntimeDefault\" or \"Localhost\"")
    })
}
