//! LimitRange: resource bounds and defaults for the containers, pods and claims of a namespace.

use serde_json::Value;
use xebec_model::names::{self, NameResult};
use xebec_model::{FieldErrors, kinds as descriptors, value};

use crate::checks;
use crate::checks::rule::FieldRule;
use crate::columns::Column;
use crate::kind::{Kind, Strategy};
use crate::{defaults, validation};

pub static LIMIT_RANGE: Kind = Kind {
    columns: &[Column::NAME, Column::CREATED_AT],
    rules: &[FieldRule::required("spec.limits[].type"), FieldRule::named("spec.limits[].type", limit_type)],
    strategy: &LimitRangeStrategy,
    ..Kind::new(&descriptors::LIMIT_RANGE)
};

fn limit_type(text: &str) -> NameResult {
    let standard_types = ["Container", "PersistentVolumeClaim", "Pod"];
    names::qualified_or(text, standard_types, "must be a standard limit type or fully qualified")
}

struct LimitRangeStrategy;

impl Strategy for LimitRangeStrategy {
    fn default(&self, range: &mut Value) {
        let Some(spec) = value::child(range, "spec") else { return };
        value::items(spec, "limits").for_each(defaults::limits::item);
    }

    fn validate(&self, range: &Value) -> FieldErrors {
        checks::typed(range, validation::limits::validate)
    }
}
