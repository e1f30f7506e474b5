//! String functions. Indexes count code points.

use crate::signature::{Arguments, Library, Row};
use crate::{EvaluationError, Value};

type CallResult = Result<Value, EvaluationError>;

pub(super) const LIBRARY: Library = &[
    Row::new("string.contains(string) -> bool", |a| test_strings(a, |text, part| text.contains(part))),
    Row::new("string.startsWith(string) -> bool", |a| test_strings(a, |text, part| text.starts_with(part))),
    Row::new("string.endsWith(string) -> bool", |a| test_strings(a, |text, part| text.ends_with(part))),
    Row::new("string.charAt(int) -> string", char_at),
    Row::new("string.indexOf(string) -> int", |a| index_of(a, false)),
    Row::new("string.indexOf(string, int) -> int", |a| index_of(a, false)),
    Row::new("string.lastIndexOf(string) -> int", |a| index_of(a, true)),
    Row::new("string.lastIndexOf(string, int) -> int", |a| index_of(a, true)),
    Row::new("list<string>.join() -> string", join),
    Row::new("list<string>.join(string) -> string", join),
    Row::new("string.lowerAscii() -> string", |a| transform(a, str::to_ascii_lowercase)),
    Row::new("string.upperAscii() -> string", |a| transform(a, str::to_ascii_uppercase)),
    Row::new("string.trim() -> string", |a| transform(a, |text| text.trim().to_owned())),
    Row::new("string.reverse() -> string", |a| transform(a, |text| text.chars().rev().collect())),
    Row::new("strings::quote(string) -> string", |a| transform(a, quote)),
    Row::new("string.replace(string, string) -> string", replace),
    Row::new("string.replace(string, string, int) -> string", replace),
    Row::new("string.split(string) -> list<string>", split),
    Row::new("string.split(string, int) -> list<string>", split),
    Row::new("string.substring(int) -> string", substring),
    Row::new("string.substring(int, int) -> string", substring),
];

fn test_strings(a: &mut Arguments<'_>, predicate: fn(&str, &str) -> bool) -> CallResult {
    Ok(Value::Bool(predicate(a.text(0)?, a.text(1)?)))
}

fn transform(a: &mut Arguments<'_>, transform: fn(&str) -> String) -> CallResult {
    let text = transform(a.text(0)?);
    a.return_string(text)
}

fn out_of_range(index: i64) -> EvaluationError {
    EvaluationError::invalid(format!("index out of range: {index}"))
}

/// Returns the byte offset of the code point at `index`. One past the last code point is the end of the string.
fn byte_offset(text: &str, index: i64) -> Result<usize, EvaluationError> {
    let wanted = usize::try_from(index).map_err(|_| out_of_range(index))?;
    let starts = text.char_indices().map(|(at, _)| at).chain([text.len()]);
    starts.into_iter().nth(wanted).ok_or_else(|| out_of_range(index))
}

fn char_at(a: &mut Arguments<'_>) -> CallResult {
    let (text, index) = (a.text(0)?, a.int(1)?);
    let at = byte_offset(text, index)?;
    a.return_string(text[at..].chars().next().map(String::from).unwrap_or_default())
}

fn index_of(a: &mut Arguments<'_>, last: bool) -> CallResult {
    let (text, part) = (a.text(0)?, a.text(1)?);
    let bound = if a.values.len() > 2 { Some(byte_offset(text, a.int(2)?)?) } else { None };
    let found = if last {
        // A match may start at the bound and extend past it.
        let end = bound.map_or(text.len(), |bound| text.floor_char_boundary(bound + part.len()));
        text[..end].rfind(part)
    } else {
        let from = bound.unwrap_or(0);
        text[from..].find(part).map(|at| from + at)
    };
    let index = found.map_or(-1, |at| i64::try_from(text[..at].chars().count()).unwrap_or(i64::MAX));
    Ok(Value::Int(index))
}

fn join(a: &mut Arguments<'_>) -> CallResult {
    let separator = if a.values.len() > 1 { a.text(1)? } else { "" };
    let mut joined = String::new();
    for (index, item) in a.list(0)?.iter().enumerate() {
        let text =
            item.as_str().ok_or_else(|| EvaluationError::NoSuchOverload(format!("join of {}", item.type_name())))?;
        a.budget.charge_bytes(separator.len() + text.len() + 1)?;
        if index > 0 {
            joined.push_str(separator);
        }
        joined.push_str(text);
    }
    Ok(Value::text(joined))
}

fn quote(text: &str) -> String {
    let mut quoted = String::from('"');
    for char in text.chars() {
        match char {
            '\u{7}' => quoted.push_str("\\a"),
            '\u{8}' => quoted.push_str("\\b"),
            '\u{c}' => quoted.push_str("\\f"),
            '\n' => quoted.push_str("\\n"),
            '\r' => quoted.push_str("\\r"),
            '\t' => quoted.push_str("\\t"),
            '\u{b}' => quoted.push_str("\\v"),
            '\\' => quoted.push_str("\\\\"),
            '"' => quoted.push_str("\\\""),
            char => quoted.push(char),
        }
    }
    quoted.push('"');
    quoted
}

/// Reads an optional count argument. A missing or negative count means no limit.
fn count(a: &Arguments<'_>, index: usize) -> Result<usize, EvaluationError> {
    Ok(if a.values.len() > index { usize::try_from(a.int(index)?).unwrap_or(usize::MAX) } else { usize::MAX })
}

fn replace(a: &mut Arguments<'_>) -> CallResult {
    let (text, from, to, limit) = (a.text(0)?, a.text(1)?, a.text(2)?, count(a, 3)?);
    // Charge before allocating: one character may be replaced by many.
    let matches = if from.is_empty() { text.chars().count() + 1 } else { text.matches(from).count() };
    a.budget.charge_bytes(matches.min(limit).saturating_mul(to.len()).saturating_add(text.len()))?;
    Ok(Value::text(text.replacen(from, to, limit)))
}

fn split(a: &mut Arguments<'_>) -> CallResult {
    let (text, separator, limit) = (a.text(0)?, a.text(1)?, count(a, 2)?);
    let parts: Vec<&str> = match (limit, separator.is_empty()) {
        (0, _) => Vec::new(),
        (limit, true) => characters(text, limit),
        (limit, false) => text.splitn(limit, separator).collect(),
    };
    let parts: Vec<Value> = parts.into_iter().map(Value::text).collect();
    a.return_list(parts)
}

/// Splits into single characters, in at most `limit` parts; the last part holds the remainder.
fn characters(text: &str, limit: usize) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut rest = text;
    while let Some(char) = rest.chars().next() {
        if parts.len() + 1 == limit {
            parts.push(rest);
            break;
        }
        let (first, tail) = rest.split_at(char.len_utf8());
        parts.push(first);
        rest = tail;
    }
    parts
}

fn substring(a: &mut Arguments<'_>) -> CallResult {
    let text = a.text(0)?;
    let start = byte_offset(text, a.int(1)?)?;
    let end = if a.values.len() > 2 { byte_offset(text, a.int(2)?)? } else { text.len() };
    if start > end {
        let (start, end) = (a.int(1)?, a.int(2)?);
        return Err(EvaluationError::invalid(format!("invalid substring range. start: {start}, end: {end}")));
    }
    a.return_string(&text[start..end])
}
