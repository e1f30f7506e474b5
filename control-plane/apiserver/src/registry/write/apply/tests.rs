//! Tests of server-side apply under concurrency, with a stale cache, and across versions of one kind.

use serde_json::{Value, json};
use xebec_model::Status;

use crate::cache::{Cache, Limits};
use crate::registry::{ApplyConfiguration, ApplyOutcome, Target, WriteOptions};
use crate::testing::{Fixture, LaggingCache, cx, target};

async fn apply(f: &Fixture, target: &Target, manager: &str, config: Value) -> Result<ApplyOutcome, Status> {
    let mut body = config;
    body["apiVersion"] = json!(target.kind.api_version());
    body["kind"] = json!(target.kind.kind);
    let configuration = ApplyConfiguration { body, force: false };
    f.registry.apply(&cx(), target, &configuration, &WriteOptions::by(manager)).await
}

fn config_map() -> Target {
    target("configmaps", Some("default"), "c")
}

fn owned(applied: &ApplyOutcome, manager: &str) -> Value {
    let object = applied.stored.to_value();
    let entries = object["metadata"]["managedFields"].as_array().cloned().unwrap_or_default();
    entries.into_iter().find(|entry| entry["manager"] == manager).map_or(Value::Null, |entry| entry["fieldsV1"].clone())
}

#[tokio::test]
async fn concurrent_applies_of_different_fields_all_succeed() {
    let f = Fixture::new().await;
    let names: Vec<String> = (0..8).map(|n| format!("m{n}")).collect();
    let t = config_map();
    let applies = names.iter().map(|name| apply(&f, &t, name, json!({"data": {name.as_str(): "x"}})));
    let done = futures::future::join_all(applies).await;
    assert_eq!(
        done.iter().filter(|result| result.as_ref().unwrap().created).count(),
        1,
        "exactly one apply creates the object"
    );
    let object = f.registry.get(&cx(), &t).await.unwrap().to_value();
    assert_eq!(object["data"].as_object().unwrap().len(), 8);
    assert_eq!(object["metadata"]["managedFields"].as_array().unwrap().len(), 8);
}

/// A master whose cache does not have the object yet must not create it again.
#[tokio::test]
async fn apply_with_a_stale_cache_updates_the_existing_object() {
    let cache = Cache::new(Limits::default());
    let lagging = LaggingCache::new(cache.clone());
    let f = Fixture::observed(cache, lagging.clone()).await;
    lagging.hold();
    let t = config_map();
    assert!(apply(&f, &t, "one", json!({"data": {"a": "1"}})).await.is_ok_and(|applied| applied.created));
    let second = apply(&f, &t, "two", json!({"data": {"b": "1"}}));
    let (second, ()) = tokio::join!(second, async { lagging.catch_up() });
    let second = second.unwrap();
    assert!(!second.created);
    assert_eq!(second.stored.to_value()["data"], json!({"a": "1", "b": "1"}));
}

/// Fields applied through one version are visible and owned in the other.
#[tokio::test]
async fn versions_of_a_kind_share_ownership() {
    let f = Fixture::new().await;
    let in_version = |version: &str| {
        let kind = xebec_kinds::find("autoscaling", version, "horizontalpodautoscalers").unwrap();
        Target::new(kind, Some("default"), "h")
    };
    let spec = |max: u32| json!({"spec": {"maxReplicas": max, "scaleTargetRef": {"kind": "Deployment", "name": "d"}}});
    assert!(apply(&f, &in_version("v1"), "me", spec(3)).await.unwrap().created);
    let changed = apply(&f, &in_version("v2"), "me", spec(5)).await.unwrap();
    assert_eq!(changed.stored.to_value()["spec"]["maxReplicas"], 5);
    assert_eq!(
        owned(&changed, "me"),
        json!({"f:spec": {"f:maxReplicas": {}, "f:scaleTargetRef": {"f:kind": {}, "f:name": {}}}})
    );
    let conflict = apply(&f, &in_version("v1"), "other", spec(7)).await.unwrap_err();
    assert!(conflict.message.ends_with("conflict with \"me\": .spec.maxReplicas"), "{conflict}");
}
