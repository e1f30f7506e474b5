//! Validation of Services.

use k8s_openapi::api::core::v1::{ServicePort, ServiceSpec};
use serde_json::Value;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;
use xebec_model::object::SpecOf;
use xebec_model::value::text;

use crate::checks::{Unique, named, one_of, port, required, required_name};
use crate::validation::pod::container::port_reference;
use crate::validation::pod::ports;
use crate::validation::pod::spec::ip_address;

const TYPES: [&str; 4] = ["ClusterIP", "ExternalName", "LoadBalancer", "NodePort"];
/// The `clusterIP` of a headless Service.
const CLUSTER_IP_NONE: &str = "None";

/// Validates a Service.
pub fn validate(service: &SpecOf<ServiceSpec>, errors: &mut FieldErrors) {
    let path = FieldPath::new("spec");
    let Some(spec) = &service.spec else {
        errors.push(FieldError::required(&path, ""));
        return;
    };
    one_of(errors, &path.child("type"), spec.type_.as_deref(), &TYPES);
    addresses(spec, &path, errors);
    all_ports(spec, &path, errors);
    for (key, value) in spec.selector.iter().flatten() {
        named(errors, &path.child("selector"), key, names::qualified_name);
        named(errors, &path.child("selector"), value, names::label_value);
    }
    session_affinity(spec, &path, errors);
    traffic_policies(spec, &path, errors);
}

/// Validates an update: an assigned cluster IP is immutable, unless the type changes to or from ExternalName.
pub fn validate_update(new: &Value, old: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    let external = |service: &Value| text(service, "/spec/type") == Some("ExternalName");
    let (before, after) = (text(old, "/spec/clusterIP"), text(new, "/spec/clusterIP"));
    if before.is_some() && before != after && !external(new) && !external(old) {
        errors.push(FieldError::immutable(&FieldPath::new("spec.clusterIP"), after.unwrap_or_default()));
    }
    errors
}

fn addresses(spec: &ServiceSpec, path: &FieldPath, errors: &mut FieldErrors) {
    let cluster_ip = spec.cluster_ip.as_deref().unwrap_or_default();
    let cluster_path = path.child("clusterIP");
    if spec.type_.as_deref() == Some("ExternalName") {
        let name = spec.external_name.as_deref().unwrap_or_default();
        let bare = name.strip_suffix('.').unwrap_or(name);
        required_name(errors, &path.child("externalName"), bare, names::dns_subdomain);
        errors.require(cluster_ip.is_empty() || cluster_ip == CLUSTER_IP_NONE, || {
            FieldError::forbidden(&cluster_path, "may not be set when `type` is 'ExternalName'")
        });
    } else if !cluster_ip.is_empty() && cluster_ip != CLUSTER_IP_NONE {
        ip_address(errors, &cluster_path, cluster_ip);
    }
    for (index, address) in spec.cluster_ips.iter().flatten().enumerate().skip(1) {
        ip_address(errors, &path.child("clusterIPs").index(index), address);
    }
    if cluster_ip == CLUSTER_IP_NONE && matches!(spec.type_.as_deref(), Some("LoadBalancer" | "NodePort")) {
        let detail = "may not be 'None' when `type` is 'LoadBalancer' or 'NodePort'";
        errors.push(FieldError::invalid(&cluster_path, cluster_ip, detail));
    }
    for (index, address) in spec.external_ips.iter().flatten().enumerate() {
        named(errors, &path.child("externalIPs").index(index), address, names::non_special_ip);
    }
    source_ranges(spec, path, errors);
    load_balancer_fields(spec, path, errors);
}

/// Validates the fields that only a LoadBalancer Service may set.
fn load_balancer_fields(spec: &ServiceSpec, path: &FieldPath, errors: &mut FieldErrors) {
    let is_load_balancer = spec.type_.as_deref() == Some("LoadBalancer");
    let set = [
        ("allocateLoadBalancerNodePorts", spec.allocate_load_balancer_node_ports.is_some()),
        ("loadBalancerClass", spec.load_balancer_class.is_some()),
    ];
    for (field, _) in set.into_iter().filter(|(_, set)| *set && !is_load_balancer) {
        errors.push(FieldError::forbidden(&path.child(field), "may only be used when `type` is 'LoadBalancer'"));
    }
    let local = is_load_balancer && spec.external_traffic_policy.as_deref() == Some("Local");
    if let Some(port) = spec.health_check_node_port.filter(|port| *port != 0 && !local) {
        let detail = "may only be set when `type` is 'LoadBalancer' and `externalTrafficPolicy` is 'Local'";
        errors.push(FieldError::invalid(&path.child("healthCheckNodePort"), port, detail));
    }
}

fn source_ranges(spec: &ServiceSpec, path: &FieldPath, errors: &mut FieldErrors) {
    let ranges = spec.load_balancer_source_ranges.as_deref().unwrap_or_default();
    let path = path.child("loadBalancerSourceRanges");
    if !ranges.is_empty() && spec.type_.as_deref() != Some("LoadBalancer") {
        errors.push(FieldError::forbidden(&path, "may only be used when `type` is 'LoadBalancer'"));
    }
    for (index, range) in ranges.iter().enumerate() {
        let well_formed = range.contains('/') && range.trim().parse::<ipnetwork::IpNetwork>().is_ok();
        errors.require(well_formed, || {
            FieldError::invalid(&path.index(index), range.as_str(), "must be a valid CIDR value")
        });
    }
}

fn all_ports(spec: &ServiceSpec, path: &FieldPath, errors: &mut FieldErrors) {
    let list = spec.ports.as_deref().unwrap_or_default();
    let path = path.child("ports");
    let headless = spec.cluster_ip.as_deref() == Some(CLUSTER_IP_NONE);
    if list.is_empty() && !headless && spec.type_.as_deref() != Some("ExternalName") {
        errors.push(FieldError::required(&path, ""));
    }
    let (mut names, mut numbers, mut node_ports) = (Unique::default(), Unique::default(), Unique::default());
    for (index, entry) in list.iter().enumerate() {
        let path = path.index(index);
        service_port(entry, list.len() > 1, &path, errors);
        if let Some(name) = entry.name.as_deref().filter(|n| !n.is_empty()) {
            names.add(errors, &path.child("name"), name);
        }
        let protocol = entry.protocol.as_deref().unwrap_or("TCP");
        numbers.add(errors, &path, format!("{}/{protocol}", entry.port));
        let Some(node_port) = entry.node_port.filter(|n| *n != 0) else { continue };
        node_ports.add(errors, &path.child("nodePort"), format!("{node_port}/{protocol}"));
        if matches!(spec.type_.as_deref(), Some("ClusterIP" | "ExternalName")) {
            errors.push(FieldError::forbidden(&path.child("nodePort"), "may not be used when `type` is 'ClusterIP'"));
        }
    }
}

fn service_port(entry: &ServicePort, needs_name: bool, path: &FieldPath, errors: &mut FieldErrors) {
    let name = entry.name.as_deref().unwrap_or_default();
    if needs_name {
        required(errors, &path.child("name"), name);
    }
    if !name.is_empty() {
        named(errors, &path.child("name"), name, names::dns_label);
    }
    port(errors, &path.child("port"), entry.port);
    if let Some(node_port) = entry.node_port.filter(|n| *n != 0) {
        port(errors, &path.child("nodePort"), node_port);
    }
    one_of(errors, &path.child("protocol"), entry.protocol.as_deref(), &ports::PROTOCOLS);
    if let Some(target) = &entry.target_port {
        port_reference(target, &path.child("targetPort"), errors);
    }
}

fn session_affinity(spec: &ServiceSpec, path: &FieldPath, errors: &mut FieldErrors) {
    one_of(errors, &path.child("sessionAffinity"), spec.session_affinity.as_deref(), &["ClientIP", "None"]);
    let config = path.child("sessionAffinityConfig");
    if spec.session_affinity.as_deref() == Some("None") && spec.session_affinity_config.is_some() {
        errors.push(FieldError::forbidden(&config, "must not be set when session affinity is None"));
    }
    let seconds =
        spec.session_affinity_config.as_ref().and_then(|c| c.client_ip.as_ref()).and_then(|c| c.timeout_seconds);
    if let Some(seconds) = seconds.filter(|s| !(1..=86_400).contains(s)) {
        let path = config.child("clientIP").child("timeoutSeconds");
        errors.push(FieldError::invalid(&path, seconds, "must be between 1 and 86400"));
    }
}

fn traffic_policies(spec: &ServiceSpec, path: &FieldPath, errors: &mut FieldErrors) {
    let policies = ["Cluster", "Local"];
    one_of(errors, &path.child("internalTrafficPolicy"), spec.internal_traffic_policy.as_deref(), &policies);
    let external = path.child("externalTrafficPolicy");
    one_of(errors, &external, spec.external_traffic_policy.as_deref(), &policies);
    let externally_accessible = matches!(spec.type_.as_deref(), Some("LoadBalancer" | "NodePort"))
        || spec.external_ips.as_ref().is_some_and(|ips| !ips.is_empty());
    if let Some(policy) = spec.external_traffic_policy.as_deref().filter(|_| !externally_accessible) {
        errors.push(FieldError::invalid(&external, policy, "may only be set for externally-accessible services"));
    }
}
