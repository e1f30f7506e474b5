//! Tests with one valid object of each kind: it passes validation, defaulting is idempotent, version conversion is
//! lossless, and its table row matches kubectl's output.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use expect_test::expect_file;
use serde_json::{Value, json};
use xebec_kinds::{Kind, kinds, table};
use xebec_model::Subresource;

use crate::yaml;

/// Returns the objects of `kinds.yaml` with their kinds, as a client would send them.
fn objects() -> Vec<(&'static Kind, Value)> {
    let samples = include_str!("kinds.yaml").split("\n---\n").map(yaml);
    samples
        .map(|mut object| {
            let (version, kind_name) = (
                object["apiVersion"].as_str().expect("apiVersion is set"),
                object["kind"].as_str().expect("kind is set"),
            );
            let kind = kinds::find_api_version(version, kind_name).expect("a known kind");
            object["metadata"]["uid"] = json!("u1");
            if kind.is_namespaced() {
                object["metadata"]["namespace"] = json!("default");
            }
            (kind, object)
        })
        .collect()
}

/// Returns the object as it would be stored.
fn stored(kind: &Kind, object: &Value) -> Value {
    let mut object = object.clone();
    assert_eq!(kind.check_schema(&object).expect("a well-typed object"), [], "{object}");
    kind.write_stored(&mut object);
    kind.stored().apply_defaults(&mut object);
    kind.stored().prepare_create(&mut object);
    object
}

#[test]
fn every_stored_kind_has_a_sample_object() {
    let covered: BTreeSet<String> = objects().iter().map(|(kind, _)| format!("{kind:?}")).collect();
    let stored_kinds = kinds().iter().filter(|kind| kind.is_stored()).map(|kind| format!("{kind:?}")).collect();
    assert_eq!(covered, stored_kinds);
}

#[test]
fn samples_are_valid_and_defaulting_is_idempotent() {
    for (kind, object) in objects() {
        let once = stored(kind, &object);
        let errors = kind.stored().validate_create(&once);
        assert!(errors.is_empty(), "{kind:?}: {errors}");
        let mut twice = once.clone();
        kind.stored().apply_defaults(&mut twice);
        assert_eq!(twice, once, "{kind:?}");
        let unknown = kind.stored().check_schema(&once).expect("defaults of the right type");
        assert_eq!(unknown, [], "{kind:?}");
        assert!(kind.stored().validate_update(&once, &once).is_empty(), "{kind:?}");
    }
}

/// Clients read status fields without checking that the status exists.
#[test]
fn new_objects_have_an_initial_status() {
    let created = |kind: &str| {
        let (kind, object) = objects().into_iter().find(|(row, _)| row.kind == kind).expect("a known kind");
        stored(kind, &object)
    };
    let check = |kind: &str, status: Value| assert_eq!(created(kind)["status"], status, "{kind}");
    check("Deployment", json!({}));
    check("ReplicaSet", json!({"replicas": 0}));
    check("StatefulSet", json!({"availableReplicas": 0, "replicas": 0}));
    check("Ingress", json!({"loadBalancer": {}}));
    check("HorizontalPodAutoscaler", json!({"desiredReplicas": 0}));
    check("VolumeAttachment", json!({"attached": false}));
    check("MutatingAdmissionPolicy", Value::Null);
    assert_eq!(created("CronJob")["spec"]["jobTemplate"]["metadata"], json!({}));
    for (kind, object) in objects().into_iter().filter(|(kind, _)| kind.has(Subresource::Status)) {
        assert!(stored(kind, &object)["status"].is_object(), "{kind:?}");
    }
}

#[test]
fn version_conversion_is_lossless() {
    let other_versions = kinds().iter().filter(|kind| kind.kept_as.is_some());
    for other in other_versions {
        for (kind, object) in objects().into_iter().filter(|(kind, _)| kind.stored() == other.stored()) {
            let before = stored(kind, &object);
            let mut converted = before.clone();
            other.read_stored(&mut converted);
            assert_eq!(other.check_schema(&converted).unwrap(), [], "{converted}");
            assert_eq!(converted["apiVersion"], other.api_version());
            other.write_stored(&mut converted);
            assert_eq!(converted, before, "{other:?}");
        }
    }
}

#[test]
fn table_rows_match_kubectl() {
    let now = "2030-01-01T00:00:00Z".parse().unwrap();
    let mut out = String::new();
    for (kind, object) in objects().into_iter().filter(|(kind, _)| kind.kept_as.is_none()) {
        let mut object = stored(kind, &object);
        object["metadata"]["creationTimestamp"] = json!("2029-12-31T22:00:00Z");
        write!(out, "{}:", kind.resource()).expect("writing to a String cannot fail");
        for (column, cell) in table::columns(kind).iter().zip(table::cells_of(kind, &object, now)) {
            let cell = cell.as_str().map_or_else(|| cell.to_string(), str::to_owned);
            let wide_marker = if column.priority > 0 { "~" } else { "" };
            write!(out, " {wide_marker}{}={cell}", column.name).expect("writing to a String cannot fail");
        }
        out.push('\n');
    }
    expect_file!["tables.txt"].assert_eq(&out);
}

#[test]
fn samples_get_the_expected_defaults() {
    let mut out = String::new();
    for (kind, object) in objects() {
        let stored = stored(kind, &object);
        let added = added(&object, &stored);
        writeln!(out, "{kind:?}: {added}").expect("writing to a String cannot fail");
    }
    expect_file!["defaults.txt"].assert_eq(&out);
}

/// Returns the fields of `after` that are new or differ from `before`.
fn added(before: &Value, after: &Value) -> Value {
    match (before, after) {
        (Value::Object(before), Value::Object(after)) => {
            let new = after.iter().filter(|(key, value)| before.get(*key) != Some(value));
            let null = Value::Null;
            new.map(|(key, value)| (key.clone(), added(before.get(key).unwrap_or(&null), value))).collect()
        }
        (Value::Array(before), Value::Array(after)) if before.len() == after.len() => {
            before.iter().zip(after).map(|(before, after)| added(before, after)).collect()
        }
        _ => after.clone(),
    }
}
