//! Defaults of containers: pull policy, ports, probes, resources.

use serde_json::Value;
use xebec_model::quantity::Quantity;
use xebec_model::value::{child, existing, fill, fill_number, items, text};

pub fn defaults(container: &mut Value) {
    let policy = pull_policy(text(container, "/image").unwrap_or_default());
    fill(container, "imagePullPolicy", policy);
    fill(container, "terminationMessagePath", "/dev/termination-log");
    fill(container, "terminationMessagePolicy", "File");
    items(container, "ports").for_each(|port| fill(port, "protocol", "TCP"));
    for env in items(container, "env") {
        let Some(from) = existing(env, "valueFrom") else { continue };
        if let Some(field) = existing(from, "fieldRef") {
            fill(field, "apiVersion", "v1");
        }
        if let Some(resource) = existing(from, "resourceFieldRef") {
            fill(resource, "divisor", "0");
        }
    }
    for name in ["livenessProbe", "readinessProbe", "startupProbe"] {
        if let Some(found) = existing(container, name) {
            probe(found);
        }
    }
    for hook in ["postStart", "preStop"] {
        if let Some(get) =
            existing(container, "lifecycle").and_then(|l| existing(l, hook)).and_then(|h| existing(h, "httpGet"))
        {
            http_get(get);
        }
    }
}

/// Defaults missing requests to their limits. Invalid limits are not copied, so that validation reports them only once.
pub fn requests_from_limits(container: &mut Value) {
    let Some(resources) = existing(container, "resources") else { return };
    let Some(limits) = resources.get("limits").and_then(Value::as_object).filter(|l| !l.is_empty()).cloned() else {
        return;
    };
    let Some(requests) = child(resources, "requests") else { return };
    let is_amount = |limit: &Value| limit.as_str().is_none_or(|text| Quantity::parse(text).is_ok());
    for (name, limit) in limits.into_iter().filter(|(_, limit)| is_amount(limit)) {
        fill(requests, &name, limit);
    }
}

/// Defaults `hostPort` to `containerPort`, for pods on the host network.
pub fn host_ports(container: &mut Value) {
    for port in items(container, "ports") {
        if let Some(number) = port.get("containerPort").and_then(Value::as_i64) {
            fill_number(port, "hostPort", number);
        }
    }
}

fn probe(probe: &mut Value) {
    fill_number(probe, "timeoutSeconds", 1);
    fill_number(probe, "periodSeconds", 10);
    fill_number(probe, "successThreshold", 1);
    fill_number(probe, "failureThreshold", 3);
    if let Some(get) = existing(probe, "httpGet") {
        http_get(get);
    }
    if let Some(grpc) = existing(probe, "grpc") {
        fill(grpc, "service", "");
    }
}

fn http_get(get: &mut Value) {
    fill(get, "path", "/");
    fill(get, "scheme", "HTTP");
}

/// Returns `Always` for the `latest` tag, explicit or implied, because it may change; otherwise `IfNotPresent`.
pub(super) fn pull_policy(image: &str) -> &'static str {
    let pinned = image.contains('@');
    let name = image.rsplit('/').next().unwrap_or_default();
    let tag = name.split_once(':').map_or("latest", |(_, tag)| tag);
    if !pinned && tag == "latest" { "Always" } else { "IfNotPresent" }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_latest_is_always_pulled() {
        let cases = [
            ("shop", "Always"),
            ("shop:latest", "Always"),
            ("shop:1.2", "IfNotPresent"),
            ("registry:5000/shop", "Always"),
            ("registry:5000/shop:1", "IfNotPresent"),
            ("shop@sha256:00", "IfNotPresent"),
        ];
        for (image, expect) in cases {
            assert_eq!(pull_policy(image), expect, "{image}");
        }
    }

    #[test]
    fn requests_default_to_limits() {
        let mut container =
            json!({ "resources": { "limits": { "cpu": "1", "memory": "1Gi" }, "requests": { "cpu": "500m" } } });
        requests_from_limits(&mut container);
        assert_eq!(container["resources"]["requests"], json!({ "cpu": "500m", "memory": "1Gi" }));
        container["resources"]["limits"]["ephemeral-storage"] = json!("500MB");
        requests_from_limits(&mut container);
        assert_eq!(
            container["resources"]["requests"],
            json!({ "cpu": "500m", "memory": "1Gi" }),
            "the invalid limit is not copied"
        );
    }
}
