//! Conversion to and from `autoscaling/v1`. Fields that `v1` lacks are carried in annotations, so that the round trip
//! is lossless.

use serde_json::{Map, Value, json};
use xebec_model::value::{self, existing};

const METRICS: &str = "autoscaling.alpha.kubernetes.io/metrics";
const CURRENT_METRICS: &str = "autoscaling.alpha.kubernetes.io/current-metrics";
const CONDITIONS: &str = "autoscaling.alpha.kubernetes.io/conditions";
const BEHAVIOR: &str = "autoscaling.alpha.kubernetes.io/behavior";

/// Converts from `v2` to `v1`.
pub(super) fn from_v2(object: &mut Value) {
    let mut annotations = Vec::new();
    if let Some(spec) = existing(object, "spec") {
        let (cpu, others) = split(take(spec, "metrics"), &["target", "averageUtilization"]);
        set(spec, "targetCPUUtilizationPercentage", cpu);
        annotations.push((METRICS, others));
        annotations.push((BEHAVIOR, take(spec, "behavior")));
    }
    if let Some(status) = existing(object, "status") {
        let (cpu, others) = split(take(status, "currentMetrics"), &["current", "averageUtilization"]);
        set(status, "currentCPUUtilizationPercentage", cpu);
        annotations.push((CURRENT_METRICS, others));
        annotations.push((CONDITIONS, take(status, "conditions")));
    }
    for (key, value) in annotations {
        annotate(object, key, value);
    }
}

/// Converts from `v1` to `v2`.
pub(super) fn to_v2(object: &mut Value) {
    let [metrics, current, conditions, behavior] =
        [METRICS, CURRENT_METRICS, CONDITIONS, BEHAVIOR].map(|key| take_annotation(object, key));
    if let Some(spec) = existing(object, "spec") {
        let cpu = take(spec, "targetCPUUtilizationPercentage").map(|percent| {
            let target = json!({ "type": "Utilization", "averageUtilization": percent });
            json!({ "type": "Resource", "resource": { "name": "cpu", "target": target } })
        });
        set(spec, "metrics", join(cpu, metrics));
        set(spec, "behavior", behavior);
    }
    if let Some(status) = existing(object, "status") {
        let cpu = take(status, "currentCPUUtilizationPercentage").map(|percent| {
            json!({ "type": "Resource", "resource": { "name": "cpu", "current": { "averageUtilization": percent, "averageValue": "0" } } })
        });
        set(status, "currentMetrics", join(cpu, current));
        set(status, "conditions", conditions);
    }
}

/// Splits a metric list into the first CPU utilization percentage and the remaining metrics.
fn split(metrics: Option<Value>, path: &[&str]) -> (Option<Value>, Option<Value>) {
    let Some(Value::Array(mut metrics)) = metrics else { return (None, None) };
    let utilization = |metric: &Value| {
        let cpu = metric["type"] == "Resource" && metric["resource"]["name"] == "cpu";
        let utilization = path.iter().fold(&metric["resource"], |value, key| &value[*key]);
        Some(utilization.clone()).filter(|utilization| cpu && utilization.is_number())
    };
    let found = metrics
        .iter()
        .enumerate()
        .find_map(|(index, metric)| utilization(metric).map(|utilization| (index, utilization)));
    let cpu = found.map(|(index, utilization)| {
        metrics.remove(index);
        utilization
    });
    (cpu, Some(Value::Array(metrics)).filter(|list| list.as_array().is_some_and(|list| !list.is_empty())))
}

fn join(first: Option<Value>, others: Option<Value>) -> Option<Value> {
    let others = match others {
        Some(Value::Array(others)) => others,
        _ => Vec::new(),
    };
    let all_metrics: Vec<Value> = first.into_iter().chain(others).collect();
    (!all_metrics.is_empty()).then_some(Value::Array(all_metrics))
}

fn take(object: &mut Value, key: &str) -> Option<Value> {
    object.as_object_mut()?.remove(key)
}

fn set(object: &mut Value, key: &str, value: Option<Value>) {
    if let (Some(map), Some(value)) = (object.as_object_mut(), value) {
        map.insert(key.to_owned(), value);
    }
}

fn annotate(object: &mut Value, key: &str, value: Option<Value>) {
    let Some(value) = value else { return };
    let annotations = value::child(object, "metadata").and_then(|metadata| value::child(metadata, "annotations"));
    if let Some(annotations) = annotations {
        annotations[key] = json!(value.to_string());
    }
}

/// Removes an annotation and parses its value. A value that is not JSON was not written by this conversion and is
/// dropped.
fn take_annotation(object: &mut Value, key: &str) -> Option<Value> {
    let annotations = existing(object, "metadata").and_then(|metadata| existing(metadata, "annotations"))?;
    let text = take(annotations, key)?;
    if annotations.as_object().is_some_and(Map::is_empty) {
        existing(object, "metadata").and_then(|metadata| take(metadata, "annotations"));
    }
    serde_json::from_str(text.as_str()?).ok()
}
