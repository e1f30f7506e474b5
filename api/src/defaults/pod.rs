//! Defaults of pods and of pod templates.

use serde_json::{Value, json};

use super::{container, volume};
use crate::amounts;
use crate::amounts::pod::{Sort, busiest, is_of_whole_pods};
use crate::pod::decode_spec;
use crate::value::{child, fill, items, text};

/// How long a pod may take to end.
pub const GRACE_SECONDS: i64 = 30;

/// The defaults of a pod template's or pod's `spec`.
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

/// The defaults of a pod itself, which its template leaves open.
pub fn pod(pod: &mut Value) {
    let Some(spec_value) = child(pod, "spec") else { return };
    spec(spec_value);
    fill(spec_value, "enableServiceLinks", true);
    if spec_value["terminationGracePeriodSeconds"].as_i64().is_some_and(|seconds| seconds < 0) {
        spec_value["terminationGracePeriodSeconds"] = json!(1);
    }
    let host_network = spec_value["hostNetwork"] == true;
    for list in ["initContainers", "containers"] {
        for one in items(spec_value, list) {
            container::requests_from_limits(one);
            if host_network {
                container::host_ports(one);
            }
        }
    }
    requests_of_the_whole(spec_value);
}

/// A pod that has limits as a whole requests what its containers request together, or else as much as it may use.
fn requests_of_the_whole(spec: &mut Value) {
    let limits = amounts::at(spec, "/resources/limits");
    if limits.is_empty() {
        return;
    }
    // What does not decode is left to validation.
    let Ok(typed) = decode_spec(spec) else { return };
    let mut requests = busiest(&typed, |container| Sort::Requests.of(container.resources.as_ref()));
    requests.retain(|name, _| matches!(name.as_str(), "cpu" | "memory"));
    for (name, limit) in limits.into_iter().filter(|(name, _)| is_of_whole_pods(name)) {
        requests.entry(name).or_insert(limit);
    }
    let Some(given) = child(&mut spec["resources"], "requests") else { return };
    requests.iter().for_each(|(name, amount)| fill(given, name, amount.to_string()));
}

/// The defaults of a `template` below `spec`.
pub fn template(parent: &mut Value) {
    if let Some(spec_value) = child(parent, "template").and_then(|template| child(template, "spec")) {
        spec(spec_value);
    }
}

/// `serviceAccount` is the old name of `serviceAccountName`; both are kept alike.
fn service_account(spec: &mut Value) {
    let name = text(spec, "/serviceAccountName").or_else(|| text(spec, "/serviceAccount")).map(str::to_owned);
    if let Some(name) = name {
        spec["serviceAccountName"] = json!(name);
        spec["serviceAccount"] = json!(name);
    }
}
