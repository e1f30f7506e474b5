//! Adds the fields that are always present, even if the client did not send them.
//!
//! Kubernetes holds some structs by value and serializes them even when empty: a new Deployment has a `status`, and a
//! container has `resources`. Clients read them without checking. The schema marks these fields
//! ([`super::Field::always`]).

use serde_json::{Map, Value, json};

use super::types::{Field, Schema, TypeId, ValueType};

/// Adds missing always-present fields at any depth. Existing values are unchanged.
pub fn complete(schema: &Schema, ty: TypeId, value: &mut Value) {
    let Some(map) = value.as_object_mut() else { return };
    let ty = schema.get(ty);
    for (key, value) in map.iter_mut() {
        if let Some(field) = ty.field(key) {
            complete_value(schema, &field.shape, value);
        }
    }
    for field in ty.fields.iter().filter(|field| field.always) {
        if !map.contains_key(field.name.as_ref()) {
            map.insert(field.name.to_string(), empty(schema, field).unwrap_or_else(|| json!({})));
        }
    }
}

fn complete_value(schema: &Schema, shape: &ValueType, value: &mut Value) {
    match (shape, value) {
        (ValueType::Object(of), value) => complete(schema, *of, value),
        (ValueType::List(item), Value::Array(items)) => {
            items.iter_mut().for_each(|value| complete_value(schema, item, value))
        }
        (ValueType::Map(item), Value::Object(map)) => {
            map.values_mut().for_each(|value| complete_value(schema, item, value))
        }
        _ => {}
    }
}

/// Returns the zero value of a field: for a struct, its always-present and required fields with their zero values.
/// Returns `None` for types whose zero value is omitted: times, and optional lists and maps.
pub fn empty(schema: &Schema, field: &Field) -> Option<Value> {
    match &field.shape {
        ValueType::String => Some(json!("")),
        ValueType::Bool => Some(json!(false)),
        ValueType::Int32 | ValueType::Int64 | ValueType::Double => Some(json!(0)),
        ValueType::List(_) if field.required => Some(json!([])),
        ValueType::Map(_) if field.required => Some(json!({})),
        ValueType::Object(type_id) => {
            let present = schema.get(*type_id).fields.iter().filter(|field| field.always || field.required);
            let fields = present.filter_map(|field| Some((field.name.to_string(), empty(schema, field)?)));
            Some(Value::Object(fields.collect::<Map<_, _>>()))
        }
        _ => None,
    }
}
