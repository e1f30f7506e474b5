//! Table cells of a HorizontalPodAutoscaler: the scale target, and current and target metric values.

use serde_json::{Value, json};
use xebec_model::value::{list, number, text};

/// Formats the scale target, such as `Deployment/web`.
pub(super) fn reference(autoscaler: &Value) -> Value {
    let part = |pointer| text(autoscaler, pointer).unwrap_or_default();
    json!(format!("{}/{}", part("/spec/scaleTargetRef/kind"), part("/spec/scaleTargetRef/name")))
}

/// Formats the first two metrics, such as `cpu: 12%/80%`.
pub(super) fn targets(autoscaler: &Value) -> Value {
    const MAX_DISPLAYED: usize = 2;
    let metrics = list(autoscaler, "/spec/metrics");
    let current = list(autoscaler, "/status/currentMetrics");
    let displayed: Vec<String> = metrics
        .iter()
        .take(MAX_DISPLAYED)
        .enumerate()
        .map(|(index, metric)| target(metric, current.get(index)))
        .collect();
    match metrics.len().saturating_sub(MAX_DISPLAYED) {
        _ if metrics.is_empty() => json!("<none>"),
        0 => json!(displayed.join(", ")),
        more => json!(format!("{} + {more} more...", displayed.join(", "))),
    }
}

fn target(metric: &Value, current: Option<&Value>) -> String {
    let (field, named) = match text(metric, "/type") {
        Some("Resource") => ("resource", true),
        Some("ContainerResource") => ("containerResource", true),
        Some("Pods") => ("pods", false),
        Some("Object") => ("object", false),
        Some("External") => ("external", false),
        _ => return "<unknown type>".to_owned(),
    };
    let Some(wanted) = metric.pointer(&format!("/{field}/target")) else { return "<unknown>".to_owned() };
    let current = current.and_then(|status| status.pointer(&format!("/{field}/current"))).unwrap_or(&Value::Null);
    let text = current_and_target(field, wanted, current);
    match self::text(metric, &format!("/{field}/name")).filter(|_| named) {
        Some(name) => format!("{name}: {text}"),
        None => text,
    }
}

fn current_and_target(field: &str, wanted: &Value, current: &Value) -> String {
    let current_value = |key: &str| text(current, &format!("/{key}")).unwrap_or("<unknown>").to_owned();
    if let Some(average) = text(wanted, "/averageValue") {
        let suffix = if matches!(field, "object" | "external") { " (avg)" } else { "" };
        return format!("{}/{average}{suffix}", current_value("averageValue"));
    }
    if let Some(percent) = number(wanted, "/averageUtilization") {
        let now = number(current, "/averageUtilization").map_or("<unknown>".to_owned(), |now| format!("{now}%"));
        return format!("{now}/{percent}%");
    }
    format!("{}/{}", current_value("value"), text(wanted, "/value").unwrap_or("<auto>"))
}
