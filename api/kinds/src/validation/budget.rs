//! Validation of a PodDisruptionBudget.

use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};

use super::workload::int_or_percent;

/// Validates a budget, in addition to the per-field rules in the kind table.
pub fn validate(budget: &PodDisruptionBudget, errors: &mut FieldErrors) {
    let path = FieldPath::new("spec");
    let Some(spec) = &budget.spec else { return };
    errors.require(spec.min_available.is_none() || spec.max_unavailable.is_none(), || {
        let value = serde_json::to_value(spec).unwrap_or_default();
        FieldError::invalid(&path, value, "minAvailable and maxUnavailable cannot be both set")
    });
    amount(spec.min_available.as_ref(), &path.child("minAvailable"), errors);
    amount(spec.max_unavailable.as_ref(), &path.child("maxUnavailable"), errors);
}

/// Checks for a pod count, or a percentage of at most 100.
fn amount(value: Option<&IntOrString>, path: &FieldPath, errors: &mut FieldErrors) {
    let percent = int_or_percent(value, path, errors);
    if let (Some(IntOrString::String(text)), Some(101..)) = (value, percent) {
        errors.push(FieldError::invalid(path, text.as_str(), "must not be greater than 100%"));
    }
}
