//! Strategic merge patches, as kustomize applies them.
//!
//! Unlike the API server, kustomize puts the items that the patch names first in a keyed list, in the patch's order.
//! Items may have several keys: the same port number for TCP and UDP is two items. Lists in custom resources have no
//! keys and are replaced.

use anyhow::{bail, ensure};
use serde_json::{Map, Value, json};
use xebec_kinds::schema::{self, ApplyRule, Field, MergeRule, ValueType};

use crate::kinds;
use crate::notation::Notation;

const SERVER_ONLY_DIRECTIVES: [&str; 3] = ["$setElementOrder/", "$deleteFromPrimitiveList/", "$retainKeys"];
/// The patch directive: `delete`, `replace` or `merge`.
const PATCH_DIRECTIVE: &str = "$patch";

/// Returns `object` with `patch` applied.
pub(crate) fn apply_patch(object: &Value, patch: &Value, notation: &Notation) -> anyhow::Result<Value> {
    Ok(merged(None, object.clone(), patch, notation)?.unwrap_or_default())
}

/// Whether the patch has directives that only the API server supports and kubectl generates: list orders and keys to
/// retain.
pub(crate) fn has_server_only_directives(patch: &Value) -> bool {
    match patch {
        Value::Array(items) => items.iter().any(has_server_only_directives),
        Value::Object(fields) => fields.iter().any(|(name, value)| {
            SERVER_ONLY_DIRECTIVES.iter().any(|directive| name.starts_with(directive))
                || has_server_only_directives(value)
        }),
        _ => false,
    }
}

/// Merges one value. Returns `None` if the patch deletes it.
fn merged(shape: Option<&ValueType>, old: Value, patch: &Value, notation: &Notation) -> anyhow::Result<Option<Value>> {
    let Value::Object(changes) = patch else { return Ok(Some(patch.clone()).filter(|patch| !patch.is_null())) };
    // A built-in object has its merge keys even inside a custom resource.
    let own_shape = kinds::shape(&old);
    let shape = shape.or(own_shape.as_ref());
    let mut fields = match (changes.get(PATCH_DIRECTIVE).and_then(Value::as_str), old) {
        (Some("delete"), _) => return Ok(None),
        (None | Some("merge"), Value::Object(old)) => old,
        (None | Some("merge" | "replace"), _) => Map::new(),
        (Some(directive), _) => bail!("{PATCH_DIRECTIVE} must be delete, replace or merge, not {directive}"),
    };
    // A patch also removes blank fields and repeated list items from the parts that it does not name.
    fields.retain(|name, value| !value.is_null() || !notation.is_blank(name));
    for (name, value) in fields.iter_mut().filter(|(name, _)| !changes.contains_key(*name)) {
        let no_change = match value {
            Value::Object(_) => json!({}),
            Value::Array(_) if is_merged_list(known_field(shape, name)) => json!([]),
            _ => continue,
        };
        *value = field(shape, name, value.take(), &no_change, notation)?.unwrap_or_default();
    }
    for (name, change) in changes.iter().filter(|(name, _)| *name != PATCH_DIRECTIVE) {
        let old = fields.remove(name).unwrap_or_default();
        if let Some(new) = field(shape, name, old, change, notation)? {
            fields.insert(name.clone(), new);
        }
    }
    Ok(Some(Value::Object(fields)))
}

fn known_field(shape: Option<&ValueType>, name: &str) -> Option<&'static Field> {
    let Some(ValueType::Object(id)) = shape else { return None };
    schema::builtin().get(*id).field(name).filter(|_| !kinds::NEWER_LISTS.contains(&name))
}

fn is_merged_list(field: Option<&Field>) -> bool {
    matches!(field, Some(Field { merge: MergeRule::Key(_) | MergeRule::Set, shape: ValueType::List(_), .. }))
}

fn field(
    shape: Option<&ValueType>,
    name: &str,
    old: Value,
    change: &Value,
    notation: &Notation,
) -> anyhow::Result<Option<Value>> {
    // The new value inherits the quotes of the old one.
    if (change.is_number() || change.is_boolean()) && old.as_str().is_some_and(|old| notation.is_quoted(name, old)) {
        return Ok(Some(Value::from(change.to_string())));
    }
    if let Some(ValueType::Map(item)) = shape {
        return merged(Some(item), old, change, notation);
    }
    let known = known_field(shape, name);
    match (known, change) {
        (_, Value::Array(items)) if is_merged_list(known) && items.contains(&directive("delete")) => Ok(None),
        (Some(Field { merge: MergeRule::Key(key), shape: ValueType::List(item), apply, .. }), Value::Array(items)) => {
            let keys: Vec<&str> = match apply {
                ApplyRule::Map(keys) => keys.iter().map(|key| &**key).collect(),
                _ => vec![&**key],
            };
            list(item, &keys, old, items, notation).map(Some)
        }
        (Some(Field { merge: MergeRule::Set, .. }), Value::Array(items)) => Ok(Some(set(old, items))),
        _ => merged(known.map(|known| &known.shape), old, change, notation),
    }
}

/// Merges a set: the patch's values first, then the remaining ones.
fn set(old: Value, items: &[Value]) -> Value {
    let mut merged = items.to_vec();
    let old = old.as_array().into_iter().flatten();
    merged.extend(old.filter(|known| !items.contains(known) && !items.contains(&directive("replace"))).cloned());
    merged.retain(|item| item.get(PATCH_DIRECTIVE).is_none());
    Value::Array(merged)
}

/// Returns the list item that gives a directive for the whole list.
fn directive(word: &str) -> Value {
    json!({ PATCH_DIRECTIVE: word })
}

fn list(shape: &ValueType, keys: &[&str], old: Value, items: &[Value], notation: &Notation) -> anyhow::Result<Value> {
    let mut old = match old {
        Value::Array(old) if !items.contains(&directive("replace")) => old,
        _ => Vec::new(),
    };
    let is_new_list = old.is_empty();
    let keys = used_keys(keys, old.iter().chain(items));
    for item in old.iter_mut().filter(|item| item.is_object()) {
        *item = merged(Some(shape), item.take(), &json!({}), notation)?.unwrap_or_default();
    }
    let mut result = Vec::new();
    for (position, change) in items.iter().enumerate() {
        let is_changed = |known: &Value| is_same(&keys, known, change);
        let is_repeated = !is_new_list && items[..position].iter().any(is_changed);
        if is_repeated || *change == directive("replace") || *change == directive("merge") {
            continue;
        }
        // A deletion without a key matches every item that the patch has not named yet.
        if change[PATCH_DIRECTIVE] == "delete" && keys.iter().all(|key| change[*key].is_null()) {
            old.clear();
            continue;
        }
        ensure!(
            keys.iter().any(|key| !change[*key].is_null()),
            "an item has no {}: {change}; add it to the patch",
            keys.join(", ")
        );
        let known = old.iter_mut().find(|known| is_changed(known));
        // kustomize neither merges nor adds a port that omits the protocol of an existing one.
        if known.as_ref().is_some_and(|known| keys.iter().any(|key| change[*key].is_null() && !known[*key].is_null())) {
            continue;
        }
        match (merged(Some(shape), known.as_deref().cloned().unwrap_or_default(), change, notation)?, known) {
            (None, _) => old.retain(|known| !is_changed(known)),
            (Some(after), Some(known)) => {
                known.clone_from(&after);
                result.push(after);
            }
            (Some(after), None) => put(&mut result, &keys, after),
        }
    }
    for item in old {
        put(&mut result, &keys, item);
    }
    Ok(Value::Array(result))
}

/// Adds an item, or replaces the one with the same keys: in place if there is one key, otherwise at the end.
fn put(items: &mut Vec<Value>, keys: &[&str], item: Value) {
    let is_repeated = |known: &Value| is_same(keys, known, &item) && keys.iter().all(|key| known[*key] == item[*key]);
    if keys.len() > 1 {
        items.retain(|known| !is_repeated(known));
    }
    match items.iter().position(is_repeated) {
        Some(index) => items[index] = item,
        None => items.push(item),
    }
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

    fn apply_patch(object: &Value, patch: &Value) -> anyhow::Result<Value> {
        super::apply_patch(object, patch, &Notation::default())
    }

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
