//! Tests of list pagination: consistency at one revision, and expiry of that revision.

use proptest::prelude::*;
use serde_json::{Map, Value, json};
use xebec_kinds::FieldSelector;
use xebec_kv::Body;
use xebec_model::{LabelSelector, Reason};

use crate::registry::read::continue_token::ContinueToken;
use crate::registry::read::page::MAX_SCANNED;
use crate::registry::{DeleteOptions, ListOptions, Listing, Scope};
use crate::testing::{Fixture, cx, kind, target};

fn names(listing: &Listing) -> Vec<String> {
    listing.items.iter().map(|stored| stored.object.meta().name.clone()).collect()
}

fn default_config_maps() -> Scope {
    Scope::namespace(kind("configmaps"), "default")
}

#[tokio::test]
async fn expired_token_error_includes_a_token_to_continue_at_the_latest_revision() {
    let f = Fixture::new().await;
    for i in 0..6 {
        f.config_map(&format!("c{i}"), "x").await.unwrap();
    }
    let scope = default_config_maps();
    let mut options = ListOptions { limit: 2, ..ListOptions::default() };
    let first = f.registry.list(&cx(), &scope, &options).await.unwrap();
    f.registry.delete(&cx(), &target("configmaps", Some("default"), "c3"), &DeleteOptions::default()).await.unwrap();
    f.store.apply(Body::Compact { revision: f.cache.revision() });

    options.continue_token = first.continue_token;
    let expired = f.registry.list(&cx(), &scope, &options).await.unwrap_err();
    assert_eq!((expired.code, expired.reason), (410, Reason::Expired));
    let token = expired.to_json()["metadata"]["continue"].as_str().unwrap().to_owned();

    options.continue_token = Some(token);
    let rest = f.registry.list(&cx(), &scope, &options).await.unwrap();
    assert_eq!((names(&rest), rest.revision), (vec!["c2".to_owned(), "c4".to_owned()], f.cache.revision()));
    options.continue_token = rest.continue_token;
    let last = f.registry.list(&cx(), &scope, &options).await.unwrap();
    assert_eq!((names(&last), last.revision, last.continue_token), (vec!["c5".to_owned()], rest.revision, None));
}

/// The token expires even if nothing has changed, because some clients wait for the 410 to test how listing continues.
#[tokio::test]
async fn old_token_expires_and_continues_at_a_newer_revision() {
    let f = Fixture::new().await;
    for i in 0..6 {
        f.config_map(&format!("c{i}"), "x").await.unwrap();
    }
    let mut options = ListOptions { limit: 2, ..ListOptions::default() };
    let list = async |options: &ListOptions| f.registry.list(&cx(), &default_config_maps(), options).await;
    let first = list(&options).await.unwrap();
    f.create(&target("secrets", Some("default"), "s"), json!({})).await.unwrap();
    let mut token = ContinueToken::decode(&first.continue_token.unwrap()).unwrap();
    token.since -= 300;
    options.continue_token = Some(token.encode());
    let expired = list(&options).await.unwrap_err();
    assert_eq!((expired.code, expired.reason), (410, Reason::Expired));
    options.continue_token = expired.to_json()["metadata"]["continue"].as_str().map(str::to_owned);
    let second = list(&options).await.unwrap();
    assert_eq!((names(&second), second.remaining), (vec!["c2".to_owned(), "c3".to_owned()], Some(2)));
    assert!(second.revision > first.revision);
    options.continue_token = second.continue_token;
    let last = list(&options).await.unwrap();
    assert_eq!((names(&last), last.revision), (vec!["c4".to_owned(), "c5".to_owned()], second.revision));
}

#[tokio::test]
async fn page_reports_remaining_item_count_of_its_namespace() {
    let f = Fixture::new().await;
    f.create(&target("namespaces", None, "other"), json!({})).await.unwrap();
    for i in 0..5 {
        f.config_map(&format!("c{i}"), "x").await.unwrap();
        f.create(&target("configmaps", Some("other"), &format!("o{i}")), json!({})).await.unwrap();
    }
    f.registry.delete(&cx(), &target("configmaps", Some("default"), "c0"), &DeleteOptions::default()).await.unwrap();
    let mut options = ListOptions { limit: 1, ..ListOptions::default() };
    let mut remaining = Vec::new();
    loop {
        let page = f.registry.list(&cx(), &default_config_maps(), &options).await.unwrap();
        remaining.push(page.remaining);
        options.continue_token = page.continue_token;
        if options.continue_token.is_none() {
            break;
        }
    }
    assert_eq!(remaining, [Some(3), Some(2), Some(1), None]);
    let all_options = ListOptions { limit: 1, ..ListOptions::default() };
    assert_eq!(f.registry.list(&cx(), &Scope::all(kind("configmaps")), &all_options).await.unwrap().remaining, Some(8));
    let selected = ListOptions { fields: FieldSelector::parse("metadata.name!=c1").unwrap(), ..all_options };
    assert_eq!(f.registry.list(&cx(), &default_config_maps(), &selected).await.unwrap().remaining, None);
}

#[tokio::test]
async fn continue_token_of_another_list_is_rejected() {
    let f = Fixture::new().await;
    f.create(&target("namespaces", None, "other"), json!({})).await.unwrap();
    for name in ["a", "b"] {
        f.config_map(name, "x").await.unwrap();
    }
    let mut options = ListOptions { limit: 1, ..ListOptions::default() };
    let first = f.registry.list(&cx(), &default_config_maps(), &options).await.unwrap();
    options.continue_token = first.continue_token;
    let other = Scope::namespace(kind("configmaps"), "other");
    assert_eq!(f.registry.list(&cx(), &other, &options).await.unwrap_err().code, 400);
}

#[tokio::test]
async fn sparse_selector_gives_short_pages_without_losing_objects() {
    let f = Fixture::new().await;
    let labelled = json!({"metadata": {"labels": {"common": "yes"}}});
    for i in 0..MAX_SCANNED + 5 {
        f.create(&target("configmaps", Some("default"), &format!("c{i:06}")), labelled.clone()).await.unwrap();
    }
    f.config_map("z", "x").await.unwrap();
    let mut options =
        ListOptions { limit: 10, labels: LabelSelector::parse("!common").unwrap(), ..ListOptions::default() };
    let first = f.registry.list(&cx(), &default_config_maps(), &options).await.unwrap();
    assert_eq!((names(&first), first.continue_token.is_some()), (Vec::new(), true));
    options.continue_token = first.continue_token;
    let second = f.registry.list(&cx(), &default_config_maps(), &options).await.unwrap();
    assert_eq!((names(&second), second.continue_token), (vec!["z".to_owned()], None));
}

/// A change to an object: new labels, or its deletion.
type ObjectChange = (u8, Option<(u8, u8)>);

fn steps() -> impl Strategy<Value = Vec<ObjectChange>> {
    prop::collection::vec((0..12u8, prop::option::weighted(0.8, (0..4u8, 0..3u8))), 1..40)
}

/// Builds the labels `app` and `tier`. Zero omits the label.
fn labels(app: u8, tier: u8) -> Value {
    let labels = [("app", app), ("tier", tier)].into_iter().filter(|(_, number)| *number > 0);
    labels.map(|(key, number)| (key.to_owned(), Value::from(number.to_string()))).collect::<Map<_, _>>().into()
}

async fn apply_change(f: &Fixture, (name, labelled): ObjectChange) {
    let target = target("configmaps", Some("default"), &format!("c{name}"));
    let Some((app, tier)) = labelled else {
        return drop(f.registry.delete(&cx(), &target, &DeleteOptions::default()).await);
    };
    let body = json!({"metadata": {"labels": labels(app, tier)}});
    if f.create(&target, body.clone()).await.is_err() {
        f.update(&target, body).await.unwrap();
    }
}

/// Fetches all pages in order.
async fn paged(f: &Fixture, labels: &LabelSelector, limit: usize) -> Vec<String> {
    let mut options = ListOptions { labels: labels.clone(), limit, ..ListOptions::default() };
    let mut all = Vec::new();
    loop {
        let page = f.registry.list(&cx(), &Scope::all(kind("configmaps")), &options).await.unwrap();
        all.extend(names(&page));
        options.continue_token = page.continue_token;
        if options.continue_token.is_none() {
            return all;
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    /// A label index must affect only which objects are inspected, never the result.
    #[test]
    fn label_selected_list_equals_filtered_full_list(steps in steps(), limit in 0..4usize) {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
            let f = Fixture::new().await;
            for step in steps {
                apply_change(&f, step).await;
            }
            let all = f.registry.list(&cx(), &Scope::all(kind("configmaps")), &ListOptions::default()).await.unwrap();
            for selector in ["app=1", "app in (1,2)", "app=1,tier=1", "app,tier in (1,2)", "tier>1,app!=2", "!app,tier"] {
                let selector = LabelSelector::parse(selector).unwrap();
                let matching = all.items.iter().map(|stored| stored.object.meta()).filter(|meta| selector.matches(&meta.labels));
                let expected: Vec<String> = matching.map(|meta| meta.name.clone()).collect();
                assert_eq!(paged(&f, &selector, limit).await, expected, "{selector}");
            }
        });
    }
}
