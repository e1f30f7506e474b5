//! ClusterRole: a cluster-wide set of permissions.

use k8s_openapi::api::rbac::v1::ClusterRole;
use serde_json::Value;
use xebec_model::{FieldErrors, kinds as descriptors, names};

use crate::checks;
use crate::checks::rule::FieldRule;
use crate::columns::Column;
use crate::kind::{Kind, Strategy};
use crate::validation;

pub static CLUSTER_ROLE: Kind = Kind {
    name_rule: names::path_segment,
    columns: &[Column::NAME, Column::CREATED_AT],
    rules: &[
        FieldRule::required("aggregationRule.clusterRoleSelectors"),
        FieldRule::selector("aggregationRule.clusterRoleSelectors[]"),
    ],
    strategy: &ClusterRoleStrategy,
    ..Kind::new(&descriptors::CLUSTER_ROLE)
};

struct ClusterRoleStrategy;

impl Strategy for ClusterRoleStrategy {
    fn validate(&self, object: &Value) -> FieldErrors {
        checks::typed(object, |role: &ClusterRole, errors| {
            validation::rbac::rules(role.rules.as_deref().unwrap_or_default(), true, errors);
        })
    }
}
