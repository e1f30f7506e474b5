//! Secret: confidential data.

use k8s_openapi::ByteString;
use serde_json::{Value, json};
use xebec_model::field::FieldErrors;
use xebec_model::kinds as descriptors;
use xebec_model::value::{self, entries, text};

use crate::checks;
use crate::columns::{Column, cells};
use crate::kind::{Kind, Strategy};
use crate::validation;

pub static SECRET: Kind = Kind {
    columns: &[
        Column::NAME,
        Column::text("Type", "The type of the secret.", |o, _| cells::or_none(o, "/type")),
        Column::number("Data", "The number of entries.", |o, _| json!(entries(o, "/data").count())),
        Column::AGE,
    ],
    selectable: |o| vec![("type", text(o, "/type").unwrap_or_default().to_owned())],
    strategy: &SecretStrategy,
    ..Kind::new(&descriptors::SECRET)
};

/// `stringData` is write-only: it is merged into `data` and never returned.
struct SecretStrategy;

impl Strategy for SecretStrategy {
    fn default(&self, secret: &mut Value) {
        value::fill(secret, "type", "Opaque");
        let Some(string_data) = secret.as_object_mut().and_then(|map| map.remove("stringData")) else { return };
        let encoded: Vec<(String, Value)> =
            entries(&string_data, "").map(|(key, text)| (key.clone(), encode(text))).collect();
        if encoded.is_empty() {
            return;
        }
        let Some(data) = value::child(secret, "data").and_then(Value::as_object_mut) else { return };
        data.extend(encoded);
    }

    fn validate(&self, object: &Value) -> FieldErrors {
        checks::typed(object, validation::data::secret)
    }

    fn validate_update(&self, new: &Value, old: &Value) -> FieldErrors {
        validation::data::secret_type(new, old)
    }
}

fn encode(text: &Value) -> Value {
    json!(ByteString(text.as_str().unwrap_or_default().as_bytes().to_vec()))
}
