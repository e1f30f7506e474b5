//! Role: permissions within a namespace.

use k8s_openapi::api::rbac::v1::Role;
use serde_json::Value;
use xebec_model::{FieldErrors, kinds as descriptors, names};

use crate::checks;
use crate::columns::Column;
use crate::kind::{Kind, Strategy};
use crate::validation;

pub static ROLE: Kind = Kind {
    name_rule: names::path_segment,
    columns: &[Column::NAME, Column::CREATED_AT],
    strategy: &RoleStrategy,
    ..Kind::new(&descriptors::ROLE)
};

struct RoleStrategy;

impl Strategy for RoleStrategy {
    fn validate(&self, object: &Value) -> FieldErrors {
        checks::typed(object, |role: &Role, errors| {
            validation::rbac::rules(role.rules.as_deref().unwrap_or_default(), false, errors);
        })
    }
}
