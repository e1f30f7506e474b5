//! Computes the changed fields of an object, by path.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::merge::LAST_APPLIED;

/// Metadata that the server sets.
const SERVER_SET_METADATA: [&str; 7] =
    ["creationTimestamp", "generation", "managedFields", "resourceVersion", "selfLink", "uid", "deletionTimestamp"];

/// A changed field.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::commands) struct FieldChange {
    /// Such as `spec.template.spec.containers[app].image`.
    pub(in crate::commands) path: String,
    /// The old and new value; `None` if the field is absent.
    pub(in crate::commands) values: [Option<Value>; 2],
    /// Whether it belongs to a Secret, so that neither value may be shown.
    pub(in crate::commands) is_secret: bool,
}

/// Returns the user-specified fields that differ between `before` and `after`.
pub(in crate::commands) fn changed(before: &Value, after: &Value) -> Vec<FieldChange> {
    let mut found = Vec::new();
    let both = [before, after].map(user_fields);
    ComparedField { path: String::new(), is_secret: false }.compare(both.each_ref().map(Some), &mut found);
    found
}

/// Whether two states differ only in what the server and controllers write.
pub(in crate::commands) fn is_unchanged(before: &Value, after: &Value) -> bool {
    user_fields(before) == user_fields(after)
}

/// Returns the object without its status and server-set metadata.
fn user_fields(object: &Value) -> Value {
    let mut object = object.clone();
    let keeps_status = xebec_kinds::apply::is_status_data(&object["metadata"]["managedFields"]);
    let Some(fields) = object.as_object_mut() else { return object };
    fields.retain(|name, _| keeps_status || name != "status");
    if let Some(metadata) = fields.get_mut("metadata").and_then(Value::as_object_mut) {
        metadata.retain(|name, _| !SERVER_SET_METADATA.contains(&name.as_str()));
        let annotations = metadata.get_mut("annotations").and_then(Value::as_object_mut);
        let is_now_empty =
            annotations.is_some_and(|annotations| annotations.remove(LAST_APPLIED).is_some() && annotations.is_empty());
        if is_now_empty {
            metadata.remove("annotations");
        }
    }
    object
}

/// The path being compared, and whether it is inside a Secret.
struct ComparedField {
    path: String,
    is_secret: bool,
}

impl ComparedField {
    fn compare(&self, values: [Option<&Value>; 2], found: &mut Vec<FieldChange>) {
        if values[0] == values[1] {
            return;
        }
        match values {
            [Some(Value::Object(before)), Some(Value::Object(after))] => {
                let is_secret = self.is_secret || values.into_iter().flatten().any(|object| object["kind"] == "Secret");
                for name in before.keys().chain(after.keys()).collect::<BTreeSet<_>>() {
                    ComparedField { path: self.member(name), is_secret }
                        .compare([before.get(name), after.get(name)], found);
                }
            }
            [Some(Value::Array(before)), Some(Value::Array(after))] => self.compare_lists([before, after], found),
            _ => found.push(self.field(values.map(|value| value.cloned()))),
        }
    }

    /// Items with names, such as containers and environment variables, are matched by name, and others by index.
    fn compare_lists(&self, [before, after]: [&[Value]; 2], found: &mut Vec<FieldChange>) {
        let (Some(old), Some(new)) = (names(before), names(after)) else {
            for index in 0..before.len().max(after.len()) {
                self.item(&index.to_string()).compare([before.get(index), after.get(index)], found);
            }
            return;
        };
        for name in old.iter().chain(&new).collect::<BTreeSet<_>>() {
            let named = |items: &[Value], names: &[&str]| {
                let index = names.iter().position(|known| known == name)?;
                items.get(index).cloned()
            };
            let (before, after) = (named(before, &old), named(after, &new));
            self.item(name).compare([before.as_ref(), after.as_ref()], found);
        }
        let order = |own_names: &[&str], others: &[&str]| -> Vec<String> {
            own_names.iter().filter(|name| others.contains(name)).map(|name| (*name).to_owned()).collect()
        };
        let (before, after) = (order(&old, &new), order(&new, &old));
        if before != after {
            found.push(self.field([before, after].map(|names| Some(json!(names)))));
        }
    }

    fn field(&self, values: [Option<Value>; 2]) -> FieldChange {
        let is_secret = self.is_secret || values.iter().flatten().any(holds_secret);
        FieldChange { path: self.path.clone(), values, is_secret }
    }

    fn item(&self, name: &str) -> ComparedField {
        ComparedField { path: format!("{}[{name}]", self.path), is_secret: self.is_secret }
    }

    /// Names with dots or slashes, such as label keys, go in brackets.
    fn member(&self, name: &str) -> String {
        match self.path.as_str() {
            "" => name.to_owned(),
            path if name.contains(['.', '/']) => format!("{path}[{name}]"),
            path => format!("{path}.{name}"),
        }
    }
}

/// Whether the value contains a Secret; some kinds embed whole objects.
fn holds_secret(value: &Value) -> bool {
    match value {
        Value::Object(fields) => value["kind"] == "Secret" || fields.values().any(holds_secret),
        Value::Array(items) => items.iter().any(holds_secret),
        _ => false,
    }
}

/// Returns the names of the items, if each has a unique one.
pub(in crate::commands) fn names(items: &[Value]) -> Option<Vec<&str>> {
    let names: Vec<&str> = items.iter().map(|item| item["name"].as_str()).collect::<Option<_>>()?;
    let unique: BTreeSet<&str> = names.iter().copied().collect();
    (unique.len() == names.len()).then_some(names)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(before: Value, after: Value, expect: &[(&str, Value, Value)]) {
        let value = |value: &Option<Value>| value.clone().unwrap_or_default();
        let found = changed(&before, &after);
        let found: Vec<_> =
            found.iter().map(|field| (field.path.as_str(), value(&field.values[0]), value(&field.values[1]))).collect();
        assert_eq!(found, expect);
    }

    #[test]
    fn fields_are_named_by_their_paths() {
        let web = |replicas: u8, image: &str, env: Value| {
            let containers = json!([{"name": "log", "image": "log:1"}, {"name": "app", "image": image, "env": env}]);
            json!({"spec": {"replicas": replicas, "containers": containers}, "status": {"replicas": replicas}})
        };
        let level = json!({"name": "LEVEL", "value": "debug"});
        check(
            web(2, "web:1", json!([])),
            web(5, "web:2", json!([level])),
            &[
                ("spec.containers[app].env[LEVEL]", Value::Null, level),
                ("spec.containers[app].image", json!("web:1"), json!("web:2")),
                ("spec.replicas", json!(2), json!(5)),
            ],
        );
    }

    #[test]
    fn unnamed_items_compare_by_index_and_named_items_detect_reordering() {
        let args = |args: Value| json!({"args": args});
        check(
            args(json!(["a", "b"])),
            args(json!(["a", "c", "d"])),
            &[("args[1]", json!("b"), json!("c")), ("args[2]", Value::Null, json!("d"))],
        );
        let [a, b] = ["a", "b"].map(|name| json!({ "name": name }));
        let order = |names: [&Value; 2]| json!({"env": names});
        check(order([&a, &b]), order([&b, &a]), &[("env", json!(["a", "b"]), json!(["b", "a"]))]);
    }

    #[test]
    fn server_set_fields_are_not_changes() {
        let object = |revision: &str, annotations: Value| json!({"metadata": {"resourceVersion": revision, "managedFields": [revision], "annotations": annotations}});
        check(object("1", json!({LAST_APPLIED: "{}"})), json!({"metadata": {}}), &[]);
        let note = |text: &str| object("2", json!({LAST_APPLIED: text, "example.org/note": text}));
        check(note("a"), note("b"), &[("metadata.annotations[example.org/note]", json!("a"), json!("b"))]);
    }

    #[test]
    fn secret_fields_are_marked_even_in_embedded_objects() {
        let secret = |value: &str| json!({"kind": "Secret", "data": {"password": value}});
        let bundle = |value: &str| json!({"kind": "Bundle", "replicas": value, "items": [secret(value)]});
        let marked = |before: Value, after: Value| {
            changed(&before, &after).into_iter().map(|field| (field.path, field.is_secret)).collect::<Vec<_>>()
        };
        assert_eq!(marked(secret("a"), secret("b")), [("data.password".to_owned(), true)]);
        let expect = [("items[0].data.password".to_owned(), true), ("replicas".to_owned(), false)];
        assert_eq!(marked(bundle("a"), bundle("b")), expect);
        assert_eq!(marked(json!({"kind": "Bundle"}), bundle("a"))[0], ("items".to_owned(), true));
    }
}
