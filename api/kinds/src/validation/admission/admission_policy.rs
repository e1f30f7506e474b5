//! Validation of admission policies and their bindings. Expressions are checked in [`crate::admission::policy`].

use serde_json::Value;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;
use xebec_model::value::{list, text};

use super::webhook::{OPERATIONS, SCOPES, wildcards};
use crate::admission::policy::check;
use crate::checks::rule::FieldRule;
use crate::checks::{Unique, named};

/// Per-field rules of a validating policy.
pub const POLICY_RULES: &[FieldRule] = &[
    FieldRule::required("spec"),
    FieldRule::one_of("spec.failurePolicy", &["Fail", "Ignore"]),
    FieldRule::required("spec.paramKind.apiVersion"),
    FieldRule::required("spec.paramKind.kind"),
    FieldRule::required("spec.matchConstraints"),
    FieldRule::required("spec.matchConstraints.resourceRules"),
    FieldRule::one_of("spec.matchConstraints.matchPolicy", &["Equivalent", "Exact"]),
    FieldRule::selector("spec.matchConstraints.namespaceSelector"),
    FieldRule::selector("spec.matchConstraints.objectSelector"),
    FieldRule::required("spec.matchConstraints.resourceRules[].operations"),
    FieldRule::one_of("spec.matchConstraints.resourceRules[].operations[]", &OPERATIONS),
    FieldRule::required("spec.matchConstraints.resourceRules[].apiGroups"),
    FieldRule::required("spec.matchConstraints.resourceRules[].apiVersions"),
    FieldRule::required("spec.matchConstraints.resourceRules[].resources"),
    FieldRule::one_of("spec.matchConstraints.resourceRules[].scope", &SCOPES),
    FieldRule::max_items("spec.matchConditions", 64),
    FieldRule::required("spec.matchConditions[].name"),
    FieldRule::named("spec.matchConditions[].name", names::qualified_name),
    FieldRule::required("spec.matchConditions[].expression"),
    FieldRule::required("spec.validations[].expression"),
    FieldRule::one_of("spec.validations[].reason", &["Forbidden", "Invalid", "RequestEntityTooLarge", "Unauthorized"]),
    FieldRule::required("spec.variables[].name"),
    FieldRule::required("spec.variables[].expression"),
    FieldRule::max_items("spec.auditAnnotations", 20),
    FieldRule::required("spec.auditAnnotations[].key"),
    FieldRule::required("spec.auditAnnotations[].valueExpression"),
];

/// Per-field rules of a validating policy binding.
pub const BINDING_RULES: &[FieldRule] = &[
    FieldRule::required("spec.policyName"),
    FieldRule::named("spec.policyName", names::dns_subdomain),
    FieldRule::required("spec.validationActions"),
    FieldRule::one_of("spec.validationActions[]", &["Audit", "Deny", "Warn"]),
    FieldRule::one_of("spec.paramRef.parameterNotFoundAction", &["Allow", "Deny"]),
    FieldRule::required("spec.paramRef.parameterNotFoundAction"),
    FieldRule::selector("spec.paramRef.selector"),
    FieldRule::one_of("spec.matchResources.matchPolicy", &["Equivalent", "Exact"]),
    FieldRule::selector("spec.matchResources.namespaceSelector"),
    FieldRule::selector("spec.matchResources.objectSelector"),
];

/// Per-field rules of a mutating policy.
pub const MUTATING_POLICY_RULES: &[FieldRule] = &[
    FieldRule::required("spec"),
    FieldRule::one_of("spec.failurePolicy", &["Fail", "Ignore"]),
    FieldRule::one_of("spec.reinvocationPolicy", &["IfNeeded", "Never"]),
    FieldRule::required("spec.paramKind.apiVersion"),
    FieldRule::required("spec.paramKind.kind"),
    FieldRule::required("spec.matchConstraints"),
    FieldRule::required("spec.matchConstraints.resourceRules"),
    FieldRule::one_of("spec.matchConstraints.matchPolicy", &["Equivalent", "Exact"]),
    FieldRule::selector("spec.matchConstraints.namespaceSelector"),
    FieldRule::selector("spec.matchConstraints.objectSelector"),
    FieldRule::required("spec.matchConstraints.resourceRules[].operations"),
    FieldRule::one_of("spec.matchConstraints.resourceRules[].operations[]", &["*", "CREATE", "UPDATE"]),
    FieldRule::required("spec.matchConstraints.resourceRules[].apiGroups"),
    FieldRule::required("spec.matchConstraints.resourceRules[].apiVersions"),
    FieldRule::required("spec.matchConstraints.resourceRules[].resources"),
    FieldRule::one_of("spec.matchConstraints.resourceRules[].scope", &SCOPES),
    FieldRule::max_items("spec.matchConditions", 64),
    FieldRule::required("spec.matchConditions[].name"),
    FieldRule::named("spec.matchConditions[].name", names::qualified_name),
    FieldRule::required("spec.matchConditions[].expression"),
    FieldRule::required("spec.variables[].name"),
    FieldRule::required("spec.variables[].expression"),
    FieldRule::required("spec.mutations"),
    FieldRule::required("spec.mutations[].patchType"),
    FieldRule::one_of("spec.mutations[].patchType", &["ApplyConfiguration", "JSONPatch"]),
];

/// Per-field rules of a mutating policy binding.
pub const MUTATING_BINDING_RULES: &[FieldRule] = &[
    FieldRule::required("spec.policyName"),
    FieldRule::named("spec.policyName", names::dns_subdomain),
    FieldRule::one_of("spec.paramRef.parameterNotFoundAction", &["Allow", "Deny"]),
    FieldRule::required("spec.paramRef.parameterNotFoundAction"),
    FieldRule::selector("spec.paramRef.selector"),
    FieldRule::one_of("spec.matchResources.matchPolicy", &["Equivalent", "Exact"]),
    FieldRule::selector("spec.matchResources.namespaceSelector"),
    FieldRule::selector("spec.matchResources.objectSelector"),
];

/// Validates a validating policy, in addition to [`POLICY_RULES`].
pub fn policy(policy: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    let path = FieldPath::new("spec");
    let empty = |field: &str| list(policy, &format!("/spec/{field}")).is_empty();
    errors.require(!empty("validations") || !empty("auditAnnotations"), || {
        FieldError::required(
            &path.child("validations"),
            "validations or auditAnnotations must contain at least one item",
        )
    });
    validate_common(policy, &path, &mut errors);
    errors
}

/// Validates a mutating policy, in addition to [`MUTATING_POLICY_RULES`].
pub fn mutating_policy(policy: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    validate_common(policy, &FieldPath::new("spec"), &mut errors);
    errors
}

fn validate_common(policy: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    for (field, key) in [("matchConditions", "name"), ("variables", "name"), ("auditAnnotations", "key")] {
        let mut seen = Unique::default();
        for (index, item) in list(policy, &format!("/spec/{field}")).iter().enumerate() {
            let path = path.child(field).index(index).child(key);
            seen.add(errors, &path, text(item, &format!("/{key}")).unwrap_or_default());
        }
    }
    let matches = path.child("matchConstraints").child("resourceRules");
    for (index, rule) in list(policy, "/spec/matchConstraints/resourceRules").iter().enumerate() {
        wildcards(rule, &matches.index(index), errors);
    }
    errors.extend(check(policy));
}

/// Validates a validating policy binding, in addition to [`BINDING_RULES`].
pub fn binding(binding: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    let path = FieldPath::new("spec");
    let actions = list(binding, "/spec/validationActions");
    let has = |action: &str| actions.iter().any(|found| found == action);
    errors.require(!(has("Deny") && has("Warn")), || {
        let detail = "must not contain both Deny and Warn (repeating the same validation failure information in the API response and headers serves no purpose)";
        FieldError::invalid(&path.child("validationActions"), actions.to_vec(), detail)
    });
    errors.extend(mutating_binding(binding));
    errors
}

/// Validates a mutating policy binding, in addition to [`MUTATING_BINDING_RULES`].
pub fn mutating_binding(binding: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    let Some(reference) = binding.pointer("/spec/paramRef") else { return errors };
    let path = FieldPath::new("spec.paramRef");
    let name = text(reference, "/name");
    errors.require(name.is_some() != reference.get("selector").is_some(), || {
        FieldError::forbidden(&path.child("name"), "exactly one of name and selector must be specified")
    });
    if let Some(name) = name {
        named(&mut errors, &path.child("name"), name, names::path_segment);
    }
    errors
}
