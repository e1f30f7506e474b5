//! Helpers for associative lists, whose items are identified by value or by keys.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::element::Element;
use super::type_ref::KeyedList;

/// List items grouped by identity. An invalid list may contain duplicates.
pub(super) type Grouped<'a> = BTreeMap<Element, Vec<&'a Value>>;

/// Returns the path element of the item at `index`: its keys, or its index if a required key is missing.
pub(super) fn element_at(items: KeyedList<'_>, index: usize, item: &Value) -> Element {
    items.element(item).unwrap_or(Element::Index(index))
}

/// Groups the items of a keyed list by their keys.
pub(super) fn group<'a>(items: KeyedList<'_>, list: &'a [Value]) -> Grouped<'a> {
    let mut out = Grouped::new();
    for (index, item) in list.iter().enumerate() {
        out.entry(element_at(items, index, item)).or_default().push(item);
    }
    out
}

/// Returns the path elements of a set.
pub(super) fn values_of(list: &[Value]) -> BTreeSet<Element> {
    list.iter().map(Element::value).collect()
}

/// Returns the order of a merged list. Items in `wanted` keep their order. An item found only in `present` is placed
/// before the next shared item that follows it there, unless that item was already placed.
pub(super) fn order(present: &[Element], wanted: &[Element]) -> Vec<Element> {
    let (known, named): (BTreeSet<&Element>, BTreeSet<&Element>) = (present.iter().collect(), wanted.iter().collect());
    let mut out = Vec::with_capacity(present.len() + wanted.len());
    let mut rest = present.iter().peekable();
    for (element, next) in wanted.iter().zip(next_shared(wanted, &known)) {
        while let Some(item) = rest.next_if(|item| Some(*item) != next) {
            out.extend((!named.contains(item)).then(|| item.clone()));
        }
        rest.next_if(|_| next == Some(element));
        out.push(element.clone());
    }
    out.extend(rest.filter(|item| !named.contains(item)).cloned());
    out
}

/// For each item of `wanted`, returns the first item at or after it that is in `known`.
fn next_shared<'a>(wanted: &'a [Element], known: &BTreeSet<&Element>) -> Vec<Option<&'a Element>> {
    let mut next = None;
    let backwards = wanted.iter().rev().map(|element| {
        next = if known.contains(element) { Some(element) } else { next };
        next
    });
    let mut out: Vec<_> = backwards.collect();
    out.reverse();
    out
}
