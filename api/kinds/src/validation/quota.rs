//! Validation of a ResourceQuota.

use k8s_openapi::api::core::v1::{ResourceQuota, ScopedResourceSelectorRequirement};
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;

use crate::checks::named;

/// The supported quota scopes.
pub const SCOPES: [&str; 7] = [
    "BestEffort",
    "CrossNamespacePodAffinity",
    "NotBestEffort",
    "NotTerminating",
    "PriorityClass",
    "Terminating",
    "VolumeAttributesClass",
];
/// The standard resource names, which have no prefix or group.
const STANDARD: [&str; 13] = [
    "configmaps",
    "cpu",
    "ephemeral-storage",
    "memory",
    "persistentvolumeclaims",
    "pods",
    "replicationcontrollers",
    "resourcequotas",
    "secrets",
    "services",
    "services.loadbalancers",
    "services.nodeports",
    "storage",
];

/// Validates a quota, in addition to the per-field rules in the kind table.
pub fn validate(quota: &ResourceQuota, errors: &mut FieldErrors) {
    let Some(spec) = &quota.spec else { return };
    let path = FieldPath::new("spec");
    for (name, quantity) in spec.hard.iter().flatten() {
        let path = path.child("hard").key(name);
        resource(name, &path, errors);
        let is_integer = xebec_model::Quantity::parse(&quantity.0).is_ok_and(|amount| amount.is_whole());
        errors.require(is_integer || allows_fractions(name), || {
            FieldError::invalid(&path, quantity.0.as_str(), "must be an integer")
        });
    }
    let scopes = spec.scopes.as_deref().unwrap_or_default();
    for (requirement, other) in [("Terminating", "NotTerminating"), ("BestEffort", "NotBestEffort")] {
        let has = |scope: &str| scopes.iter().any(|found| found == scope);
        errors.require(!(has(requirement) && has(other)), || {
            FieldError::invalid(&path.child("scopes"), scopes.to_vec(), "conflicting scopes")
        });
    }
    let selector = spec.scope_selector.as_ref().and_then(|selector| selector.match_expressions.as_deref());
    for (index, requirement) in selector.unwrap_or_default().iter().enumerate() {
        let path = path.child("scopeSelector").child("matchExpressions").index(index);
        expression(requirement, &path, errors);
    }
}

fn expression(requirement: &ScopedResourceSelectorRequirement, path: &FieldPath, errors: &mut FieldErrors) {
    let count = requirement.values.as_ref().map_or(0, Vec::len);
    let only_exists = !matches!(requirement.scope_name.as_str(), "PriorityClass" | "VolumeAttributesClass");
    errors.require(!only_exists || requirement.operator == "Exists", || {
        let detail = "must be 'Exist' when scope is any of Terminating, NotTerminating, BestEffort and NotBestEffort";
        FieldError::invalid(&path.child("operator"), requirement.operator.as_str(), detail)
    });
    match requirement.operator.as_str() {
        "In" | "NotIn" if count == 0 => {
            let detail = "must be at least one value when `operator` is 'In' or 'NotIn' for scope selector";
            errors.push(FieldError::required(&path.child("values"), detail));
        }
        "Exists" | "DoesNotExist" if count > 0 => {
            let detail = "must be no value when `operator` is 'Exist' or 'DoesNotExist' for scope selector";
            errors.push(FieldError::invalid(
                &path.child("values"),
                requirement.values.clone().unwrap_or_default(),
                detail,
            ));
        }
        _ => {}
    }
}

/// Checks that a quota can track the resource: a standard one, a request or limit, or an object count.
fn resource(name: &str, path: &FieldPath, errors: &mut FieldErrors) {
    let unprefixed = ["requests.", "limits."].iter().find_map(|prefix| name.strip_prefix(prefix)).unwrap_or(name);
    named(errors, path, unprefixed, names::qualified_name);
    let is_known = unprefixed.contains('/') || STANDARD.contains(&unprefixed) || unprefixed.starts_with("hugepages-");
    errors.require(is_known, || FieldError::invalid(path, name, "must be a standard resource type or fully qualified"));
}

/// Whether quantities of this resource may be fractional.
fn allows_fractions(name: &str) -> bool {
    ["cpu", "memory", "storage"].iter().any(|word| name.contains(word))
}
