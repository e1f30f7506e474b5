//! Tests of a pod's effective requests and limits: containers, sidecars, pod-level resources and in-place resize.

use k8s_openapi::api::core::v1::{Pod, PodSpec};
use serde_json::{Value, json};
use xebec_model::pod_resources::Amounts;
use xebec_model::pod_resources::pod::{RequirementKind, from_spec, occupied};

/// Formats requests and limits as `cpu=1 memory=1Gi / cpu=2`.
fn summary(requests: &Amounts, limits: &Amounts) -> String {
    let summary = |amounts: &Amounts| {
        let amounts: Vec<String> = amounts.iter().map(|(name, amount)| format!("{name}={amount}")).collect();
        amounts.join(" ")
    };
    format!("{} / {}", summary(requests), summary(limits))
}

/// Builds containers from CPU requests. `+` marks a sidecar, and `1:2` is a request of 1 with a limit of 2.
fn containers(text: &str) -> Value {
    let container = |word: &str| {
        let (request, limit) = word.trim_start_matches('+').split_once(':').unwrap_or((word, ""));
        let request = request.trim_start_matches('+');
        let limits = if limit.is_empty() { json!({}) } else { json!({"cpu": limit}) };
        let policy = word.starts_with('+').then_some("Always");
        json!({"name": word, "restartPolicy": policy, "resources": {"requests": {"cpu": request}, "limits": limits}})
    };
    text.split_whitespace().map(container).collect()
}

#[test]
fn effective_resources_are_the_peak_over_the_pod_lifecycle() {
    let pod_level = |resources: Value| json!({ "resources": resources });
    let overhead = || json!({"overhead": {"cpu": "50m", "memory": "1Mi"}});
    let table = [
        ("", "1 2", json!({}), "cpu=3 / "),
        ("2", "1", json!({}), "cpu=2 / "),
        ("2 3", "1 1", json!({}), "cpu=3 / "),
        ("+500m 2", "1", json!({}), "cpu=2500m / "),
        ("2 +500m", "1", json!({}), "cpu=2 / "),
        ("2 +500m", "2", json!({}), "cpu=2500m / "),
        ("+1 +1 1 +1", "500m", json!({}), "cpu=3500m / "),
        ("+1:2 1:4", "1:1", json!({}), "cpu=2 / cpu=6"),
        ("", "1", overhead(), "cpu=1050m memory=1Mi / "),
        ("", "1:2", overhead(), "cpu=1050m memory=1Mi / cpu=2050m"),
        ("", "1:0", overhead(), "cpu=1050m memory=1Mi / cpu=0"),
        ("", "1:2", pod_level(json!({"requests": {"cpu": "4"}})), "cpu=4 / cpu=2"),
        ("+1", "1", pod_level(json!({"limits": {"cpu": "4", "memory": "1Gi"}})), "cpu=2 / cpu=4 memory=1Gi"),
        ("", "1", pod_level(json!({"requests": {"cpu": "0", "example.com/gpu": "1"}})), "cpu=0 / "),
    ];
    for (init, main, mut spec, expect) in table {
        spec["initContainers"] = containers(init);
        spec["containers"] = containers(main);
        let spec: PodSpec = serde_json::from_value(spec).unwrap();
        let summary = summary(&from_spec(&spec, RequirementKind::Requests), &from_spec(&spec, RequirementKind::Limits));
        assert_eq!(summary, expect, "{init} | {main}");
    }
}

#[test]
fn resizing_pod_uses_the_maximum_of_desired_allocated_and_actual_resources() {
    let table = [
        ("1:2", "1", "1:2", "", "cpu=1 / cpu=2"),
        ("2:4", "1", "1:2", "Deferred", "cpu=2 / cpu=4"),
        ("64:64", "1", "1:2", "Infeasible", "cpu=1 / cpu=2"),
        ("64:64", "2", "1:2", "Infeasible", "cpu=2 / cpu=2"),
        ("1:1", "1", "2:3", "", "cpu=2 / cpu=3"),
        ("1:1", "3", "2:3", "", "cpu=3 / cpu=3"),
    ];
    for (desired, allocated, actual, reason, expect) in table {
        let actual = containers(actual)[0]["resources"].take();
        let status = json!({"name": desired, "allocatedResources": {"cpu": allocated}, "resources": actual});
        let condition = json!({"type": "PodResizePending", "status": "True", "reason": reason});
        let pod = json!({"spec": {"containers": containers(desired)},
            "status": {"conditions": [condition], "containerStatuses": [status]}});
        let pod: Pod = serde_json::from_value(pod).unwrap();
        assert_eq!(
            summary(&occupied(&pod, RequirementKind::Requests), &occupied(&pod, RequirementKind::Limits)),
            expect,
            "{desired} {reason}"
        );
    }
}
