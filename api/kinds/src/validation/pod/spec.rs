//! Validation of a `PodSpec`, for pods and pod templates.

use k8s_openapi::api::core::v1::{Container, PodSpec};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;

use super::container::{ContainerRole, PodContext};
use super::{claims, container, host_users, ports, resources, rules, scheduling, security, unsupported, volume};
use crate::checks::{Unique, at_least, named, one_of};

const DNS_POLICIES: [&str; 4] = ["ClusterFirst", "ClusterFirstWithHostNet", "Default", "None"];
/// The allowed values of `restartPolicy`.
pub const RESTART_POLICIES: [&str; 3] = ["Always", "Never", "OnFailure"];

/// Validates a pod spec.
pub fn validate(spec: &PodSpec, path: &FieldPath, errors: &mut FieldErrors) {
    validate_with(spec, &[], path, errors);
}

/// Like [`validate`], for pods that get the volumes in `claims` in addition to those in the spec.
pub fn validate_with(spec: &PodSpec, claims: &[&str], path: &FieldPath, errors: &mut FieldErrors) {
    let mut volumes = Unique::default();
    for (index, item) in spec.volumes.iter().flatten().enumerate() {
        let path = path.child("volumes").index(index);
        volume::validate(item, &path, errors);
        volumes.add(errors, &path.child("name"), &item.name);
    }
    for claim in claims {
        if !volumes.contains(claim) {
            volumes.add(errors, path, *claim);
        }
    }
    containers(spec, &volumes, path, errors);
    policies(spec, path, errors);
    identity(spec, path, errors);
    scheduling::validate(spec, path, errors);
    resources::validate_pod_level(spec, path, errors);
    host_users::validate(spec, path, errors);
    unsupported::validate(spec, path, errors);
    claims::validate(spec, path, errors);
    rules::check(spec, path, errors);
    if let Some(context) = &spec.security_context {
        security::pod(context, &path.child("securityContext"), errors);
    }
}

fn containers(spec: &PodSpec, volumes: &Unique, path: &FieldPath, errors: &mut FieldErrors) {
    let mut names = Unique::default();
    let context = PodContext::of(spec, volumes);
    let mut validate_containers =
        |list: &[Container], role: ContainerRole, path: FieldPath, errors: &mut FieldErrors| {
            for (index, item) in list.iter().enumerate() {
                let path = path.index(index);
                container::validate(item, role, &context, &path, errors);
                names.add(errors, &path.child("name"), &item.name);
            }
        };
    errors.require(!spec.containers.is_empty(), || FieldError::required(&path.child("containers"), ""));
    validate_containers(&spec.containers, ContainerRole::Main, path.child("containers"), errors);
    validate_containers(
        spec.init_containers.as_deref().unwrap_or_default(),
        ContainerRole::Init,
        path.child("initContainers"),
        errors,
    );
    ports::host_port_conflicts(spec, path, errors);
}

fn policies(spec: &PodSpec, path: &FieldPath, errors: &mut FieldErrors) {
    one_of(errors, &path.child("restartPolicy"), spec.restart_policy.as_deref(), &RESTART_POLICIES);
    one_of(errors, &path.child("dnsPolicy"), spec.dns_policy.as_deref(), &DNS_POLICIES);
    let deadline = path.child("activeDeadlineSeconds");
    at_least(errors, &deadline, spec.active_deadline_seconds, 1);
    if let Some(seconds) = spec.active_deadline_seconds.filter(|s| *s > i64::from(i32::MAX)) {
        errors.push(FieldError::invalid(&deadline, seconds, format!("must be between 1 and {}, inclusive", i32::MAX)));
    }
    let shared = spec.share_process_namespace == Some(true);
    errors.require(!shared || spec.host_pid != Some(true), || {
        FieldError::invalid(&path.child("shareProcessNamespace"), shared, "cannot be true when `hostPID` is true")
    });
    dns(spec, path, errors);
    resize_policies(spec, path, errors);
}

/// A pod that never restarts cannot restart a container to resize it.
fn resize_policies(spec: &PodSpec, path: &FieldPath, errors: &mut FieldErrors) {
    if spec.restart_policy.as_deref() != Some("Never") {
        return;
    }
    for (c, container) in spec.containers.iter().enumerate() {
        for (p, policy) in container.resize_policy.iter().flatten().enumerate() {
            let path = path.child("containers").index(c).child("resizePolicy").index(p).child("restartPolicy");
            errors.require(policy.restart_policy != "RestartContainer", || {
                FieldError::invalid(&path, "RestartContainer", "must be 'NotRequired' when `restartPolicy` is 'Never'")
            });
        }
    }
}

fn dns(spec: &PodSpec, path: &FieldPath, errors: &mut FieldErrors) {
    let path = path.child("dnsConfig");
    let servers = spec.dns_config.as_ref().and_then(|c| c.nameservers.as_deref()).unwrap_or_default();
    let servers_path = path.child("nameservers");
    if spec.dns_policy.as_deref() == Some("None") && servers.is_empty() {
        errors.push(FieldError::required(
            &servers_path,
            "must provide at least one DNS nameserver when `dnsPolicy` is 'None'",
        ));
    }
    errors.require(servers.len() <= 3, || FieldError::too_many(&servers_path, servers.len(), 3));
    for (index, server) in servers.iter().enumerate() {
        ip_address(errors, &servers_path.index(index), server);
    }
    let searches = spec.dns_config.as_ref().and_then(|c| c.searches.as_deref()).unwrap_or_default();
    errors.require(searches.len() <= 32, || FieldError::too_many(&path.child("searches"), searches.len(), 32));
    for (index, search) in searches.iter().enumerate() {
        named(errors, &path.child("searches").index(index), search, names::search_domain);
    }
}

type NameRule = fn(&str) -> names::NameResult;

fn identity(spec: &PodSpec, path: &FieldPath, errors: &mut FieldErrors) {
    let optional: [(&str, Option<&str>, NameRule); 5] = [
        ("serviceAccountName", spec.service_account_name.as_deref(), names::dns_subdomain),
        ("nodeName", spec.node_name.as_deref(), names::dns_subdomain),
        ("hostname", spec.hostname.as_deref(), names::dns_label),
        ("subdomain", spec.subdomain.as_deref(), names::dns_label),
        ("priorityClassName", spec.priority_class_name.as_deref(), names::dns_subdomain),
    ];
    for (field, text, rule) in optional {
        if let Some(text) = text.filter(|text| !text.is_empty()) {
            named(errors, &path.child(field), text, rule);
        }
    }
    for (index, alias) in spec.host_aliases.iter().flatten().enumerate() {
        let path = path.child("hostAliases").index(index);
        ip_address(errors, &path.child("ip"), &alias.ip);
        for (index, hostname) in alias.hostnames.iter().flatten().enumerate() {
            named(errors, &path.child("hostnames").index(index), hostname, names::dns_subdomain);
        }
    }
}

/// Checks that `text` is an IP address.
pub fn ip_address(errors: &mut FieldErrors, path: &FieldPath, text: &str) {
    if text.parse::<std::net::IpAddr>().is_err() {
        errors.push(FieldError::invalid(path, text, "must be an IP address, such as 10.42.0.7"));
    }
}
