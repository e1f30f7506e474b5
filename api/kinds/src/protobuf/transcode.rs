//! Converts stored JSON to a protobuf message in one pass, without building a tree.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use xebec_model::encoding::decode::MAX_DEPTH;

use super::json_cursor::JsonCursor;
use super::writer::{self, nested};
use crate::schema::{self, Field, TypeId, ValueType};

const NULL: &[u8] = b"null";

/// Encodes a top-level object, with `metadata` as the first field. Returns `None` if a value has the wrong type.
pub(super) fn object(type_id: TypeId, json: &[u8]) -> Option<Box<[u8]>> {
    let type_def = schema::builtin().get(type_id);
    let mut out = Vec::with_capacity(json.len());
    JsonCursor::new(json).members(|json, name| {
        let start = out.len();
        Transcoder { depth: 0 }.member(type_def.field(name), json, &mut out)?;
        if name == "metadata" {
            out.rotate_left(start);
        }
        Some(())
    })?;
    Some(out.as_slice().into())
}

#[derive(Clone, Copy)]
struct Transcoder {
    depth: usize,
}

impl Transcoder {
    fn message(self, type_id: TypeId, json: &mut JsonCursor<'_>, out: &mut Vec<u8>) -> Option<()> {
        let type_def = schema::builtin().get(type_id);
        let deeper = (self.depth < MAX_DEPTH).then_some(Self { depth: self.depth + 1 })?;
        json.members(|json, name| deeper.member(type_def.field(name), json, out))
    }

    /// Like a Go client, ignores nulls and unknown fields. `apiVersion` and `kind` have no tags.
    fn member(self, field: Option<&Field>, json: &mut JsonCursor<'_>, out: &mut Vec<u8>) -> Option<()> {
        match field {
            Some(field) if json.peek() != Some(b'n') => self.field(field, &field.tags, json, out),
            _ => json.raw().map(drop),
        }
    }

    /// Each field of an inlined struct gets its own copy of the enclosing message, which decoders merge.
    fn field(self, field: &Field, tags: &[u32], json: &mut JsonCursor<'_>, out: &mut Vec<u8>) -> Option<()> {
        match (tags, &field.shape) {
            ([], _) => json.raw().map(drop),
            ([tag], ValueType::List(item)) if !field.wrapped => self.repeated(item, *tag, json, out),
            ([tag], shape) => self.value(shape, *tag, json, out),
            ([outer, inner @ ..], _) => nested(out, *outer, |out| self.field(field, inner, json, out)),
        }
    }

    fn repeated(self, item: &ValueType, tag: u32, json: &mut JsonCursor<'_>, out: &mut Vec<u8>) -> Option<()> {
        json.items(|json| {
            if !json.accept(NULL) {
                return self.value(item, tag, json, out);
            }
            match item {
                ValueType::Bool | ValueType::Int32 | ValueType::Int64 => writer::integer(out, tag, 0),
                _ => writer::header(out, tag, 0),
            }
            Some(())
        })
    }

    fn value(self, shape: &ValueType, tag: u32, json: &mut JsonCursor<'_>, out: &mut Vec<u8>) -> Option<()> {
        match shape {
            ValueType::String => writer::bytes(out, tag, json.string()?.as_bytes()),
            ValueType::Bytes => writer::bytes(out, tag, &STANDARD.decode(json.string()?.as_bytes()).ok()?),
            ValueType::Bool => writer::integer(out, tag, json.parse::<bool>()?.into()),
            ValueType::Int32 | ValueType::Int64 => writer::integer(out, tag, json.parse()?),
            ValueType::Double => writer::double(out, tag, json.parse()?),
            ValueType::Time | ValueType::MicroTime => nested(out, tag, |out| time(json, out))?,
            ValueType::Quantity => nested(out, tag, |out| quantity(json, out))?,
            ValueType::IntOrString => nested(out, tag, |out| int_or_string(json, out))?,
            ValueType::Any => nested(out, tag, |out| json.raw().map(|raw| writer::bytes(out, 1, raw)))?,
            ValueType::Object(type_id) => nested(out, tag, |out| self.message(*type_id, json, out))?,
            ValueType::List(item) => nested(out, tag, |out| self.repeated(item, 1, json, out))?,
            ValueType::Map(item) => {
                json.members(|json, key| nested(out, tag, |out| self.entry(item, key, json, out)))?
            }
            ValueType::Either(object, other) => nested(out, tag, |out| self.either(object, other, json, out))?,
        }
        Some(())
    }

    /// `{1: key, 2: value}`.
    fn entry(self, item: &ValueType, key: &str, json: &mut JsonCursor<'_>, out: &mut Vec<u8>) -> Option<()> {
        writer::bytes(out, 1, key.as_bytes());
        if json.accept(NULL) { Some(()) } else { self.value(item, 2, json, out) }
    }

    /// `{1: the object, 2: a list}` or `{1: a boolean, 2: the object}`. In the latter, an object implies true.
    fn either(self, object: &ValueType, other: &ValueType, json: &mut JsonCursor<'_>, out: &mut Vec<u8>) -> Option<()> {
        let is_object = json.peek() == Some(b'{');
        match other {
            ValueType::List(_) if is_object => self.value(object, 1, json, out),
            ValueType::List(item) => self.repeated(item, 2, json, out),
            _ if is_object => {
                writer::integer(out, 1, 1);
                self.value(object, 2, json, out)
            }
            _ => self.value(other, 1, json, out),
        }
    }
}

/// `{1: seconds, 2: nanoseconds}`. Go counts nanoseconds forward, also before 1970.
fn time(json: &mut JsonCursor<'_>, out: &mut Vec<u8>) -> Option<()> {
    const NANOS_PER_SECOND: i32 = 1_000_000_000;
    let time: Timestamp = json.string()?.parse().ok()?;
    let nanos = time.subsec_nanosecond();
    writer::integer(out, 1, time.as_second() + i64::from(nanos.div_euclid(NANOS_PER_SECOND)));
    if nanos != 0 {
        writer::integer(out, 2, nanos.rem_euclid(NANOS_PER_SECOND).into());
    }
    Some(())
}

/// `{1: text}`.
fn quantity(json: &mut JsonCursor<'_>, out: &mut Vec<u8>) -> Option<()> {
    if json.peek()? == b'"' {
        writer::bytes(out, 1, json.string()?.as_bytes());
    } else {
        writer::bytes(out, 1, json.raw()?);
    }
    Some(())
}

/// `{1: 0 for a number and 1 for a string, 2: number, 3: string}`.
fn int_or_string(json: &mut JsonCursor<'_>, out: &mut Vec<u8>) -> Option<()> {
    if json.peek()? == b'"' {
        writer::integer(out, 1, 1);
        writer::bytes(out, 3, json.string()?.as_bytes());
    } else {
        writer::integer(out, 2, json.parse()?);
    }
    Some(())
}
