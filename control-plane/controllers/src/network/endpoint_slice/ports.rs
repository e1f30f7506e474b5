//! Resolves a Service's target ports for a pod.

use k8s_openapi::api::core::v1::{ServicePort, ServiceSpec};
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde_json::{Value, json};

use crate::state::PodInfo;

/// A slice's `ports` field, as JSON.
pub(crate) type Ports = Vec<Value>;

/// Resolves the Service's ports for this pod. Omits named ports that the pod does not have.
pub(super) fn resolve(spec: &ServiceSpec, pod: &PodInfo) -> Ports {
    spec.ports.iter().flatten().filter_map(|port| slice_port(port, number(port, pod)?)).collect()
}

fn number(port: &ServicePort, pod: &PodInfo) -> Option<i32> {
    match &port.target_port {
        None => Some(port.port),
        Some(IntOrString::Int(0)) => Some(port.port),
        Some(IntOrString::Int(number)) => Some(*number),
        Some(IntOrString::String(name)) => {
            let protocol = protocol(port);
            pod.ports.iter().find(|p| p.name == *name && p.protocol == protocol).map(|p| p.port)
        }
    }
}

fn protocol(port: &ServicePort) -> &str {
    port.protocol.as_deref().unwrap_or("TCP")
}

fn slice_port(port: &ServicePort, number: i32) -> Option<Value> {
    let name = port.name.clone().unwrap_or_default();
    let mut value = json!({"name": name, "port": number, "protocol": protocol(port)});
    if let Some(application) = &port.app_protocol {
        value["appProtocol"] = json!(application);
    }
    Some(value)
}

/// Returns the ports in canonical order, for comparing slices.
pub(super) fn fingerprint(ports: &[Value]) -> Vec<String> {
    let mut lines: Vec<String> = ports.iter().map(Value::to_string).collect();
    lines.sort();
    lines
}
