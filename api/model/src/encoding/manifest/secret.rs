//! Converts a Secret's `stringData` to `data` on the client. The server never stores `stringData`, so a Secret applied
//! as written would always differ from the stored one, and keys removed from the file would remain.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value};

/// Returns `object` as the server will store it.
pub fn encode(object: &Value) -> Value {
    let mut object = object.clone();
    let is_secret = object["apiVersion"] == "v1" && object["kind"] == "Secret";
    let string_data = object.get("stringData").and_then(Value::as_object).filter(|_| is_secret).cloned();
    // Leave non-string values for the server to reject with a field error.
    let Some(string_data) = string_data.filter(|string_data| string_data.values().all(Value::is_string)) else {
        return object;
    };
    let Some(secret) = object.as_object_mut() else { return object };
    secret.remove("stringData");
    if !secret.get("data").is_some_and(Value::is_object) {
        secret.insert("data".to_owned(), Value::Object(Map::new()));
    }
    for (key, text) in string_data {
        secret["data"][key] = Value::String(STANDARD.encode(text.as_str().unwrap_or_default()));
    }
    object
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn string_data_is_encoded_and_overrides_data() {
        let written = json!({"apiVersion": "v1", "kind": "Secret", "data": {"a": "eA==", "b": "eA=="}, "stringData": {"a": "hunter2"}});
        let stored = json!({"apiVersion": "v1", "kind": "Secret", "data": {"a": "aHVudGVyMg==", "b": "eA=="}});
        assert_eq!(encode(&written), stored);
        assert_eq!(encode(&stored), stored);
    }

    #[test]
    fn non_secrets_and_non_string_values_are_unchanged() {
        for object in [
            json!({"apiVersion": "example.org/v1", "kind": "Secret", "stringData": {"a": "b"}}),
            json!({"apiVersion": "v1", "kind": "Secret", "stringData": {"a": 1}}),
        ] {
            assert_eq!(encode(&object), object);
        }
    }
}
