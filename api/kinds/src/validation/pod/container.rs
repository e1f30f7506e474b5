//! Validation of a single container.

use k8s_openapi::api::core::v1::{Container, PodSpec, VolumeMount};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;

use super::spec::RESTART_POLICIES;
use super::{env, handler, ports, resources, security};
use crate::checks;
use crate::checks::{Unique, local_path, named, one_of, required, required_name};

/// The role of a container in its pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ContainerRole {
    /// A regular container.
    Main,
    /// An init container. With `restartPolicy: Always`, it keeps running as a sidecar.
    Init,
}

/// The pod-level settings that container validation depends on.
#[derive(Debug)]
pub struct PodContext<'a> {
    /// The names of the pod's volumes.
    pub volumes: &'a Unique,
    /// Whether the pod uses the host network.
    pub host_network: bool,
    /// Whether the pod runs in a user namespace (`hostUsers: false`).
    pub own_users: bool,
}

/// The name of [`PodContext`] in 0.1.0.
pub type Surroundings<'a> = PodContext<'a>;

impl<'a> PodContext<'a> {
    /// Builds the context from a pod spec and its volume names.
    pub fn of(spec: &PodSpec, volumes: &'a Unique) -> Self {
        Self { volumes, host_network: spec.host_network == Some(true), own_users: spec.host_users == Some(false) }
    }
}

/// Validates a container.
pub fn validate(
    container: &Container,
    role: ContainerRole,
    pod: &PodContext<'_>,
    path: &FieldPath,
    errors: &mut FieldErrors,
) {
    required_name(errors, &path.child("name"), &container.name, names::dns_label);
    image(container, path, errors);
    one_of(
        errors,
        &path.child("terminationMessagePolicy"),
        container.termination_message_policy.as_deref(),
        &["FallbackToLogsOnError", "File"],
    );
    ports::validate(container.ports.as_deref().unwrap_or_default(), pod.host_network, &path.child("ports"), errors);
    env::validate(container.env.as_deref().unwrap_or_default(), &path.child("env"), errors);
    env::validate_from(container.env_from.as_deref().unwrap_or_default(), &path.child("envFrom"), errors);
    mounts(container.volume_mounts.as_deref().unwrap_or_default(), pod.volumes, &path.child("volumeMounts"), errors);
    if let Some(requirements) = &container.resources {
        resources::validate(requirements, &path.child("resources"), errors);
    }
    if let Some(context) = &container.security_context {
        security::container(context, pod.own_users, &path.child("securityContext"), errors);
    }
    lifecycle(container, role, path, errors);
}

fn image(container: &Container, path: &FieldPath, errors: &mut FieldErrors) {
    let image = container.image.as_deref().unwrap_or_default();
    // A template may hold a blank placeholder that a trigger or webhook replaces.
    let is_template = || path.to_string().contains("template.spec.");
    if required(errors, &path.child("image"), image) && image.trim() != image && !is_template() {
        errors.push(FieldError::invalid(&path.child("image"), image, "must not have leading or trailing whitespace"));
    }
    let policies = ["Always", "IfNotPresent", "Never"];
    one_of(errors, &path.child("imagePullPolicy"), container.image_pull_policy.as_deref(), &policies);
}

fn lifecycle(container: &Container, role: ContainerRole, path: &FieldPath, errors: &mut FieldErrors) {
    let policy = path.child("restartPolicy");
    one_of(errors, &policy, container.restart_policy.as_deref(), &RESTART_POLICIES);
    let has_rules = container.restart_policy_rules.as_ref().is_some_and(|rules| !rules.is_empty());
    errors.require(!has_rules || container.restart_policy.is_some(), || {
        FieldError::required(&policy, "must specify restartPolicy when restart rules are used")
    });
    let runs_to_completion = role == ContainerRole::Init && container.restart_policy.as_deref() != Some("Always");
    let probes = [
        ("livenessProbe", &container.liveness_probe),
        ("readinessProbe", &container.readiness_probe),
        ("startupProbe", &container.startup_probe),
    ];
    for (field, probe) in probes {
        let path = path.child(field);
        match probe {
            Some(_) if runs_to_completion => {
                errors.push(FieldError::forbidden(&path, "may not be set for init containers"))
            }
            Some(probe) => handler::probe(probe, field != "readinessProbe", &path, errors),
            None => {}
        }
    }
    match &container.lifecycle {
        Some(_) if runs_to_completion => {
            errors.push(FieldError::forbidden(&path.child("lifecycle"), "may not be set for init containers"));
        }
        Some(hooks) => handler::lifecycle(hooks, &path.child("lifecycle"), errors),
        None => {}
    }
}

fn mounts(list: &[VolumeMount], volumes: &Unique, path: &FieldPath, errors: &mut FieldErrors) {
    let mut paths = Unique::default();
    for (index, mount) in list.iter().enumerate() {
        let path = path.index(index);
        if required(errors, &path.child("name"), &mount.name) && !volumes.contains(&mount.name) {
            errors.push(FieldError::not_found(&path.child("name"), mount.name.as_str()));
        }
        if required(errors, &path.child("mountPath"), &mount.mount_path) {
            let detail = "must be unique";
            if paths.contains(&mount.mount_path) {
                errors.push(FieldError::invalid(&path.child("mountPath"), mount.mount_path.as_str(), detail));
            } else {
                paths.add(errors, &path.child("mountPath"), mount.mount_path.as_str());
            }
        }
        sub_paths(mount, &path, errors);
        recursive_read_only(mount, &path, errors);
        let propagations = ["Bidirectional", "HostToContainer", "None"];
        one_of(errors, &path.child("mountPropagation"), mount.mount_propagation.as_deref(), &propagations);
    }
}

fn sub_paths(mount: &VolumeMount, path: &FieldPath, errors: &mut FieldErrors) {
    let sub_path = mount.sub_path.as_deref().unwrap_or_default();
    let expression = mount.sub_path_expr.as_deref().unwrap_or_default();
    local_path(errors, &path.child("subPath"), sub_path);
    local_path(errors, &path.child("subPathExpr"), expression);
    errors.require(sub_path.is_empty() || expression.is_empty(), || {
        FieldError::invalid(&path.child("subPathExpr"), expression, "subPathExpr and subPath are mutually exclusive")
    });
}

/// Checks `recursiveReadOnly`, which requires a read-only mount without propagation.
fn recursive_read_only(mount: &VolumeMount, path: &FieldPath, errors: &mut FieldErrors) {
    let (path, mode) = (path.child("recursiveReadOnly"), mount.recursive_read_only.as_deref());
    if !matches!(mode, Some("Enabled" | "IfPossible")) {
        return;
    }
    errors.require(mount.read_only == Some(true), || {
        FieldError::forbidden(&path, "may only be specified when `readOnly` is true")
    });
    errors.require(matches!(mount.mount_propagation.as_deref(), None | Some("None")), || {
        FieldError::forbidden(&path, "may only be specified when `mountPropagation` is None or not specified")
    });
}

/// Checks a port name or number.
pub fn port_reference(
    value: &k8s_openapi::apimachinery::pkg::util::intstr::IntOrString,
    path: &FieldPath,
    errors: &mut FieldErrors,
) {
    use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
    match value {
        IntOrString::Int(number) => checks::port(errors, path, *number),
        IntOrString::String(name) => named(errors, path, name, names::port_name),
    }
}
