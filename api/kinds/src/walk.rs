//! Visits the fields of a JSON object that match a path pattern.
//!
//! `spec.tls[].hosts[]` matches each host of each entry, and `spec.hard{}` each value of a map. A path that does not
//! end in brackets also matches an absent field, provided that its parent exists. `spec` always counts as existing.

use std::sync::LazyLock;

use serde_json::Value;
use xebec_model::field::FieldPath;

static EMPTY: LazyLock<Value> = LazyLock::new(|| Value::Object(serde_json::Map::new()));

/// The current position of a walk. Most fields are valid, so the [`FieldPath`] is only built on demand.
pub(crate) enum Position<'a> {
    Start(&'a FieldPath),
    Field(&'a Position<'a>, &'a str),
    Item(&'a Position<'a>, usize),
    Entry(&'a Position<'a>, &'a str),
}

impl Position<'_> {
    pub(crate) fn path(&self) -> FieldPath {
        match self {
            Position::Start(path) => (*path).clone(),
            Position::Field(parent, name) => parent.path().child(name),
            Position::Item(list, index) => list.path().index(*index),
            Position::Entry(map, key) => map.path().key(key),
        }
    }
}

/// Calls `callback` for each field below `parent` that matches the path. `at` is the position of `parent`.
pub(crate) fn visit(parent: &Value, path: &str, at: &Position<'_>, callback: &mut dyn FnMut(&Position<'_>, &Value)) {
    let (segment, rest) = path.split_once('.').unwrap_or((path, ""));
    let (name, iterates) = match (segment.strip_suffix("[]"), segment.strip_suffix("{}")) {
        (Some(name), _) | (_, Some(name)) => (name, true),
        _ => (segment, false),
    };
    let Some(map) = parent.as_object() else { return };
    let missing = if name == "spec" && !rest.is_empty() { &*EMPTY } else { &Value::Null };
    let found = map.get(name).unwrap_or(missing);
    let at = Position::Field(at, name);
    let mut descend = |value: &Value, at: &Position<'_>| match rest {
        "" => callback(at, value),
        rest => visit(value, rest, at, callback),
    };
    match found {
        Value::Array(items) if iterates => {
            items.iter().enumerate().for_each(|(index, item)| descend(item, &Position::Item(&at, index)))
        }
        Value::Object(items) if iterates => {
            items.iter().for_each(|(key, item)| descend(item, &Position::Entry(&at, key)))
        }
        _ if iterates => {}
        value => descend(value, &at),
    }
}

/// Calls `visit` with the parent object and the name of each field that matches the path. Parents must exist, except
/// `spec`, which is created if it is missing.
pub(crate) fn visit_mut(object: &mut Value, path: &str, visit: &mut dyn FnMut(&mut Value, &str)) {
    let Some((segment, rest)) = path.split_once('.') else { return visit(object, path) };
    if let Some(name) = segment.strip_suffix("[]") {
        return xebec_model::value::items(object, name).for_each(|item| visit_mut(item, rest, visit));
    }
    let next = match segment {
        "spec" => xebec_model::value::child(object, segment),
        _ => xebec_model::value::existing(object, segment),
    };
    if let Some(next) = next {
        visit_mut(next, rest, visit);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn paths_traverse_lists_and_maps() {
        let object = json!({"a": [{"b": {"x": 1, "y": 2}}, {"b": {}}, {}], "c": 3});
        let check = |path: &str, expect: &[&str]| {
            let mut found = Vec::new();
            let start = FieldPath::default();
            visit(&object, path, &Position::Start(&start), &mut |at, value| {
                found.push(format!("{}={value}", at.path()))
            });
            assert_eq!(found, expect, "{path}");
        };
        check("c", &["c=3"]);
        check("d", &["d=null"]);
        check("a[].b{}", &["a[0].b[x]=1", "a[0].b[y]=2"]);
        check("a[].b.x", &["a[0].b.x=1", "a[1].b.x=null"]);
        check("d.e", &[]);
        check("spec.e", &["spec.e=null"]);
    }
}
