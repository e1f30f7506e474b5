//! Server-side apply: after any sequence of applies and updates by several managers, applying again changes nothing,
//! and no manager owns a field that does not exist.
#![cfg_attr(not(test), no_main)]

use libfuzzer_sys::fuzz_target;
use serde_json::{Map, Value, json};
use xebec_kinds::apply::{self, ManagedFields, PathSet, TypeRef, Writer};

/// Returns the `letters` that the bits select, reversed if the top bit is set.
fn select(letters: &[&'static str], bits: u8) -> Vec<&'static str> {
    let mut out: Vec<&str> =
        letters.iter().enumerate().filter(|(index, _)| (bits >> index) & 1 == 1).map(|(_, letter)| *letter).collect();
    if bits & 0x80 != 0 {
        out.reverse();
    }
    out
}

/// Builds a Deployment whose maps, sets, nested keyed lists and scalars are selected by the bytes.
fn config(bytes: &[u8]) -> Value {
    let byte_at = |index: usize| bytes.get(index).copied().unwrap_or_default();
    let variables = |bits: u8| -> Vec<Value> {
        select(&["A", "B", "C"], bits)
            .into_iter()
            .map(|name| json!({ "name": name, "value": byte_at(5).to_string() }))
            .collect()
    };
    let containers = select(&["a", "b", "c", "d"], byte_at(0)).into_iter();
    let containers: Vec<Value> = containers
        .enumerate()
        .map(|(n, name)| json!({ "name": name, "image": byte_at(1).to_string(), "env": variables(byte_at(2).rotate_left(n as u32)) }))
        .collect();
    let labels: Map<String, Value> = select(&["x", "y", "z"], byte_at(3))
        .into_iter()
        .map(|key| (key.to_owned(), json!(byte_at(4).to_string())))
        .collect();
    let mut spec = json!({ "template": { "spec": { "containers": containers } } });
    if byte_at(4) & 1 == 1 {
        spec["replicas"] = json!(byte_at(5));
    }
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": { "name": "d", "labels": labels, "finalizers": select(&["x/a", "x/b", "x/c"], byte_at(6)) }, "spec": spec,
    })
}

/// Empty maps and lists are equivalent to absent ones, and may be owned by the manager that last left them empty.
fn drop_empty(value: &mut Value) {
    let empty = |value: &Value| match value {
        Value::Object(map) => map.is_empty(),
        Value::Array(list) => list.is_empty(),
        _ => false,
    };
    match value {
        Value::Object(map) => {
            map.values_mut().for_each(drop_empty);
            map.retain(|_, value| !empty(value));
        }
        Value::Array(list) => list.iter_mut().for_each(drop_empty),
        _ => {}
    }
}

fn pruned_config(bytes: &[u8]) -> Value {
    let mut config = config(bytes);
    drop_empty(&mut config);
    config
}

fn check_owned(object: &Value) {
    let mut plain = object.clone();
    let managed = apply::take_managed_fields(&mut plain);
    let managed = ManagedFields::decode(managed.as_ref()).expect("encoded managed fields decode");
    let kind = xebec_kinds::find("apps", "v1", "deployments").expect("the Deployment kind exists");
    let existing = apply::owned(TypeRef::of_kind(kind), &plain).expect("all list items have unique keys");
    for entry in managed.entries() {
        assert!(entry.fields.difference(&existing).is_empty(), "{:?} of {object}", entry.manager);
    }
}

/// Managed fields supplied by a client survive an encoding round trip.
fn check_round_trip(input: &Value) {
    if let Ok(set) = PathSet::decode(input) {
        assert_eq!(PathSet::decode(&set.encode()), Ok(set));
    }
    if let Ok(managed) = ManagedFields::decode(Some(input)) {
        let written = managed.encode();
        assert_eq!(ManagedFields::decode(Some(&written)).map(|managed| managed.encode()), Ok(written));
    }
}

fuzz_target!(|bytes: &[u8]| {
    if let Ok(input) = xebec_model::encoding::decode::json(bytes) {
        check_round_trip(&input);
    }
    let kind = xebec_kinds::find("apps", "v1", "deployments").expect("the Deployment kind exists");
    let mut object = json!({});
    for step in bytes.chunks(8).take(16) {
        let (choice, rest) = step.split_first().expect("chunks are not empty");
        let manager = ["one", "two", "three"][usize::from(choice % 3)];
        let writer = Writer { manager, subresource: None, now: "2030-01-01T00:00:00Z" };
        let mut desired = pruned_config(rest);
        match choice >> 6 {
            0 => {
                let old = object.clone();
                apply::track(kind, Some(&old), &mut desired, &writer).expect("the managed fields are valid");
                object = desired;
            }
            1 => match apply::apply(kind, &object, &desired, &writer, false) {
                Ok(applied) => object = applied,
                Err(status) => assert_eq!(status.code, 409, "{status}"),
            },
            _ => {
                object = apply::apply(kind, &object, &desired, &writer, true).expect("a forced apply has no conflicts")
            }
        }
        if choice >> 6 > 1 {
            let reapplied = apply::apply(kind, &object, &pruned_config(rest), &writer, false)
                .expect("reapplying after a forced apply has no conflicts");
            assert_eq!(reapplied, object);
        }
        check_owned(&object);
    }
});
