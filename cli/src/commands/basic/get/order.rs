//! Implements `get --sort-by`.

use std::cmp::Ordering;
use std::collections::HashMap;

use serde_json::Value;
use xebec_jsonpath::Path;

/// Sorts objects by a field; objects without it come first.
pub(super) fn sort(objects: &mut [Value], path: &Path) {
    objects.sort_by(|first_value, second_value| compare(path, first_value, second_value));
}

pub(super) fn compare(path: &Path, first_value: &Value, second_value: &Value) -> Ordering {
    match (path.find(first_value).first(), path.find(second_value).first()) {
        (Some(Value::Number(first_value)), Some(Value::Number(second_value))) => {
            first_value.as_f64().partial_cmp(&second_value.as_f64()).unwrap_or(Ordering::Equal)
        }
        (Some(Value::String(first_value)), Some(Value::String(second_value))) => {
            natural_order(first_value, second_value)
        }
        (first_value, second_value) => {
            first_value.map(|value| value.to_string()).cmp(&second_value.map(|value| value.to_string()))
        }
    }
}

/// Natural order: `web-9` sorts before `web-10`.
fn natural_order(first_value: &str, second_value: &str) -> Ordering {
    let (mut left, mut right) = (first_value, second_value);
    while !left.is_empty() && !right.is_empty() {
        let ((a, rest_a), (b, rest_b)) = (chunk(left), chunk(right));
        let order = match (a.parse::<u128>(), b.parse::<u128>()) {
            (Ok(a), Ok(b)) => a.cmp(&b),
            _ => a.cmp(b),
        };
        if order.is_ne() {
            return order;
        }
        (left, right) = (rest_a, rest_b);
    }
    left.len().cmp(&right.len()).then_with(|| first_value.cmp(second_value))
}

/// Splits off a leading run of digits or of non-digits.
fn chunk(text: &str) -> (&str, &str) {
    let is_digit = text.starts_with(|letter: char| letter.is_ascii_digit());
    let end = text.find(|letter: char| letter.is_ascii_digit() != is_digit).unwrap_or(text.len());
    text.split_at(end)
}

/// Merges the rows of server-side tables into the first table, in the order of `objects`.
pub(super) fn arrange(tables: &mut Vec<Value>, objects: &[Value]) {
    let positions: HashMap<String, usize> =
        objects.iter().enumerate().map(|(position, object)| (key(object), position)).collect();
    let rows = tables.iter_mut().filter_map(|table| table["rows"].as_array_mut()).flat_map(std::mem::take);
    let mut rows: Vec<Value> = rows.collect();
    rows.sort_by_key(|row| positions.get(&key(&row["object"])).copied().unwrap_or(usize::MAX));
    tables.truncate(1);
    if let Some(first) = tables.first_mut() {
        first["rows"] = Value::Array(rows);
    }
}

fn key(object: &Value) -> String {
    format!("{}/{}", object["metadata"]["namespace"], object["metadata"]["name"])
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn numbers_in_names_sort_numerically() {
        let mut objects = ["web-10", "web-9", "db", "web-9a"].map(|name| json!({"metadata": {"name": name}}));
        sort(&mut objects, &".metadata.name".parse().unwrap());
        assert_eq!(objects.map(|object| object["metadata"]["name"].clone()), ["db", "web-9", "web-9a", "web-10"]);
    }

    #[test]
    fn objects_without_the_field_come_first() {
        let mut objects = [json!({"n": 10}), json!({"n": 9}), json!({})];
        sort(&mut objects, &"{.n}".parse().unwrap());
        assert_eq!(objects, [json!({}), json!({"n": 9}), json!({"n": 10})]);
    }

    #[test]
    fn rows_follow_their_objects() {
        let object = |name: &str| json!({"metadata": {"name": name}});
        let row = |name: &str| json!({"cells": [name], "object": object(name)});
        let mut tables = vec![json!({"rows": [row("a"), row("b")]}), json!({"rows": [row("c")]})];
        arrange(&mut tables, &[object("c"), object("b"), object("a")]);
        assert_eq!(tables, [json!({"rows": [row("c"), row("b"), row("a")]})]);
    }
}
