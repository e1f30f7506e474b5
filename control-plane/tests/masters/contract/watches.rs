//! Watch tests: a list followed by a watch reconstructs the state, whatever happens in between.
//!
//! The masters retain little history here, so a client that pauses soon gets 410 Gone.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::{Value, json};
use tokio::time::Instant;
use xebec_apiserver::cache::Limits;
use xebec_control_plane::server::{Master, ServerConfig};
use xebec_proto::v1::TransferLeaderRequest;

use super::clients::{ApiClient, Grpc, Rest, Watch};
use super::request::{ApiRequest, CONFIG_MAPS, Case, NAMESPACES, create, delete, list, update};
use crate::support::{TIMEOUT, cluster, eventually, init_config, ready};

const NAMESPACE: &str = "watched";
/// The watch history that the masters retain per kind.
pub(crate) const SHORT_HISTORY: Limits = Limits { events: 64, bytes: 4 << 20 };
/// A value size in bytes at which the connection's buffers and the history together hold only a few values.
const LARGE_VALUE_BYTES: usize = 500_000;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn list_and_watch_always_reconstruct_the_state() {
    let dir = tempfile::tempdir().unwrap();
    let master = Master::start(ServerConfig { history: SHORT_HISTORY, ..init_config(dir.path(), "m1") }).await.unwrap();
    ready(&master).await;
    let rest = Rest::new(&master).await;
    let clients = [ApiClient::Rest(rest.clone()), ApiClient::Grpc(Grpc::new(&master).await)];
    namespace(&clients[0]).await;
    for client in &clients {
        selector_watch_reports_objects_that_start_or_stop_matching(client).await;
        a_streaming_list_ends_with_a_bookmark(client).await;
        a_slow_reader_sees_every_change(client).await;
        stalled_watcher_gets_410(client).await;
        future_revision_times_out_and_old_revision_expires(client).await;
    }
    table_and_metadata_watches_have_bookmarks(&rest).await;
    master.shutdown().await;
}

async fn namespace(client: &ApiClient) {
    let namespace = create(NAMESPACES, json!({"metadata": {"name": NAMESPACE}})).succeeds();
    assert_eq!(check_case(client, &namespace).await, None);
}

async fn check_case(client: &ApiClient, case: &Case) -> Option<String> {
    case.check(&client.request(&case.request, NAMESPACE).await.unwrap(), NAMESPACE)
}

/// A client's cache: object names, their values, and the last revision seen.
#[derive(Debug, Default, PartialEq, Clone)]
struct ClientCache {
    objects: BTreeMap<String, String>,
    revision: String,
}

/// How a watch ended.
#[derive(Debug, PartialEq)]
enum WatchEnd {
    /// The watch timed out or its master stopped.
    Closed,
    /// The requested revision is no longer retained.
    Expired,
}

impl ClientCache {
    /// Lists all objects, page by page.
    async fn from_list(client: &ApiClient) -> ClientCache {
        let mut cache = ClientCache::default();
        let mut next = list(CONFIG_MAPS).with("limit", "7");
        loop {
            let page = async || client.request(&next, NAMESPACE).await.filter(|response| response.code == 200);
            let page = eventually("a page", page).await.body;
            let items = page["items"].as_array().unwrap_or_else(|| panic!("{page}"));
            items.iter().for_each(|item| cache.put(item));
            cache.revision = text(&page, "/metadata/resourceVersion");
            match text(&page, "/metadata/continue") {
                token if token.is_empty() => return cache,
                token => next = list(CONFIG_MAPS).with("limit", "7").with("continue", &token),
            }
        }
    }

    fn put(&mut self, object: &Value) {
        self.objects.insert(text(object, "/metadata/name"), text(object, "/data/k"));
    }

    /// Watches for one second from the cached revision, pausing after each event. Relists if the revision has expired.
    async fn watch_briefly(&mut self, client: &ApiClient, pause: Duration) -> WatchEnd {
        let mut watch = client.watch(&watch_since(&self.revision), NAMESPACE).await;
        while let Some(event) = watch.next().await {
            let object = &event["object"];
            match event["type"].as_str().unwrap() {
                "ADDED" | "MODIFIED" => self.put(object),
                "DELETED" => drop(self.objects.remove(&text(object, "/metadata/name"))),
                "BOOKMARK" => {}
                _ => {
                    assert_expired(&event, &mut watch).await;
                    *self = ClientCache::from_list(client).await;
                    return WatchEnd::Expired;
                }
            }
            self.revision = text(object, "/metadata/resourceVersion");
            tokio::time::sleep(pause).await;
        }
        WatchEnd::Closed
    }

    fn revision(&self) -> u64 {
        self.revision.parse().unwrap()
    }
}

/// Asserts that `event` is a 410 Expired error and that the watch ends after it.
async fn assert_expired(event: &Value, watch: &mut Watch) {
    let status = &event["object"];
    assert_eq!((&event["type"], &status["code"], &status["reason"]), (&json!("ERROR"), &json!(410), &json!("Expired")));
    assert_eq!(watch.next().await, None);
}

/// Builds a one-second watch request for all changes after `revision`.
fn watch_since(revision: &str) -> ApiRequest {
    let changes = list(CONFIG_MAPS).with("resourceVersion", revision).with("allowWatchBookmarks", "true");
    changes.with("timeoutSeconds", "1")
}

fn text(value: &Value, pointer: &str) -> String {
    value.pointer(pointer).and_then(Value::as_str).unwrap_or_default().to_owned()
}

/// Waits briefly before a retry, because requests can fail during a leader change.
async fn wait_before_retry(description: &str, deadline: Instant) {
    assert!(Instant::now() < deadline, "{description}: timed out after {TIMEOUT:?}");
    tokio::time::sleep(Duration::from_millis(20)).await;
}

async fn put(client: &ApiClient, name: &str, value: &str, labels: Value) -> String {
    let object = json!({"metadata": {"name": name, "labels": labels}, "data": {"k": value}});
    let deadline = Instant::now() + TIMEOUT;
    loop {
        for request in [update(CONFIG_MAPS, name, object.clone()), create(CONFIG_MAPS, object.clone())] {
            let response = client.request(&request, NAMESPACE).await.unwrap();
            if response.code < 300 {
                return text(&response.body, "/metadata/resourceVersion");
            }
        }
        wait_before_retry("a write", deadline).await;
    }
}

async fn remove(client: &ApiClient, name: &str) {
    let deadline = Instant::now() + TIMEOUT;
    while !matches!(client.request(&delete(CONFIG_MAPS, name), NAMESPACE).await.unwrap().code, 200 | 404) {
        wait_before_retry("a delete", deadline).await;
    }
}

async fn selector_watch_reports_objects_that_start_or_stop_matching(client: &ApiClient) {
    let revision = put(client, "sel", "1", json!({"show": "no"})).await;
    let mut watch = client.watch(&watch_since(&revision).with("labelSelector", "show=yes"), NAMESPACE).await;
    put(client, "sel", "2", json!({"show": "yes"})).await;
    put(client, "sel", "3", json!({"show": "yes"})).await;
    put(client, "sel", "4", json!({"show": "no"})).await;
    for (kind, value) in [("ADDED", "2"), ("MODIFIED", "3"), ("DELETED", "3")] {
        let event = watch.next().await.unwrap();
        assert_eq!((&event["type"], &event["object"]["data"]["k"]), (&json!(kind), &json!(value)));
    }
    let by_name = list(CONFIG_MAPS).with("fieldSelector", "metadata.name=other").with("timeoutSeconds", "30");
    let mut watch = client.watch(&by_name, NAMESPACE).await;
    put(client, "sel", "5", json!({})).await;
    put(client, "other", "1", json!({})).await;
    assert_eq!(watch.next().await.unwrap()["object"]["metadata"]["name"], "other");
    remove(client, "sel").await;
    remove(client, "other").await;
}

/// Builds a streaming list that yields the objects with one label, the initial-events-end bookmark, and a final
/// bookmark at the timeout.
fn streaming_list() -> ApiRequest {
    let list = list(CONFIG_MAPS).with("labelSelector", "show=form").with("sendInitialEvents", "true");
    list.with("allowWatchBookmarks", "true").with("timeoutSeconds", "1")
}

async fn a_streaming_list_ends_with_a_bookmark(client: &ApiClient) {
    put(client, "form", "1", json!({"show": "form"})).await;
    let list = match client {
        ApiClient::Rest(_) => streaming_list().with("resourceVersionMatch", "NotOlderThan"),
        ApiClient::Grpc(_) => streaming_list(),
    };
    assert_list_then_bookmarks(client.watch(&list, NAMESPACE).await, "ConfigMap").await;
    remove(client, "form").await;
}

async fn assert_list_then_bookmarks(mut watch: Watch, kind: &str) {
    let added = watch.next().await.unwrap();
    assert_eq!((&added["type"], &added["object"]["kind"]), (&json!("ADDED"), &json!(kind)));
    let bookmark = watch.next().await.unwrap();
    assert_eq!((&bookmark["type"], &bookmark["object"]["kind"]), (&json!("BOOKMARK"), &json!(kind)));
    let metadata = &bookmark["object"]["metadata"];
    assert_eq!(metadata["annotations"]["k8s.io/initial-events-end"], "true");
    assert!(text(metadata, "/resourceVersion").parse::<u64>().unwrap() > 0);
    let last = watch.next().await.unwrap();
    assert_eq!(last["type"], "BOOKMARK", "expected a final bookmark before the timeout");
    assert_eq!(watch.next().await, None);
}

/// Only the REST API offers the Table and PartialObjectMetadata formats.
async fn table_and_metadata_watches_have_bookmarks(rest: &Rest) {
    let client = ApiClient::Rest(rest.clone());
    put(&client, "form", "1", json!({"show": "form"})).await;
    let path = format!(
        "/api/v1/namespaces/{NAMESPACE}/configmaps?watch=1&labelSelector=show%3Dform&timeoutSeconds=1\
         &sendInitialEvents=true&resourceVersionMatch=NotOlderThan&allowWatchBookmarks=true"
    );
    for kind in ["Table", "PartialObjectMetadata"] {
        let accept = format!("application/json;as={kind};v=v1;g=meta.k8s.io");
        let response = rest.open("GET", &path, &[("accept", &accept)], "").await;
        assert_list_then_bookmarks(Watch::from_body(response.into_body()), kind).await;
    }
    remove(&client, "form").await;
}

/// Writes continue while a client lists, watches, and pauses after each event.
async fn a_slow_reader_sees_every_change(client: &ApiClient) {
    let mut cache = ClientCache::from_list(client).await;
    let writer = tokio::spawn(write_and_remove(vec![client.clone()], 0..40));
    while !writer.is_finished() {
        cache.watch_briefly(client, Duration::from_millis(5)).await;
    }
    writer.await.unwrap();
    catch_up(client, &mut cache).await;
}

/// Watches up to the latest revision, then asserts that the client's cache equals a fresh list.
async fn catch_up(client: &ApiClient, cache: &mut ClientCache) {
    let fresh = ClientCache::from_list(client).await;
    while cache.revision() < fresh.revision() {
        cache.watch_briefly(client, Duration::ZERO).await;
    }
    assert_eq!(cache.objects, fresh.objects);
}

/// Writes and deletes objects, using each client in turn.
async fn write_and_remove(clients: Vec<ApiClient>, rounds: std::ops::Range<usize>) {
    for round in rounds {
        let name = format!("w{}", round * 7 % 11);
        let client = &clients[round % clients.len()];
        put(client, &name, &round.to_string(), json!({})).await;
        if round % 5 == 4 {
            remove(client, &name).await;
        }
    }
}

/// A stalled watcher sees no gap: it receives the buffered events in order, then 410 Expired.
async fn stalled_watcher_gets_410(client: &ApiClient) {
    let revision = put(client, "large", "", json!({})).await;
    let changes = list(CONFIG_MAPS).with("resourceVersion", &revision).with("fieldSelector", "metadata.name=large");
    let mut watch = client.watch(&changes, NAMESPACE).await;
    let mut written = Vec::new();
    for round in 0..32 {
        written.push(put(client, "large", &format!("{round}{}", "x".repeat(LARGE_VALUE_BYTES)), json!({})).await);
    }
    let mut seen = Vec::new();
    let last = loop {
        let event = watch.next().await.unwrap();
        match event["type"].as_str() {
            Some("MODIFIED") => seen.push(text(&event, "/object/metadata/resourceVersion")),
            _ => break event,
        }
    };
    assert_expired(&last, &mut watch).await;
    assert_eq!(seen, written[..seen.len()]);
    remove(client, "large").await;
}

async fn future_revision_times_out_and_old_revision_expires(client: &ApiClient) {
    let future = list(CONFIG_MAPS).with("resourceVersion", "999999999").fails(504, "Timeout");
    let future =
        future.message_contains("Too large resource version").at("/details/causes/0/reason", "ResourceVersionTooLarge");
    assert_eq!(check_case(client, &future).await, None);
    let mut cache = ClientCache::from_list(client).await;
    overflow_history(std::slice::from_ref(client)).await;
    assert_eq!(cache.watch_briefly(client, Duration::ZERO).await, WatchEnd::Expired);
    catch_up(client, &mut cache).await;
}

/// Makes more changes than the watch history retains.
async fn overflow_history(clients: &[ApiClient]) {
    write_and_remove(clients.to_vec(), 0..SHORT_HISTORY.events + 1).await;
}

/// Checks that a watcher misses nothing when it moves from master to master while the leader changes and writes go
/// through all masters, and that a relist recovers it once its revision has expired.
pub(crate) async fn check_watch_across_masters(masters: &[Master]) {
    let mut clients = Vec::new();
    for (index, master) in masters.iter().enumerate() {
        clients.push(match index % 2 {
            0 => ApiClient::Rest(Rest::new(master).await),
            _ => ApiClient::Grpc(Grpc::new(master).await),
        });
    }
    namespace(&clients[0]).await;
    let mut cache = ClientCache::from_list(&clients[0]).await;
    for (round, client) in clients.iter().enumerate() {
        let writer = tokio::spawn(write_and_remove(clients.clone(), round * 20..round * 20 + 20));
        cluster(&masters[0]).await.transfer_leader(TransferLeaderRequest::default()).await.unwrap();
        while !writer.is_finished() {
            cache.watch_briefly(client, Duration::from_millis(2)).await;
        }
        writer.await.unwrap();
        catch_up(client, &mut cache).await;
        overflow_history(&clients).await;
        assert_eq!(cache.watch_briefly(client, Duration::ZERO).await, WatchEnd::Expired);
        catch_up(client, &mut cache).await;
    }
}
