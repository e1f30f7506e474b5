//! Converts JSON to CEL values of the types that the schema declares.

use std::sync::Arc;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Map as Fields, Value as Json};
use xebec_model::cel::{ItemIdentity, Items, Key, Map, Value, string_formats};

use super::declare::NodeRole;
use super::escape;
use crate::custom::structural::{JsonType, ListType, Structural};

/// Returns the value that rules see. Fields that are not in the schema are omitted.
pub(super) fn convert(schema: &Structural, json: &Json, root: NodeRole) -> Value {
    match json {
        Json::Object(_) if schema.int_or_string || schema.ty.is_none() => Value::from(json),
        Json::Object(fields) => object(schema, fields, root),
        Json::Array(items) => match schema.items.as_deref() {
            Some(item) => {
                let items = items.iter().map(|json| convert(item, json, NodeRole::Nested));
                Value::List(Items::new(items, item_identity(&schema.list)))
            }
            None => Value::from(json),
        },
        Json::Number(number) if schema.ty == Some(JsonType::Number) => {
            Value::Double(number.as_f64().unwrap_or(f64::NAN))
        }
        Json::Number(_) if schema.ty == Some(JsonType::Integer) => integer(json),
        Json::String(text) => from_text(schema, text),
        other => Value::from(other),
    }
}

fn item_identity(list: &ListType) -> ItemIdentity {
    match list {
        ListType::Map(keys) => {
            // A key whose name cannot be escaped is not visible to rules.
            let names: Option<_> = keys.iter().map(|key| Some(Key::String(escape(key)?.into()))).collect();
            names.map_or(ItemIdentity::Index, ItemIdentity::Fields)
        }
        ListType::Set => ItemIdentity::Value,
        ListType::Atomic => ItemIdentity::Index,
    }
}

/// Converts an integer, which may be written with a zero fraction.
#[allow(clippy::cast_possible_truncation)] // the cast saturates when out of range
fn integer(json: &Json) -> Value {
    match (json.as_i64(), json.as_f64()) {
        (None, Some(number)) => Value::Int(number as i64),
        _ => Value::from(json),
    }
}

fn from_text(schema: &Structural, text: &str) -> Value {
    let parsed = match schema.rules.format.as_deref() {
        Some("byte") => STANDARD.decode(text).ok().map(|bytes| Value::Bytes(bytes.into())),
        Some("duration") => string_formats::duration(text).map(Value::Duration),
        Some("date") => midnight(text),
        Some("date-time" | "datetime") => text.parse().ok().map(Value::Timestamp),
        _ => None,
    };
    parsed.unwrap_or_else(|| Value::text(text))
}

fn midnight(text: &str) -> Option<Value> {
    let date: jiff::civil::Date = text.parse().ok()?;
    Some(Value::Timestamp(date.to_zoned(jiff::tz::TimeZone::UTC).ok()?.timestamp()))
}

fn object(schema: &Structural, fields: &Fields<String, Json>, root: NodeRole) -> Value {
    if let Some(values) = &schema.additional {
        return Value::map(fields.iter().map(|(name, json)| (name.as_str(), convert(values, json, NodeRole::Nested))));
    }
    let mut entries = Map::new();
    let mut insert = |name: &str, value: Value| entries.insert(Key::String(name.into()), value);
    for (name, json) in fields {
        let Some(field) = schema.properties.get(name) else { continue };
        if let Some(name) = escape(name) {
            insert(&name, convert(field, json, NodeRole::Nested));
        }
    }
    if root == NodeRole::Object || schema.embedded {
        for name in ["apiVersion", "kind"] {
            fields.get(name).map(|json| insert(name, Value::from(json)));
        }
        let metadata = fields.get("metadata").unwrap_or(&Json::Null);
        let names =
            ["name", "generateName"].into_iter().filter_map(|name| Some((name, Value::from(metadata.get(name)?))));
        insert("metadata", Value::map(names));
    }
    Value::Map(Arc::new(entries))
}
