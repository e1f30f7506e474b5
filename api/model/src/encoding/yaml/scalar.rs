//! Types scalars as Kubernetes does, which is mostly YAML 1.1: `0644` is octal and `yes` is a boolean.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use granit_parser::{ScalarStyle, Tag};
use serde_json::Value;

const NON_FINITE: [&str; 12] =
    [".inf", ".Inf", ".INF", "+.inf", "+.Inf", "+.INF", "-.inf", "-.Inf", "-.INF", ".nan", ".NaN", ".NAN"];

/// Whether Kubernetes reads this text as a string when it has no quotes.
pub fn is_plain_string(text: &str) -> bool {
    non_string(text).is_none() && !NON_FINITE.contains(&text)
}

/// Returns the value of a scalar. Errors do not quote it, because it may be a secret.
pub(super) fn resolve(text: &str, style: ScalarStyle, tag: Option<&Tag>) -> Result<Value, &'static str> {
    let tagged =
        |is_type: fn(&Value) -> bool| non_string(text).filter(is_type).ok_or("the value does not match its tag");
    match tag.and_then(|tag| tag.suffix_in_namespace("tag:yaml.org,2002:")).as_deref() {
        Some("binary") => binary(text).ok_or("the !!binary value is not base64-encoded text"),
        Some("bool") => tagged(Value::is_boolean),
        Some("int" | "float") => tagged(Value::is_number),
        Some("null") => Ok(Value::Null),
        _ if tag.is_some() || style != ScalarStyle::Plain => Ok(text.into()),
        _ if NON_FINITE.contains(&text) => Err("not a finite number; quote it if it is a string"),
        _ => Ok(non_string(text).unwrap_or_else(|| text.into())),
    }
}

fn binary(text: &str) -> Option<Value> {
    let bytes = STANDARD.decode(text.replace(char::is_whitespace, "")).ok()?;
    String::from_utf8(bytes).ok().map(Value::String)
}

fn non_string(text: &str) -> Option<Value> {
    match text {
        "" | "~" | "null" | "Null" | "NULL" => Some(Value::Null),
        "y" | "Y" | "yes" | "Yes" | "YES" | "true" | "True" | "TRUE" | "on" | "On" | "ON" => Some(true.into()),
        "n" | "N" | "no" | "No" | "NO" | "false" | "False" | "FALSE" | "off" | "Off" | "OFF" => Some(false.into()),
        _ if text.starts_with('.') => float(text),
        _ if text.starts_with(|first| matches!(first, '0'..='9' | '+' | '-')) => {
            let digits = text.replace('_', "");
            integer(&digits).or_else(|| float(&digits))
        }
        _ => None,
    }
}

fn integer(text: &str) -> Option<Value> {
    let unsigned = text.strip_prefix(['+', '-']).unwrap_or(text);
    let (digits, radix) = match unsigned.as_bytes() {
        _ if unsigned.contains('+') => return None,
        [b'0', b'x' | b'X', ..] => (&unsigned[2..], 16),
        [b'0', b'o' | b'O', ..] => (&unsigned[2..], 8),
        [b'0', b'b' | b'B', ..] => (&unsigned[2..], 2),
        [b'0', ..] => (unsigned, 8),
        _ => (unsigned, 10),
    };
    let magnitude = u64::from_str_radix(digits, radix).ok()?;
    if text.starts_with('-') { 0i64.checked_sub_unsigned(magnitude).map(Value::from) } else { Some(magnitude.into()) }
}

/// A number that overflows, such as the commit ID `123e4567`, is not one. `1.0` becomes an integer.
fn float(text: &str) -> Option<Value> {
    let number = text.parse::<f64>().ok().filter(|number| number.is_finite())?;
    Some(number.to_string().parse::<i64>().map_or(number.into(), Value::from))
}
