//! Validation of FlowSchemas and PriorityLevelConfigurations.

use serde_json::Value;
use xebec_model::field::{FieldError, FieldErrors, FieldPath};
use xebec_model::names;
use xebec_model::value::{list, number, text};

use crate::checks::rule::FieldRule;

/// Per-field rules of a FlowSchema.
pub const FLOW_SCHEMA_RULES: &[FieldRule] = &[
    FieldRule::within("spec.matchingPrecedence", 1, 10_000),
    FieldRule::required("spec.priorityLevelConfiguration.name"),
    FieldRule::named("spec.priorityLevelConfiguration.name", names::dns_subdomain),
    FieldRule::required("spec.distinguisherMethod.type"),
    FieldRule::one_of("spec.distinguisherMethod.type", &["ByNamespace", "ByUser"]),
    FieldRule::required("spec.rules[].subjects"),
    FieldRule::required("spec.rules[].subjects[].kind"),
    FieldRule::one_of("spec.rules[].subjects[].kind", &["Group", "ServiceAccount", "User"]),
    FieldRule::required("spec.rules[].subjects[].user.name"),
    FieldRule::required("spec.rules[].subjects[].group.name"),
    FieldRule::required("spec.rules[].subjects[].serviceAccount.name"),
    FieldRule::required("spec.rules[].subjects[].serviceAccount.namespace"),
    FieldRule::required("spec.rules[].resourceRules[].verbs"),
    FieldRule::required("spec.rules[].resourceRules[].apiGroups"),
    FieldRule::required("spec.rules[].resourceRules[].resources"),
    FieldRule::required("spec.rules[].nonResourceRules[].verbs"),
    FieldRule::required("spec.rules[].nonResourceRules[].nonResourceURLs"),
];

/// Per-field rules of a PriorityLevelConfiguration.
pub const PRIORITY_LEVEL_RULES: &[FieldRule] = &[
    FieldRule::required("spec.type"),
    FieldRule::one_of("spec.type", &["Exempt", "Limited"]),
    FieldRule::at_least("spec.exempt.nominalConcurrencyShares", 0),
    FieldRule::within("spec.exempt.lendablePercent", 0, 100),
    FieldRule::at_least("spec.limited.nominalConcurrencyShares", 0),
    FieldRule::within("spec.limited.lendablePercent", 0, 100),
    FieldRule::at_least("spec.limited.borrowingLimitPercent", 0),
    FieldRule::required("spec.limited.limitResponse.type"),
    FieldRule::one_of("spec.limited.limitResponse.type", &["Queue", "Reject"]),
    FieldRule::within("spec.limited.limitResponse.queuing.queues", 1, 10_000_000),
    FieldRule::at_least("spec.limited.limitResponse.queuing.handSize", 1),
    FieldRule::at_least("spec.limited.limitResponse.queuing.queueLengthLimit", 1),
];

/// Validates a FlowSchema, in addition to [`FLOW_SCHEMA_RULES`].
pub fn flow_schema(schema: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    let exempt = text(schema, "/metadata/name") == Some("exempt");
    let precedence = number(schema, "/spec/matchingPrecedence").unwrap_or_default();
    errors.require(precedence != 1 || exempt, || {
        let detail = "only the schema named 'exempt' may have matchingPrecedence 1";
        FieldError::invalid(&FieldPath::new("spec.matchingPrecedence"), precedence, detail)
    });
    for (index, rule) in list(schema, "/spec/rules").iter().enumerate() {
        let path = FieldPath::new("spec.rules").index(index);
        policy_rule(rule, &path, &mut errors);
    }
    errors
}

fn policy_rule(rule: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let has_no_rules = list(rule, "/resourceRules").is_empty() && list(rule, "/nonResourceRules").is_empty();
    errors.require(!has_no_rules, || {
        FieldError::required(path, "at least one of resourceRules and nonResourceRules has to be non-empty")
    });
    for (index, subject) in list(rule, "/subjects").iter().enumerate() {
        let path = path.child("subjects").index(index);
        let kind = text(subject, "/kind").unwrap_or_default();
        for (type_name, field) in [("User", "user"), ("Group", "group"), ("ServiceAccount", "serviceAccount")] {
            let is_set = subject.get(field).is_some();
            errors.require(kind != type_name || is_set, || {
                FieldError::required(
                    &path.child(field),
                    format!("{field} is required when subject kind is '{type_name}'"),
                )
            });
            errors.require(kind == type_name || !is_set, || {
                FieldError::forbidden(
                    &path.child(field),
                    format!("{field} is forbidden when subject kind is not '{type_name}'"),
                )
            });
        }
    }
    for (index, resource_rule) in list(rule, "/resourceRules").iter().enumerate() {
        let path = path.child("resourceRules").index(index);
        let has_scope = resource_rule["clusterScope"] == true || !list(resource_rule, "/namespaces").is_empty();
        errors.require(has_scope, || {
            FieldError::required(
                &path.child("namespaces"),
                "resource rules that are not cluster scoped must supply at least one namespace",
            )
        });
    }
}

/// Validates a PriorityLevelConfiguration, in addition to [`PRIORITY_LEVEL_RULES`].
pub fn priority_level(level: &Value) -> FieldErrors {
    let mut errors = FieldErrors::new();
    let path = FieldPath::new("spec");
    let name = text(level, "/metadata/name").unwrap_or_default();
    let kind = text(level, "/spec/type").unwrap_or_default();
    errors.require((name == "exempt") == (kind == "Exempt"), || {
        let detail = "must be 'Exempt' for the level named 'exempt', and for no other";
        FieldError::invalid(&path.child("type"), kind, detail)
    });
    for (type_name, field) in [("Exempt", "exempt"), ("Limited", "limited")] {
        let is_set = level.pointer(&format!("/spec/{field}")).is_some();
        errors.require(kind == type_name || !is_set, || {
            FieldError::forbidden(&path.child(field), format!("must be nil if the type is {kind}"))
        });
        errors.require(type_name == "Exempt" || kind != type_name || is_set, || {
            FieldError::required(&path.child(field), "must not be empty when type is Limited")
        });
    }
    queuing(level, &path.child("limited").child("limitResponse"), &mut errors);
    errors
}

fn queuing(level: &Value, path: &FieldPath, errors: &mut FieldErrors) {
    let Some(response) = level.pointer("/spec/limited/limitResponse") else { return };
    let path = path.child("queuing");
    let kind = text(response, "/type");
    match (kind, response.get("queuing")) {
        (Some("Queue"), None) => {
            errors.push(FieldError::required(&path, "must not be empty if and only if limited type is Queue"));
        }
        (Some("Reject"), Some(_)) => {
            errors.push(FieldError::forbidden(&path, "must be nil if limited.limitResponse.type is not Queue"));
        }
        (_, Some(queuing)) => {
            let (hand_size, queues) = (number(queuing, "/handSize"), number(queuing, "/queues"));
            let fits = hand_size.zip(queues).is_none_or(|(hand_size, queues)| hand_size <= queues);
            errors.require(fits, || {
                let detail = format!("should not be greater than queues ({})", queues.unwrap_or_default());
                FieldError::invalid(&path.child("handSize"), hand_size, detail)
            });
        }
        _ => {}
    }
}
