//! Checks a value against its schema. Wrong types are errors; unknown fields are collected.
//!
//! A value that passes decodes to its `k8s-openapi` type. The traversal recurses to the depth of the value, which the
//! decoder limits.

use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::de::Unexpected;
use serde_json::{Map, Number, Value};
use xebec_model::field::FieldPath;

use super::canonical::has_four_digit_year;
use super::types::{Resource, Schema, Type, TypeId, ValueType};
use super::{SchemaError, UnknownField};

/// Checks a value against a schema type and returns the unknown fields.
pub fn check(schema: &Schema, type_id: TypeId, value: &Value) -> Result<Vec<UnknownField>, SchemaError> {
    check_at(schema, type_id, value, &Path::Root)
}

/// Like [`check`], for a nested value at `path`.
pub(crate) fn check_at(
    schema: &Schema,
    type_id: TypeId,
    value: &Value,
    path: &Path<'_>,
) -> Result<Vec<UnknownField>, SchemaError> {
    let mut checker = SchemaChecker { schema, unknown: Vec::new() };
    checker.object(type_id, value, path)?;
    Ok(checker.unknown)
}

/// The current path of a traversal, formatted only when an error is reported.
pub(crate) enum Path<'a> {
    Root,
    Key(&'a Path<'a>, &'a str),
    /// A map key, as opposed to a struct field.
    Entry(&'a Path<'a>, &'a str),
    Index(&'a Path<'a>, usize),
}

impl Path<'_> {
    pub(crate) fn field_path(&self) -> FieldPath {
        match self {
            Self::Root => FieldPath::default(),
            Self::Key(parent, key) => parent.field_path().child(key),
            Self::Entry(parent, key) => parent.field_path().key(key),
            Self::Index(parent, index) => parent.field_path().index(*index),
        }
    }

    pub(crate) fn pointer(&self) -> String {
        match self {
            Self::Root => String::new(),
            Self::Key(parent, key) | Self::Entry(parent, key) => {
                format!("{}/{}", parent.pointer(), key.replace('~', "~0").replace('/', "~1"))
            }
            Self::Index(parent, index) => format!("{}/{index}", parent.pointer()),
        }
    }

    fn error(&self, message: impl fmt::Display) -> SchemaError {
        SchemaError { path: self.field_path(), message: message.to_string() }
    }
}

struct SchemaChecker<'a> {
    schema: &'a Schema,
    unknown: Vec<UnknownField>,
}

impl SchemaChecker<'_> {
    fn object(&mut self, ty: TypeId, value: &Value, path: &Path<'_>) -> Result<(), SchemaError> {
        let ty = self.schema.get(ty);
        let map = value.as_object().ok_or_else(|| type_error(value, ty.short_name(), path))?;
        if let Some(resource) = &ty.resource {
            check_type_meta(ty, resource, map, path)?;
        }
        for (key, value) in map {
            let path = Path::Key(path, key);
            match ty.field(key) {
                None => self.unknown.push(UnknownField { path: path.field_path(), pointer: path.pointer() }),
                Some(_) if value.is_null() => {}
                Some(field) => self.value(&field.shape, value, &path)?,
            }
        }
        Ok(())
    }

    fn value(&mut self, shape: &ValueType, value: &Value, path: &Path<'_>) -> Result<(), SchemaError> {
        match (shape, value) {
            (ValueType::Any, _) => Ok(()),
            (ValueType::Object(of), _) => self.object(*of, value, path),
            (ValueType::List(item), Value::Array(items)) => items
                .iter()
                .enumerate()
                .try_for_each(|(index, value)| self.value(item, value, &Path::Index(path, index))),
            (ValueType::Map(item), Value::Object(map)) => {
                map.iter().try_for_each(|(key, value)| self.value(item, value, &Path::Key(path, key)))
            }
            (ValueType::Either(first, second), _) => {
                self.value(if value.is_object() { first } else { second }, value, path)
            }
            _ => scalar(shape, value, path),
        }
    }
}

/// Checks that `apiVersion` and `kind`, if present, match the type.
fn check_type_meta(
    type_def: &Type,
    resource: &Resource,
    map: &Map<String, Value>,
    path: &Path<'_>,
) -> Result<(), SchemaError> {
    let version = &resource.version;
    let api_version = match resource.group.as_ref() {
        "" => version.to_string(),
        group => format!("{group}/{version}"),
    };
    for (key, expected) in [("apiVersion", api_version.as_str()), ("kind", type_def.short_name())] {
        match map.get(key).and_then(Value::as_str) {
            Some(other) if other != expected => {
                let path = Path::Key(path, key);
                return Err(path.error(format!("invalid value: string \"{other}\", expected {expected}")));
            }
            _ => {}
        }
    }
    Ok(())
}

fn scalar(shape: &ValueType, value: &Value, path: &Path<'_>) -> Result<(), SchemaError> {
    let fits = match (shape, value) {
        (ValueType::String, Value::String(_))
        | (ValueType::Bool, Value::Bool(_))
        | (ValueType::Double, Value::Number(_)) => true,
        (ValueType::Quantity, Value::String(_) | Value::Number(_)) | (ValueType::IntOrString, Value::String(_)) => true,
        (ValueType::Int32 | ValueType::IntOrString, Value::Number(number)) if number.is_i64() || number.is_u64() => {
            return if is_32_bits(number) { Ok(()) } else { Err(out_of_range(number, expected(shape), path)) };
        }
        (ValueType::Int64, Value::Number(number)) if number.is_u64() && !number.is_i64() => {
            return Err(out_of_range(number, expected(shape), path));
        }
        (ValueType::Int64, Value::Number(number)) => number.is_i64(),
        (ValueType::Bytes, Value::String(text)) => return base64(text, path),
        (ValueType::Time | ValueType::MicroTime, Value::String(text)) => return time(text, path),
        _ => false,
    };
    if fits { Ok(()) } else { Err(type_error(value, expected(shape), path)) }
}

fn is_32_bits(number: &Number) -> bool {
    number.as_i64().is_some_and(|number| i32::try_from(number).is_ok())
}

fn time(text: &str, path: &Path<'_>) -> Result<(), SchemaError> {
    let parsed = text.parse::<jiff::Timestamp>().map_err(|error| path.error(error))?;
    if has_four_digit_year(parsed) { Ok(()) } else { Err(path.error("the year must be between 0 and 9999")) }
}

fn base64(text: &str, path: &Path<'_>) -> Result<(), SchemaError> {
    let decoded = match text.contains(['\r', '\n']) {
        true => STANDARD.decode(text.replace(['\r', '\n'], "")),
        false => STANDARD.decode(text),
    };
    decoded.map(drop).map_err(|error| path.error(format!("illegal base64 data: {error}")))
}

fn out_of_range(number: &Number, expected: &str, path: &Path<'_>) -> SchemaError {
    path.error(format!("invalid value: integer `{number}`, expected {expected}"))
}

fn type_error(value: &Value, expected: &str, path: &Path<'_>) -> SchemaError {
    let found = match value {
        Value::Null => Unexpected::Unit,
        Value::Bool(value) => Unexpected::Bool(*value),
        Value::Number(number) if number.is_f64() => Unexpected::Float(number.as_f64().unwrap_or_default()),
        Value::Number(number) => number.as_i64().map_or(Unexpected::Other("integer"), Unexpected::Signed),
        Value::String(text) => Unexpected::Str(text),
        Value::Array(_) => Unexpected::Seq,
        Value::Object(_) => Unexpected::Map,
    };
    path.error(format!("invalid type: {found}, expected {expected}"))
}

/// Describes the expected type, worded like other type errors.
fn expected(shape: &ValueType) -> &'static str {
    match shape {
        ValueType::String => "a string",
        ValueType::Bool => "a boolean",
        ValueType::Int32 => "i32",
        ValueType::Int64 => "i64",
        ValueType::Double => "a number",
        ValueType::Bytes => "a base64-encoded string",
        ValueType::Time | ValueType::MicroTime => "a time",
        ValueType::Quantity => "a quantity",
        ValueType::IntOrString => "a 32-bit integer or a string",
        ValueType::Any => "a value",
        ValueType::Object(_) | ValueType::Map(_) => "an object",
        ValueType::List(_) => "a list",
        ValueType::Either(..) => "an object or a list",
    }
}
