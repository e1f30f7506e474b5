//! Tests of the guarantees that the cache gives its readers.

use std::collections::BTreeMap;

use futures::{FutureExt, StreamExt};
use proptest::prelude::*;
use serde_json::json;
use xebec_model::Object;

use super::*;
use crate::registry::{
    DeleteOptions, ListOptions, Patch, PatchKind, Scope, WatchEvent, WatchFrom, WatchOptions, WriteOptions,
};
use crate::testing::{Fixture, cx, kind, target};

const SMALL: Limits = Limits { events: 4, bytes: 1 << 20 };

#[tokio::test]
async fn reader_resumes_from_revision_or_expires() {
    let f = Fixture::with_limits(SMALL).await;
    let first = f.config_map("a", "1").await.unwrap();
    for i in 0..3 {
        f.config_map(&format!("b{i}"), "1").await.unwrap();
    }
    let mut reader = f.cache.subscribe(kind("configmaps"), None, Some(first.revision)).unwrap();
    assert_eq!(reader.next().await.unwrap().revision, first.revision + 1);
    for i in 0..5 {
        f.config_map(&format!("c{i}"), "1").await.unwrap();
    }
    assert!(reader.next().await.is_err());
    assert!(f.cache.subscribe(kind("configmaps"), None, Some(first.revision)).is_err());
}

#[tokio::test]
async fn restore_expires_every_reader() {
    let f = Fixture::new().await;
    let mut reader = f.cache.subscribe(kind("configmaps"), None, None).unwrap();
    assert!(reader.next().now_or_never().is_none());
    f.cache.restored(&crate::registry::Backend::state(f.store.as_ref()));
    assert!(reader.next().await.is_err());
}

/// Puts one object into the state and returns the events of that command.
fn put(state: &mut xebec_kv::State, name: &str, text: &str) -> Vec<Event> {
    let metadata = json!({"name": name, "namespace": "default", "uid": name});
    let object = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"text": text}});
    let value = Object::from_value(object).unwrap().bytes().clone();
    let key = keys::object(kind("configmaps"), Some("default"), name);
    let success = vec![xebec_kv::Op::Put { key, value, lease: 0 }];
    let body = xebec_kv::Body::Txn(xebec_kv::Txn { success, ..Default::default() });
    state.apply(&xebec_kv::Command { request_id: Default::default(), time_ms: 0, body }).events
}

/// The store applies commands in batches, and reports each command with the state after the whole batch.
#[tokio::test]
async fn revision_never_runs_ahead_of_applied_events() {
    let cache = Cache::new(Limits::default());
    let mut state = xebec_kv::State::default();
    cache.restored(&state);
    let (first, second) = (put(&mut state, "a", "1"), put(&mut state, "b", "1"));
    cache.applied(&state, &first);
    let (applied_revision, kind) = (first[0].revision, kind("configmaps"));
    assert_eq!((cache.revision(), cache.snapshot(kind).revision()), (applied_revision, applied_revision));
    let mut reader = cache.subscribe(kind, None, Some(applied_revision)).unwrap();
    assert!(reader.try_next().unwrap().is_none());
    assert_eq!(reader.revision(), applied_revision);
    cache.applied(&state, &second);
    assert_eq!(reader.try_next().unwrap().unwrap().revision, applied_revision + 1);
    assert_eq!(cache.revision(), state.revision());
}

/// A delete event retains the deleted object, whose size counts towards the limit.
#[tokio::test]
async fn deleted_objects_count_towards_history_size() {
    let f = Fixture::with_limits(Limits { events: 100, bytes: 4 << 10 }).await;
    for name in ["a", "b", "c"] {
        f.config_map(name, &"x".repeat(2 << 10)).await.unwrap();
    }
    let before = f.cache.revision();
    for name in ["a", "b", "c"] {
        let target = target("configmaps", Some("default"), name);
        f.registry.delete(&cx(), &target, &DeleteOptions::default()).await.unwrap();
    }
    assert!(
        f.cache.subscribe(kind("configmaps"), None, Some(before)).is_err(),
        "three deletions exceed the byte limit"
    );
    assert!(f.cache.subscribe(kind("configmaps"), None, Some(before + 2)).is_ok());
}

#[tokio::test]
async fn subscribe_all_delivers_all_kinds_in_order() {
    let f = Fixture::new().await;
    let mut feed = f.cache.subscribe_all(None).unwrap();
    assert_eq!(feed.initial().len(), 2);
    f.config_map("a", "1").await.unwrap();
    f.create(&target("secrets", Some("default"), "s"), json!({})).await.unwrap();
    f.registry.delete(&cx(), &target("configmaps", Some("default"), "a"), &DeleteOptions::default()).await.unwrap();
    let mut seen = Vec::new();
    while let Some(event) = feed.try_next().unwrap() {
        seen.push(format!("{event:?}"));
    }
    let revision = f.cache.revision();
    let expected = [
        format!("added /registry/core/configmaps/default/a @{}", revision - 2),
        format!("added /registry/core/secrets/default/s @{}", revision - 1),
        format!("deleted /registry/core/configmaps/default/a @{revision}"),
    ];
    assert_eq!(seen, expected);
    assert_eq!(feed.revision(), revision);
}

async fn label(f: &Fixture, name: &str, app: &str) {
    let patch = Patch { kind: PatchKind::Merge, body: json!({"metadata": {"labels": {"app": app}}}) };
    f.registry
        .patch(&cx(), &target("configmaps", Some("default"), name), &patch, &WriteOptions::default())
        .await
        .unwrap();
}

#[tokio::test]
async fn moving_in_and_out_of_a_selector_adds_and_deletes() {
    let f = Fixture::new().await;
    f.config_map("a", "1").await.unwrap();
    let options = WatchOptions { labels: LabelSelector::parse("app=x").unwrap(), ..WatchOptions::default() };
    let mut watch = f.registry.watch(&cx(), &Scope::all(kind("configmaps")), &options).await.unwrap();
    for app in ["x", "x2", "x"] {
        label(&f, "a", app).await;
    }
    f.registry.delete(&cx(), &target("configmaps", Some("default"), "a"), &DeleteOptions::default()).await.unwrap();
    let mut seen = Vec::new();
    while let Some(Some(event)) = watch.next().now_or_never() {
        seen.push(match event {
            WatchEvent::Added(_) => "added",
            WatchEvent::Modified(_) => "modified",
            WatchEvent::Deleted(stored) => {
                assert_eq!(stored.object.meta().labels.get("app").map(String::as_str), Some("x"));
                "deleted"
            }
            other => panic!("{other:?}"),
        });
    }
    assert_eq!(seen, ["added", "deleted", "added", "deleted"]);
}

#[tokio::test]
async fn watch_sends_bookmark_before_timeout() {
    let f = Fixture::new().await;
    let timeout = Some(std::time::Duration::from_millis(20));
    let from = WatchFrom::InitialEvents(None);
    let options = WatchOptions { bookmarks: true, timeout, from, ..WatchOptions::default() };
    let mut watch = f.registry.watch(&cx(), &Scope::all(kind("configmaps")), &options).await.unwrap();
    assert!(matches!(watch.next().await, Some(WatchEvent::Bookmark { initial_events_end: true, .. })));
    f.create(&target("secrets", Some("default"), "s"), json!({})).await.unwrap();
    let now = f.cache.revision();
    match watch.next().await {
        Some(WatchEvent::Bookmark { revision, initial_events_end: false }) => assert_eq!(revision, now),
        other => panic!("{other:?}"),
    }
    assert!(watch.next().await.is_none());
}

/// A random operation of the property test.
#[derive(Debug, Clone)]
enum TestStep {
    Put(u8, u8),
    Delete(u8),
    /// The reader catches up.
    Read,
    /// The reader resumes from its last revision.
    Resume,
}

fn steps() -> impl Strategy<Value = Vec<TestStep>> {
    let step = prop_oneof![
        4 => (0..6u8, 0..3u8).prop_map(|(name, app)| TestStep::Put(name, app)),
        2 => (0..6u8).prop_map(TestStep::Delete),
        1 => Just(TestStep::Read),
        1 => Just(TestStep::Resume),
    ];
    prop::collection::vec(step, 1..60)
}

type View = BTreeMap<String, u64>;

/// A client that maintains a view by list and watch, and relists when its watch expires.
struct Client<'a> {
    fixture: &'a Fixture,
    options: WatchOptions,
    view: View,
    revision: u64,
    watch: Option<crate::registry::WatchStream>,
}

impl Client<'_> {
    async fn list(&mut self) {
        let options = ListOptions { labels: self.options.labels.clone(), ..ListOptions::default() };
        let listing = self.fixture.registry.list(&cx(), &Scope::all(kind("configmaps")), &options).await.unwrap();
        self.view = listing.items.iter().map(|stored| (stored.object.meta().name.clone(), stored.revision)).collect();
        self.revision = listing.revision;
    }

    async fn resume(&mut self) {
        self.options.from = WatchFrom::After(self.revision);
        let scope = Scope::all(kind("configmaps"));
        self.watch = self.fixture.registry.watch(&cx(), &scope, &self.options).await.ok();
        if self.watch.is_none() {
            self.list().await;
            self.options.from = WatchFrom::After(self.revision);
            self.watch = self.fixture.registry.watch(&cx(), &scope, &self.options).await.ok();
        }
    }

    async fn read(&mut self) {
        while let Some(Some(event)) = self.watch.as_mut().and_then(|watch| watch.next().now_or_never()) {
            match event {
                WatchEvent::Added(stored) | WatchEvent::Modified(stored) => {
                    self.revision = stored.revision;
                    self.view.insert(stored.object.meta().name.clone(), stored.revision);
                }
                WatchEvent::Deleted(stored) => {
                    self.revision = stored.revision;
                    self.view.remove(&stored.object.meta().name);
                }
                WatchEvent::Bookmark { revision, .. } => self.revision = revision,
                WatchEvent::Error(_) => {
                    self.list().await;
                    self.resume().await;
                }
            }
        }
    }
}

async fn run_step(f: &Fixture, client: &mut Client<'_>, run_step: &TestStep) {
    match run_step {
        TestStep::Put(name, app) => {
            let name = format!("c{name}");
            drop(f.config_map(&name, "x").await);
            label(f, &name, &format!("a{app}")).await;
        }
        TestStep::Delete(name) => {
            let target = target("configmaps", Some("default"), &format!("c{name}"));
            drop(f.registry.delete(&cx(), &target, &DeleteOptions::default()).await);
        }
        TestStep::Read => client.read().await,
        TestStep::Resume => client.resume().await,
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn list_and_watch_reconstruct_the_state(script in steps(), events in 2..20usize) {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
            let f = Fixture::with_limits(Limits { events, bytes: 1 << 20 }).await;
            let options = WatchOptions { labels: LabelSelector::parse("app in (a0,a1)").unwrap(), ..WatchOptions::default() };
            let mut client = Client { fixture: &f, options, view: View::new(), revision: 0, watch: None };
            client.list().await;
            client.resume().await;
            for step in &script {
                run_step(&f, &mut client, step).await;
            }
            client.read().await;
            let seen = std::mem::take(&mut client.view);
            client.list().await;
            assert_eq!(seen, client.view);
        });
    }
}

#[tokio::test]
async fn slice_index_follows_updates_restores_and_deletes() {
    let f = Fixture::new().await;
    let at = target("endpointslices", Some("default"), "s");
    let labelled = |service: &str| {
        json!({
            "metadata": {"labels": {"kubernetes.io/service-name": service}}, "addressType": "IPv4", "endpoints": [],
        })
    };
    let slice_count = |service: &str| f.cache.slices_of_service("default", service).len();
    f.create(&at, labelled("a")).await.unwrap();
    assert_eq!((slice_count("a"), slice_count("b")), (1, 0));
    f.update(&at, labelled("b")).await.unwrap();
    assert_eq!((slice_count("a"), slice_count("b")), (0, 1));
    f.cache.restored(&crate::registry::Backend::state(f.store.as_ref()));
    assert_eq!((slice_count("a"), slice_count("b")), (0, 1));
    f.registry.delete(&cx(), &at, &DeleteOptions::default()).await.unwrap();
    assert_eq!(slice_count("b"), 0);
}

/// Counts the objects that a list or a new watch examines, which determines its cost.
#[tokio::test]
async fn name_node_and_label_selectors_avoid_full_scan() {
    let f = Fixture::new().await;
    f.create(&target("namespaces", None, "other"), json!({})).await.unwrap();
    f.create(&target("serviceaccounts", Some("other"), "default"), json!({})).await.unwrap();
    for (namespace, name, node) in [
        ("default", "web", "n1"),
        ("default", "web-1", "n2"),
        ("default", "web-2", ""),
        ("other", "web", "n1"),
        ("other", "web-1", "n2"),
    ] {
        let pod_target = target("pods", Some(namespace), name);
        let labels = json!({"name": name, "in": namespace, "all": "yes"});
        let spec = json!({"containers": [{"name": "app", "image": "shop:1"}]});
        f.create(&pod_target, json!({"metadata": {"labels": labels}, "spec": spec})).await.unwrap();
        if !node.is_empty() {
            let bind = pod_target.subresource(xebec_model::Subresource::Binding);
            f.create(&bind, json!({"target": {"kind": "Node", "name": node}})).await.unwrap();
        }
    }
    let cases = [
        (None, "", "", 5),
        (Some("default"), "", "status.phase!=Succeeded", 3),
        (Some("default"), "", "metadata.name=web", 1),
        (Some("default"), "", "metadata.name=none", 0),
        (None, "", "metadata.namespace=other,metadata.name=web", 1),
        (None, "", "metadata.namespace=other", 2),
        (None, "", "spec.nodeName=n1,status.phase!=Succeeded", 2),
        (Some("default"), "", "spec.nodeName=n1", 1),
        (None, "", "spec.nodeName=none", 0),
        (None, "name=web", "", 2),
        (Some("default"), "name in (web,web-2)", "status.phase!=Succeeded", 2),
        (Some("default"), "all=yes,name=web-1", "", 1),
        (None, "all,in,name=none", "", 0),
        (Some("other"), "name", "", 2),
        (None, "none", "", 0),
        (Some("default"), "all", "spec.nodeName=n1", 1),
    ];
    for (namespace, labels, fields, expected) in cases {
        let (labels, fields) = (LabelSelector::parse(labels).unwrap(), FieldSelector::parse(fields).unwrap());
        let selection = Selection::new(kind("pods"), namespace, &labels, &fields);
        let examined = f.cache.selected(&selection).stored(&selection.prefix()).len();
        assert_eq!(
            (examined, f.cache.follow_selected(&selection, None).unwrap().initial().len()),
            (expected, expected)
        );
        let scope = Scope { kind: kind("pods"), namespace: namespace.map(str::to_owned) };
        for limit in [0, 500] {
            let options =
                ListOptions { labels: labels.clone(), fields: fields.clone(), limit, ..ListOptions::default() };
            let listing = f.registry.list(&cx(), &scope, &options).await.unwrap();
            assert_eq!(listing.items.len(), expected, "{labels} {fields}");
        }
    }
}

#[tokio::test]
async fn undecodable_object_is_tracked_until_repaired() {
    let (cache, mut state) = (Cache::new(Limits::default()), xebec_kv::State::default());
    let key = keys::object(kind("configmaps"), Some("default"), "a");
    let success = vec![xebec_kv::Op::Put { key, value: "damaged".into(), lease: 0 }];
    let body = xebec_kv::Body::Txn(xebec_kv::Txn { success, ..Default::default() });
    state.apply(&xebec_kv::Command { request_id: Default::default(), time_ms: 0, body });
    cache.restored(&state);
    assert!(cache.undecodable().contains(&["", "configmaps", "default", "a"].map(str::to_owned)));
    let repaired = put(&mut state, "a", "1");
    cache.applied(&state, &repaired);
    assert!(cache.undecodable().is_empty());
}
