//! Hides Secret values. `describe` is used in screen shares and recordings, so it shows only their sizes.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map, Value, json};

/// The fields that hold a Secret's values.
const VALUE_FIELDS: [&str; 2] = ["data", "stringData"];
/// A longer annotation probably holds a document, which may be an encoding of the Secret itself.
const MAX_ANNOTATION_LENGTH: usize = 256;

/// Replaces the values of every Secret in `object` with their sizes: the object itself, list items, and templates in
/// other kinds.
pub(super) fn conceal(mut object: Value) -> Value {
    conceal_within(&mut object);
    object
}

fn conceal_within(value: &mut Value) {
    match value {
        Value::Object(map) => {
            if map.get("kind").is_some_and(|kind| kind == "Secret") {
                conceal_secret(map);
            }
            map.values_mut().for_each(conceal_within);
        }
        Value::Array(items) => items.iter_mut().for_each(conceal_within),
        _ => {}
    }
}

fn conceal_secret(secret: &mut Map<String, Value>) {
    let values: Vec<String> = VALUE_FIELDS.iter().flat_map(|field| values(secret, field)).collect();
    let annotations = secret.get_mut("metadata").and_then(|metadata| metadata.get_mut("annotations"));
    for annotation in annotations.and_then(Value::as_object_mut).into_iter().flat_map(Map::values_mut) {
        let may_leak = annotation.as_str().is_some_and(|text| may_hold(text, &values));
        if may_leak {
            *annotation = size(annotation.as_str().unwrap_or_default().len());
        }
    }
    for value in secret.get_mut("data").and_then(Value::as_object_mut).into_iter().flat_map(Map::values_mut) {
        let text = value.as_str().unwrap_or_default();
        *value = size(decode(text).map_or(text.len(), |bytes| bytes.len()));
    }
    for value in secret.get_mut("stringData").and_then(Value::as_object_mut).into_iter().flat_map(Map::values_mut) {
        *value = size(value.as_str().unwrap_or_default().len());
    }
}

/// Returns the values both as written and base64-decoded.
fn values(secret: &Map<String, Value>, field: &str) -> Vec<String> {
    let written = secret.get(field).and_then(Value::as_object).into_iter().flat_map(Map::values);
    let written = written.filter_map(Value::as_str).filter(|text| !text.is_empty());
    written.flat_map(|text| [Some(text.to_owned()), plain(text)].into_iter().flatten()).collect()
}

fn plain(text: &str) -> Option<String> {
    String::from_utf8(decode(text)?).ok().filter(|text| !text.is_empty())
}

fn decode(text: &str) -> Option<Vec<u8>> {
    STANDARD.decode(text).ok()
}

fn may_hold(annotation: &str, values: &[String]) -> bool {
    let document = annotation.trim_start().starts_with(['{', '[']) || annotation.len() > MAX_ANNOTATION_LENGTH;
    document || values.iter().any(|value| annotation.contains(value.as_str()))
}

fn size(bytes: usize) -> Value {
    Value::String(format!("{bytes} bytes"))
}

/// Masks the values in two versions of a Secret, marking those that differ.
pub(in crate::commands) fn conceal_values(before: &mut Value, after: &mut Value) {
    if ![&*before, &*after].iter().any(|object| object["kind"] == "Secret") {
        return;
    }
    let (old, new) = (before.clone(), after.clone());
    for (object, other, mark) in [(before, &new, "*** (before)"), (after, &old, "*** (after)")] {
        for field in VALUE_FIELDS {
            mark_values(object.get_mut(field), &other[field], mark);
        }
    }
}

fn mark_values(values: Option<&mut Value>, others: &Value, mark: &str) {
    for (key, value) in values.and_then(Value::as_object_mut).into_iter().flatten() {
        let same = others.get(key) == Some(&*value);
        *value = json!(if same { "***" } else { mark });
    }
}

#[cfg(test)]
mod tests {
    use expect_test::expect;

    use super::super::tree::render;
    use super::*;

    fn secret() -> Value {
        json!({
            "apiVersion": "v1", "kind": "Secret", "type": "Opaque",
            "metadata": {"name": "db", "annotations": {
                "kubectl.kubernetes.io/last-applied-configuration": "{\"stringData\":{\"password\":\"hunter2\"}}",
                "example.org/applied": "{\"data\":{\"password\":\"aHVudGVyMg==\"}}",
                "example.org/note": "it is hunter2",
                "example.org/owner": "shop",
            }},
            "data": {"password": "aHVudGVyMg==", "odd": "not base64!"},
            "stringData": {"password": "hunter2"},
        })
    }

    #[test]
    fn sizes_are_shown_instead_of_values() {
        expect![[r#"
            Name:  db
            Kind:  Secret
            Labels:  <none>
            Annotations:  example.org/applied=36 bytes
                          example.org/note=13 bytes
                          example.org/owner=shop
            Data:
              odd:  11 bytes
              password:  7 bytes
            String Data:
              Password:  7 bytes
            Type:  Opaque
        "#]]
        .assert_eq(&render(&conceal(secret())));
    }

    #[test]
    fn secrets_inside_other_objects_are_concealed_too() {
        let bundle = json!({"kind": "Bundle", "metadata": {"name": "b"}, "spec": {"manifests": [secret()]}});
        let text = render(&conceal(bundle));
        assert!(!text.contains("hunter2") && !text.contains("aHVudGVyMg"), "{text}");
        assert!(text.contains("7 bytes"), "{text}");
    }

    #[test]
    fn other_kinds_are_shown_as_they_are() {
        let map = json!({"kind": "ConfigMap", "data": {"a": "b"}});
        assert_eq!(conceal(map.clone()), map);
    }
}
