//! Validation of container ports, and of host ports within a pod.

use k8s_openapi::api::core::v1::{ContainerPort, PodSpec};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;

use crate::checks::{Unique, named, one_of, port};

/// The allowed port protocols.
pub const PROTOCOLS: [&str; 3] = ["SCTP", "TCP", "UDP"];

/// Validates the ports of one container.
pub fn validate(list: &[ContainerPort], host_network: bool, path: &FieldPath, errors: &mut FieldErrors) {
    let mut names = Unique::default();
    for (index, container_port) in list.iter().enumerate() {
        let path = path.index(index);
        if let Some(name) = container_port.name.as_deref().filter(|n| !n.is_empty()) {
            named(errors, &path.child("name"), name, names::port_name);
            names.add(errors, &path.child("name"), name);
        }
        if container_port.container_port == 0 {
            errors.push(FieldError::required(&path.child("containerPort"), ""));
        } else {
            port(errors, &path.child("containerPort"), container_port.container_port);
        }
        host_port(container_port, host_network, &path.child("hostPort"), errors);
        one_of(errors, &path.child("protocol"), container_port.protocol.as_deref(), &PROTOCOLS);
    }
}

fn host_port(container_port: &ContainerPort, host_network: bool, path: &FieldPath, errors: &mut FieldErrors) {
    let Some(number) = container_port.host_port.filter(|n| *n != 0) else { return };
    port(errors, path, number);
    if host_network && number != container_port.container_port {
        errors.push(FieldError::invalid(path, number, "must match `containerPort` when `hostNetwork` is true"));
    }
}

/// Checks that no two regular containers use the same host port.
pub fn host_port_conflicts(spec: &PodSpec, path: &FieldPath, errors: &mut FieldErrors) {
    let mut taken = Unique::default();
    for (c, container) in spec.containers.iter().enumerate() {
        for (p, container_port) in container.ports.iter().flatten().enumerate() {
            let Some(number) = container_port.host_port.filter(|n| *n != 0) else { continue };
            let path = path.child("containers").index(c).child("ports").index(p).child("hostPort");
            let protocol = container_port.protocol.as_deref().unwrap_or("TCP");
            taken.add(
                errors,
                &path,
                format!("{}/{protocol}/{number}", container_port.host_ip.as_deref().unwrap_or_default()),
            );
        }
    }
}
