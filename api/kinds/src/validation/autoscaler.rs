//! Validation of a HorizontalPodAutoscaler.

use k8s_openapi::api::autoscaling::v2::{
    HPAScalingRules, HorizontalPodAutoscaler, HorizontalPodAutoscalerSpec, MetricSpec, MetricTarget,
};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity as ApiQuantity;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};

use super::pod::{resources, scheduling};
use crate::checks;
use crate::checks::{one_of, required};

/// Validates an autoscaler, in addition to the per-field rules in the kind table.
pub fn validate(autoscaler: &HorizontalPodAutoscaler, errors: &mut FieldErrors) {
    let path = FieldPath::new("spec");
    let Some(spec) = &autoscaler.spec else {
        errors.push(FieldError::required(&path, ""));
        return;
    };
    errors.require(spec.max_replicas >= spec.min_replicas.unwrap_or(1), || {
        FieldError::invalid(
            &path.child("maxReplicas"),
            spec.max_replicas,
            "must be greater than or equal to `minReplicas`",
        )
    });
    for (index, metric_spec) in spec.metrics.iter().flatten().enumerate() {
        metric(metric_spec, &path.child("metrics").index(index), errors);
    }
    behavior(spec, &path.child("behavior"), errors);
}

/// The supported metric source types.
pub const METRIC_TYPES: [&str; 5] = ["ContainerResource", "External", "Object", "Pods", "Resource"];

/// A metric source: its field name, the required metric or resource name, and its target.
type MetricSource<'a> = (&'static str, &'a str, &'a MetricTarget);

fn source(metric: &MetricSpec) -> Vec<MetricSource<'_>> {
    let resource = metric.resource.iter().map(|s| ("resource", s.name.as_str(), &s.target));
    let container = metric.container_resource.iter().map(|s| ("containerResource", s.name.as_str(), &s.target));
    let pods = metric.pods.iter().map(|s| ("pods", s.metric.name.as_str(), &s.target));
    let object = metric.object.iter().map(|s| ("object", s.metric.name.as_str(), &s.target));
    let external = metric.external.iter().map(|s| ("external", s.metric.name.as_str(), &s.target));
    resource.chain(container).chain(pods).chain(object).chain(external).collect()
}

fn metric(metric: &MetricSpec, path: &FieldPath, errors: &mut FieldErrors) {
    if !checks::required(errors, &path.child("type"), &metric.type_) {
        return;
    }
    if !METRIC_TYPES.contains(&metric.type_.as_str()) {
        return;
    }
    let expected = metric.type_[..1].to_ascii_lowercase() + &metric.type_[1..];
    let sources = source(metric);
    errors.require(sources.iter().any(|(field, ..)| *field == expected), || {
        FieldError::required(&path.child(&expected), "must populate information for the given metric source")
    });
    for (field, name, target) in sources {
        if field != expected {
            let detail = "must populate the given metric source only";
            errors.push(FieldError::forbidden(&path.child(field), detail));
            continue;
        }
        let path = path.child(field);
        let name_path =
            if field.ends_with("esource") { path.child("name") } else { path.child("metric").child("name") };
        required(errors, &name_path, name);
        self::target(field, target, &path.child("target"), errors);
    }
    let selector = metric.pods.as_ref().and_then(|pods| pods.metric.selector.as_ref());
    if let Some(selector) = selector {
        scheduling::label_selector(selector, &path.child("pods").child("metric").child("selector"), errors);
    }
}

fn target(source: &str, target: &MetricTarget, path: &FieldPath, errors: &mut FieldErrors) {
    if required(errors, &path.child("type"), &target.type_) {
        one_of(errors, &path.child("type"), Some(&target.type_), &["AverageValue", "Utilization", "Value"]);
    }
    positive(target.value.as_ref(), &path.child("value"), errors);
    positive(target.average_value.as_ref(), &path.child("averageValue"), errors);
    if let Some(percent) = target.average_utilization.filter(|percent| *percent < 1) {
        errors.push(FieldError::invalid(&path.child("averageUtilization"), percent, "must be greater than 0"));
    }
    let (value, average) = (target.value.is_some(), target.average_value.is_some());
    let utilization = target.average_utilization.is_some();
    let (is_valid, field, detail) = match source {
        "pods" => (average, "averageValue", "must specify a positive target averageValue"),
        "object" | "external" => (value || average, "averageValue", "must set either a target value or averageValue"),
        _ => {
            (utilization != average, "averageUtilization", "must set either a target raw value or a target utilization")
        }
    };
    errors.require(is_valid, || FieldError::required(&path.child(field), detail));
}

fn positive(quantity: Option<&ApiQuantity>, path: &FieldPath, errors: &mut FieldErrors) {
    let Some(quantity) = quantity else { return };
    if resources::amount(quantity, path, errors).is_some_and(|amount| amount.is_zero()) {
        errors.push(FieldError::invalid(path, quantity.0.as_str(), "must be positive"));
    }
}

fn behavior(spec: &HorizontalPodAutoscalerSpec, path: &FieldPath, errors: &mut FieldErrors) {
    let Some(behavior) = &spec.behavior else { return };
    for (field, rules) in [("scaleUp", &behavior.scale_up), ("scaleDown", &behavior.scale_down)] {
        if let Some(rules) = rules {
            scaling(rules, &path.child(field), errors);
        }
    }
}

fn scaling(rules: &HPAScalingRules, path: &FieldPath, errors: &mut FieldErrors) {
    const HOUR: i32 = 3600;
    const HALF_AN_HOUR: i32 = 1800;
    let mut check_range = |path: FieldPath, number: i32, min: i32, max: i32| {
        errors.require((min..=max).contains(&number), || {
            FieldError::invalid(&path, number, format!("must be between {min} and {max}, inclusive"))
        });
    };
    if let Some(seconds) = rules.stabilization_window_seconds {
        check_range(path.child("stabilizationWindowSeconds"), seconds, 0, HOUR);
    }
    for (index, policy) in rules.policies.iter().flatten().enumerate() {
        let path = path.child("policies").index(index);
        check_range(path.child("value"), policy.value, 1, i32::MAX);
        check_range(path.child("periodSeconds"), policy.period_seconds, 1, HALF_AN_HOUR);
    }
    if let Some(tolerance) = &rules.tolerance {
        resources::amount(tolerance, &path.child("tolerance"), errors);
    }
    one_of(errors, &path.child("selectPolicy"), rules.select_policy.as_deref(), &["Disabled", "Max", "Min"]);
    let policies = rules.policies.as_deref().unwrap_or_default();
    errors.require(!policies.is_empty(), || {
        FieldError::required(&path.child("policies"), "must specify at least one Policy")
    });
    for (index, policy) in policies.iter().enumerate() {
        let path = path.child("policies").index(index).child("type");
        one_of(errors, &path, Some(&policy.type_), &["Percent", "Pods"]);
    }
}
