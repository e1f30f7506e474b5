//! Validation of security contexts.

use k8s_openapi::api::core::v1::{AppArmorProfile, PodSecurityContext, SeccompProfile, SecurityContext};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};

use crate::checks;
use crate::checks::{Unique, one_of, required, user_id};

/// Validates a pod's security context.
pub fn pod(context: &PodSecurityContext, path: &FieldPath, errors: &mut FieldErrors) {
    user_id(errors, &path.child("runAsUser"), context.run_as_user);
    user_id(errors, &path.child("runAsGroup"), context.run_as_group);
    user_id(errors, &path.child("fsGroup"), context.fs_group);
    for (index, group) in context.supplemental_groups.iter().flatten().enumerate() {
        user_id(errors, &path.child("supplementalGroups").index(index), Some(*group));
    }
    let policies = ["Always", "OnRootMismatch"];
    one_of(errors, &path.child("fsGroupChangePolicy"), context.fs_group_change_policy.as_deref(), &policies);
    if let Some(profile) = &context.seccomp_profile {
        seccomp(profile, &path.child("seccompProfile"), errors);
    }
    if let Some(profile) = &context.app_armor_profile {
        apparmor(profile, &path.child("appArmorProfile"), errors);
    }
    let mut names = Unique::default();
    for (index, sysctl) in context.sysctls.iter().flatten().enumerate() {
        let path = path.child("sysctls").index(index).child("name");
        required(errors, &path, &sysctl.name);
        names.add(errors, &path, &sysctl.name);
    }
}

/// Validates a container's security context. `user_namespace` is true if the pod runs in a user namespace
/// (`hostUsers: false`).
pub fn container(context: &SecurityContext, user_namespace: bool, path: &FieldPath, errors: &mut FieldErrors) {
    user_id(errors, &path.child("runAsUser"), context.run_as_user);
    user_id(errors, &path.child("runAsGroup"), context.run_as_group);
    let (proc_mount, unmasked) = (path.child("procMount"), "Unmasked");
    one_of(errors, &proc_mount, context.proc_mount.as_deref(), &["Default", unmasked]);
    errors.require(user_namespace || context.proc_mount.as_deref() != Some(unmasked), || {
        FieldError::invalid(&proc_mount, unmasked, "`hostUsers` must be false to use `Unmasked`")
    });
    if let Some(profile) = &context.seccomp_profile {
        seccomp(profile, &path.child("seccompProfile"), errors);
    }
    if let Some(profile) = &context.app_armor_profile {
        apparmor(profile, &path.child("appArmorProfile"), errors);
    }
    let escalation = path.child("allowPrivilegeEscalation");
    if context.allow_privilege_escalation != Some(false) {
        return;
    }
    if context.privileged == Some(true) {
        errors.push(FieldError::invalid(&escalation, false, "cannot be false when `privileged` is true"));
    }
    let added = context.capabilities.as_ref().and_then(|c| c.add.as_deref()).unwrap_or_default();
    // Kubernetes rejects only this spelling, and manifests such as MetalLB's add `SYS_ADMIN`.
    if added.iter().any(|capability| capability == "CAP_SYS_ADMIN") {
        errors.push(FieldError::invalid(
            &escalation,
            false,
            "cannot be false when `capabilities.add` has CAP_SYS_ADMIN",
        ));
    }
}

/// The profile type itself is checked by one of the pod's field rules.
fn apparmor(profile: &AppArmorProfile, path: &FieldPath, errors: &mut FieldErrors) {
    let (path, name) = (path.child("localhostProfile"), profile.localhost_profile.as_deref().unwrap_or_default());
    if profile.type_ == "Localhost" {
        required(errors, &path, name.trim());
    } else {
        errors.require(name.is_empty(), || FieldError::invalid(&path, name, "can only be set if `type` is Localhost"));
    }
}

fn seccomp(profile: &SeccompProfile, path: &FieldPath, errors: &mut FieldErrors) {
    let types = ["Localhost", "RuntimeDefault", "Unconfined"];
    one_of(errors, &path.child("type"), Some(&profile.type_), &types);
    let file = profile.localhost_profile.as_deref().unwrap_or_default();
    let file_path = path.child("localhostProfile");
    if profile.type_ == "Localhost" {
        required(errors, &file_path, file);
        checks::local_path(errors, &file_path, file);
    } else {
        errors.require(file.is_empty(), || {
            FieldError::invalid(&file_path, file, "can only be set if `type` is Localhost")
        });
    }
}
