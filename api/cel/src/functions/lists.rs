//! List functions: aggregation, sorting, searching and slicing.

use std::cmp::Ordering;
use std::sync::Arc;

use jiff::SignedDuration;

use crate::signature::{Arguments, Library, Row};
use crate::{Budget, EvaluationError, Value};

type CallResult = Result<Value, EvaluationError>;

pub(super) const LIBRARY: Library = &[
    Row::new("list<A>.isSorted() -> bool", is_sorted),
    Row::new("list<int>.sum() -> int", |a| sum(a, Value::Int(0))),
    Row::new("list<uint>.sum() -> uint", |a| sum(a, Value::Uint(0))),
    Row::new("list<double>.sum() -> double", |a| sum(a, Value::Double(0.0))),
    Row::new("list<duration>.sum() -> duration", |a| sum(a, Value::Duration(SignedDuration::ZERO))),
    Row::new("list<A>.min() -> A", |a| min_or_max(a, Ordering::Less)),
    Row::new("list<A>.max() -> A", |a| min_or_max(a, Ordering::Greater)),
    Row::new("list<A>.indexOf(A) -> int", |a| {
        let items = a.list(0)?;
        position(a, items.iter().enumerate())
    }),
    Row::new("list<A>.lastIndexOf(A) -> int", |a| {
        let items = a.list(0)?;
        position(a, items.iter().enumerate().rev())
    }),
    Row::new("list<A>.distinct() -> list<A>", distinct),
    Row::new("list<A>.reverse() -> list<A>", |a| {
        let items = a.list(0)?;
        a.return_list(items.iter().rev().cloned())
    }),
    Row::new("list<A>.slice(int, int) -> list<A>", slice),
    Row::new("list<A>.sort() -> list<A>", sort),
    Row::new("list<A>.flatten() -> list<dyn>", |a| flatten(a, 1)),
    Row::new("list<A>.flatten(int) -> list<dyn>", |a| {
        let depth = a.int(1)?;
        flatten(a, u32::try_from(depth).map_err(|_| EvaluationError::invalid("level must be non-negative"))?)
    }),
    Row::new("list<A>.first() -> optional<A>", |a| Ok(Value::Optional(a.list(0)?.first().cloned().map(Arc::new)))),
    Row::new("list<A>.last() -> optional<A>", |a| Ok(Value::Optional(a.list(0)?.last().cloned().map(Arc::new)))),
    Row::new("lists::range(int) -> list<int>", range),
];

fn unordered_type_error(value: &Value) -> EvaluationError {
    EvaluationError::NoSuchOverload(format!("values of type {} have no order", value.type_name()))
}

fn order(a: &Value, b: &Value, budget: &mut Budget) -> Result<Ordering, EvaluationError> {
    budget.charge(1)?;
    if let (Value::String(a), Value::String(b)) = (a, b) {
        budget.charge_bytes(a.len().min(b.len()))?;
    }
    a.order(b).ok_or_else(|| unordered_type_error(a))
}

fn is_sorted(a: &mut Arguments<'_>) -> CallResult {
    for pair in a.list(0)?.windows(2) {
        if order(&pair[0], &pair[1], a.budget)?.is_gt() {
            return Ok(Value::Bool(false));
        }
    }
    Ok(Value::Bool(true))
}

/// Returns the sum, or `zero` for an empty list.
fn sum(a: &mut Arguments<'_>, zero: Value) -> CallResult {
    let items = a.list(0)?;
    a.budget.charge_items(items.len())?;
    let Some((first, rest)) = items.split_first() else { return Ok(zero) };
    rest.iter().try_fold(first.clone(), |sum, item| add(&sum, item))
}

fn add(a: &Value, b: &Value) -> CallResult {
    match (a, b) {
        (Value::Int(a), Value::Int(b)) => a.checked_add(*b).map(Value::Int).ok_or(EvaluationError::Overflow),
        (Value::Uint(a), Value::Uint(b)) => a.checked_add(*b).map(Value::Uint).ok_or(EvaluationError::Overflow),
        (Value::Double(a), Value::Double(b)) => Ok(Value::Double(a + b)),
        (Value::Duration(a), Value::Duration(b)) => {
            let sum: Option<SignedDuration> = a.checked_add(*b);
            sum.map(Value::Duration).ok_or(EvaluationError::Overflow)
        }
        (_, other) => Err(EvaluationError::NoSuchOverload(format!("sum of {}", other.type_name()))),
    }
}

fn min_or_max(a: &mut Arguments<'_>, wanted: Ordering) -> CallResult {
    let mut items = a.list(0)?.iter();
    let empty = || EvaluationError::invalid("min/max called on empty list");
    let mut best = items.next().ok_or_else(empty)?;
    for item in items {
        if order(item, best, a.budget)? == wanted {
            best = item;
        }
    }
    Ok(best.clone())
}

fn position<'a>(a: &mut Arguments<'a>, items: impl Iterator<Item = (usize, &'a Value)>) -> CallResult {
    let wanted = a.value(1)?;
    for (index, item) in items {
        if wanted.is_equal(item, a.budget)? {
            return Ok(Value::Int(i64::try_from(index).unwrap_or(i64::MAX)));
        }
    }
    Ok(Value::Int(-1))
}

fn distinct(a: &mut Arguments<'_>) -> CallResult {
    let mut unique: Vec<Value> = Vec::new();
    for item in a.list(0)? {
        let mut seen = false;
        for other in &unique {
            seen = seen || item.is_equal(other, a.budget)?;
        }
        if !seen {
            unique.push(item.clone());
        }
    }
    a.return_list(unique)
}

fn slice(a: &mut Arguments<'_>) -> CallResult {
    let (items, from, to) = (a.list(0)?, a.int(1)?, a.int(2)?);
    let range = usize::try_from(from).ok().zip(usize::try_from(to).ok());
    let part = range.and_then(|(from, to)| items.get(from..to));
    let part = part.ok_or_else(|| {
        EvaluationError::invalid(format!("cannot slice({from}, {to}), list has {} items", items.len()))
    })?;
    a.return_list(part.iter().cloned())
}

fn sort(a: &mut Arguments<'_>) -> CallResult {
    let items = a.list(0)?;
    charge_for_sort(items, a.budget)?;
    let mut sorted = items.to_vec();
    sorted.sort_by(|a, b| a.order(b).unwrap_or(Ordering::Equal));
    a.return_list(sorted)
}

/// Charges the cost of sorting in advance: each element is compared about log2(n) times, and each comparison reads its
/// whole text.
pub(crate) fn charge_for_sort<'a>(
    items: impl IntoIterator<Item = &'a Value, IntoIter: Clone>,
    budget: &mut Budget,
) -> Result<(), EvaluationError> {
    let mut items = items.into_iter();
    let original = items.clone();
    let Some(first) = items.next() else { return Ok(()) };
    let rounds = usize::try_from(original.clone().count().ilog2() + 1).unwrap_or(usize::MAX);
    for item in original {
        if item.order(first).is_none() {
            return Err(unordered_type_error(item));
        }
        let text = match item {
            Value::String(text) => text.len(),
            Value::Bytes(bytes) => bytes.len(),
            _ => 0,
        };
        budget.charge_items(rounds)?;
        budget.charge_bytes(text.saturating_mul(rounds))?;
    }
    Ok(())
}

fn flatten(a: &mut Arguments<'_>, depth: u32) -> CallResult {
    let mut items = a.list(0)?.to_vec();
    for _ in 0..depth {
        if !items.iter().any(|item| matches!(item, Value::List(_))) {
            break;
        }
        // Charge before allocating: the elements may be the same large list repeated many times.
        a.budget.charge_items(items.iter().map(length).fold(0, usize::saturating_add))?;
        items = items.into_iter().flat_map(inner).collect();
    }
    a.return_list(items)
}

fn length(item: &Value) -> usize {
    if let Value::List(inner) = item { inner.len() } else { 1 }
}

fn inner(item: Value) -> Vec<Value> {
    if let Value::List(inner) = item { inner.to_vec() } else { vec![item] }
}

fn range(a: &mut Arguments<'_>) -> CallResult {
    let end = a.int(0)?;
    a.budget.charge(u64::try_from(end).unwrap_or(0))?;
    Ok(Value::list((0..end).map(Value::Int)))
}
