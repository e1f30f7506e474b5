//! Takes one change out of an object and keeps the later ones: a three-way merge, backwards.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Map, Value};
use xebec_kinds::apply::{is_status_data, owners_without_change};

use crate::merge::LAST_APPLIED;

/// Follow from other changes, or cannot be written.
const SERVER_SET: [&str; 6] = [
    "metadata.generation",
    "metadata.managedFields",
    "metadata.deletionTimestamp",
    "metadata.deletionGracePeriodSeconds",
    "metadata.annotations.deployment.kubernetes.io/revision",
    "metadata.annotations.deprecated.daemonset.template.generation",
];

/// A field before the change, after it, and now.
type Versions<'a> = [Option<&'a Value>; 3];

/// Fails with the paths of the fields that were changed again.
pub(super) fn revert(before: &Value, after: &Value, current: &Value) -> Result<Value, Vec<String>> {
    let mut conflicts = Vec::new();
    let managers = [before, after, current].map(|version| &version["metadata"]["managedFields"]);
    let mut versions = [before, after].map(Value::clone);
    if !managers.into_iter().any(is_status_data) {
        versions.iter_mut().for_each(|version| version["status"] = Value::Null);
    }
    let mut reverted = Value::from(map("", [&versions[0], &versions[1], current].map(Some), &mut conflicts));
    if managers[0] != managers[1] {
        reverted["metadata"]["managedFields"] = owners_without_change(managers[0], managers[1], managers[2]);
    }
    if conflicts.is_empty() { Ok(reverted) } else { Err(conflicts) }
}

fn field(path: &str, versions: Versions<'_>, conflicts: &mut Vec<String>) -> Option<Value> {
    let [before, after, current] = versions;
    if before == after || current == before || SERVER_SET.contains(&path) {
        return current.cloned();
    }
    // Half of a container or a probe cannot be added or removed, unlike some of the labels.
    let is_key_map =
        ["data", "binaryData", "labels", "annotations"].iter().any(|name| path.rsplit('.').next() == Some(name));
    if versions.iter().all(|version| version.map_or(is_key_map, Value::is_object)) {
        let fields = map(path, versions, conflicts);
        return (!fields.is_empty() || before.is_some()).then(|| fields.into());
    }
    if current == after {
        return before.cloned();
    }
    if let Some(items) = named_list(path, versions, conflicts) {
        return Some(items.into());
    }
    if !path.ends_with(LAST_APPLIED) {
        conflicts.push(path.to_owned());
    } else if let [Some(before), Some(after), Some(current)] =
        versions.map(|text| serde_json::from_str::<Value>(text?.as_str()?).ok())
    {
        // kubectl's next apply removes only what this lists.
        return Some(
            format!("{}\n", Value::from(map("", [&before, &after, &current].map(Some), &mut Vec::new()))).into(),
        );
    }
    current.cloned()
}

fn map(path: &str, versions: Versions<'_>, conflicts: &mut Vec<String>) -> Map<String, Value> {
    let names: BTreeSet<&String> =
        versions.iter().filter_map(|version| (*version)?.as_object()).flat_map(Map::keys).collect();
    let member = |name: &String| {
        let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
        Some((name.clone(), field(&path, versions.map(|version| version?.get(name)), conflicts)?))
    };
    names.into_iter().filter_map(member).collect()
}

/// Merges containers, variables and the like by name. Returns `None` for other lists, and if the change reordered items.
fn named_list(path: &str, versions: Versions<'_>, conflicts: &mut Vec<String>) -> Option<Vec<Value>> {
    let [before, after, current] = versions.map(NamedItems::of);
    let lists = [before?, after?, current?];
    let [before, after, current] = &lists;
    if !before.shared_with(after).eq(after.shared_with(before)) {
        return None;
    }
    let mut order = current.order.clone();
    for (index, name) in before.order.iter().enumerate().filter(|(_, name)| !current.items.contains_key(*name)) {
        let predecessor =
            index.checked_sub(1).and_then(|index| order.iter().position(|known| *known == before.order[index]));
        order.insert(predecessor.map_or(0, |position| position + 1), name);
    }
    let item =
        |name| field(&format!("{path}[{name}]"), lists.each_ref().map(|list| list.items.get(name).copied()), conflicts);
    Some(order.into_iter().filter_map(item).collect())
}

struct NamedItems<'a> {
    order: Vec<&'a str>,
    items: BTreeMap<&'a str, &'a Value>,
}

impl<'a> NamedItems<'a> {
    fn of(list: Option<&'a Value>) -> Option<NamedItems<'a>> {
        let list = list.map_or(Some(&[][..]), |list| list.as_array().map(Vec::as_slice))?;
        let order = crate::commands::deploy::plan::item_names(list)?;
        Some(NamedItems { items: order.iter().copied().zip(list).collect(), order })
    }

    fn shared_with(&self, other: &Self) -> impl Iterator<Item = &&'a str> {
        self.order.iter().filter(|name| other.items.contains_key(*name))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// `a1 b2` is the variable `a` with the value 1, then `b` with 2.
    fn env(items: &str) -> Value {
        json!({"env": items.split(' ').map(|item| json!({"name": item[..1], "value": item[1..]})).collect::<Value>()})
    }

    #[test]
    fn later_changes_are_kept_unless_they_touch_the_same_field() {
        for ([before, after, current], expected) in [
            (["a1 b1", "a2 b1", "a2 b2 c1"], Ok("a1 b2 c1")),
            (["a1 b1 c1", "a1 c1", "z1 a1 c2"], Ok("z1 a1 b1 c2")),
            (["a1", "a1 b1", "a2 b1"], Ok("a2")),
            (["a1", "a2", "a1 b1"], Ok("a1 b1")),
            (["a1 b1", "b1 a1", "b1 a1"], Ok("a1 b1")),
            (["a1", "a2", "a3"], Err("env[a].value")),
            (["a1 b1", "a2 b1", "b1"], Err("env[a]")),
            (["a1", "a1 b1", "a1 b2"], Err("env[b]")),
            (["a1 b1", "b1 a1", "b1 a2"], Err("env")),
        ] {
            let expected = expected.map(env).map_err(|path| vec![path.to_owned()]);
            assert_eq!(revert(&env(before), &env(after), &env(current)), expected, "{before}, {after}, {current}");
        }
    }

    #[test]
    fn last_applied_configuration_is_reverted_too() {
        let applied = |items| json!({"metadata": {"annotations": {LAST_APPLIED: format!("{}\n", env(items))}}});
        assert_eq!(revert(&applied("a1 b1"), &applied("a1 c1"), &applied("a2 c1")), Ok(applied("a2 b1")));
    }

    #[test]
    fn keys_are_independent_and_server_fields_do_not_conflict() {
        let object = |version: u8, mut rest: Value| {
            rest["metadata"] = json!({"generation": version, "annotations": {LAST_APPLIED: version}});
            rest
        };
        let reverted = revert(
            &object(1, json!({"data": {"a": "1"}})),
            &object(2, json!({})),
            &object(3, json!({"data": {"b": "1"}})),
        );
        assert_eq!(reverted, Ok(object(3, json!({"data": {"a": "1", "b": "1"}}))));
    }
}
