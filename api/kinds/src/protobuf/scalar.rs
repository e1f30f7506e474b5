//! Decodes scalar values, some of which are messages on the wire.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use serde_json::Value;

use super::ProtobufError;
use super::wire::{WireField, WireFields, WireValue};
use crate::schema::{self, ValueType};

/// Decodes a scalar of the given type. Returns `None` for an unset time, which Go encodes as empty.
pub(super) fn scalar(shape: &ValueType, field: &WireField<'_>) -> Result<Option<Value>, ProtobufError> {
    Ok(Some(match shape {
        ValueType::String => field.text()?.into(),
        ValueType::Bytes => STANDARD.encode(field.bytes()?).into(),
        ValueType::Bool => (field.varint()? != 0).into(),
        ValueType::Int32 => low_half(field.varint()?).into(),
        ValueType::Int64 => field.varint()?.cast_signed().into(),
        ValueType::Double => double(field)?,
        ValueType::Time => return Ok(time(field.bytes()?, 0)?.map(Value::from)),
        ValueType::MicroTime => return Ok(time(field.bytes()?, 6)?.map(Value::from)),
        ValueType::Quantity => quantity(field.bytes()?)?,
        ValueType::IntOrString => int_or_string(field.bytes()?)?,
        _ => return Err(field.wire_type_error()),
    }))
}

/// 32-bit integers are encoded sign-extended to 64 bits.
fn low_half(number: u64) -> i32 {
    let [a, b, c, d, ..] = number.to_le_bytes();
    i32::from_le_bytes([a, b, c, d])
}

fn double(field: &WireField<'_>) -> Result<Value, ProtobufError> {
    let WireValue::Fixed64(bits) = field.value else { return Err(field.wire_type_error()) };
    schema::write_double(f64::from_bits(bits)).map(Value::Number).ok_or(ProtobufError::NotFinite)
}

/// `{1: seconds, 2: nanoseconds}`.
fn time(bytes: &[u8], decimals: usize) -> Result<Option<String>, ProtobufError> {
    if bytes.is_empty() {
        return Ok(None);
    }
    let (mut seconds, mut nanos) = (0, 0);
    for field in WireFields::new(bytes) {
        let field = field?;
        match field.number {
            1 => seconds = field.varint()?.cast_signed(),
            2 => nanos = low_half(field.varint()?),
            _ => {}
        }
    }
    let time = Timestamp::new(seconds, nanos).ok().filter(|time| schema::has_four_digit_year(*time));
    Ok(schema::write_time(time.ok_or(ProtobufError::Time)?, decimals))
}

/// `{1: text}`.
fn quantity(bytes: &[u8]) -> Result<Value, ProtobufError> {
    let mut text = "0";
    for field in WireFields::new(bytes) {
        let field = field?;
        if field.number == 1 {
            text = field.text()?;
        }
    }
    Ok(if text.is_empty() { "0" } else { text }.into())
}

/// `{1: 0 for a number and 1 for a string, 2: number, 3: string}`.
fn int_or_string(bytes: &[u8]) -> Result<Value, ProtobufError> {
    let (mut is_text, mut number, mut text) = (false, 0, "");
    for field in WireFields::new(bytes) {
        let field = field?;
        match field.number {
            1 => is_text = field.varint()? == 1,
            2 => number = low_half(field.varint()?),
            3 => text = field.text()?,
            _ => {}
        }
    }
    Ok(if is_text { text.into() } else { number.into() })
}
