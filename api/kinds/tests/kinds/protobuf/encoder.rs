//! A schema-driven JSON to protobuf encoder for round-trip tests. Produces what a Go client would send after parsing
//! the same JSON.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use serde_json::Value;
use xebec_kinds::schema::{self, Field, Schema, TypeId, ValueType};
use xebec_model::Quantity;

/// Encodes an object as a request body.
pub(super) fn body(object: &Value) -> Vec<u8> {
    let (api_version, kind) = (text(&object["apiVersion"]), text(&object["kind"]));
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let schema = schema::builtin();
    let type_id = schema.of_kind(group, version, kind).expect("a known kind");
    envelope(api_version, kind, &message(schema, type_id, object))
}

/// Wraps an encoded message in the Kubernetes protobuf envelope.
pub(super) fn envelope(api_version: &str, kind: &str, raw: &[u8]) -> Vec<u8> {
    let mut meta = Vec::new();
    bytes(&mut meta, 1, api_version.as_bytes());
    bytes(&mut meta, 2, kind.as_bytes());
    let mut out = b"k8s\0".to_vec();
    bytes(&mut out, 1, &meta);
    bytes(&mut out, 2, raw);
    bytes(&mut out, 3, b"");
    bytes(&mut out, 4, b"");
    out
}

fn message(schema: &Schema, type_id: TypeId, object: &Value) -> Vec<u8> {
    let fields = schema.get(type_id).fields.iter().filter(|field| !field.tags.is_empty());
    let written: Vec<(&Field, Value)> = fields.filter_map(|field| Some((field, go_value(field, object)?))).collect();
    let written: Vec<(&Field, &Value)> = written.iter().map(|(field, value)| (*field, value)).collect();
    encode_level(schema, &written, 0)
}

/// Returns the value that the Go struct would hold: an unset non-pointer field has its zero value.
fn go_value(field: &Field, object: &Value) -> Option<Value> {
    let explicit = object.get(field.name.as_ref()).filter(|value| !value.is_null()).cloned();
    explicit.or_else(|| match field.shape {
        _ if !field.zero_is_unset => None,
        ValueType::String => Some("".into()),
        ValueType::Bool => Some(false.into()),
        ValueType::Int32 | ValueType::Int64 | ValueType::IntOrString => Some(0.into()),
        _ => None,
    })
}

/// Encodes the fields at this depth of their tag path. Fields with a longer path are grouped into one nested message
/// per tag.
fn encode_level(schema: &Schema, fields: &[(&Field, &Value)], depth: usize) -> Vec<u8> {
    let mut out = Vec::new();
    let mut inline: Vec<u32> = Vec::new();
    for (field, value) in fields {
        let tag = field.tags[depth];
        if field.tags.len() == depth + 1 {
            self::field(schema, &mut out, field, value, tag);
        } else if !inline.contains(&tag) {
            inline.push(tag);
        }
    }
    for tag in inline {
        let inner: Vec<_> =
            fields.iter().filter(|(f, _)| f.tags.len() > depth + 1 && f.tags[depth] == tag).copied().collect();
        bytes(&mut out, tag, &encode_level(schema, &inner, depth + 1));
    }
    out
}

fn field(schema: &Schema, out: &mut Vec<u8>, field: &Field, json: &Value, tag: u32) {
    match (&field.shape, json) {
        (ValueType::List(item), Value::Array(items)) if field.wrapped => {
            let mut inner = Vec::new();
            items.iter().for_each(|json| value(schema, &mut inner, item, json, 1));
            bytes(out, tag, &inner);
        }
        (ValueType::List(item), Value::Array(items)) => {
            items.iter().for_each(|json| value(schema, out, item, json, tag))
        }
        (ValueType::Map(item), Value::Object(map)) => {
            for (key, json) in map {
                let mut entry = Vec::new();
                bytes(&mut entry, 1, key.as_bytes());
                value(schema, &mut entry, item, json, 2);
                bytes(out, tag, &entry);
            }
        }
        (shape, json) => value(schema, out, shape, json, tag),
    }
}

fn value(schema: &Schema, out: &mut Vec<u8>, shape: &ValueType, json: &Value, tag: u32) {
    match shape {
        ValueType::String => bytes(out, tag, text(json).as_bytes()),
        ValueType::Bytes => {
            bytes(out, tag, &STANDARD.decode(text(json).replace('\n', "")).expect("the input is valid base64"))
        }
        ValueType::Bool => number(out, tag, u64::from(json.as_bool().expect("the input is a valid boolean"))),
        ValueType::Int32 | ValueType::Int64 => {
            number(out, tag, json.as_i64().expect("the input is a valid number").cast_unsigned())
        }
        ValueType::Double => {
            varint(out, u64::from(tag << 3 | 1));
            out.extend(json.as_f64().expect("the input is a valid number").to_le_bytes());
        }
        ValueType::Object(id) => bytes(out, tag, &message(schema, *id, json)),
        other => bytes(out, tag, &wrapper_message(schema, other, json)),
    }
}

/// Encodes the value types that have their own wrapper message.
fn wrapper_message(schema: &Schema, shape: &ValueType, json: &Value) -> Vec<u8> {
    let mut out = Vec::new();
    match (shape, json) {
        (ValueType::Time, json) => time(&mut out, text(json), 1_000_000_000),
        (ValueType::MicroTime, json) => time(&mut out, text(json), 1_000),
        (ValueType::Quantity, json) => {
            let json = json.as_str().map_or_else(|| json.to_string(), str::to_owned);
            bytes(&mut out, 1, json.parse::<Quantity>().expect("the input is a valid quantity").to_string().as_bytes());
        }
        (ValueType::IntOrString, Value::String(text)) => {
            number(&mut out, 1, 1);
            bytes(&mut out, 3, text.as_bytes());
        }
        (ValueType::IntOrString, json) => {
            number(&mut out, 2, json.as_i64().expect("the input is a valid number").cast_unsigned())
        }
        (ValueType::Any, json) => bytes(&mut out, 1, json.to_string().as_bytes()),
        (ValueType::Either(object, other), json) => {
            let bool_first = **other == ValueType::Bool;
            match (json, &**other) {
                (Value::Object(_), _) => value(schema, &mut out, object, json, if bool_first { 2 } else { 1 }),
                (Value::Array(items), ValueType::List(item)) => {
                    items.iter().for_each(|json| value(schema, &mut out, item, json, 2))
                }
                (json, other) => value(schema, &mut out, other, json, 1),
            }
        }
        (ValueType::List(item), Value::Array(items)) => {
            items.iter().for_each(|json| value(schema, &mut out, item, json, 1))
        }
        (shape, json) => panic!("{shape:?} cannot hold {json}"),
    }
    out
}

/// Encodes a time with a resolution of `step` nanoseconds. Writes nothing for Go's zero time.
fn time(out: &mut Vec<u8>, text: &str, step: i128) {
    const SECOND: i128 = 1_000_000_000;
    let unset: Timestamp = "0001-01-01T00:00:00Z".parse().expect("the input is a valid time");
    let time: Timestamp = text.parse().expect("the input is a valid time");
    if time != unset {
        let nanos = time.as_nanosecond().div_euclid(step) * step;
        let part = |number: i128| i64::try_from(number).expect("the number fits in 64 bits").cast_unsigned();
        number(out, 1, part(nanos.div_euclid(SECOND)));
        number(out, 2, part(nanos.rem_euclid(SECOND)));
    }
}

fn text(value: &Value) -> &str {
    value.as_str().expect("the value is a string")
}

fn number(out: &mut Vec<u8>, tag: u32, number: u64) {
    varint(out, u64::from(tag << 3));
    varint(out, number);
}

fn bytes(out: &mut Vec<u8>, tag: u32, bytes: &[u8]) {
    varint(out, u64::from(tag << 3 | 2));
    varint(out, bytes.len() as u64);
    out.extend(bytes);
}

fn varint(out: &mut Vec<u8>, mut number: u64) {
    while number >= 0x80 {
        out.push(number.to_le_bytes()[0] | 0x80);
        number >>= 7;
    }
    out.push(number.to_le_bytes()[0]);
}
