//! Builds ConfigMap and Secret objects from key-value pairs.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};

use crate::generate::content::Values;

/// Builds a ConfigMap. Values that are not UTF-8 go into `binaryData`.
pub fn config_map(name: &str, values: Values) -> Value {
    let (mut texts, mut binary) = (Map::new(), Map::new());
    for (key, bytes) in values {
        match String::from_utf8(bytes) {
            Ok(text) => texts.insert(key, Value::String(text)),
            Err(other) => binary.insert(key, Value::String(STANDARD.encode(other.as_bytes()))),
        };
    }
    let mut map = json!({ "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": name } });
    for (field, values) in [("data", texts), ("binaryData", binary)] {
        if !values.is_empty() {
            map[field] = Value::Object(values);
        }
    }
    map
}

/// Builds a Secret; `kind` is its optional `type`.
pub fn secret(name: &str, kind: Option<&str>, values: Values) -> Value {
    let data: Map<_, _> = values.into_iter().map(|(key, bytes)| (key, Value::String(STANDARD.encode(bytes)))).collect();
    let mut secret = json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": name }, "data": data });
    if let Some(kind) = kind {
        secret["type"] = json!(kind);
    }
    secret
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn non_utf8_values_go_into_binary_data() {
        let map = config_map("a", vec![("b".to_owned(), vec![0xff]), ("c".to_owned(), b"d".to_vec())]);
        assert_eq!((&map["binaryData"], &map["data"]), (&json!({"b": "/w=="}), &json!({"c": "d"})));
    }
}
