//! Preserves map entries whose value is `null`.
//!
//! `data: {DEBUG: }` is `null` in JSON. For a struct field that is the same as absent, but Go decodes a map entry to
//! the zero value of its type, and clients expect that: a selector that lost its only label would select everything.

use serde_json::Value;

use super::types::{Schema, TypeId, ValueType};

/// Replaces `null` map entries with an empty string or a zero quantity.
pub fn fill_null_entries(schema: &Schema, type_id: TypeId, object: &mut Value) {
    let Some(fields) = object.as_object_mut() else { return };
    for (name, value) in fields {
        if let Some(field) = schema.get(type_id).field(name) {
            fill(schema, &field.shape, value);
        }
    }
}

fn fill(schema: &Schema, shape: &ValueType, value: &mut Value) {
    match (shape, value) {
        (ValueType::Object(of), value) => fill_null_entries(schema, *of, value),
        (ValueType::List(item), Value::Array(items)) => items.iter_mut().for_each(|value| fill(schema, item, value)),
        (ValueType::Map(item), Value::Object(entries)) => {
            entries.values_mut().for_each(|value| fill_entry(schema, item, value));
        }
        _ => {}
    }
}

fn fill_entry(schema: &Schema, shape: &ValueType, value: &mut Value) {
    match shape {
        ValueType::String | ValueType::Bytes if value.is_null() => *value = "".into(),
        ValueType::Quantity if value.is_null() => *value = "0".into(),
        _ => fill(schema, shape, value),
    }
}
