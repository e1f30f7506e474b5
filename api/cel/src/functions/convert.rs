//! Type conversion functions.

use jiff::{SignedDuration, Timestamp};

use crate::signature::{Arguments, Library, Row};
use crate::value::{duration_text, timestamp_text};
use crate::{EvaluationError, Value};

type CallResult = Result<Value, EvaluationError>;

pub(super) const LIBRARY: Library = &[
    Row::new("type(A) -> type", |a| Ok(Value::Type(a.value(0)?.type_name().into()))),
    Row::new("bool(bool) -> bool", identity),
    Row::new("bool(string) -> bool", to_bool),
    Row::new("int(int) -> int", identity),
    Row::new("int(uint) -> int", |a| or_overflow(i64::try_from(a.uint(0)?).ok().map(Value::Int))),
    Row::new("int(double) -> int", |a| or_overflow(double_to_int(a.double(0)?))),
    Row::new("int(string) -> int", |a| parsed(a, |text| text.parse().ok().map(Value::Int), "int")),
    Row::new("int(timestamp) -> int", |a| Ok(Value::Int(a.timestamp(0)?.as_second()))),
    Row::new("uint(uint) -> uint", identity),
    Row::new("uint(int) -> uint", |a| or_overflow(u64::try_from(a.int(0)?).ok().map(Value::Uint))),
    Row::new("uint(double) -> uint", |a| or_overflow(double_to_uint(a.double(0)?))),
    Row::new("uint(string) -> uint", |a| parsed(a, |text| text.parse().ok().map(Value::Uint), "uint")),
    Row::new("double(double) -> double", identity),
    Row::new("double(int) -> double", |a| {
        #[allow(clippy::cast_precision_loss)] // CEL rounds here too
        let number = a.int(0)? as f64;
        Ok(Value::Double(number))
    }),
    Row::new("double(uint) -> double", |a| {
        #[allow(clippy::cast_precision_loss)] // CEL rounds here too
        let number = a.uint(0)? as f64;
        Ok(Value::Double(number))
    }),
    Row::new("double(string) -> double", |a| parsed(a, |text| text.parse().ok().map(Value::Double), "double")),
    Row::new("string(string) -> string", identity),
    Row::new("string(bool) -> string", to_text),
    Row::new("string(int) -> string", to_text),
    Row::new("string(uint) -> string", to_text),
    Row::new("string(double) -> string", to_text),
    Row::new("string(duration) -> string", to_text),
    Row::new("string(timestamp) -> string", to_text),
    Row::new("string(bytes) -> string", |a| {
        let text = std::str::from_utf8(a.bytes(0)?).map(str::to_owned);
        text.map(Value::text).map_err(|_| EvaluationError::invalid("invalid UTF-8 in bytes, cannot convert to string"))
    }),
    Row::new("bytes(bytes) -> bytes", identity),
    Row::new("bytes(string) -> bytes", |a| Ok(Value::Bytes(a.text(0)?.as_bytes().into()))),
    Row::new("duration(duration) -> duration", identity),
    Row::new("duration(string) -> duration", |a| {
        parsed(a, |text| parse_duration(text).map(Value::Duration), "duration")
    }),
    Row::new("timestamp(timestamp) -> timestamp", identity),
    Row::new("timestamp(int) -> timestamp", |a| {
        or_overflow(Timestamp::from_second(a.int(0)?).ok().map(Value::Timestamp))
    }),
    Row::new("timestamp(string) -> timestamp", |a| {
        parsed(a, |text| text.parse().ok().map(Value::Timestamp), "timestamp")
    }),
];

fn identity(a: &mut Arguments<'_>) -> CallResult {
    a.value(0).cloned()
}

fn or_overflow(value: Option<Value>) -> CallResult {
    value.ok_or(EvaluationError::Overflow)
}

fn parsed(a: &mut Arguments<'_>, parse: fn(&str) -> Option<Value>, type_name: &str) -> CallResult {
    let text = a.text(0)?;
    parse(text)
        .ok_or_else(|| EvaluationError::invalid(format!("type conversion error: {text:?} is not a valid {type_name}")))
}

fn to_bool(a: &mut Arguments<'_>) -> CallResult {
    let read = |text: &str| match text {
        "1" | "t" | "T" | "true" | "TRUE" | "True" => Some(Value::Bool(true)),
        "0" | "f" | "F" | "false" | "FALSE" | "False" => Some(Value::Bool(false)),
        _ => None,
    };
    parsed(a, read, "bool")
}

/// Truncates towards zero. Returns `None` if out of range.
#[allow(clippy::cast_possible_truncation, clippy::cast_precision_loss)] // the range is checked first
fn double_to_int(number: f64) -> Option<Value> {
    (number > i64::MIN as f64 && number < i64::MAX as f64).then(|| Value::Int(number as i64))
}

#[allow(clippy::cast_possible_truncation, clippy::cast_precision_loss, clippy::cast_sign_loss)] // the range is checked first
fn double_to_uint(number: f64) -> Option<Value> {
    (number >= 0.0 && number < u64::MAX as f64).then(|| Value::Uint(number as u64))
}

fn to_text(a: &mut Arguments<'_>) -> CallResult {
    let text = plain_text(a.value(0)?).unwrap_or_default();
    a.return_string(text)
}

/// Formats a scalar as a string.
pub(super) fn plain_text(value: &Value) -> Option<String> {
    Some(match value {
        Value::Bool(flag) => flag.to_string(),
        Value::Int(number) => number.to_string(),
        Value::Uint(number) => number.to_string(),
        Value::Double(number) => double_text(*number),
        Value::String(text) => text.to_string(),
        Value::Duration(duration) => duration_text(*duration),
        Value::Timestamp(at) => timestamp_text(*at),
        _ => return None,
    })
}

/// Formats the shortest digits that round-trip, with an exponent for very large or very small numbers.
fn double_text(number: f64) -> String {
    let size = number.abs();
    if number.is_nan() {
        "NaN".to_owned()
    } else if number.is_infinite() {
        if number > 0.0 { "+Inf" } else { "-Inf" }.to_owned()
    } else if size != 0.0 && !(1e-4..1e21).contains(&size) {
        let text = format!("{number:e}");
        let (mantissa, exponent) = text.split_once('e').unwrap_or((&text, "0"));
        let (sign, digits) = exponent.strip_prefix('-').map_or(('+', exponent), |digits| ('-', digits));
        format!("{mantissa}e{sign}{digits:0>2}")
    } else {
        number.to_string()
    }
}

/// Parses a Go duration string, such as `1h30m` or `-1.5s`.
pub fn parse_duration(text: &str) -> Option<SignedDuration> {
    let (negative, mut rest) = match text.as_bytes().first()? {
        b'-' => (true, &text[1..]),
        b'+' => (false, &text[1..]),
        _ => (false, text),
    };
    if rest == "0" {
        return Some(SignedDuration::ZERO);
    }
    if rest.is_empty() {
        return None;
    }
    let mut nanos = 0_i128;
    while !rest.is_empty() {
        let end = rest.find(|char: char| !char.is_ascii_digit() && char != '.')?;
        let (number, tail) = rest.split_at(end);
        let end = tail.find(|char: char| char.is_ascii_digit() || char == '.').unwrap_or(tail.len());
        let (unit, tail) = tail.split_at(end);
        nanos = nanos.checked_add(component_nanos(number, unit)?)?;
        rest = tail;
    }
    // Go's durations are 64 bits of nanoseconds.
    let nanos = i64::try_from(if negative { -nanos } else { nanos }).ok()?;
    Some(SignedDuration::from_nanos(nanos))
}

fn component_nanos(number: &str, unit: &str) -> Option<i128> {
    let unit: i128 = match unit {
        "ns" => 1,
        "us" | "µs" | "μs" => 1_000,
        "ms" => 1_000_000,
        "s" => 1_000_000_000,
        "m" => 60_000_000_000,
        "h" => 3_600_000_000_000,
        _ => return None,
    };
    let (integer_part, fraction) = number.split_once('.').unwrap_or((number, ""));
    if integer_part.is_empty() && fraction.is_empty() {
        return None;
    }
    let digits = |text: &str| if text.is_empty() { Some(0_i128) } else { text.parse().ok() };
    let fraction = &fraction[..fraction.len().min(15)];
    let power = 10_i128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    let integer_part: i128 = if integer_part.len() > 19 { return None } else { digits(integer_part)? };
    integer_part.checked_mul(unit)?.checked_add(digits(fraction)?.checked_mul(unit)? / power)
}
