//! Tests of requests during which the store keeps changing.

use futures::future::try_join_all;
use serde_json::json;
use xebec_kv::Body;

use super::*;
use crate::testing::{Fixture, LaggingCache, cx, kind, target};

async fn follower() -> (Fixture, Arc<LaggingCache>) {
    let cache = Cache::new(crate::cache::Limits::default());
    let lagging = LaggingCache::new(cache.clone());
    (Fixture::observed(cache, lagging.clone()).await, lagging)
}

/// Whenever the request waits, the cache catches up and `meanwhile` runs.
async fn step_by_step<T>(lagging: &LaggingCache, request: impl Future<Output = T>, mut meanwhile: impl FnMut()) -> T {
    let mut request = std::pin::pin!(request);
    std::future::poll_fn(|context| {
        lagging.hold();
        let polled = request.as_mut().poll(context);
        lagging.catch_up();
        meanwhile();
        polled
    })
    .await
}

#[tokio::test(start_paused = true)]
async fn all_of_many_concurrent_patches_succeed() {
    let (f, lagging) = follower().await;
    f.config_map("a", "one").await.unwrap();
    let t = target("configmaps", Some("default"), "a");
    let patch = async |n| {
        let patch = Patch { kind: PatchKind::Merge, body: json!({"data": {format!("key-{n}"): "x"}}) };
        f.registry.patch(&cx(), &t, &patch, &WriteOptions::default()).await
    };
    step_by_step(&lagging, try_join_all((0..100).map(patch)), || {}).await.unwrap();
    assert_eq!(f.registry.get(&cx(), &t).await.unwrap().to_value()["data"].as_object().unwrap().len(), 101);
}

#[tokio::test(start_paused = true)]
async fn collection_is_deleted_although_history_is_compacted_meanwhile() {
    let (f, lagging) = follower().await;
    for n in 0..1200 {
        f.config_map(&format!("c{n}"), "x").await.unwrap();
    }
    let (cx, scope) = (cx(), Scope::namespace(kind("configmaps"), "default"));
    let (list, options) = (ListOptions::default(), DeleteOptions::default());
    let mut compactions = std::collections::BTreeSet::new();
    let compact = || {
        compactions.insert(f.cache.revision());
        f.store.apply(Body::Compact { revision: f.cache.revision() });
    };
    let deleted = step_by_step(&lagging, f.registry.delete_collection(&cx, &scope, &list, &options), compact).await;
    assert_eq!(deleted.unwrap().count, 1200);
    assert!(compactions.len() > 2, "{compactions:?}");
}
