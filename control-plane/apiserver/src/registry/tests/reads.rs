//! Tests of get, list and watch.

use serde_json::json;
use xebec_kv::Body;
use xebec_model::Reason;

use super::*;
use crate::testing::{Fixture, LaggingCache, cx, kind, target};

/// A read that accepts stale data does not wait, and a client that has seen a newer revision never gets an older one.
#[tokio::test]
async fn get_honors_the_requested_freshness() {
    let cache = Cache::new(crate::cache::Limits::default());
    let lagging = LaggingCache::new(cache.clone());
    let f = Fixture::observed(cache, lagging.clone()).await;
    let t = target("configmaps", Some("default"), "a");
    let first = f.config_map("a", "one").await.unwrap();
    lagging.hold();
    let second = f.update(&t, json!({"data": {"text": "two"}})).await.unwrap();
    let get = async |freshness| f.registry.get_fresh(&cx(), &t, freshness).await;
    assert_eq!(get(Freshness::Any).await.unwrap().revision, first.revision);
    assert_eq!(get(Freshness::NotOlderThan(first.revision)).await.unwrap().revision, first.revision);
    let (newer, ()) = tokio::join!(get(Freshness::NotOlderThan(second.revision)), async { lagging.catch_up() });
    assert_eq!(newer.unwrap().revision, second.revision);
}

#[tokio::test]
async fn watch_accepts_the_maximum_timeout() {
    let f = Fixture::new().await;
    let options = WatchOptions { timeout: Some(Duration::MAX), ..WatchOptions::default() };
    assert!(f.registry.watch(&cx(), &Scope::all(kind("configmaps")), &options).await.is_ok());
}

#[tokio::test]
async fn paginated_list_is_consistent_at_one_revision() {
    let f = Fixture::new().await;
    for i in 0..10 {
        f.config_map(&format!("c{i}"), "x").await.unwrap();
    }
    let scope = Scope::namespace(kind("configmaps"), "default");
    let mut options = ListOptions { limit: 4, ..ListOptions::default() };
    let first = f.registry.list(&cx(), &scope, &options).await.unwrap();
    let mut names: Vec<String> = first.items.iter().map(|stored| stored.object.meta().name.clone()).collect();
    f.registry.delete(&cx(), &target("configmaps", Some("default"), "c7"), &DeleteOptions::default()).await.unwrap();
    f.config_map("c55", "new").await.unwrap();
    options.continue_token = first.continue_token.clone();
    while options.continue_token.is_some() {
        let page = f.registry.list(&cx(), &scope, &options).await.unwrap();
        assert_eq!(page.revision, first.revision);
        names.extend(page.items.iter().map(|stored| stored.object.meta().name.clone()));
        options.continue_token = page.continue_token;
    }
    assert_eq!(names, (0..10).map(|i| format!("c{i}")).collect::<Vec<_>>());
    f.store.apply(Body::Compact { revision: f.cache.revision() });
    options.continue_token = first.continue_token;
    assert_eq!(f.registry.list(&cx(), &scope, &options).await.unwrap_err().reason, Reason::Expired);
}
