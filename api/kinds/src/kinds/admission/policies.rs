//! ValidatingAdmissionPolicy and its binding: CEL expressions that requests must satisfy.

use serde_json::{Value, json};
use xebec_model::value::{self, text};
use xebec_model::{FieldErrors, kinds as descriptors};

use crate::columns::{Column, cells};
use crate::defaults::FieldDefault;
use crate::kind::{Kind, Strategy};
use crate::validation::admission::admission_policy;
use crate::validation::admission::admission_policy::{BINDING_RULES, POLICY_RULES};

pub static VALIDATING_ADMISSION_POLICY: Kind = Kind {
    generation: true,
    needs_version: true,
    columns: &[
        Column::NAME,
        Column::number("Validations", "The number of validations.", |o, _| cells::length(o, "/spec/validations")),
        Column::text("ParamKind", "The kind of the parameter objects.", |o, _| param_kind(o)),
        Column::AGE,
    ],
    defaults: &[
        FieldDefault::text("spec.failurePolicy", "Fail"),
        FieldDefault::text("spec.matchConstraints.matchPolicy", "Equivalent"),
    ],
    rules: POLICY_RULES,
    strategy: &MatchResourcesStrategy { field: "matchConstraints", validate: admission_policy::policy },
    ..Kind::new(&descriptors::VALIDATING_ADMISSION_POLICY)
};

pub static VALIDATING_ADMISSION_POLICY_BINDING: Kind = Kind {
    generation: true,
    needs_version: true,
    columns: &[
        Column::NAME,
        Column::text("PolicyName", "The name of the bound policy.", |o, _| cells::plain(o, "/spec/policyName")),
        Column::text("ParamRef", "The parameter object.", |o, _| param_ref(o)),
        Column::AGE,
    ],
    defaults: &[FieldDefault::text("spec.matchResources.matchPolicy", "Equivalent")],
    rules: BINDING_RULES,
    strategy: &MatchResourcesStrategy { field: "matchResources", validate: admission_policy::binding },
    ..Kind::new(&descriptors::VALIDATING_ADMISSION_POLICY_BINDING)
};

pub(super) fn param_kind(policy: &Value) -> Value {
    let Some(kind) = policy.pointer("/spec/paramKind") else { return json!("<unset>") };
    json!(format!("{}/{}", text(kind, "/apiVersion").unwrap_or_default(), text(kind, "/kind").unwrap_or_default()))
}

pub(super) fn param_ref(binding: &Value) -> Value {
    let Some(reference) = binding.pointer("/spec/paramRef") else { return json!("<unset>") };
    let namespace = text(reference, "/namespace").map(|namespace| format!("{namespace}/")).unwrap_or_default();
    match text(reference, "/name") {
        Some(name) => json!(format!("{namespace}{name}")),
        None => {
            json!(format!("{namespace}{}", cells::selector_at(reference, "/selector").as_str().unwrap_or_default()))
        }
    }
}

/// The strategy of all four policy and binding kinds, each of which has a field that selects requests.
pub(super) struct MatchResourcesStrategy {
    /// The name of that field in the spec.
    pub(super) field: &'static str,
    pub(super) validate: fn(&Value) -> FieldErrors,
}

impl Strategy for MatchResourcesStrategy {
    fn default(&self, object: &mut Value) {
        let matches = value::existing(object, "spec").and_then(|spec| value::existing(spec, self.field));
        matches.into_iter().for_each(match_defaults);
    }

    fn validate(&self, object: &Value) -> FieldErrors {
        (self.validate)(object)
    }
}

fn match_defaults(matches: &mut Value) {
    value::fill(matches, "namespaceSelector", json!({}));
    value::fill(matches, "objectSelector", json!({}));
    for rules in ["resourceRules", "excludeResourceRules"] {
        value::items(matches, rules).for_each(|rule| value::fill(rule, "scope", "*"));
    }
}
