//! ResourceQuota: limits the total resource usage of a namespace.

use serde_json::{Value, json};
use xebec_model::value::{entries, text};
use xebec_model::{FieldErrors, kinds as descriptors};

use crate::checks;
use crate::checks::rule::FieldRule;
use crate::columns::Column;
use crate::kind::{Kind, Strategy};
use crate::validation;

pub static RESOURCE_QUOTA: Kind = Kind {
    shown_deleted: true,
    columns: &[
        Column::NAME,
        Column::text("Request", "The usage and quota of resource requests.", |o, _| used(o, false)),
        Column::text("Limit", "The usage and quota of resource limits.", |o, _| used(o, true)),
        Column::AGE,
    ],
    rules: &[
        FieldRule::amount("spec.hard{}"),
        FieldRule::amount("status.hard{}"),
        FieldRule::amount("status.used{}"),
        FieldRule::one_of("spec.scopes[]", &validation::quota::SCOPES),
        FieldRule::one_of("spec.scopeSelector.matchExpressions[].scopeName", &validation::quota::SCOPES),
        FieldRule::required("spec.scopeSelector.matchExpressions[].operator"),
        FieldRule::one_of("spec.scopeSelector.matchExpressions[].operator", &["DoesNotExist", "Exists", "In", "NotIn"]),
        FieldRule::immutable("spec.scopes"),
        FieldRule::immutable("spec.scopeSelector"),
    ],
    strategy: &ResourceQuotaStrategy,
    ..Kind::new(&descriptors::RESOURCE_QUOTA)
};

fn used(quota: &Value, limits: bool) -> Value {
    let amount = |(name, hard): (&String, &Value)| {
        let used = text(quota, &format!("/status/used/{}", name.replace('/', "~1"))).unwrap_or("0").to_owned();
        format!("{name}: {used}/{}", hard.as_str().unwrap_or_default())
    };
    let chosen = entries(quota, "/status/hard").filter(|(name, _)| name.starts_with("limits.") == limits);
    json!(chosen.map(amount).collect::<Vec<_>>().join(", "))
}

struct ResourceQuotaStrategy;

impl Strategy for ResourceQuotaStrategy {
    fn validate(&self, quota: &Value) -> FieldErrors {
        checks::typed(quota, validation::quota::validate)
    }
}
