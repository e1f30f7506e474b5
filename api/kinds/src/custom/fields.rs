//! Finds unknown fields and applies defaults according to a structural schema.

use serde_json::{Map, Value};

use super::structural::Structural;
use crate::schema::{self, Path, SchemaError, UnknownField};

/// Returns the fields of an object that are not in its schema. Fails if a metadata field has the wrong type; other type
/// errors are left to validation.
pub(super) fn unknown_fields(root: &Structural, object: &Value) -> Result<Vec<UnknownField>, SchemaError> {
    let mut found = Vec::new();
    walk(root, object, &Path::Root, true, &mut found)?;
    Ok(found)
}

/// Like [`unknown_fields`], but for a nested value.
pub(super) fn unknown_nested_fields(schema: &Structural, value: &Value) -> Result<Vec<UnknownField>, SchemaError> {
    let mut found = Vec::new();
    walk(schema, value, &Path::Root, false, &mut found)?;
    Ok(found)
}

type UnknownFields = Vec<UnknownField>;

fn walk(
    schema: &Structural,
    value: &Value,
    path: &Path<'_>,
    is_root: bool,
    found: &mut UnknownFields,
) -> Result<(), SchemaError> {
    match value {
        Value::Object(fields) => {
            fields.iter().try_for_each(|(key, value)| field(schema, (key, value), path, is_root, found))
        }
        Value::Array(items) => {
            let Some(item) = &schema.items else { return Ok(()) };
            items.iter().enumerate().try_for_each(|(i, value)| walk(item, value, &Path::Index(path, i), false, found))
        }
        _ => Ok(()),
    }
}

fn field(
    schema: &Structural,
    (key, value): (&String, &Value),
    path: &Path<'_>,
    is_root: bool,
    found: &mut UnknownFields,
) -> Result<(), SchemaError> {
    let path = Path::Key(path, key);
    match (key.as_str(), schema.field(key)) {
        ("metadata", _) if is_root || schema.embedded => metadata(value, &path, found),
        ("apiVersion" | "kind", None) if is_root || schema.embedded => Ok(()),
        (_, Some(inner)) => walk(inner, value, &path, false, found),
        (_, None) if schema.preserves_unknown || schema.ty.is_none() => Ok(()),
        (_, None) => {
            found.push(UnknownField { path: path.field_path(), pointer: path.pointer() });
            Ok(())
        }
    }
}

fn metadata(value: &Value, path: &Path<'_>, found: &mut UnknownFields) -> Result<(), SchemaError> {
    let builtin = schema::builtin();
    let Some(type_id) = builtin.named(schema::OBJECT_META).filter(|_| !value.is_null()) else { return Ok(()) };
    found.extend(schema::check_at(builtin, type_id, value, path)?);
    Ok(())
}

/// Applies all defaults. A `null` in a non-nullable field counts as absent.
pub(super) fn apply_defaults(schema: &Structural, value: &mut Value) {
    if let Some(default) = schema.default.as_ref().filter(|_| value.is_null() && !schema.nullable) {
        *value = default.clone();
    }
    match value {
        Value::Object(fields) => default_fields(schema, fields),
        Value::Array(items) => {
            if let Some(item) = &schema.items {
                items.iter_mut().for_each(|value| apply_defaults(item, value));
            }
        }
        _ => {}
    }
}

fn default_fields(schema: &Structural, fields: &mut Map<String, Value>) {
    fields.retain(|name, value| {
        !value.is_null() || schema.field(name).is_none_or(|field| field.nullable || field.default.is_some())
    });
    for (name, field) in &schema.properties {
        if let Some(default) = field.default.as_ref().filter(|_| !fields.contains_key(name)) {
            fields.insert(name.clone(), default.clone());
        }
    }
    for (name, value) in fields {
        if let Some(inner) = schema.field(name) {
            apply_defaults(inner, value);
        }
    }
}
