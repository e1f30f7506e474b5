//! Rejects pod features that Kubernetes allows but Xebec nodes do not implement.
//!
//! A pod that ran without a feature that it requested would be less secure, or less reachable, than its author expects.

use std::net::{IpAddr, Ipv6Addr};

use k8s_openapi::api::core::v1::{Container, PodSpec};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};

use crate::checks::containers_at;

/// Rejects unsupported fields of a pod spec.
pub fn validate(spec: &PodSpec, path: &FieldPath, errors: &mut FieldErrors) {
    for (path, container) in containers_at(spec, path) {
        host_ports(spec, container, &path.child("ports"), errors);
    }
}

/// Rejects host ports on `::1`: the kernel does not route IPv6 loopback traffic off the loopback interface, so it
/// cannot be forwarded to a pod. Host-network pods bind the node's ports directly and are exempt.
fn host_ports(spec: &PodSpec, container: &Container, path: &FieldPath, errors: &mut FieldErrors) {
    if spec.host_network == Some(true) {
        return;
    }
    for (index, port) in container.ports.iter().flatten().enumerate() {
        let address = port.host_ip.as_deref().filter(|text| port.host_port.is_some() && !text.is_empty());
        let is_supported = |address: IpAddr| address != IpAddr::V6(Ipv6Addr::LOCALHOST);
        let supported = address.is_none_or(|text| text.parse().is_ok_and(is_supported));
        let detail = "host ports on ::1 are not supported; use 127.0.0.1, or omit hostIP for all addresses except \
             loopback";
        errors.require(supported, || FieldError::forbidden(&path.index(index).child("hostIP"), detail));
    }
}
