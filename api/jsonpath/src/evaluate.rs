//! The evaluator of paths in both dialects.

use std::cmp::Ordering;

use serde_json::Value;

use crate::syntax::{Filter, Operand, PathSegment};

/// Returns all matching values in document order.
pub(crate) fn follow<'a>(steps: &[PathSegment], root: &'a Value, current: &'a Value) -> Vec<&'a Value> {
    steps
        .iter()
        .fold(vec![current], |found, step| found.into_iter().flat_map(|value| apply_step(step, root, value)).collect())
}

fn apply_step<'a>(step: &PathSegment, root: &'a Value, current: &'a Value) -> Vec<&'a Value> {
    match step {
        PathSegment::Root => vec![root],
        PathSegment::Field(name) => current.get(name).into_iter().collect(),
        PathSegment::Fields(names) => names.iter().filter_map(|name| current.get(name)).collect(),
        PathSegment::Wildcard => children(current),
        PathSegment::RecursiveDescent => descendants(current),
        PathSegment::Items(indexes) => {
            let items = current.as_array().map(Vec::as_slice).unwrap_or_default();
            indexes.iter().filter_map(|index| items.get(absolute_index(*index, items.len())?)).collect()
        }
        PathSegment::Slice(from, to, step) => slice(current, *from, *to).iter().step_by(*step).collect(),
        PathSegment::Filter(Filter::Exact { .. }) if !current.is_array() => Vec::new(),
        PathSegment::Filter(filter) => {
            children(current).into_iter().filter(|item| matches(filter, root, item)).collect()
        }
    }
}

fn children(current: &Value) -> Vec<&Value> {
    match current {
        Value::Array(items) => items.iter().collect(),
        Value::Object(fields) => fields.values().collect(),
        _ => Vec::new(),
    }
}

/// Returns the value and all its descendants.
fn descendants(current: &Value) -> Vec<&Value> {
    let deeper = children(current).into_iter().flat_map(descendants);
    std::iter::once(current).chain(deeper).collect()
}

/// A negative index counts from the end.
fn absolute_index(index: i64, length: usize) -> Option<usize> {
    let length = i64::try_from(length).ok()?;
    usize::try_from(if index < 0 { index + length } else { index }).ok()
}

fn slice(current: &Value, from: Option<i64>, to: Option<i64>) -> &[Value] {
    let items = current.as_array().map(Vec::as_slice).unwrap_or_default();
    let end = to.map_or(items.len(), |to| absolute_index(to, items.len()).unwrap_or(0).min(items.len()));
    let start = from.map_or(0, |from| absolute_index(from, items.len()).unwrap_or(0).min(end));
    &items[start..end]
}

fn matches(filter: &Filter, root: &Value, item: &Value) -> bool {
    match filter {
        Filter::Exists(operand) => value_of(operand, root, item).is_some(),
        Filter::Compare(left, operator, right) => {
            let operands = value_of(left, root, item).zip(value_of(right, root, item));
            operands.is_some_and(|(left, right)| holds(operator, order(left, right)))
        }
        Filter::Exact { path, equal, value } => (follow(path, root, item).first() == Some(&value)) == *equal,
    }
}

fn value_of<'a>(operand: &'a Operand, root: &'a Value, item: &'a Value) -> Option<&'a Value> {
    match operand {
        Operand::Literal(value) => Some(value),
        Operand::Path(path) => follow(path, root, item).first().copied(),
    }
}

fn holds(operator: &str, order: Option<Ordering>) -> bool {
    match operator {
        "==" => order == Some(Ordering::Equal),
        "!=" => order != Some(Ordering::Equal),
        "<" => order == Some(Ordering::Less),
        ">" => order == Some(Ordering::Greater),
        "<=" => matches!(order, Some(Ordering::Less | Ordering::Equal)),
        _ => matches!(order, Some(Ordering::Greater | Ordering::Equal)),
    }
}

/// Compares two values. Only values of the same type are ordered.
fn order(left: &Value, right: &Value) -> Option<Ordering> {
    match (left, right) {
        (Value::Number(left), Value::Number(right)) => left.as_f64()?.partial_cmp(&right.as_f64()?),
        (Value::String(left), Value::String(right)) => Some(left.cmp(right)),
        (left, right) => (left == right).then_some(Ordering::Equal),
    }
}
