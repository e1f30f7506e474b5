//! ConfigMap: non-confidential configuration data.

use serde_json::{Value, json};
use xebec_model::field::FieldErrors;
use xebec_model::kinds as descriptors;
use xebec_model::value::entries;

use crate::checks;
use crate::columns::Column;
use crate::kind::{Kind, Strategy};
use crate::validation;

pub static CONFIG_MAP: Kind = Kind {
    columns: &[Column::NAME, Column::number("Data", "The number of entries.", |o, _| json!(count(o))), Column::AGE],
    strategy: &ConfigMapStrategy,
    ..Kind::new(&descriptors::CONFIG_MAP)
};

fn count(object: &Value) -> usize {
    entries(object, "/data").count() + entries(object, "/binaryData").count()
}

struct ConfigMapStrategy;

impl Strategy for ConfigMapStrategy {
    fn validate(&self, object: &Value) -> FieldErrors {
        checks::typed(object, validation::data::config_map)
    }

    fn validate_update(&self, new: &Value, old: &Value) -> FieldErrors {
        validation::data::immutable(new, old)
    }
}
