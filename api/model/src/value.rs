//! Helpers that read and default JSON values with Go's semantics.
//!
//! Kubernetes types are Go structs, so an empty string and a `null` field both count as unset. Defaulting and printing
//! work on [`Value`] and share that rule through this module.

use serde_json::{Map, Value};

pub type Object = Map<String, Value>;

/// Looks up a JSON pointer. Faster than [`Value::pointer`], which allocates to unescape every segment although few need
/// it.
fn lookup<'a>(value: &'a Value, pointer: &str) -> Option<&'a Value> {
    let mut names = pointer.split('/');
    if names.next() != Some("") || pointer.contains('~') {
        return value.pointer(pointer);
    }
    names.try_fold(value, |value, name| match value {
        Value::Object(map) => map.get(name),
        Value::Array(_) => value.pointer(&format!("/{name}")),
        _ => None,
    })
}

/// Returns the string at a JSON pointer, unless it is absent or empty.
pub fn text<'a>(value: &'a Value, pointer: &str) -> Option<&'a str> {
    lookup(value, pointer).and_then(Value::as_str).filter(|s| !s.is_empty())
}

/// Returns the integer at a JSON pointer.
pub fn number(value: &Value, pointer: &str) -> Option<i64> {
    lookup(value, pointer).and_then(Value::as_i64)
}

/// Returns the list at a JSON pointer, or an empty slice if there is none.
pub fn list<'a>(value: &'a Value, pointer: &str) -> &'a [Value] {
    lookup(value, pointer).and_then(Value::as_array).map_or(&[], Vec::as_slice)
}

/// Iterates over the entries of the object at a JSON pointer, if there is one.
pub fn entries<'a>(value: &'a Value, pointer: &str) -> impl Iterator<Item = (&'a String, &'a Value)> {
    lookup(value, pointer).and_then(Value::as_object).into_iter().flatten()
}

/// Whether the value is `null` or the empty string. The caller handles absent fields.
pub fn is_unset(value: &Value) -> bool {
    value.is_null() || value.as_str() == Some("")
}

/// Returns the object at `key`, creating it if it is missing. Returns `None` if the value has another type, which
/// validation reports.
pub fn child<'a>(parent: &'a mut Value, key: &str) -> Option<&'a mut Value> {
    if parent.is_null() {
        *parent = Value::Object(Map::new());
    }
    let slot = parent.as_object_mut()?.entry(key).or_insert(Value::Null);
    if slot.is_null() {
        *slot = Value::Object(Map::new());
    }
    slot.is_object().then_some(slot)
}

/// Returns the object at `key`, if it exists.
pub fn existing<'a>(parent: &'a mut Value, key: &str) -> Option<&'a mut Value> {
    parent.get_mut(key).filter(|v| v.is_object())
}

/// Iterates over the items of the list at `key`, if there is one.
pub fn items<'a>(parent: &'a mut Value, key: &str) -> impl Iterator<Item = &'a mut Value> {
    parent.get_mut(key).and_then(Value::as_array_mut).into_iter().flatten()
}

/// Sets `key` unless it is already set.
pub fn fill(parent: &mut Value, key: &str, default: impl Into<Value>) {
    let Some(map) = parent.as_object_mut() else { return };
    if map.get(key).is_none_or(is_unset) {
        map.insert(key.to_owned(), default.into());
    }
}

/// Like [`fill`], for numbers where zero means unset.
pub fn fill_number(parent: &mut Value, key: &str, default: i64) {
    let Some(map) = parent.as_object_mut() else { return };
    if map.get(key).is_none_or(|v| is_unset(v) || v.as_i64() == Some(0)) {
        map.insert(key.to_owned(), default.into());
    }
}

/// Removes all `null` fields at any depth: they mean the same as absent fields and would make equal objects compare
/// unequal. Lists keep their length.
pub fn drop_nulls(value: &mut Value) {
    match value {
        Value::Object(map) => {
            map.retain(|_, inner| !inner.is_null());
            map.values_mut().for_each(drop_nulls);
        }
        Value::Array(items) => items.iter_mut().for_each(drop_nulls),
        _ => {}
    }
}

/// Returns the nesting depth of objects and lists. Recursive, so use it only on values that were decoded with a depth
/// limit.
pub fn depth(value: &Value) -> usize {
    match value {
        Value::Array(items) => 1 + items.iter().map(depth).max().unwrap_or(0),
        Value::Object(map) => 1 + map.values().map(depth).max().unwrap_or(0),
        _ => 0,
    }
}
