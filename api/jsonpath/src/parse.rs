//! The parser of paths in both dialects.

use serde_json::Value;

use crate::error::PathError;
use crate::syntax::{Filter, Operand, PathSegment};

/// Longer operators come first, so that they match before their prefixes.
const OPERATORS: [&str; 6] = ["==", "!=", "<=", ">=", "<", ">"];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Dialect {
    /// The full syntax.
    Kubectl,
    /// Fields, single indexes, wildcards and equality filters. Brackets do not nest, which bounds the recursion of the
    /// parser and the evaluator.
    Crd,
}

impl Dialect {
    fn ends_field_name(self, letter: char) -> bool {
        match letter {
            '.' | '[' => true,
            _ if self == Dialect::Crd => false,
            ']' | '{' | '}' | '(' | ')' | ',' | '$' | '@' | '"' | '\'' => true,
            _ => letter.is_whitespace(),
        }
    }
}

/// A segment and the text after it.
type Parsed<'a> = Result<(PathSegment, &'a str), PathError>;

/// Parses one path.
pub(crate) fn path(text: &str, dialect: Dialect) -> Result<Vec<PathSegment>, PathError> {
    let mut rest = match dialect {
        Dialect::Kubectl => text,
        Dialect::Crd if text.trim().is_empty() => return Err(PathError::Empty),
        Dialect::Crd => text.trim(),
    };
    let mut segments = Vec::new();
    while let Some(first) = rest.chars().next() {
        let after = &rest[first.len_utf8()..];
        let (segment, tail) = match (first, dialect) {
            ('[', _) => bracket(after, dialect)?,
            ('.', Dialect::Crd) => field(after, dialect)?,
            (_, Dialect::Crd) => return Err(PathError::ExpectedSegment(rest.to_owned())),
            ('$', _) => (PathSegment::Root, after),
            ('*', _) => (PathSegment::Wildcard, after),
            ('.', _) if after.starts_with('.') => (PathSegment::RecursiveDescent, after),
            (' ', _) if after.starts_with([' ', '.', '[']) => {
                rest = after;
                continue;
            }
            ('.' | '@', _) => {
                rest = after;
                continue;
            }
            _ => field(rest, dialect)?,
        };
        segments.push(segment);
        rest = tail;
    }
    Ok(segments)
}

/// Parses the field name at the start of `text`. A backslash escapes the next character.
fn field(text: &str, dialect: Dialect) -> Parsed<'_> {
    let (mut name, mut tail) = (String::new(), "");
    let mut letters = text.char_indices();
    while let Some((index, letter)) = letters.next() {
        match letter {
            '\\' => name.extend(letters.next().map(|(_, letter)| letter)),
            _ if dialect.ends_field_name(letter) => {
                tail = &text[index..];
                break;
            }
            _ => name.push(letter),
        }
    }
    match (name.as_str(), dialect) {
        ("", Dialect::Kubectl) => Err(PathError::Invalid(text.to_owned())),
        ("", Dialect::Crd) => Err(PathError::EmptyFieldName),
        ("*", Dialect::Crd) => Ok((PathSegment::Wildcard, tail)),
        _ => Ok((PathSegment::Field(name), tail)),
    }
}

/// Parses the text after a `[`.
fn bracket(text: &str, dialect: Dialect) -> Parsed<'_> {
    let end = match dialect {
        Dialect::Kubectl => closing(text, ']')?,
        Dialect::Crd => closing_without_nesting(text)?,
    };
    let inner = if dialect == Dialect::Kubectl { text[..end].trim() } else { &text[..end] };
    let segment = match (enclosed(inner, "?(", ')'), dialect) {
        _ if inner == "*" => PathSegment::Wildcard,
        (Some(filter), Dialect::Kubectl) => PathSegment::Filter(comparison(filter)?),
        (Some(filter), Dialect::Crd) => PathSegment::Filter(exact_comparison(filter)?),
        (None, Dialect::Kubectl) => union_or_slice(inner)?,
        (None, Dialect::Crd) => name_or_index(inner)?,
    };
    Ok((segment, &text[end + 1..]))
}

fn enclosed<'a>(text: &'a str, open: &str, close: char) -> Option<&'a str> {
    text.strip_prefix(open)?.strip_suffix(close)
}

/// Returns the index of the first `end` outside quotes and nested brackets.
pub(crate) fn closing(text: &str, end: char) -> Result<usize, PathError> {
    let mut quote = None;
    let mut depth = 0;
    let mut escaped = false;
    for (index, letter) in text.char_indices() {
        match (quote, letter) {
            _ if std::mem::take(&mut escaped) => {}
            (_, '\\') => escaped = true,
            (Some(open), _) if letter == open => quote = None,
            (Some(_), _) => {}
            (None, '"' | '\'') => quote = Some(letter),
            (None, _) if depth == 0 && letter == end => return Ok(index),
            (None, '[' | '(' | '{') => depth += 1,
            (None, ']' | ')' | '}') => depth -= 1,
            _ => {}
        }
    }
    Err(PathError::Unclosed(text.to_owned()))
}

/// Returns the index of the first `]` that can end a quoted name, a filter or an index.
fn closing_without_nesting(text: &str) -> Result<usize, PathError> {
    let (open, close, error) = match text.as_bytes() {
        [b'\'', ..] => ("'", "']", PathError::UnterminatedQuote),
        [b'?', b'(', ..] => ("?(", ")]", PathError::UnterminatedFilter),
        _ => ("", "]", PathError::UnterminatedIndex),
    };
    text[open.len()..].find(close).map(|index| open.len() + index + close.len() - 1).ok_or(error)
}

/// Removes the quotes and resolves escapes such as `\n`.
pub(crate) fn quoted(text: &str) -> Result<String, PathError> {
    let open = text.chars().next().unwrap_or('"');
    let inner = text.strip_prefix(open).and_then(|text| text.strip_suffix(open));
    let inner = inner.ok_or_else(|| PathError::Unclosed(text.to_owned()))?;
    let mut plain = String::new();
    let mut letters = inner.chars();
    while let Some(letter) = letters.next() {
        plain.push(match letter {
            '\\' => match letters.next() {
                Some('n') => '\n',
                Some('t') => '\t',
                Some('r') => '\r',
                Some('x') => code_point(&mut letters, 2, 16).unwrap_or('x'),
                Some('u') => code_point(&mut letters, 4, 16).unwrap_or('u'),
                Some('0') => code_point(&mut letters, 2, 8).unwrap_or('0'),
                Some(other) => other,
                None => return Err(PathError::Unclosed(text.to_owned())),
            },
            other => other,
        });
    }
    Ok(plain)
}

/// Consumes the digits of a numeric escape, if they are valid.
fn code_point(letters: &mut std::str::Chars<'_>, count: usize, radix: u32) -> Option<char> {
    let (digits, rest) = letters.as_str().split_at_checked(count)?;
    let letter = char::from_u32(u32::from_str_radix(digits, radix).ok()?)?;
    *letters = rest.chars();
    Some(letter)
}

/// Parses `'a'` or `1`. The name is taken literally, without escapes.
fn name_or_index(inner: &str) -> Result<PathSegment, PathError> {
    if let Some(name) = enclosed(inner, "'", '\'') {
        return Ok(PathSegment::Field(name.to_owned()));
    }
    let index = inner.parse().map_err(|_| PathError::InvalidIndex(inner.to_owned()))?;
    Ok(PathSegment::Item(index))
}

/// Parses `'a','b'`, `0,2` or `from:to:step`.
fn union_or_slice(inner: &str) -> Result<PathSegment, PathError> {
    inner.split(',').map(|text| union_member(text.trim())).collect::<Result<_, _>>().map(PathSegment::Union)
}

fn union_member(inner: &str) -> Result<PathSegment, PathError> {
    if inner.is_empty() {
        return Ok(PathSegment::Item(0));
    }
    let unknown = || PathError::Invalid(format!("[{inner}]"));
    let number = |text: &str| text.trim().parse::<i64>().map_err(|_| unknown());
    if inner.starts_with(['"', '\'']) {
        let name = quoted(inner)?;
        let as_path = Some(&inner[1..inner.len() - 1]).filter(|text| !text.contains('['));
        return Ok(PathSegment::Quoted(name, as_path.and_then(|text| path(&format!(".{text}"), Dialect::Crd).ok())));
    }
    if inner.contains(':') {
        let mut parts =
            inner.split(':').map(|part| if part.trim().is_empty() { Ok(None) } else { number(part).map(Some) });
        let mut next = || parts.next().unwrap_or(Ok(None));
        let (from, to, step) = (next()?, next()?, next()?.unwrap_or(1));
        let step = usize::try_from(step).ok().filter(|step| *step > 0).ok_or_else(unknown)?;
        return Ok(PathSegment::Slice(from, to, step));
    }
    number(inner).map(PathSegment::Item)
}

/// Parses a comparison of two operands, or an existence test if there is no operator.
fn comparison(text: &str) -> Result<Filter, PathError> {
    let found = text.char_indices().find_map(|(index, _)| {
        let operator = OPERATORS.into_iter().find(|operator| text[index..].starts_with(operator))?;
        Some((&text[..index], operator, &text[index + operator.len()..]))
    });
    match found {
        None => Ok(Filter::Exists(operand(text)?)),
        Some((left, operator, right)) => Ok(Filter::Compare(operand(left)?, operator, operand(right)?)),
    }
}

fn operand(text: &str) -> Result<Operand, PathError> {
    let text = text.trim();
    if text.starts_with(['"', '\'']) {
        return quoted(text).map(|text| Operand::Literal(Value::String(text)));
    }
    if text.starts_with(['@', '$', '.']) {
        return path(text, Dialect::Kubectl).map(Operand::Path);
    }
    serde_json::from_str(text).map(Operand::Literal).map_err(|_| PathError::Invalid(text.to_owned()))
}

/// Parses `@PATH==LITERAL` or `@PATH!=LITERAL`.
fn exact_comparison(text: &str) -> Result<Filter, PathError> {
    let unequal = text.split_once("!=").map(|(left, right)| (left, right, false));
    let split = text.split_once("==").map(|(left, right)| (left, right, true)).or(unequal);
    let (left, right, equal) = split.ok_or_else(|| PathError::FilterOperator(text.to_owned()))?;
    let subject = left.trim().strip_prefix('@').ok_or_else(|| PathError::FilterSubject(text.to_owned()))?;
    let right = right.trim();
    let value = match enclosed(right, "'", '\'') {
        Some(text) => Value::from(text),
        None => serde_json::from_str(right).map_err(|_| PathError::FilterValue(right.to_owned()))?,
    };
    Ok(Filter::Exact { path: path(subject, Dialect::Crd)?, equal, value })
}
