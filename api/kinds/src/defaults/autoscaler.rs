//! HorizontalPodAutoscaler defaults: an 80% CPU utilization target, and the scale-up and scale-down policies.

use serde_json::{Value, json};
use xebec_model::value::{child, existing, fill, list};

/// The period of the default scaling policies.
const PERIOD_SECONDS: i64 = 15;

pub fn apply_defaults(autoscaler: &mut Value) {
    let Some(spec) = child(autoscaler, "spec") else { return };
    if list(spec, "/metrics").is_empty() {
        let target = json!({ "type": "Utilization", "averageUtilization": 80 });
        spec["metrics"] = json!([{ "type": "Resource", "resource": { "name": "cpu", "target": target } }]);
    }
    let Some(behavior) = existing(spec, "behavior") else { return };
    let hundred_percent = json!({ "type": "Percent", "value": 100, "periodSeconds": PERIOD_SECONDS });
    let four_pods = json!({ "type": "Pods", "value": 4, "periodSeconds": PERIOD_SECONDS });
    if let Some(scale_up) = child(behavior, "scaleUp") {
        fill(scale_up, "stabilizationWindowSeconds", 0);
        rules(scale_up, json!([four_pods, hundred_percent]));
    }
    if let Some(scale_down) = child(behavior, "scaleDown") {
        rules(scale_down, json!([hundred_percent]));
    }
}

fn rules(rules: &mut Value, policies: Value) {
    fill(rules, "selectPolicy", "Max");
    if list(rules, "/policies").is_empty() {
        rules["policies"] = policies;
    }
}
