//! Code shared by RoleBinding and ClusterRoleBinding, which differ only in scope and in the role kinds they may
//! reference.

use k8s_openapi::api::rbac::v1::{RoleRef, Subject};
use serde::Deserialize;
use serde_json::Value;
use xebec_model::FieldErrors;

use crate::checks;
use crate::columns::{Column, cells};
use crate::kind::Strategy;
use crate::{defaults, validation};

pub(super) const COLUMNS: &[Column] = &[
    Column::NAME,
    Column::text("Role", "The role that is granted.", cells::role_ref),
    Column::AGE,
    Column::text("Users", "The users that are granted the role.", |o, _| cells::subjects(o, "User")).wide(),
    Column::text("Groups", "The groups that are granted the role.", |o, _| cells::subjects(o, "Group")).wide(),
    Column::text("ServiceAccounts", "The service accounts that are granted the role.", |o, _| {
        cells::subjects(o, "ServiceAccount")
    })
    .wide(),
];

/// The strategy of a binding that may reference the given role kinds.
pub(super) struct BindingStrategy {
    pub(super) roles: &'static [&'static str],
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Binding {
    role_ref: RoleRef,
    #[serde(default)]
    subjects: Vec<Subject>,
}

impl Strategy for BindingStrategy {
    fn default(&self, binding: &mut Value) {
        defaults::rbac::binding(binding);
    }

    fn validate(&self, object: &Value) -> FieldErrors {
        checks::typed(object, |binding: &Binding, errors| {
            validation::rbac::binding(&binding.role_ref, &binding.subjects, self.roles, errors);
        })
    }

    fn validate_update(&self, new: &Value, old: &Value) -> FieldErrors {
        validation::rbac::role_is_immutable(new, old)
    }
}
