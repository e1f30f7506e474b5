//! Strategic merge patches, as kustomize applies them.
//!
//! Unlike the API server, kustomize puts the items that the patch names first in a keyed list, in the patch's order.
//! Items may have several keys: the same port number for TCP and UDP is two items. Lists in custom resources have no
//! keys and are replaced.

use anyhow::{bail, ensure};
use serde_json::{Map, Value, json};
use xebec_kinds::schema::{self, ApplyRule, Field, MergeRule, ValueType};

/// The patch directive: `delete`, `replace` or `merge`.
const PATCH_DIRECTIVE: &str = "$patch";

/// Returns `object` with `patch` applied.
pub(crate) fn apply_patch(object: &Value, patch: &Value) -> anyhow::Result<Value> {
    let text = |field: &str| object[field].as_str().unwrap_or_default();
    let (group, version) = text("apiVersion").split_once('/').unwrap_or(("", text("apiVersion")));
    let shape = schema::builtin().of_kind(group, version, text("kind")).map(ValueType::Object);
    Ok(merged(shape.as_ref(), object.clone(), patch)?.unwrap_or_default())
}

/// Whether the patch has directives that only the API server supports and kubectl generates: list orders and keys to
/// retain.
pub(crate) fn has_server_only_directives(patch: &Value) -> bool {
    match patch {
        Value::Array(items) => items.iter().any(has_server_only_directives),
        Value::Object(fields) => fields.iter().any(|(name, value)| {
            (name.starts_with('$') && name != PATCH_DIRECTIVE) || has_server_only_directives(value)
        }),
        _ => false,
    }
}

/// Merges one value. Returns `None` if the patch deletes it.
fn merged(shape: Option<&ValueType>, old: Value, patch: &Value) -> anyhow::Result<Option<Value>> {
    let Value::Object(changes) = patch else { return Ok(Some(patch.clone()).filter(|patch| !patch.is_null())) };
    let mut fields = match (changes.get(PATCH_DIRECTIVE).and_then(Value::as_str), old) {
        (Some("delete"), _) => return Ok(None),
        (None | Some("merge"), Value::Object(old)) => old,
        (None | Some("merge" | "replace"), _) => Map::new(),
        (Some(directive), _) => bail!("{PATCH_DIRECTIVE} must be delete, replace or merge, not {directive}"),
    };
    for (name, change) in changes.iter().filter(|(name, _)| *name != PATCH_DIRECTIVE) {
        let old = fields.remove(name).unwrap_or_default();
        if let Some(new) = field(shape, name, old, change)? {
            fields.insert(name.clone(), new);
        }
    }
    Ok(Some(Value::Object(fields)))
}

fn field(shape: Option<&ValueType>, name: &str, old: Value, change: &Value) -> anyhow::Result<Option<Value>> {
    let known = match shape {
        Some(ValueType::Object(id)) => schema::builtin().get(*id).field(name),
        Some(ValueType::Map(item)) => return merged(Some(item), old, change),
        _ => None,
    };
    match (known, change) {
        (Some(Field { merge: MergeRule::Key(key), shape: ValueType::List(item), apply, .. }), Value::Array(items)) => {
            let keys: Vec<&str> = match apply {
                ApplyRule::Map(keys) => keys.iter().map(|key| &**key).collect(),
                _ => vec![&**key],
            };
            list(item, &keys, old, items).map(Some)
        }
        (Some(Field { merge: MergeRule::Set, .. }), Value::Array(items)) => Ok(Some(set(old, items))),
        _ => merged(known.map(|known| &known.shape), old, change),
    }
}

/// Merges a set: the patch's values first, then the remaining ones.
fn set(old: Value, items: &[Value]) -> Value {
    let mut merged = items.to_vec();
    let old = old.as_array().into_iter().flatten();
    merged.extend(old.filter(|known| !items.contains(known)).cloned());
    Value::Array(merged)
}

fn list(shape: &ValueType, keys: &[&str], old: Value, items: &[Value]) -> anyhow::Result<Value> {
    let replaces = |item: &Value| *item == json!({ PATCH_DIRECTIVE: "replace" });
    let mut old: Vec<Option<Value>> = match old {
        Value::Array(old) if !items.iter().any(replaces) => old.into_iter().map(Some).collect(),
        _ => Vec::new(),
    };
    let keys = used_keys(keys, old.iter().flatten().chain(items));
    let mut first = Vec::new();
    for change in items.iter().filter(|item| !replaces(item)) {
        ensure!(keys.iter().any(|key| !change[*key].is_null()), "an item has no {}: {change}", keys.join(", "));
        let index = old.iter().position(|known| known.as_ref().is_some_and(|known| is_same(&keys, known, change)));
        let before = index.and_then(|index| old[index].take()).unwrap_or_default();
        let after = merged(Some(shape), before, change)?;
        match index {
            Some(index) if keys.len() > 1 => old[index] = after,
            _ => first.extend(after),
        }
    }
    first.extend(old.into_iter().flatten());
    Ok(Value::Array(first))
}

/// Returns the keys that at least one item has.
fn used_keys<'a, 'b>(keys: &[&'a str], items: impl Iterator<Item = &'b Value>) -> Vec<&'a str> {
    let items: Vec<&Value> = items.collect();
    let is_used = |key: &&str| items.iter().any(|item| !item[*key].is_null());
    let used_keys: Vec<&str> = keys.iter().copied().filter(is_used).collect();
    if used_keys.is_empty() { keys.to_vec() } else { used_keys }
}

/// Whether two items have the same keys. A missing key matches any value.
fn is_same(keys: &[&str], left: &Value, right: &Value) -> bool {
    let mut pairs =
        keys.iter().map(|key| (&left[*key], &right[*key])).filter(|(left, right)| !left.is_null() && !right.is_null());
    pairs.clone().next().is_some() && pairs.all(|(left, right)| left == right)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn port(text: &str) -> Value {
        let parts: Vec<&str> = text.split('/').collect();
        let mut port = json!({"containerPort": parts[0].parse::<u32>().unwrap(), "name": parts[2]});
        if parts[1] != "-" {
            port["protocol"] = json!(parts[1]);
        }
        port
    }

    /// Returns a container's ports after a patch. Each is written as `80/TCP/name`, with `-` for no protocol.
    fn ports(old: &str, patch: &str) -> String {
        let read = |text: &str| {
            let ports: Vec<Value> = text.split_whitespace().map(port).collect();
            json!({"apiVersion": "v1", "kind": "Pod", "spec": {"containers": [{"name": "c", "ports": ports}]}})
        };
        let after = apply_patch(&read(old), &read(patch)).unwrap();
        let ports = after["spec"]["containers"][0]["ports"].as_array().unwrap();
        let text = |port: &Value| {
            let protocol = port["protocol"].as_str().unwrap_or("-");
            format!("{}/{protocol}/{}", port["containerPort"], port["name"].as_str().unwrap_or_default())
        };
        ports.iter().map(text).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn ports_are_keyed_by_number_and_protocol() {
        assert_eq!(ports("53/TCP/a 53/UDP/b", "53/UDP/c"), "53/TCP/a 53/UDP/c");
        assert_eq!(ports("53/TCP/a", "53/UDP/b"), "53/UDP/b 53/TCP/a");
        assert_eq!(ports("80/-/a 81/-/b", "82/-/c 81/-/d"), "82/-/c 81/-/d 80/-/a");
        assert_eq!(ports("80/-/a", "80/TCP/b"), "80/TCP/b");
    }

    #[test]
    fn unknown_directive_and_missing_key_are_rejected() {
        let object = json!({"apiVersion": "v1", "kind": "Pod", "spec": {"containers": [{"name": "c"}]}});
        assert!(apply_patch(&object, &json!({"spec": {PATCH_DIRECTIVE: "remove"}})).is_err());
        assert!(apply_patch(&object, &json!({"spec": {"containers": [{"image": "x"}]}})).is_err());
    }
}
