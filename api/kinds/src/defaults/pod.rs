//! Defaults of pods and of pod templates.

use serde_json::{Value, json};
use xebec_model::pod::decode_spec;
use xebec_model::pod_resources;
use xebec_model::pod_resources::pod::{RequirementKind, is_pod_level_resource, peak_usage};
use xebec_model::value::{child, fill, items, text};

use super::{container, volume};

/// The default termination grace period.
pub const GRACE_SECONDS: i64 = 30;

/// Applies defaults to the `spec` of a pod or pod template.
pub fn spec(spec: &mut Value) {
    fill(spec, "restartPolicy", "Always");
    fill(spec, "dnsPolicy", "ClusterFirst");
    fill(spec, "terminationGracePeriodSeconds", GRACE_SECONDS);
    fill(spec, "schedulerName", "default-scheduler");
    fill(spec, "securityContext", json!({}));
    service_account(spec);
    for list in ["initContainers", "containers", "ephemeralContainers"] {
        items(spec, list).for_each(container::defaults);
    }
    items(spec, "volumes").for_each(volume::defaults);
}

/// Applies defaults to a pod, including those that do not apply to templates.
pub fn pod(pod: &mut Value) {
    let Some(spec_value) = child(pod, "spec") else { return };
    spec(spec_value);
    fill(spec_value, "enableServiceLinks", true);
    if spec_value["terminationGracePeriodSeconds"].as_i64().is_some_and(|seconds| seconds < 0) {
        spec_value["terminationGracePeriodSeconds"] = json!(1);
    }
    let host_network = spec_value["hostNetwork"] == true;
    for list in ["initContainers", "containers"] {
        for container_value in items(spec_value, list) {
            container::requests_from_limits(container_value);
            if host_network {
                container::host_ports(container_value);
            }
        }
    }
    default_pod_level_requests(spec_value);
}

/// Defaults the pod-level requests of a pod with pod-level limits: to the total of its containers' requests, or else to
/// the limit.
fn default_pod_level_requests(spec: &mut Value) {
    let limits = pod_resources::at(spec, "/resources/limits");
    if limits.is_empty() {
        return;
    }
    // A spec that does not decode is left to validation.
    let Ok(typed) = decode_spec(spec) else { return };
    let mut requests = peak_usage(&typed, |container| RequirementKind::Requests.of(container.resources.as_ref()));
    requests.retain(|name, _| matches!(name.as_str(), "cpu" | "memory"));
    for (name, limit) in limits.into_iter().filter(|(name, _)| is_pod_level_resource(name)) {
        requests.entry(name).or_insert(limit);
    }
    let Some(pod_requests) = child(&mut spec["resources"], "requests") else { return };
    requests.iter().for_each(|(name, amount)| fill(pod_requests, name, amount.to_string()));
}

/// Applies defaults to the pod `template` in `parent`.
pub fn template(parent: &mut Value) {
    if let Some(spec_value) = child(parent, "template").and_then(|template| child(template, "spec")) {
        spec(spec_value);
    }
}

/// Keeps `serviceAccountName` and its deprecated alias `serviceAccount` in sync.
fn service_account(spec: &mut Value) {
    let name = text(spec, "/serviceAccountName").or_else(|| text(spec, "/serviceAccount")).map(str::to_owned);
    if let Some(name) = name {
        spec["serviceAccountName"] = json!(name);
        spec["serviceAccount"] = json!(name);
    }
}
