//! Field paths in replacements and vars: `spec.template.spec.containers.[name=web].image`.

use anyhow::Context;
use regex::Regex;
use serde_json::{Value, json};

/// One segment of a path.
#[derive(Debug, PartialEq)]
enum Segment {
    Field(String),
    /// A list index.
    Index(usize),
    /// Every item of a list.
    Every,
    /// The list items whose `field` has this value; with an empty field, the items that equal it.
    Items {
        field: String,
        expected: String,
    },
}

/// A parsed field path.
pub(crate) struct FieldPath(Vec<Segment>);

impl FieldPath {
    pub(crate) fn parse(text: &str) -> FieldPath {
        FieldPath(parts(text).iter().flat_map(|part| steps(part)).collect())
    }

    /// Returns the first matching value.
    pub(crate) fn get<'a>(&self, object: &'a Value) -> Option<&'a Value> {
        self.0.iter().try_fold(object, |value, step| match (step, value) {
            (Segment::Field(name), Value::Object(fields)) => fields.get(name),
            (Segment::Field(name), Value::Array(items)) if name == "-" => items.last(),
            (Segment::Index(index), Value::Array(items)) => items.get(*index),
            (Segment::Items { field, expected }, Value::Array(items)) => {
                items.iter().find(|item| item_text(item, field).is_some_and(|text| text == *expected))
            }
            _ => None,
        })
    }

    /// Calls `change` on every matching value and returns their number. With `creates`, missing fields are created as
    /// `null`.
    pub(crate) fn edit(
        &self,
        object: &mut Value,
        creates: bool,
        change: &mut dyn FnMut(&mut Value) -> anyhow::Result<()>,
    ) -> anyhow::Result<usize> {
        walk(object, &self.0, creates, change)
    }
}

/// Formats a scalar as a string; `None` for lists and objects.
pub(crate) fn text(value: &Value) -> Option<String> {
    match value {
        Value::String(text) => Some(text.clone()),
        Value::Null => Some(String::new()),
        Value::Bool(_) | Value::Number(_) => Some(value.to_string()),
        Value::Array(_) | Value::Object(_) => None,
    }
}

/// Splits a path at its dots, except those in brackets or after a backslash.
fn parts(text: &str) -> Vec<String> {
    let (mut parts, mut part, mut is_in_brackets) = (Vec::new(), String::new(), false);
    let mut letters = text.strip_prefix('.').unwrap_or(text).chars().peekable();
    while let Some(letter) = letters.next() {
        let is_last = letters.peek().is_none_or(|next| *next == '.');
        match letter {
            '\\' if letters.next_if_eq(&'.').is_some() => part.push('.'),
            '.' if !is_in_brackets => parts.push(std::mem::take(&mut part)),
            _ => {
                is_in_brackets =
                    if is_in_brackets { !(letter == ']' && is_last) } else { part.is_empty() && letter == '[' };
                part.push(letter);
            }
        }
    }
    parts.push(part);
    parts
}

/// Parses one part. `ports[0]` yields two segments.
fn steps(part: &str) -> Vec<Segment> {
    let indexed = part.strip_suffix(']').and_then(|part| part.split_once('['));
    let indexed = indexed.and_then(|(field, index)| Some((field, index.parse().ok()?)));
    match indexed {
        Some(("", index)) => vec![Segment::Index(index)],
        Some((field, index)) => vec![Segment::Field(field.to_owned()), Segment::Index(index)],
        None => vec![step(part)],
    }
}

fn step(part: &str) -> Segment {
    if part == "*" {
        return Segment::Every;
    }
    if let Ok(index) = part.parse() {
        return Segment::Index(index);
    }
    let inner = part.strip_prefix('[').and_then(|part| part.strip_suffix(']'));
    match inner.and_then(|inner| inner.split_once('=')) {
        Some((field, expected)) => Segment::Items { field: field.to_owned(), expected: expected.to_owned() },
        None => Segment::Field(inner.unwrap_or(part).to_owned()),
    }
}

fn item_text(item: &Value, field: &str) -> Option<String> {
    text(if field.is_empty() { item } else { item.get(field)? })
}

fn walk(
    value: &mut Value,
    steps: &[Segment],
    creates: bool,
    change: &mut dyn FnMut(&mut Value) -> anyhow::Result<()>,
) -> anyhow::Result<usize> {
    let Some((step, rest)) = steps.split_first() else { return change(value).map(|()| 1) };
    if creates {
        create(value, step)?;
    }
    let mut found = 0;
    for next in matching_children(value, step)? {
        found += walk(next, rest, creates, change)?;
    }
    Ok(found)
}

/// Creates whatever this segment needs to match.
fn create(value: &mut Value, step: &Segment) -> anyhow::Result<()> {
    if value.is_null() {
        *value = if matches!(step, Segment::Field(_)) { json!({}) } else { json!([]) };
    }
    let is_missing = matching_children(value, step)?.is_empty();
    match (step, value) {
        (Segment::Field(name), Value::Object(fields)) if is_missing => {
            fields.insert(name.clone(), Value::Null);
        }
        (Segment::Index(index), Value::Array(items)) if *index == items.len() => items.push(Value::Null),
        (Segment::Items { field, expected }, Value::Array(items)) if is_missing => {
            items.push(if field.is_empty() { json!(expected) } else { json!({ field.as_str(): expected }) });
        }
        _ => {}
    }
    Ok(())
}

/// Returns the children that the segment matches. List items are matched by an unanchored regular expression, as
/// kustomize does for targets.
fn matching_children<'a>(value: &'a mut Value, step: &Segment) -> anyhow::Result<Vec<&'a mut Value>> {
    Ok(match (step, value) {
        (Segment::Field(name), Value::Object(fields)) => fields.get_mut(name).into_iter().collect(),
        (Segment::Index(index), Value::Array(items)) => items.get_mut(*index).into_iter().collect(),
        (Segment::Every, Value::Array(items)) => items.iter_mut().collect(),
        (Segment::Items { field, expected }, Value::Array(items)) => {
            let expected = regex(expected).with_context(|| format!("[{field}={expected}]"))?;
            items
                .iter_mut()
                .filter(|item| item_text(item, field).is_some_and(|text| expected.is_match(&text)))
                .collect()
        }
        _ => Vec::new(),
    })
}

/// Compiles a regular expression. As in Go, braces that are not a repetition, such as those of `${NAME}`, are literal.
pub(crate) fn regex(pattern: &str) -> Result<Regex, regex::Error> {
    Regex::new(pattern).or_else(|error| Regex::new(&pattern.replace(r"\{", "{").replace('{', r"\{")).or(Err(error)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dots_split_unless_escaped_or_in_brackets() {
        for (text, expected) in [
            ("metadata.name", vec!["metadata", "name"]),
            (".a.b", vec!["a", "b"]),
            (r"metadata.annotations.a\.b/c", vec!["metadata", "annotations", "a.b/c"]),
            ("metadata.annotations.[a.b/c].d", vec!["metadata", "annotations", "[a.b/c]", "d"]),
            ("x.[name=a.b].0", vec!["x", "[name=a.b]", "0"]),
        ] {
            assert_eq!(parts(text), expected, "{text}");
        }
    }

    #[test]
    fn get_returns_the_value_at_the_path() {
        let object = json!({"a": [{"n": "x", "v": 1}, {"n": "xy", "v": 2}], "b.c": true, "l": ["p", "q"]});
        for (path, expected) in [
            ("a.0.v", Some(json!(1))),
            ("a[1].v", Some(json!(2))),
            ("a.[n=xy].v", Some(json!(2))),
            ("a.-.v", Some(json!(2))),
            ("[b.c]", Some(json!(true))),
            ("l.[=q]", Some(json!("q"))),
            ("a.2.v", None),
            ("a.n", None),
        ] {
            assert_eq!(FieldPath::parse(path).get(&object), expected.as_ref(), "{path}");
        }
    }

    #[test]
    fn edit_creates_missing_fields_only_with_create() {
        let edit = |object: &mut Value, path: &str, creates: bool| {
            let mut set = |value: &mut Value| {
                *value = json!(7);
                Ok(())
            };
            FieldPath::parse(path).edit(object, creates, &mut set).expect(path)
        };
        let mut object = json!({"a": [{"n": "x"}, {"n": "xy"}]});
        assert_eq!((edit(&mut object, "b.c", false), edit(&mut object, "a.2.v", false)), (0, 0));
        assert_eq!(object, json!({"a": [{"n": "x"}, {"n": "xy"}]}));
        assert_eq!((edit(&mut object, "a.[n=x].v", true), edit(&mut object, "a.[n=z].v", true)), (2, 1));
        assert_eq!((edit(&mut object, "b.0.c", true), edit(&mut object, "a.*.n", false)), (1, 3));
        assert_eq!(object, json!({"a": [{"n": 7, "v": 7}, {"n": 7, "v": 7}, {"n": 7, "v": 7}], "b": [{"c": 7}]}));
        assert!(FieldPath::parse("a.[n=(]").edit(&mut object, false, &mut |_| Ok(())).is_err());
    }
}
