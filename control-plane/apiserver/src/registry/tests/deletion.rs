//! Tests of deletion: finalizers, terminating namespaces, collections, and expiry.

use serde_json::json;

use super::*;
use crate::testing::{Fixture, cx, kind, target};

#[tokio::test]
async fn removing_the_last_finalizer_deletes_the_object() {
    let f = Fixture::new().await;
    let t = target("configmaps", Some("default"), "a");
    f.create(&t, json!({"metadata": {"finalizers": ["example.com/wait"]}})).await.unwrap();
    assert!(matches!(
        f.registry.delete(&cx(), &t, &DeleteOptions::default()).await.unwrap(),
        DeleteOutcome::Terminating(_)
    ));
    let patch = Patch { kind: PatchKind::Merge, body: json!({"metadata": {"finalizers": null}}) };
    f.registry.patch(&cx(), &t, &patch, &WriteOptions::default()).await.unwrap();
    assert_eq!(expect_error(f.registry.get(&cx(), &t).await).code, 404);
}

#[tokio::test]
async fn terminating_namespace_rejects_new_objects() {
    let f = Fixture::new().await;
    let ns = target("namespaces", None, "shop");
    f.create(&ns, json!({"metadata": {"finalizers": ["example.com/wait"]}})).await.unwrap();
    f.create(&target("configmaps", Some("shop"), "a"), json!({})).await.unwrap();
    f.registry.delete(&cx(), &ns, &DeleteOptions::default()).await.unwrap();
    let status = expect_error(f.create(&target("configmaps", Some("shop"), "b"), json!({})).await);
    assert_eq!(status.code, 403);
    assert_eq!(status.details.unwrap().causes[0].reason, "NamespaceTerminating");
    let protected = f.registry.delete(&cx(), &target("namespaces", None, "default"), &DeleteOptions::default()).await;
    assert_eq!(protected.unwrap_err().code, 403);
}

#[tokio::test]
async fn namespace_is_deleted_once_its_spec_finalizers_are_cleared() {
    let f = Fixture::new().await;
    let ns = target("namespaces", None, "shop");
    f.create(&ns, json!({})).await.unwrap();
    let terminating = f.registry.delete(&cx(), &ns, &DeleteOptions::default()).await.unwrap();
    assert_eq!(terminating.stored().to_value()["status"]["phase"], "Terminating");
    let done = Patch { kind: PatchKind::Merge, body: json!({"spec": {"finalizers": []}}) };
    f.registry.patch(&cx(), &ns, &done, &WriteOptions::default()).await.unwrap();
    assert_eq!(expect_error(f.registry.get(&cx(), &ns).await).code, 404);
}

#[tokio::test]
async fn delete_collection_selects_by_label() {
    let f = Fixture::new().await;
    for (name, app) in [("a", "x"), ("b", "y"), ("c", "x")] {
        f.create(&target("configmaps", Some("default"), name), json!({"metadata": {"labels": {"app": app}}}))
            .await
            .unwrap();
    }
    let scope = Scope::namespace(kind("configmaps"), "default");
    let list = ListOptions { labels: xebec_model::LabelSelector::parse("app=x").unwrap(), ..ListOptions::default() };
    let deleted = f.registry.delete_collection(&cx(), &scope, &list, &DeleteOptions::default()).await.unwrap();
    assert_eq!((deleted.count, deleted.shown.map(|objects| objects.len())), (2, Some(2)));
    assert_eq!(f.cache.list(scope.kind, Some("default")).len(), 1);
}

#[tokio::test]
async fn events_expire_an_hour_after_their_last_change_and_notify_watchers() {
    let f = Fixture::new().await;
    let event = |name: &str| target("events", Some("default"), name);
    let body = json!({"involvedObject": {"kind": "Pod", "namespace": "default", "name": "a"}, "reason": "Pulled"});
    f.config_map("kept", "one").await.unwrap();
    f.create(&event("once"), body.clone()).await.unwrap();
    f.create(&event("counted"), body).await.unwrap();
    f.store.advance(Duration::from_secs(1800));
    let count = Patch { kind: PatchKind::Merge, body: json!({"count": 2}) };
    f.registry.patch(&cx(), &event("counted"), &count, &WriteOptions::default()).await.unwrap();
    let mut watch = f.cache.subscribe(kind("events"), None, Some(f.cache.revision())).unwrap();

    f.store.advance(Duration::from_secs(1900));
    let remaining: Vec<String> =
        f.cache.list(kind("events"), None).into_iter().map(|stored| stored.object.meta().name.clone()).collect();
    assert_eq!(remaining, ["counted"]);
    let expired = watch.try_next().unwrap().expect("an expiry produces a watch event");
    assert!(expired.current().is_none());
    assert_eq!(expired.previous().map(|stored| stored.object.meta().name.as_str()), Some("once"));

    f.store.advance(Duration::from_secs(1800));
    assert!(f.cache.list(kind("events"), None).is_empty());
    assert!(f.registry.get(&cx(), &target("configmaps", Some("default"), "kept")).await.is_ok());
}
