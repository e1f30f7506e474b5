//! The evaluator of paths in both dialects.

use std::cmp::Ordering;

use serde_json::Value;

use crate::error::IndexError;
use crate::syntax::{Filter, Operand, PathSegment};

/// Returns all matching values in document order.
pub(crate) fn follow<'a>(steps: &[PathSegment], root: &'a Value, current: &'a Value) -> Vec<&'a Value> {
    steps.iter().fold(vec![current], |found, step| advance(step, root, &found))
}

/// As in kubectl, a union yields all values of its first member, then all of the next.
fn advance<'a>(step: &PathSegment, root: &'a Value, found: &[&'a Value]) -> Vec<&'a Value> {
    members(step).iter().flat_map(|step| found.iter().flat_map(move |value| apply_step(step, root, value))).collect()
}

fn members(step: &PathSegment) -> &[PathSegment] {
    match step {
        PathSegment::Union(members) => members,
        _ => std::slice::from_ref(step),
    }
}

/// Like [`follow`], but fails if an index selects nothing from a value that exists.
pub(crate) fn follow_checked<'a>(
    steps: &[PathSegment],
    root: &'a Value,
    current: &'a Value,
) -> Result<Vec<&'a Value>, IndexError> {
    steps.iter().try_fold(vec![current], |found, step| {
        for value in found.iter().filter(|value| !value.is_null()) {
            members(step).iter().try_for_each(|member| check_index(member, value))?;
        }
        Ok(advance(step, root, &found))
    })
}

fn check_index(step: &PathSegment, value: &Value) -> Result<(), IndexError> {
    let (PathSegment::Item(index) | PathSegment::Slice(Some(index), ..)) = *step else { return Ok(()) };
    let length = value.as_array().ok_or(IndexError::NotAnArray(index))?.len();
    let start = absolute_index(index, length);
    let is_empty_tail = start == Some(length) && matches!(step, PathSegment::Slice(_, None, _));
    if is_empty_tail || start.is_some_and(|start| start < length) || !apply_step(step, value, value).is_empty() {
        return Ok(());
    }
    Err(IndexError::OutOfBounds { index, length })
}

fn apply_step<'a>(step: &PathSegment, root: &'a Value, current: &'a Value) -> Vec<&'a Value> {
    match step {
        PathSegment::Root => vec![root],
        PathSegment::Field(name) => current.get(name).into_iter().collect(),
        PathSegment::Quoted(name, path) => match (current.get(name), path) {
            (None, Some(path)) => follow(path, root, current),
            (field, _) => field.into_iter().collect(),
        },
        PathSegment::Union(_) => advance(step, root, &[current]),
        PathSegment::Wildcard => children(current),
        PathSegment::RecursiveDescent => descendants(current),
        PathSegment::Item(index) => {
            let items = current.as_array().map(Vec::as_slice).unwrap_or_default();
            absolute_index(*index, items.len()).and_then(|index| items.get(index)).into_iter().collect()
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
