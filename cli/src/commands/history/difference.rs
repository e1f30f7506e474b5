//! The fields in which two versions of an object differ. Values of Secrets never get into a difference.

use serde::Serialize;
use serde_json::Value;
use xebec_model::value;

use crate::commands::deploy::plan::{FieldChange, changed_fields, short_value};
use crate::merge::LAST_APPLIED;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub(in crate::commands) enum Operation {
    Added,
    Removed,
    Changed,
}

#[derive(Clone, Debug, PartialEq, Serialize)]
pub(in crate::commands) struct Difference {
    pub(in crate::commands) path: String,
    operation: Operation,
    before: Option<Value>,
    after: Option<Value>,
    secret: bool,
    /// The lines that differ, each after `- ` or `+ `.
    lines: Vec<String>,
}

impl Difference {
    pub(in crate::commands) fn between(before: &Value, after: &Value) -> Vec<Difference> {
        let [mut before, mut after] = [before, after].map(without_last_applied);
        fill_maps(&mut before, &after);
        fill_maps(&mut after, &before);
        let difference = |FieldChange { path, values, is_secret }| {
            let operation = match values {
                [None, _] => Operation::Added,
                [_, None] => Operation::Removed,
                _ => Operation::Changed,
            };
            let [before, after] = if is_secret { [None, None] } else { values };
            Difference { lines: differing_lines([&before, &after]), path, operation, before, after, secret: is_secret }
        };
        changed_fields(&before, &after).into_iter().map(difference).collect()
    }

    /// One short line.
    pub(in crate::commands) fn brief(&self) -> String {
        let path = &self.path;
        match (self.operation, [&self.before, &self.after].map(|side| side.as_ref().and_then(short_value))) {
            (Operation::Changed, [Some(before), Some(after)]) if before != after => {
                format!("{path}: {before} → {after}")
            }
            (Operation::Changed, _) => format!("{path} changed"),
            (Operation::Added, [_, Some(after)]) => format!("{path} added: {after}"),
            (Operation::Added, _) => format!("{path} added"),
            (Operation::Removed, _) => format!("{path} removed"),
        }
    }

    pub(in crate::commands) fn new_value(&self) -> Option<String> {
        self.after.as_ref().map(|value| value.as_str().map_or_else(|| value.to_string(), str::to_owned))
    }

    pub(in crate::commands) fn reverts(&self, other: &Difference) -> bool {
        self.path == other.path && self.after == other.before
    }

    /// The key that a ConfigMap or Secret has lost.
    pub(in crate::commands) fn lost_key(&self) -> Option<&str> {
        let key = self.path.strip_prefix("data.").or_else(|| self.path.strip_prefix("data[")?.strip_suffix(']'));
        key.filter(|_| self.operation == Operation::Removed)
    }

    pub(super) fn in_full(&self) -> String {
        if self.secret {
            return format!("    {} (its value is not shown)", self.brief());
        }
        let lines: String = self.lines.iter().map(|line| format!("\n      {line}")).collect();
        format!("    {}{lines}", self.path.replace('\n', "\\n"))
    }
}

/// Leaves out the lines that both values start and end with.
fn differing_lines(sides: [&Option<Value>; 2]) -> Vec<String> {
    // Quotes tell "1" from 1.
    let is_text = sides.into_iter().flatten().all(Value::is_string);
    let text = |side: &Value| side.as_str().filter(|_| is_text).map_or_else(|| side.to_string(), str::to_owned);
    let texts = sides.map(|side| side.as_ref().map(text));
    let [before, after] =
        texts.each_ref().map(|text| text.iter().flat_map(|text| text.split('\n')).collect::<Vec<_>>());
    let head = before.iter().zip(&after).take_while(|(old, new)| old == new).count();
    let tail = before[head..].iter().rev().zip(after[head..].iter().rev()).take_while(|(old, new)| old == new).count();
    let signed = |sign: char, lines: &[&str]| -> Vec<String> {
        lines[head..lines.len() - tail].iter().map(|line| format!("{sign} {line}")).collect()
    };
    [signed('-', &before), signed('+', &after)].concat()
}

fn without_last_applied(object: &Value) -> Value {
    let mut object = object.clone();
    if let Some(annotations) =
        value::child(&mut object, "metadata").and_then(|metadata| value::child(metadata, "annotations"))
    {
        annotations.as_object_mut().and_then(|annotations| annotations.remove(LAST_APPLIED));
    }
    object
}

/// Adds empty maps where only `other` has one, so that a first or last key is reported by its name.
fn fill_maps(object: &mut Value, other: &Value) {
    for (name, map) in value::entries(other, "").filter(|(_, map)| map.as_object().is_some_and(|map| !map.is_empty())) {
        if let Some(fields) = object.as_object_mut() {
            fill_maps(fields.entry(name).or_insert_with(|| serde_json::Map::new().into()), map);
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn difference_names_keys_and_lines_but_no_secret_value() {
        let lost =
            Difference::between(&json!({"kind": "Secret", "data": {"tls.key": "private"}}), &json!({"kind": "Secret"}));
        assert_eq!(lost[0].lost_key(), Some("tls.key"));
        assert!(!format!("{lost:?}").contains("private"));
        let edited =
            Difference::between(&json!({"data": {"file": "a\nb\nc\n"}}), &json!({"data": {"file": "a\nB\nc\n"}}));
        assert_eq!(edited[0].brief(), "data.file changed");
        assert_eq!(edited[0].in_full(), "    data.file\n      - b\n      + B");
        let applied = json!({"a": 1, "metadata": {"annotations": {LAST_APPLIED: "{}"}}});
        let retyped = Difference::between(&applied, &json!({"a": "1", "metadata": {"annotations": {"b": "c"}}}));
        assert_eq!(retyped[0].lines, ["- 1", "+ \"1\""]);
        assert_eq!(retyped[1].brief(), "metadata.annotations.b added: c");
    }
}
