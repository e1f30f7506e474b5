//! Locates the pod spec in an object, and the containers in it.

use anyhow::{Result, bail};
use serde_json::{Map, Value};

const CONTAINER_LISTS: [&str; 2] = ["initContainers", "containers"];

/// Wraps the patch of a pod spec into a patch of the whole object.
pub(super) fn patch(object: &Value, of_spec: impl FnOnce(&Value) -> Result<Value>) -> Result<Value> {
    let wrap = |inner, field: &&str| Value::Object(Map::from_iter([((*field).to_owned(), inner)]));
    Ok(path(object)?.iter().rev().fold(of_spec(spec(object)?)?, wrap))
}

/// Returns the pod spec of a pod or of a pod template.
pub(super) fn spec(object: &Value) -> Result<&Value> {
    Ok(path(object)?.iter().fold(object, |value, field| &value[*field]))
}

fn path(object: &Value) -> Result<&'static [&'static str]> {
    match object["kind"].as_str().unwrap_or_default() {
        "Pod" => Ok(&["spec"]),
        "CronJob" => Ok(&["spec", "jobTemplate", "spec", "template", "spec"]),
        _ if object["spec"]["template"]["spec"].is_object() => Ok(&["spec", "template", "spec"]),
        kind => bail!("the object is not a pod or does not have a pod template: {kind}"),
    }
}

/// Iterates over the init containers, then the regular ones.
pub(super) fn containers(spec: &Value) -> impl Iterator<Item = &Value> {
    CONTAINER_LISTS.into_iter().flat_map(|list| spec[list].as_array().into_iter().flatten())
}

/// Returns a patch of the containers. `change` returns `None` for a container that is unchanged.
pub(super) fn patch_containers(spec: &Value, change: impl Fn(&Value) -> Option<Value>) -> Value {
    let of_one = |container: &Value| {
        let mut changed = change(container)?;
        changed["name"] = container["name"].clone();
        Some(changed)
    };
    let of_list = |list: &str| -> Value { spec[list].as_array().into_iter().flatten().filter_map(of_one).collect() };
    let lists = CONTAINER_LISTS.into_iter().map(|list| (list.to_owned(), of_list(list)));
    Value::Object(lists.filter(|(_, changed)| changed != &Value::Array(Vec::new())).collect())
}

/// Whether the container's name matches a pattern in which `*` is a wildcard.
pub(super) fn name_matches(container: &Value, pattern: &str) -> bool {
    glob_matches(container["name"].as_str().unwrap_or_default(), pattern)
}

fn glob_matches(name: &str, pattern: &str) -> bool {
    let Some((prefix, rest)) = pattern.split_once('*') else { return name == pattern };
    let Some(mut name) = name.strip_prefix(prefix) else { return false };
    let (between, end) = rest.rsplit_once('*').unwrap_or(("", rest));
    for part in between.split('*').filter(|part| !part.is_empty()) {
        let Some((_, after)) = name.split_once(part) else { return false };
        name = after;
    }
    name.ends_with(end)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn patch_targets_the_pod_spec_of_each_kind() {
        let check = |object: &Value, expected: Value| {
            assert_eq!(patch(object, |_| Ok(json!({"a": 1}))).expect("the object has a pod spec"), expected);
        };
        check(&json!({"kind": "Pod"}), json!({"spec": {"a": 1}}));
        let set = json!({"kind": "StatefulSet", "spec": {"template": {"spec": {}}}});
        check(&set, json!({"spec": {"template": {"spec": {"a": 1}}}}));
        let job = json!({"spec": {"template": {"spec": {"a": 1}}}});
        check(&json!({"kind": "CronJob"}), json!({"spec": {"jobTemplate": job}}));
        assert!(patch(&json!({"kind": "ConfigMap"}), |_| Ok(Value::Null)).is_err());
    }

    #[test]
    fn star_matches_any_characters() {
        for (pattern, expected) in [("*", true), ("web", false), ("web-1", true), ("web*", true), ("*1", true)] {
            assert_eq!(glob_matches("web-1", pattern), expected, "{pattern}");
        }
        for (pattern, expected) in
            [("w*b*1", true), ("*e*b*", true), ("w*x*1", false), ("web-1*1", false), ("b*", false)]
        {
            assert_eq!(glob_matches("web-1", pattern), expected, "{pattern}");
        }
    }

    #[test]
    fn only_containers_that_change_are_named() {
        let spec = json!({"initContainers": [{"name": "i"}], "containers": [{"name": "a"}, {"name": "b"}]});
        let patch = patch_containers(&spec, |container| (container["name"] == "b").then(|| json!({"image": "x"})));
        assert_eq!(patch, json!({"containers": [{"name": "b", "image": "x"}]}));
        assert_eq!(patch_containers(&spec, |_| None), json!({}));
    }
}
