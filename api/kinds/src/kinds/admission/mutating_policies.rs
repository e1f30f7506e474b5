//! MutatingAdmissionPolicy and its binding: CEL expressions that mutate requests.

use xebec_model::kinds as descriptors;

use super::policies::{MatchResourcesStrategy, param_kind, param_ref};
use crate::columns::{Column, cells};
use crate::defaults::FieldDefault;
use crate::kind::Kind;
use crate::validation::admission::admission_policy;
use crate::validation::admission::admission_policy::{MUTATING_BINDING_RULES, MUTATING_POLICY_RULES};

pub static MUTATING_ADMISSION_POLICY: Kind = Kind {
    generation: true,
    needs_version: true,
    columns: &[
        Column::NAME,
        Column::number("Mutations", "The number of mutations.", |o, _| cells::length(o, "/spec/mutations")),
        Column::text("ParamKind", "The kind of the parameter objects.", |o, _| param_kind(o)),
        Column::AGE,
    ],
    defaults: &[
        FieldDefault::text("spec.failurePolicy", "Fail"),
        FieldDefault::text("spec.reinvocationPolicy", "Never"),
        FieldDefault::text("spec.matchConstraints.matchPolicy", "Equivalent"),
    ],
    rules: MUTATING_POLICY_RULES,
    strategy: &MatchResourcesStrategy { field: "matchConstraints", validate: admission_policy::mutating_policy },
    ..Kind::new(&descriptors::MUTATING_ADMISSION_POLICY)
};

pub static MUTATING_ADMISSION_POLICY_BINDING: Kind = Kind {
    generation: true,
    needs_version: true,
    columns: &[
        Column::NAME,
        Column::text("PolicyName", "The name of the bound policy.", |o, _| cells::plain(o, "/spec/policyName")),
        Column::text("ParamRef", "The parameter object.", |o, _| param_ref(o)),
        Column::AGE,
    ],
    defaults: &[FieldDefault::text("spec.matchResources.matchPolicy", "Equivalent")],
    rules: MUTATING_BINDING_RULES,
    strategy: &MatchResourcesStrategy { field: "matchResources", validate: admission_policy::mutating_binding },
    ..Kind::new(&descriptors::MUTATING_ADMISSION_POLICY_BINDING)
};
