//! Validation of admission webhook configurations.

use serde_json::Value;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;
use xebec_model::value::{list, text};

use super::{match_conditions, webhook_client};
use crate::checks::rule::FieldRule;
use crate::checks::{Unique, named};

/// The field rules of a webhook configuration.
pub const RULES: &[FieldRule] = &[
    FieldRule::required("webhooks[].name"),
    FieldRule::required("webhooks[].clientConfig"),
    FieldRule::required("webhooks[].sideEffects"),
    FieldRule::one_of("webhooks[].sideEffects", &["None", "NoneOnDryRun"]),
    FieldRule::required("webhooks[].admissionReviewVersions"),
    FieldRule::named("webhooks[].admissionReviewVersions[]", names::dns_1035_label),
    FieldRule::one_of("webhooks[].failurePolicy", &["Fail", "Ignore"]),
    FieldRule::one_of("webhooks[].matchPolicy", &["Equivalent", "Exact"]),
    FieldRule::one_of("webhooks[].reinvocationPolicy", &["IfNeeded", "Never"]),
    FieldRule::within("webhooks[].timeoutSeconds", 1, 30),
    FieldRule::selector("webhooks[].namespaceSelector"),
    FieldRule::selector("webhooks[].objectSelector"),
    FieldRule::required("webhooks[].clientConfig.service.name"),
    FieldRule::required("webhooks[].clientConfig.service.namespace"),
    FieldRule::within("webhooks[].clientConfig.service.port", 1, 65_535),
    FieldRule::max_items("webhooks[].matchConditions", 64),
    FieldRule::required("webhooks[].matchConditions[].name"),
    FieldRule::named("webhooks[].matchConditions[].name", names::qualified_name),
    FieldRule::required("webhooks[].matchConditions[].expression"),
    FieldRule::required("webhooks[].rules[].operations"),
    FieldRule::one_of("webhooks[].rules[].operations[]", &OPERATIONS),
    FieldRule::required("webhooks[].rules[].apiGroups"),
    FieldRule::required("webhooks[].rules[].apiVersions"),
    FieldRule::required("webhooks[].rules[].apiVersions[]"),
    FieldRule::required("webhooks[].rules[].resources"),
    FieldRule::one_of("webhooks[].rules[].scope", &SCOPES),
];

/// The operations that a webhook rule can match.
pub const OPERATIONS: [&str; 5] = ["*", "CONNECT", "CREATE", "DELETE", "UPDATE"];
/// The scopes that a webhook rule can match.
pub const SCOPES: [&str; 3] = ["*", "Cluster", "Namespaced"];

/// Validates a webhook configuration, beyond [`RULES`].
pub fn validate(configuration: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    let mut names = Unique::default();
    for (index, webhook) in list(configuration, "/webhooks").iter().enumerate() {
        let path = FieldPath::new("webhooks").index(index);
        let name = text(webhook, "/name").unwrap_or_default();
        names.add(&mut errors, &path.child("name"), name);
        fully_qualified_name(&mut errors, &path.child("name"), name);
        let versions = list(webhook, "/admissionReviewVersions");
        webhook_client::versions(versions, &path.child("admissionReviewVersions"), &mut errors);
        if let Some(client) = webhook.get("clientConfig") {
            webhook_client::validate(client, &path.child("clientConfig"), &mut errors);
        }
        let conditions = list(webhook, "/matchConditions");
        match_conditions::validate(conditions, &path.child("matchConditions"), &mut errors);
        for (index, rule) in list(webhook, "/rules").iter().enumerate() {
            wildcards(rule, &path.child("rules").index(index), &mut errors);
        }
    }
    errors
}

fn fully_qualified_name(errors: &mut FieldErrors, path: &FieldPath, name: &str) {
    if name.is_empty() {
        return;
    }
    named(errors, path, name, names::dns_subdomain);
    errors.require(name.split('.').count() > 2, || {
        FieldError::invalid(path, name, "should be a domain with at least three segments separated by dots")
    });
}

/// Rejects other values next to a wildcard, which already matches everything.
pub fn wildcards(rule: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    for field in ["operations", "apiGroups", "apiVersions"] {
        let values = list(rule, &format!("/{field}"));
        errors.require(values.len() <= 1 || values.iter().all(|item| item != "*"), || {
            FieldError::invalid(&path.child(field), values.to_vec(), "if '*' is present, must not specify other values")
        });
    }
    let resources = list(rule, "/resources");
    errors.require(resources.len() <= 1 || resources.iter().all(|item| item != "*/*"), || {
        let detail = "if '*/*' is present, must not specify other resources";
        FieldError::invalid(&path.child("resources"), resources.to_vec(), detail)
    });
}
