//! The built-in template functions. `and` and `or` short-circuit, so [`crate::run`] evaluates them.

use std::borrow::Cow;
use std::cmp::Ordering;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use crate::data::Data;
use crate::format::{self, format_value, type_of};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Function {
    And,
    Or,
    Not,
    Len,
    Index,
    Slice,
    Print,
    Printf,
    Println,
    Html,
    Js,
    Urlquery,
    Eq,
    Ne,
    Lt,
    Le,
    Gt,
    Ge,
    Exists,
    Base64decode,
}

const NAMES: [(&str, Function); 20] = [
    ("and", Function::And),
    ("or", Function::Or),
    ("not", Function::Not),
    ("len", Function::Len),
    ("index", Function::Index),
    ("slice", Function::Slice),
    ("print", Function::Print),
    ("printf", Function::Printf),
    ("println", Function::Println),
    ("html", Function::Html),
    ("js", Function::Js),
    ("urlquery", Function::Urlquery),
    ("eq", Function::Eq),
    ("ne", Function::Ne),
    ("lt", Function::Lt),
    ("le", Function::Le),
    ("gt", Function::Gt),
    ("ge", Function::Ge),
    ("exists", Function::Exists),
    ("base64decode", Function::Base64decode),
];

/// An error from a template function.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// Too few or too many arguments.
    #[error("wrong number of args: want {0}")]
    Count(&'static str),
    /// The function does not support a value of this type.
    #[error("unsupported argument type {0}")]
    Type(&'static str),
    #[error("index out of range: {0}")]
    Range(i64),
    /// The operands have different types, such as a number and a string.
    #[error("incompatible types for comparison: {0} and {1}")]
    Incompatible(&'static str, &'static str),
    /// The input is not valid base64, or does not decode to UTF-8.
    #[error("base64 decode failed")]
    Base64,
}

impl Function {
    pub(crate) fn from_name(name: &str) -> Option<Function> {
        NAMES.iter().find(|(known, _)| *known == name).map(|(_, function)| *function)
    }

    pub(crate) fn name(self) -> &'static str {
        NAMES.iter().find(|(_, function)| *function == self).map_or("", |(name, _)| name)
    }

    pub(crate) fn call<'a>(self, arguments: Vec<Data<'a>>) -> Result<Data<'a>, CallError> {
        let owned = |value: Value| Ok(Cow::Owned(value));
        match self {
            Function::Index => {
                let (first, keys) = split_first(arguments)?;
                keys.iter().try_fold(first, |value, key| index(value, key))
            }
            Function::Exists => {
                let (first, keys) = split_first(arguments)?;
                owned(keys.iter().try_fold(first, |value, key| item(value, key)).is_some().into())
            }
            Function::Slice => slice(&arguments),
            Function::Len => owned(length(one_argument(&arguments)?)?.into()),
            Function::Print => owned(format::print(&arguments).into()),
            Function::Println => owned(format::println(&arguments).into()),
            Function::Printf => {
                let (first, arguments) = split_first(arguments)?;
                let pattern = first.as_str().ok_or(CallError::Type(type_of(&first)))?;
                owned(format::printf(pattern, &arguments).into())
            }
            Function::Html => owned(format::html(&stringify(&arguments)).into()),
            Function::Js => owned(format::js(&stringify(&arguments)).into()),
            Function::Urlquery => owned(format::query(&stringify(&arguments)).into()),
            Function::Base64decode => {
                let decoded = STANDARD.decode(one_argument(&arguments)?.as_str().unwrap_or_default());
                let text = decoded.ok().and_then(|bytes| String::from_utf8(bytes).ok()).ok_or(CallError::Base64)?;
                owned(text.into())
            }
            Function::Not => owned((!is_true(one_argument(&arguments)?)).into()),
            Function::Eq => {
                let (first, others) = split_first(arguments)?;
                if others.is_empty() {
                    return Err(CallError::Count("at least 2"));
                }
                let equal = others.iter().map(|right| equals(&first, right)).collect::<Result<Vec<_>, _>>()?;
                owned(equal.contains(&true).into())
            }
            Function::Ne => two_arguments(&arguments).and_then(|(left, right)| owned((!equals(left, right)?).into())),
            Function::Lt => owned((order(&arguments)? == Ordering::Less).into()),
            Function::Le => owned((order(&arguments)? != Ordering::Greater).into()),
            Function::Gt => owned((order(&arguments)? == Ordering::Greater).into()),
            Function::Ge => owned((order(&arguments)? != Ordering::Less).into()),
            // Not reached in a valid call: the evaluator handles these two itself.
            Function::And | Function::Or => Err(CallError::Count("at least 1")),
        }
    }
}

/// Go's truthiness: null, zero and empty values are false.
pub(crate) fn is_true(value: &Value) -> bool {
    match value {
        Value::Null => false,
        Value::Bool(value) => *value,
        Value::Number(number) => number.as_f64() != Some(0.0),
        Value::String(text) => !text.is_empty(),
        Value::Array(items) => !items.is_empty(),
        Value::Object(fields) => !fields.is_empty(),
    }
}

fn split_first(mut arguments: Vec<Data<'_>>) -> Result<(Data<'_>, Vec<Data<'_>>), CallError> {
    if arguments.is_empty() {
        return Err(CallError::Count("at least 1"));
    }
    let rest = arguments.split_off(1);
    arguments.pop().map(|first| (first, rest)).ok_or(CallError::Count("at least 1"))
}

fn one_argument<'v>(arguments: &'v [Data<'_>]) -> Result<&'v Value, CallError> {
    if let [only] = arguments { Ok(only) } else { Err(CallError::Count("1")) }
}

fn two_arguments<'v>(arguments: &'v [Data<'_>]) -> Result<(&'v Value, &'v Value), CallError> {
    if let [left, right] = arguments { Ok((left, right)) } else { Err(CallError::Count("2")) }
}

/// Converts arguments to a string: a single one by itself, several as `print` joins them.
fn stringify(arguments: &[Data<'_>]) -> String {
    match arguments {
        [only] => {
            if only.is_null() {
                "<no value>".to_owned()
            } else {
                format_value(only)
            }
        }
        arguments => format::print(arguments),
    }
}

fn length(value: &Value) -> Result<usize, CallError> {
    match value {
        Value::String(text) => Ok(text.len()),
        Value::Array(items) => Ok(items.len()),
        Value::Object(fields) => Ok(fields.len()),
        other => Err(CallError::Type(type_of(other))),
    }
}

/// Returns the item at a key or index, if it exists.
fn item<'a>(value: Data<'a>, key: &Value) -> Option<Data<'a>> {
    let position = key.as_u64().and_then(|position| usize::try_from(position).ok());
    match value {
        Cow::Borrowed(Value::Object(fields)) => fields.get(key.as_str()?).map(Cow::Borrowed),
        Cow::Owned(Value::Object(mut fields)) => fields.remove(key.as_str()?).map(Cow::Owned),
        Cow::Borrowed(Value::Array(items)) => items.get(position?).map(Cow::Borrowed),
        Cow::Owned(Value::Array(mut items)) => {
            let position = position.filter(|position| *position < items.len())?;
            Some(Cow::Owned(items.swap_remove(position)))
        }
        Cow::Borrowed(Value::String(text)) => text.as_bytes().get(position?).map(|byte| Cow::Owned((*byte).into())),
        Cow::Owned(Value::String(text)) => text.as_bytes().get(position?).map(|byte| Cow::Owned((*byte).into())),
        _ => None,
    }
}

/// Like `item`, with the semantics of the `index` function: a missing key yields null, and an index out of range is an
/// error.
fn index<'a>(value: Data<'a>, key: &Value) -> Result<Data<'a>, CallError> {
    match (&*value, key) {
        (Value::Object(_), Value::String(_)) => Ok(item(value, key).unwrap_or(Cow::Owned(Value::Null))),
        (Value::Array(_) | Value::String(_), Value::Number(position)) => {
            let position = position.as_i64().unwrap_or(i64::MAX);
            item(value, key).ok_or(CallError::Range(position))
        }
        (Value::Object(_) | Value::Array(_) | Value::String(_), key) => Err(CallError::Type(type_of(key))),
        (other, _) => Err(CallError::Type(type_of(other))),
    }
}

fn slice<'a>(arguments: &[Data<'a>]) -> Result<Data<'a>, CallError> {
    let (value, positions) = arguments.split_first().ok_or(CallError::Count("at least 1"))?;
    let length = match &**value {
        Value::Array(_) | Value::String(_) => length(value)?,
        other => return Err(CallError::Type(type_of(other))),
    };
    let position = |index: usize, default: usize| match positions.get(index) {
        None => Ok(default),
        Some(position) => {
            let number = position.as_i64().ok_or(CallError::Type(type_of(position)))?;
            usize::try_from(number).ok().filter(|position| *position <= length).ok_or(CallError::Range(number))
        }
    };
    let (from, to) = (position(0, 0)?, position(1, length)?);
    let out_of_range = || CallError::Range(i64::try_from(from).unwrap_or(i64::MAX));
    match &**value {
        Value::Array(items) => Ok(Cow::Owned(items.get(from..to).ok_or_else(out_of_range)?.to_vec().into())),
        text => Ok(Cow::Owned(text.as_str().unwrap_or_default().get(from..to).ok_or_else(out_of_range)?.into())),
    }
}

fn equals(left: &Value, right: &Value) -> Result<bool, CallError> {
    match (left, right) {
        (Value::Array(_) | Value::Object(_), _) => Err(CallError::Type(type_of(left))),
        (_, Value::Array(_) | Value::Object(_)) => Err(CallError::Type(type_of(right))),
        (Value::Null, _) | (_, Value::Null) => Ok(left == right),
        _ => compare(left, right).map(Ordering::is_eq),
    }
}

fn order(arguments: &[Data<'_>]) -> Result<Ordering, CallError> {
    let (left, right) = two_arguments(arguments)?;
    match left {
        Value::Number(_) | Value::String(_) => compare(left, right),
        _ => Err(CallError::Type(type_of(left))),
    }
}

/// Compares two values of the same type. Integers and floats are different types.
fn compare(left: &Value, right: &Value) -> Result<Ordering, CallError> {
    let incompatible = || CallError::Incompatible(type_of(left), type_of(right));
    match (left, right) {
        (Value::Bool(left), Value::Bool(right)) => Ok(left.cmp(right)),
        (Value::String(left), Value::String(right)) => Ok(left.cmp(right)),
        (Value::Number(left), Value::Number(right)) if left.is_f64() == right.is_f64() => {
            let integers = left.as_i64().zip(right.as_i64()).map(|(left, right)| left.cmp(&right));
            let floats = || left.as_f64()?.partial_cmp(&right.as_f64()?);
            integers.or_else(floats).ok_or_else(incompatible)
        }
        _ => Err(incompatible()),
    }
}
