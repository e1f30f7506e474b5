//! Canonicalizes values, so that JSON, YAML and protobuf clients all produce the same object.
//!
//! Go clients and servers decode an object into structs and encode it again. That normalizes quantities and times, and
//! drops empty values (zero non-pointer fields, empty lists and maps). Objects are stored here as they would be after
//! that round trip. The exception is required lists and maps: Kubernetes returns them as `null`, which breaks some
//! clients, while Xebec returns them empty.

use jiff::Timestamp;
use jiff::tz::Offset;
use serde_json::{Map, Number, Value};
use xebec_model::quantity::Quantity;

use super::types::{Field, Schema, TypeId, ValueType};

/// Go's zero time, in seconds since the Unix epoch.
const GO_ZERO_TIME_SECONDS: i64 = -62_135_596_800;

/// Converts every value of an object to canonical form and drops empty values. Values that do not match the schema are
/// left for validation to reject. `null` is kept, because it may be intentional.
pub fn canonicalize(schema: &Schema, ty: TypeId, object: &mut Value) {
    let ty = schema.get(ty);
    let Some(fields) = object.as_object_mut() else { return };
    fields.retain(|name, value| {
        let Some(field) = ty.field(name) else { return true };
        let is_null = value.is_null();
        canonicalize_value(schema, &field.shape, value);
        is_null || !field.is_empty_value(value)
    });
    for field in ty.fields.iter().filter(|field| field.required) {
        let empty = match field.shape {
            ValueType::List(_) => Value::Array(Vec::new()),
            ValueType::Map(_) => Value::Object(Map::new()),
            _ => continue,
        };
        fields.entry(field.name.as_ref()).or_insert(empty);
    }
}

fn canonicalize_value(schema: &Schema, shape: &ValueType, value: &mut Value) {
    match shape {
        ValueType::Object(type_id) => canonicalize(schema, *type_id, value),
        ValueType::List(item) => {
            value.as_array_mut().into_iter().flatten().for_each(|value| canonicalize_value(schema, item, value));
        }
        ValueType::Map(item) => {
            let Some(entries) = value.as_object_mut() else { return };
            entries.retain(|_, value| {
                let is_null = value.is_null();
                canonicalize_value(schema, item, value);
                is_null || !value.is_null()
            });
        }
        ValueType::Either(first, second) => {
            canonicalize_value(schema, if value.is_object() { first } else { second }, value);
        }
        ValueType::Quantity => quantity(value),
        ValueType::Time => time(value, 0),
        ValueType::MicroTime => time(value, 6),
        ValueType::Double => double(value),
        ValueType::Bytes => bytes(value),
        ValueType::String
        | ValueType::Bool
        | ValueType::Int32
        | ValueType::Int64
        | ValueType::IntOrString
        | ValueType::Any => {}
    }
}

fn quantity(value: &mut Value) {
    let parsed = match &*value {
        Value::String(text) => Quantity::parse(text),
        Value::Number(number) => Quantity::parse(&number.to_string()),
        _ => return,
    };
    if let Ok(parsed) = parsed {
        *value = parsed.to_string().into();
    }
}

fn time(value: &mut Value, decimals: usize) {
    let Some(Ok(parsed)) = value.as_str().map(str::parse) else { return };
    *value = write_time(parsed, decimals).map_or(Value::Null, Value::from);
}

/// Whether the year has four digits, so that every client can parse the formatted time.
pub(crate) fn has_four_digit_year(time: Timestamp) -> bool {
    (0..=9999).contains(&Offset::UTC.to_datetime(time).year())
}

/// Formats a time in UTC, truncated to `decimals` fractional digits. Returns `None` for Go's zero time.
pub(crate) fn write_time(time: Timestamp, decimals: usize) -> Option<String> {
    let is_unset = time.as_second() == GO_ZERO_TIME_SECONDS && time.subsec_nanosecond() == 0;
    (!is_unset).then(|| format!("{time:.decimals$}"))
}

fn double(value: &mut Value) {
    if let Some(number) = value.as_f64().filter(|_| value.is_number()).and_then(write_double) {
        *value = number.into();
    }
}

/// Converts a float to a JSON number, without a fraction if it is whole. Returns `None` for NaN and infinities.
#[allow(clippy::cast_possible_truncation)] // a whole number within these bounds fits an i64
pub(crate) fn write_double(number: f64) -> Option<Number> {
    const BOUND: f64 = 9_223_372_036_854_775_808.0;
    let is_whole = number.fract() == 0.0 && (-BOUND..BOUND).contains(&number);
    if is_whole { Some((number as i64).into()) } else { Number::from_f64(number) }
}

/// Removes the line breaks that YAML inserts into long strings.
fn bytes(value: &mut Value) {
    if let Value::String(text) = value {
        text.retain(|c| !matches!(c, '\r' | '\n'));
    }
}

impl Field {
    /// Whether the value is equivalent to omitting the field.
    pub(crate) fn is_empty_value(&self, value: &Value) -> bool {
        match value {
            Value::Null => true,
            Value::Bool(flag) => self.zero_is_unset && !flag,
            Value::Number(number) => self.zero_is_unset && number.as_f64() == Some(0.0),
            Value::String(text) => self.zero_is_unset && text.is_empty(),
            Value::Array(items) => items.is_empty() && self.may_be_absent(),
            Value::Object(entries) => {
                entries.is_empty() && matches!(self.shape, ValueType::Map(_)) && self.may_be_absent()
            }
        }
    }

    fn may_be_absent(&self) -> bool {
        !self.required && !matches!(self.shape, ValueType::Any | ValueType::Either(..))
    }
}
