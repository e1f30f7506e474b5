//! Property tests of server-side apply.

use proptest::prelude::*;
use serde_json::{Value, json};
use xebec_kinds::apply::{Operation, TypeRef, compare, merge, owned};

use super::{SharedObject, pod_template, with_identity};
use crate::kind;

/// Generates a Deployment configuration with structs, maps, keyed lists, sets and atomic values.
fn config() -> impl Strategy<Value = Value> {
    let labels = proptest::collection::btree_map("[a-c]", "[xyz]", 0..3);
    let finalizers = proptest::collection::btree_set("x/[a-c]", 0..3);
    let containers = proptest::collection::btree_map(
        "[a-c]",
        ("[xyz]", proptest::collection::btree_map("[A-C]", "[xyz]", 0..3), proptest::option::of("[pq]")),
        0..3,
    );
    (labels, finalizers, containers, proptest::option::of(0..3)).prop_map(
        |(labels, finalizers, containers, replicas)| {
            let container = |(name, (image, env, argument)): (&String, &(String, _, Option<String>))| {
                let env: &std::collections::BTreeMap<String, String> = env;
                let env: Vec<Value> = env.iter().map(|(name, value)| json!({ "name": name, "value": value })).collect();
                json!({ "name": name, "image": image, "env": env, "args": argument })
            };
            let mut config = pod_template(containers.iter().map(container).collect());
            config["metadata"] = json!({ "labels": labels, "finalizers": finalizers });
            config["spec"]["replicas"] = json!(replicas);
            xebec_model::value::drop_nulls(&mut config);
            with_identity(kind("deploy"), config)
        },
    )
}

fn type_ref() -> TypeRef<'static> {
    TypeRef::of_kind(kind("deploy"))
}

/// Whether two objects are equal, ignoring the order of unordered lists.
fn equivalent(a: &Value, b: &Value) -> bool {
    let difference = compare(type_ref(), a, b);
    difference.taken.is_empty() && difference.removed.is_empty()
}

fn data(entries: &std::collections::BTreeMap<String, String>, prefix: &str) -> Value {
    json!({ "data": entries.iter().map(|(k, v)| (format!("{prefix}{k}"), v.clone())).collect::<std::collections::BTreeMap<_, _>>() })
}

proptest! {
    #[test]
    fn apply_is_idempotent(first in config(), second in config()) {
        let mut shared = SharedObject::new("deploy");
        shared.force("one", first);
        let once = shared.force("two", second.clone()).clone();
        prop_assert_eq!(shared.force("two", second).clone(), once);
    }

    /// After an apply, the object contains the configuration and the applier owns exactly those fields.
    #[test]
    fn applied_fields_are_present_and_owned(first in config(), second in config()) {
        let mut shared = SharedObject::new("deploy");
        shared.force("one", first);
        shared.force("two", second.clone());
        let mut merged = merge(type_ref(), &shared.object, &second);
        kind("deploy").canonicalize(&mut merged);
        prop_assert!(equivalent(&merged, &shared.object));
        let set = owned(type_ref(), &second).expect("a valid configuration");
        let encoded = set.encode();
        let owned_by_applier = shared.owned_fields("two", Operation::Apply);
        for (name, fields) in owned_by_applier.as_object().into_iter().flatten() {
            prop_assert!(name == "f:metadata" || encoded[name] == *fields, "{}", owned_by_applier);
        }
    }

    /// With a single applier, the object equals the last configuration; earlier ones leave no trace.
    #[test]
    fn last_applied_configuration_wins(first in config(), second in config()) {
        let mut shared = SharedObject::new("deploy");
        shared.apply("one", first).expect("no other manager");
        shared.apply("one", second.clone()).expect("no other manager");
        let mut fresh = SharedObject::new("deploy");
        fresh.apply("one", second).expect("no other manager");
        let [mut a, mut b] = [shared.object, fresh.object];
        for object in [&mut a, &mut b] {
            object["metadata"]["managedFields"].take();
            // An empty list, map or struct is equivalent to an absent one.
            drop_empty(object);
        }
        prop_assert!(equivalent(&a, &b), "{} {}", a, b);
    }

    /// No manager owns a field that the object does not have.
    #[test]
    fn every_owned_field_exists(first in config(), second in config(), third in config()) {
        let mut shared = SharedObject::new("deploy");
        for (manager, mut config) in [("one", first), ("two", second), ("one", third)] {
            // A manager that applied an empty map owns the map itself.
            drop_empty(&mut config);
            shared.force(manager, config);
        }
        let mut plain = shared.object.clone();
        plain["metadata"]["managedFields"].take();
        let present = owned(type_ref(), &plain).expect("a valid object");
        for entry in shared.managed().entries() {
            let dangling: Vec<String> = entry.fields.difference(&present).paths().iter().map(|path| xebec_kinds::apply::display(path)).collect();
            prop_assert!(dangling.is_empty(), "{:?} {}", dangling, shared.object);
        }
    }

    #[test]
    fn appliers_of_different_fields_commute(
        a in proptest::collection::btree_map("[a-d]", "[xyz]", 0..4),
        b in proptest::collection::btree_map("[a-d]", "[xyz]", 0..4),
    ) {
        let orders = [["one", "two"], ["two", "one"]].map(|order| {
            let mut shared = SharedObject::new("cm");
            for manager in order {
                let config = if manager == "one" { data(&a, "one-") } else { data(&b, "two-") };
                shared.apply(manager, config).expect("the managers own disjoint fields");
            }
            (shared.object["data"].clone(), shared.owned_fields("one", Operation::Apply), shared.owned_fields("two", Operation::Apply))
        });
        prop_assert_eq!(&orders[0], &orders[1]);
    }

    /// An object does not differ from itself, and the differences in both directions mirror each other.
    #[test]
    fn compare_is_reflexive_and_symmetric(a in config(), b in config()) {
        prop_assert!(equivalent(&a, &a));
        let (forward, backward) = (compare(type_ref(), &a, &b), compare(type_ref(), &b, &a));
        prop_assert_eq!(forward.removed.is_empty() && forward.taken.is_empty(), backward.removed.is_empty() && backward.taken.is_empty());
        prop_assert!(forward.taken.intersection(&forward.removed).is_empty());
        let path_count = |set: &xebec_kinds::apply::PathSet| set.paths().len();
        prop_assert!(path_count(&forward.removed.difference(&backward.taken)) == 0, "fields removed in one direction are added in the other");
    }
}

fn drop_empty(value: &mut Value) {
    let is_empty = |value: &Value| match value {
        Value::Object(map) => map.is_empty(),
        Value::Array(list) => list.is_empty(),
        other => other.is_null(),
    };
    if let Value::Object(map) = value {
        map.values_mut().for_each(drop_empty);
        map.retain(|_, inner| !is_empty(inner));
    }
    if let Value::Array(list) = value {
        list.iter_mut().for_each(drop_empty);
    }
}
