//! Regular expressions, in time linear in the text (`regex` has RE2's guarantee and nearly its syntax).

use std::borrow::Cow;

use regex::Regex;

use crate::go_regex::GoRegex;
use crate::signature::{Arguments, Library, Row};
use crate::{EvaluationError, Opaque, Value};

type CallResult = Result<Value, EvaluationError>;

/// Maximum size of a compiled pattern, in bytes.
const MAX_SIZE: usize = 1 << 20;

/// Fixed cost of compiling a pattern at runtime, in addition to one unit per pattern byte.
const COMPILE_COST: u64 = 1000;

pub(super) const LIBRARY: Library = &[
    Row::new("matches(string, string) -> bool", matches).prepared(1, prepare),
    Row::new("string.matches(string) -> bool", matches).prepared(1, prepare),
    Row::new("string.find(string) -> string", find).prepared(1, prepare),
    Row::new("string.findAll(string) -> list<string>", find_all).prepared(1, prepare),
    Row::new("string.findAll(string, int) -> list<string>", find_all).prepared(1, prepare),
];

/// A constant pattern, compiled once. Its CEL type is still `string`.
#[derive(Debug)]
struct Pattern(GoRegex);

impl Opaque for Pattern {
    fn type_name(&self) -> &'static str {
        "string"
    }

    fn is_equal(&self, _other: &dyn Opaque) -> bool {
        false
    }
}

fn compile(pattern: &str) -> Result<GoRegex, String> {
    GoRegex::with_size_limit(pattern, MAX_SIZE).map_err(|reason| format!("invalid matches argument: {reason}"))
}

fn prepare(value: &Value) -> Result<Value, String> {
    match value {
        Value::String(pattern) => compile(pattern).map(|regex| Value::opaque(Pattern(regex))),
        other => Ok(other.clone()),
    }
}

/// Returns the text and the pattern, and charges for matching: the text may be scanned once per few bytes of pattern.
fn operands<'a>(a: &mut Arguments<'a>) -> Result<(&'a str, Cow<'a, Regex>), EvaluationError> {
    let text = a.text(0)?;
    if let Some(Pattern(regex)) = a.value(1)?.as_opaque() {
        a.budget.charge_bytes(text.len().saturating_mul(regex.as_str().len().div_ceil(4)))?;
        return Ok((text, Cow::Borrowed(&regex.regex)));
    }
    let pattern = a.text(1)?;
    a.budget.charge(COMPILE_COST.saturating_add(u64::try_from(pattern.len()).unwrap_or(u64::MAX)))?;
    a.budget.charge_bytes(text.len().saturating_mul(pattern.len().div_ceil(4)))?;
    Ok((text, Cow::Owned(compile(pattern).map_err(EvaluationError::Invalid)?.regex)))
}

fn matches(a: &mut Arguments<'_>) -> CallResult {
    let (text, regex) = operands(a)?;
    Ok(Value::Bool(regex.is_match(text)))
}

fn find(a: &mut Arguments<'_>) -> CallResult {
    let (text, regex) = operands(a)?;
    a.return_string(regex.find(text).map_or("", |found| found.as_str()))
}

fn find_all(a: &mut Arguments<'_>) -> CallResult {
    let (text, regex) = operands(a)?;
    let limit = if a.values.len() > 2 { usize::try_from(a.int(2)?).unwrap_or(usize::MAX) } else { usize::MAX };
    let found: Vec<Value> = regex.find_iter(text).take(limit).map(|found| Value::text(found.as_str())).collect();
    a.return_list(found)
}
