//! Decodes messages: structs, lists, maps and raw JSON values.

use serde_json::{Map, Value};
use xebec_model::encoding::decode::{self, MAX_DEPTH};
use xebec_model::value;

use super::wire::{WireField, WireFields, WireValue};
use super::{ProtobufError, envelope, scalar};
use crate::schema::{Field, Schema, Type, TypeId, ValueType};

/// Decodes messages according to a schema.
#[derive(Clone, Copy)]
pub(super) struct MessageDecoder<'a> {
    pub(super) schema: &'a Schema,
    /// The current nesting depth.
    pub(super) depth: usize,
}

impl<'a> MessageDecoder<'a> {
    fn deeper(self) -> Result<Self, ProtobufError> {
        let depth = self.depth + 1;
        if depth >= MAX_DEPTH { Err(ProtobufError::Depth) } else { Ok(Self { depth, ..self }) }
    }

    /// Decodes a struct into `out`, which may already hold some of its fields: a repeated occurrence of a message is
    /// merged with the first.
    pub(super) fn object(
        self,
        type_id: TypeId,
        bytes: &[u8],
        mut out: Map<String, Value>,
    ) -> Result<Map<String, Value>, ProtobufError> {
        self.deeper()?.fields(self.schema.get(type_id), &[], bytes, &mut out)?;
        Ok(out)
    }

    /// Decodes the fields that JSON has at this level. `inside` holds the tags of the enclosing messages that JSON
    /// inlines.
    fn fields(
        self,
        type_def: &Type,
        tag_prefix: &[u32],
        bytes: &[u8],
        out: &mut Map<String, Value>,
    ) -> Result<(), ProtobufError> {
        for wire_field in WireFields::new(bytes) {
            let wire_field = wire_field?;
            let has_tag = |field: &&Field| {
                let tags = field.tags.strip_prefix(tag_prefix);
                tags.is_some_and(|tags| tags.first() == Some(&wire_field.number))
            };
            let Some(field) = type_def.fields.iter().find(has_tag) else { continue };
            if field.tags.len() == tag_prefix.len() + 1 {
                self.field(field, &wire_field, out)?;
            } else {
                let path = [tag_prefix, &[wire_field.number]].concat();
                self.deeper()?.fields(type_def, &path, wire_field.bytes()?, out)?;
            }
        }
        Ok(())
    }

    fn field(
        self,
        field: &Field,
        wire_field: &WireField<'_>,
        out: &mut Map<String, Value>,
    ) -> Result<(), ProtobufError> {
        let old = out.remove(field.name.as_ref()).unwrap_or_default();
        let new = match &field.shape {
            ValueType::List(item) if field.wrapped => Some(self.deeper()?.wrapped(item, wire_field)?),
            ValueType::List(item) => Some(self.deeper()?.item(item, wire_field, old)?),
            ValueType::Map(item) => Some(self.entry(item, wire_field, old)?),
            shape => self.value(shape, wire_field, old)?,
        };
        if let Some(new) = new.filter(|new| !field.is_empty_value(new)) {
            out.insert(field.name.to_string(), new);
        }
        Ok(())
    }

    fn value(self, shape: &ValueType, wire_field: &WireField<'_>, old: Value) -> Result<Option<Value>, ProtobufError> {
        match shape {
            ValueType::Object(type_id) => {
                let old = if let Value::Object(old) = old { old } else { Map::new() };
                Ok(Some(Value::Object(self.object(*type_id, wire_field.bytes()?, old)?)))
            }
            ValueType::Any => self.raw(wire_field.bytes()?),
            ValueType::Either(object, other) => self.either(object, other, wire_field.bytes()?).map(Some),
            ValueType::List(item) => self.wrapped(item, wire_field).map(Some),
            shape => scalar::scalar(shape, wire_field),
        }
    }

    /// Decodes a value that cannot be omitted, such as a list item.
    fn present(self, shape: &ValueType, wire_field: &WireField<'_>) -> Result<Value, ProtobufError> {
        Ok(self.value(shape, wire_field, Value::Null)?.unwrap_or_default())
    }

    /// Appends to a list. Numbers may be packed, several in one field.
    fn item(self, item: &ValueType, wire_field: &WireField<'_>, old: Value) -> Result<Value, ProtobufError> {
        let mut items = if let Value::Array(items) = old { items } else { Vec::new() };
        match (item, wire_field.value) {
            (ValueType::Int32 | ValueType::Int64 | ValueType::Bool, WireValue::Bytes(mut packed)) => {
                while !packed.is_empty() {
                    let value = WireValue::Varint(super::wire::varint(&mut packed)?);
                    items.push(self.present(item, &WireField { value, ..*wire_field })?);
                }
            }
            _ => items.push(self.present(item, wire_field)?),
        }
        Ok(Value::Array(items))
    }

    /// Decodes `{1: items}`: a list that is a named type in Go.
    fn wrapped(self, item: &ValueType, wire_field: &WireField<'_>) -> Result<Value, ProtobufError> {
        let mut items = Value::Array(Vec::new());
        for inner in WireFields::new(wire_field.bytes()?) {
            let inner = inner?;
            if inner.number == 1 {
                items = self.item(item, &inner, items)?;
            }
        }
        Ok(items)
    }

    /// Decodes `{1: key, 2: value}` and adds the entry to a map.
    fn entry(self, item: &ValueType, wire_field: &WireField<'_>, old: Value) -> Result<Value, ProtobufError> {
        let mut map = if let Value::Object(map) = old { map } else { Map::new() };
        let (mut key, mut value) = ("", None);
        for inner in WireFields::new(wire_field.bytes()?) {
            let inner = inner?;
            match inner.number {
                1 => key = inner.text()?,
                2 => value = Some(self.deeper()?.present(item, &inner)?),
                _ => {}
            }
        }
        // An unset time is omitted.
        let value = value.unwrap_or_else(|| zero(item));
        if !value.is_null() {
            map.insert(key.to_owned(), value);
        }
        Ok(Value::Object(map))
    }

    /// Decodes `{1: JSON}`, or an object with its own envelope.
    fn raw(self, bytes: &[u8]) -> Result<Option<Value>, ProtobufError> {
        let mut raw: &[u8] = &[];
        for wire_field in WireFields::new(bytes) {
            let wire_field = wire_field?;
            if wire_field.number == 1 {
                raw = wire_field.bytes()?;
            }
        }
        if raw.is_empty() {
            return Ok(None);
        }
        if envelope::is_magic(raw) {
            return envelope::decode_envelope(self.deeper()?, raw).map(Some);
        }
        let json = decode::json(raw).map_err(|status| ProtobufError::Raw(status.message))?;
        if self.depth + value::depth(&json) > MAX_DEPTH { Err(ProtobufError::Depth) } else { Ok(Some(json)) }
    }

    /// Decodes `{1: the object, 2: the alternative}`. If the alternative is a boolean, the tags are swapped.
    fn either(self, object: &ValueType, other: &ValueType, bytes: &[u8]) -> Result<Value, ProtobufError> {
        let object_tag = if *other == ValueType::Bool { 2 } else { 1 };
        let (mut first, mut second) = (None, None);
        for wire_field in WireFields::new(bytes) {
            let wire_field = wire_field?;
            match (wire_field.number, other) {
                (number, _) if number == object_tag => first = Some(self.present(object, &wire_field)?),
                (1 | 2, ValueType::List(item)) => {
                    second = Some(self.item(item, &wire_field, second.unwrap_or_default())?)
                }
                (1 | 2, _) => second = Some(self.present(other, &wire_field)?),
                _ => {}
            }
        }
        Ok(first.or(second).unwrap_or_else(|| zero(other)))
    }
}

/// Returns the value of a map entry that has none on the wire.
fn zero(shape: &ValueType) -> Value {
    match shape {
        ValueType::String | ValueType::Bytes => "".into(),
        ValueType::Bool => false.into(),
        ValueType::Int32 | ValueType::Int64 | ValueType::IntOrString => 0.into(),
        ValueType::Double => 0.0.into(),
        ValueType::Quantity => "0".into(),
        ValueType::List(_) => Value::Array(Vec::new()),
        ValueType::Object(_) | ValueType::Map(_) => Value::Object(Map::new()),
        ValueType::Time | ValueType::MicroTime | ValueType::Any | ValueType::Either(..) => Value::Null,
    }
}
