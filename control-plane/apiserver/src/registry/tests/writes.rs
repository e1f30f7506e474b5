//! Tests of create, update and patch.

use serde_json::{Value, json};
use xebec_model::{Reason, Subresource};

use super::*;
use crate::testing::{Fixture, LaggingCache, cx, target};

#[tokio::test]
async fn created_object_can_be_read_listed_updated_and_deleted() {
    let f = Fixture::new().await;
    let t = target("configmaps", Some("default"), "a");
    let created = f.config_map("a", "one").await.unwrap();
    assert!(!created.object.meta().uid.is_empty());
    assert_eq!(created.object.meta().creation_timestamp.as_deref(), Some("2030-01-01T00:00:00Z"));
    assert_eq!(f.registry.get(&cx(), &t).await.unwrap().revision, created.revision);

    let mut body = created.to_value();
    body["data"]["text"] = json!("two");
    let updated = f.update(&t, body.clone()).await.unwrap();
    assert!(updated.revision > created.revision);
    assert_eq!(expect_error(f.update(&t, body).await).reason, Reason::Conflict);

    let listing = f.registry.list(&cx(), &Scope::all(t.kind), &ListOptions::default()).await.unwrap();
    assert_eq!(listing.items.len(), 1);
    assert_eq!(listing.revision, updated.revision);

    let deleted = f.registry.delete(&cx(), &t, &DeleteOptions::default()).await.unwrap();
    assert!(matches!(deleted, DeleteOutcome::Removed(_)));
    assert_eq!(expect_error(f.registry.get(&cx(), &t).await).reason, Reason::NotFound);
}

#[tokio::test]
async fn an_update_that_changes_nothing_writes_nothing() {
    let f = Fixture::new().await;
    let created = f.config_map("a", "one").await.unwrap();
    let same = f.update(&target("configmaps", Some("default"), "a"), json!({"data": {"text": "one"}})).await.unwrap();
    assert_eq!(same.revision, created.revision);
}

/// With a stale cache, an update back to the cached value must still be written.
#[tokio::test]
async fn no_op_detection_uses_the_latest_state() {
    let cache = Cache::new(crate::cache::Limits::default());
    let lagging = LaggingCache::new(cache.clone());
    let f = Fixture::observed(cache, lagging.clone()).await;
    let t = target("configmaps", Some("default"), "a");
    f.config_map("a", "one").await.unwrap();
    lagging.hold();
    let second = f.update(&t, json!({"data": {"text": "two"}})).await.unwrap();
    let back = f.update(&t, json!({"data": {"text": "one"}}));
    let (back, ()) = tokio::join!(back, async { lagging.catch_up() });
    assert!(back.unwrap().revision > second.revision);
    assert_eq!(f.registry.get(&cx(), &t).await.unwrap().to_value()["data"]["text"], "one");
}

#[tokio::test]
async fn unknown_fields_are_dropped_without_strict_validation() {
    let f = Fixture::new().await;
    let options = WriteOptions { field_validation: FieldValidation::Warn, ..WriteOptions::default() };
    let body = json!({"data": {"a": "b"}, "dta": {}, "immutable": null});
    let stored = f.registry.create(&cx(), &target("configmaps", Some("default"), "a"), body, &options).await.unwrap();
    let value = stored.to_value();
    assert!(value.get("dta").is_none() && value.get("immutable").is_none(), "{value}");
}

#[tokio::test]
async fn names_are_generated_until_one_is_free() {
    let f = Fixture::new().await;
    let body = json!({"metadata": {"generateName": "web-"}});
    let mut names = std::collections::BTreeSet::new();
    for _ in 0..20 {
        let stored = f.create(&target("configmaps", Some("default"), ""), body.clone()).await.unwrap();
        assert!(stored.object.meta().name.starts_with("web-"));
        names.insert(stored.object.meta().name.clone());
    }
    assert_eq!(names.len(), 20);
}

#[tokio::test]
async fn dry_run_stores_nothing() {
    let f = Fixture::new().await;
    let before = f.cache.revision();
    let options = WriteOptions { dry_run: true, ..WriteOptions::default() };
    let t = target("configmaps", Some("default"), "a");
    f.registry.create(&cx(), &t, json!({}), &options).await.unwrap();
    f.config_map("a", "x").await.unwrap();
    assert_eq!(expect_error(f.registry.create(&cx(), &t, json!({}), &options).await).reason, Reason::AlreadyExists);
    f.registry.update(&cx(), &t, json!({"data": {"text": "y"}}), &options).await.unwrap();
    f.registry.delete(&cx(), &t, &DeleteOptions { dry_run: true, ..DeleteOptions::default() }).await.unwrap();
    assert_eq!(f.cache.revision(), before + 1);
}

#[tokio::test]
async fn patches_of_different_parts_never_conflict() {
    let f = Fixture::new().await;
    f.config_map("a", "x").await.unwrap();
    let t = target("configmaps", Some("default"), "a");
    let patch = |i: usize| Patch { kind: PatchKind::Merge, body: json!({"data": {format!("k{i}"): "v"}}) };
    let patches: Vec<Patch> = (0..8).map(patch).collect();
    let (context, options) = (cx(), WriteOptions::default());
    let results =
        futures::future::join_all(patches.iter().map(|patch| f.registry.patch(&context, &t, patch, &options))).await;
    assert!(results.iter().all(Result::is_ok));
    let value = f.registry.get(&cx(), &t).await.unwrap().to_value();
    assert_eq!(value["data"].as_object().unwrap().len(), 9);
}

#[tokio::test]
async fn patch_with_a_stale_resource_version_conflicts() {
    let f = Fixture::new().await;
    f.config_map("a", "x").await.unwrap();
    let t = target("configmaps", Some("default"), "a");
    let patch =
        Patch { kind: PatchKind::Merge, body: json!({"metadata": {"resourceVersion": "1"}, "data": {"k": "v"}}) };
    assert_eq!(
        expect_error(f.registry.patch(&cx(), &t, &patch, &WriteOptions::default()).await).reason,
        Reason::Conflict
    );
}

fn deployment_body() -> Value {
    json!({"spec": {
        "replicas": 2,
        "selector": {"matchLabels": {"app": "shop"}},
        "template": {"metadata": {"labels": {"app": "shop"}}, "spec": {"containers": [{"name": "app", "image": "shop:1"}]}},
    }})
}

#[tokio::test]
async fn status_and_scale_subresources_are_written_separately() {
    let f = Fixture::new().await;
    let t = target("deployments", Some("default"), "shop");
    let created = f.create(&t, deployment_body()).await.unwrap();
    let mut body = created.to_value();
    body["status"] = json!({"replicas": 2});
    body["spec"]["replicas"] = json!(9);
    let stored = f.update(&t.clone().subresource(Subresource::Status), body).await.unwrap().to_value();
    assert_eq!(stored["status"]["replicas"], 2);
    assert_eq!(stored["spec"]["replicas"], 2);
    assert_eq!(stored["metadata"]["generation"], 1);
    let scale = Patch { kind: PatchKind::Merge, body: json!({"spec": {"replicas": 5}}) };
    let scaled = f
        .registry
        .patch(&cx(), &t.clone().subresource(Subresource::Scale), &scale, &WriteOptions::default())
        .await
        .unwrap()
        .to_value();
    assert_eq!((&scaled["kind"], &scaled["spec"]["replicas"]), (&json!("Scale"), &json!(5)));
    let full_object = f.registry.get(&cx(), &t).await.unwrap().to_value();
    assert_eq!(full_object["metadata"]["generation"], 2);
    assert_eq!(full_object["status"]["replicas"], 2);
    let part = target("configmaps", Some("default"), "x").subresource(Subresource::Scale);
    let error = expect_error(f.update(&part, json!({})).await);
    assert_eq!((error.code, error.message.as_str()), (404, "configmaps have no scale"));
}
