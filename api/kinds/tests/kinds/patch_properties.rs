//! Property tests of patches: applying the diff of two objects to the first yields the second.

use std::collections::BTreeMap;

use proptest::prelude::*;
use serde_json::{Map, Value, json};
use xebec_kinds::Kind;
use xebec_kinds::patch::{self, PatchKind};
use xebec_kinds::schema::{self, Field, MergeRule, Schema, TypeId, ValueType};

use crate::generator::Generator;
use crate::kind;

/// Generates Deployments with containers, environment variables, labels, finalizers and either update strategy.
fn object() -> impl Strategy<Value = Value> {
    let variables = proptest::collection::btree_map("[A-C]", "[xyz]", 0..3);
    let containers = proptest::collection::btree_map("[a-d]", ("[xyz]", variables), 0..4);
    let containers = containers.prop_map(|map| map.into_iter().collect::<Vec<_>>()).prop_shuffle();
    let finalizers = proptest::collection::btree_set("x/[a-d]", 0..4);
    let finalizers = finalizers.prop_map(|set| set.into_iter().collect::<Vec<_>>()).prop_shuffle();
    let labels = proptest::collection::btree_map("[a-d]", "[xyz]", 0..4);
    (containers, finalizers, labels, any::<bool>()).prop_map(|(containers, finalizers, labels, rolling)| {
        let container = |(name, (image, env)): &(String, (String, BTreeMap<String, String>))| {
            let env: Vec<Value> = env.iter().map(|(name, value)| json!({ "name": name, "value": value })).collect();
            json!({ "name": name, "image": image, "env": env })
        };
        let containers: Vec<Value> = containers.iter().map(container).collect();
        let strategy = match rolling {
            true => json!({ "type": "RollingUpdate", "rollingUpdate": { "maxSurge": 1 } }),
            false => json!({ "type": "Recreate" }),
        };
        json!({
            "metadata": { "labels": labels, "finalizers": finalizers },
            "spec": { "strategy": strategy, "template": { "spec": { "containers": containers } } },
        })
    })
}

fn merge_diff(from: &Value, to: &Value) -> Value {
    let (Value::Object(from), Value::Object(to)) = (from, to) else { return to.clone() };
    let removed = from.keys().filter(|key| !to.contains_key(*key)).map(|key| (key.clone(), Value::Null));
    let changed = to.iter().filter(|(key, value)| from.get(*key) != Some(value));
    let changed = changed.map(|(key, value)| (key.clone(), merge_diff(from.get(key).unwrap_or(&Value::Null), value)));
    removed.chain(changed).collect()
}

/// Computes a strategic merge patch as kubectl does: lists are matched by merge key, with directives for deletions and
/// order.
struct StrategicDiff(&'static Schema);

impl StrategicDiff {
    fn of_kind(kind: &Kind, from: &Value, to: &Value) -> Value {
        let schema = schema::builtin();
        let type_id = schema.of_kind(kind.group, kind.version, kind.kind).expect("the kind has a schema");
        Self(schema).structure(type_id, from, to)
    }

    fn structure(&self, type_id: TypeId, from: &Value, to: &Value) -> Value {
        let (Value::Object(from), Value::Object(to)) = (from, to) else { return to.clone() };
        let mut patch: Map<String, Value> =
            from.keys().filter(|key| !to.contains_key(*key)).map(|key| (key.clone(), Value::Null)).collect();
        for (key, value) in to.iter().filter(|(key, value)| from.get(*key) != Some(value)) {
            let old = from.get(key).unwrap_or(&Value::Null);
            match self.0.get(type_id).field(key) {
                Some(field) => self.field(&mut patch, field, old, value),
                None => drop(patch.insert(key.clone(), merge_diff(old, value))),
            }
        }
        Value::Object(patch)
    }

    fn field(&self, patch: &mut Map<String, Value>, field: &Field, from: &Value, to: &Value) {
        let name = field.name.as_ref();
        match (&field.merge, &field.shape) {
            (MergeRule::Key(key), ValueType::List(item)) => {
                self.keyed(patch, (name, key), item, (list(from), list(to)))
            }
            (MergeRule::Set, _) => set_difference(patch, name, list(from), list(to)),
            (_, shape) if field.retain_keys => drop(patch.insert(name.into(), self.with_retain_keys(shape, from, to))),
            (_, shape) => drop(patch.insert(name.into(), self.value(shape, from, to))),
        }
    }

    fn value(&self, shape: &ValueType, from: &Value, to: &Value) -> Value {
        match (shape, from, to) {
            (ValueType::Object(type_id), ..) => self.structure(*type_id, from, to),
            (ValueType::Map(item), Value::Object(old), Value::Object(new)) => {
                let removed = old.keys().filter(|key| !new.contains_key(*key)).map(|key| (key.clone(), Value::Null));
                let changed = new.iter().filter(|(key, value)| old.get(*key) != Some(value));
                let changed = changed
                    .map(|(key, value)| (key.clone(), self.value(item, old.get(key).unwrap_or(&Value::Null), value)));
                removed.chain(changed).collect()
            }
            _ => merge_diff(from, to),
        }
    }

    fn keyed(
        &self,
        patch: &mut Map<String, Value>,
        (field, key): (&str, &str),
        item: &ValueType,
        (from, to): (&[Value], &[Value]),
    ) {
        let find_by_key = |items: &[Value], id: &Value| items.iter().find(|item| item[key] == *id).cloned();
        let changed = to.iter().filter(|item| !from.contains(item)).map(|new| {
            let mut change = self.value(item, &find_by_key(from, &new[key]).unwrap_or_else(|| json!({})), new);
            change[key] = new[key].clone();
            change
        });
        let removed = from.iter().filter(|item| find_by_key(to, &item[key]).is_none());
        let removed = removed.map(|item| json!({ key: item[key], "$patch": "delete" }));
        let order: Value = to.iter().map(|item| json!({ key: item[key] })).collect();
        patch.insert(format!("$setElementOrder/{field}"), order);
        patch.insert(field.to_owned(), changed.chain(removed).collect());
    }

    fn with_retain_keys(&self, shape: &ValueType, from: &Value, to: &Value) -> Value {
        let (Value::Object(_), Value::Object(new_fields)) = (from, to) else { return self.value(shape, from, to) };
        let mut patch = self.value(shape, from, to);
        patch.as_object_mut().expect("the patch is an object").retain(|_, value| !value.is_null());
        patch["$retainKeys"] = new_fields.keys().cloned().collect();
        patch
    }
}

fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn set_difference(patch: &mut Map<String, Value>, field: &str, from: &[Value], to: &[Value]) {
    let without =
        |items: &[Value], others: &[Value]| items.iter().filter(|item| !others.contains(item)).cloned().collect();
    patch.insert(format!("$setElementOrder/{field}"), to.into());
    patch.insert(format!("$deleteFromPrimitiveList/{field}"), without(from, to));
    patch.insert(field.to_owned(), without(to, from));
}

/// Gives the items of keyed lists unique keys and removes duplicates from sets, so that a patch can identify each item.
fn make_items_unique(schema: &Schema, type_id: TypeId, object: &mut Value) {
    let Some(fields) = object.as_object_mut() else { return };
    // Names that start with `$` are patch directives.
    fields.retain(|name, _| !name.starts_with('$'));
    for (name, value) in fields {
        let Some(field) = schema.get(type_id).field(name) else { continue };
        if let (MergeRule::Key(key), ValueType::List(item), Value::Array(items)) =
            (&field.merge, &field.shape, &mut *value)
        {
            let ValueType::Object(item) = **item else { panic!("items of keyed lists are structures") };
            let is_text = schema.get(item).field(key).is_some_and(|field| field.shape == ValueType::String);
            let id = |index: usize| if is_text { json!(format!("k{index}")) } else { json!(index) };
            items.iter_mut().enumerate().for_each(|(index, item)| item[key.as_ref()] = id(index));
        }
        if let (MergeRule::Set, Value::Array(items)) = (&field.merge, &mut *value) {
            items.sort_by_key(ToString::to_string);
            items.dedup();
        }
        make_nested_items_unique(schema, &field.shape, value);
    }
}

fn make_nested_items_unique(schema: &Schema, shape: &ValueType, value: &mut Value) {
    match shape {
        ValueType::Object(type_id) => make_items_unique(schema, *type_id, value),
        ValueType::List(item) => {
            value.as_array_mut().into_iter().flatten().for_each(|value| make_nested_items_unique(schema, item, value))
        }
        ValueType::Map(item) => {
            value
                .as_object_mut()
                .into_iter()
                .flatten()
                .for_each(|(_, value)| make_nested_items_unique(schema, item, value));
        }
        ValueType::Either(first, second) => {
            make_nested_items_unique(schema, if value.is_object() { first } else { second }, value)
        }
        _ => {}
    }
}

/// Generates an object of the given kind from a seed.
fn generated(kind: &Kind, seed: u64) -> Value {
    let schema = schema::builtin();
    let type_id = schema.of_kind(kind.group, kind.version, kind.kind).expect("the kind has a schema");
    let mut object = Generator::new(schema, seed).object(type_id);
    make_items_unique(schema, type_id, &mut object);
    object
}

fn apply(format: PatchKind, object: &Value, patch: &Value) -> Value {
    patch::apply(kind("deploy"), format, object, patch).expect("a patch that applies")
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, max_shrink_iters: 0, failure_persistence: None, ..ProptestConfig::default() })]

    /// Covers every kind, and so every merge key.
    #[test]
    fn diff_of_any_kind_transforms_source_into_target(from_seed: u64, to_seed: u64) {
        for kind in xebec_kinds::kinds() {
            let (from, to) = (generated(kind, from_seed), generated(kind, to_seed));
            let patches = [
                (PatchKind::Merge, merge_diff(&from, &to)),
                (PatchKind::Strategic, StrategicDiff::of_kind(kind, &from, &to)),
            ];
            for (format, patch) in patches {
                let applied = |object| patch::apply(kind, format, object, &patch);
                let patched = applied(&from).map_err(|status| TestCaseError::fail(format!("{kind:?}: {status}")))?;
                prop_assert!(patched == to, "{:?} {:?}: {:#?}", kind, format, json_patch::diff(&to, &patched));
                let again = applied(&to).map_err(|status| TestCaseError::fail(format!("{kind:?}: {status}")))?;
                prop_assert!(again == to, "{:?} {:?} twice: {:#?}", kind, format, json_patch::diff(&to, &again));
            }
        }
    }
}

proptest! {
    #[test]
    fn merge_diff_transforms_source_into_target(from in object(), to in object()) {
        let patch = merge_diff(&from, &to);
        prop_assert_eq!(apply(PatchKind::Merge, &from, &patch), to.clone());
        prop_assert_eq!(apply(PatchKind::Merge, &to, &patch), to);
    }

    #[test]
    fn strategic_diff_transforms_source_into_target(from in object(), to in object()) {
        let patch = StrategicDiff::of_kind(kind("deploy"), &from, &to);
        prop_assert_eq!(apply(PatchKind::Strategic, &from, &patch), to.clone(), "{}", patch);
        prop_assert_eq!(apply(PatchKind::Strategic, &to, &patch), to, "{}", patch);
    }

    /// Patch directives never appear in the patched object.
    #[test]
    fn directives_do_not_get_into_objects(from in object(), to in object()) {
        let out = apply(PatchKind::Strategic, &json!({}), &StrategicDiff::of_kind(kind("deploy"), &from, &to));
        prop_assert!(!out.to_string().contains("\"$"), "{}", out);
    }
}
