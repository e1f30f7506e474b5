//! Tests of protobuf responses: objects, lists and watches.

use serde_json::json;
use xebec_kinds::protobuf::{MEDIA_TYPE, WATCH_MEDIA_TYPE, decode};

use super::*;

const CONFIG_MAPS: &str = "/api/v1/namespaces/default/configmaps";
const ACCEPT: (&str, &str) = ("accept", MEDIA_TYPE);

/// Returns the length-delimited fields with this tag.
fn fields(mut message: &[u8], tag: u32) -> Vec<&[u8]> {
    let mut found = Vec::new();
    while !message.is_empty() {
        let key = varint(&mut message);
        let number = varint(&mut message);
        if key & 7 == 2 {
            let content = message.split_off(..number).unwrap();
            found.extend((key >> 3 == tag as usize).then_some(content));
        }
    }
    found
}

fn varint(bytes: &mut &[u8]) -> usize {
    let length = bytes.iter().position(|byte| *byte < 0x80).unwrap() + 1;
    bytes.split_off(..length).unwrap().iter().rev().fold(0, |number, byte| number << 7 | usize::from(byte & 0x7f))
}

/// Returns the kind and the message in an envelope.
fn open(body: &[u8]) -> (&str, &[u8]) {
    let envelope = body.strip_prefix(b"k8s\0").unwrap();
    (std::str::from_utf8(fields(fields(envelope, 1)[0], 2)[0]).unwrap(), fields(envelope, 2)[0])
}

async fn watch(app: &Router, query: &str) -> Vec<(String, Value)> {
    let uri = format!("{CONFIG_MAPS}?watch=true&timeoutSeconds=1&{query}");
    let (response, bytes) = raw(app, "GET", &uri, &[ACCEPT], "").await;
    assert_eq!(response.headers()["content-type"], WATCH_MEDIA_TYPE);
    let mut rest = &bytes[..];
    let mut events = Vec::new();
    while let Some(length) = rest.split_off(..4) {
        let frame = rest.split_off(..u32::from_be_bytes(length.try_into().unwrap()) as usize).unwrap();
        let object = decode(fields(fields(frame, 2)[0], 1)[0]).unwrap();
        events.push((String::from_utf8(fields(frame, 1)[0].to_vec()).unwrap(), object));
    }
    events
}

#[tokio::test]
async fn objects_are_sent_in_the_first_accepted_encoding() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let body = json!({"metadata": {"name": "a"}, "data": {"k": "v"}}).to_string();
    let (response, created) = raw(&app, "POST", CONFIG_MAPS, &[ACCEPT], body).await;
    assert_eq!(response.status(), 201);
    let uri = format!("{CONFIG_MAPS}/a");
    let (_, as_json) = call(&app, "GET", &uri, &[("accept", &format!("application/json,{MEDIA_TYPE}"))], "").await;
    let (response, read) = raw(&app, "GET", &uri, &[("accept", &format!("{MEDIA_TYPE},application/json"))], "").await;
    assert_eq!(response.headers()["content-type"], MEDIA_TYPE);
    assert_eq!(decode(&read).unwrap(), as_json);
    assert_eq!(created, read);
    let table = format!("{MEDIA_TYPE};as=Table;v=v1;g=meta.k8s.io");
    assert_eq!(call(&app, "GET", &uri, &[("accept", &table)], "").await.0, 406);
    assert_eq!(call(&app, "GET", &format!("{CONFIG_MAPS}/b"), &[ACCEPT], "").await.1["reason"], "NotFound");
}

#[tokio::test]
async fn lists_hold_every_item_across_chunks_and_pages() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let names = ["a", "b", "c", "d", "e"];
    for name in names {
        fixture.config_map(name, &"x".repeat(20_000)).await.unwrap();
    }
    let (_, body) = raw(&app, "GET", CONFIG_MAPS, &[ACCEPT], "").await;
    let (kind, list) = open(&body);
    let listed: Vec<&[u8]> = fields(list, 2).into_iter().map(|item| fields(fields(item, 1)[0], 1)[0]).collect();
    assert_eq!((kind, listed), ("ConfigMapList", names.map(str::as_bytes).to_vec()));

    let uri = format!("{CONFIG_MAPS}?limit=2");
    let partial = format!("{MEDIA_TYPE};as=PartialObjectMetadataList;g=meta.k8s.io;v=v1");
    let (_, body) = raw(&app, "GET", &uri, &[("accept", &partial)], "").await;
    let (kind, list) = open(&body);
    assert_eq!((kind, fields(list, 2).len()), ("PartialObjectMetadataList", 2));
    assert!(body.len() < 2_000);
    let token = std::str::from_utf8(fields(fields(list, 1)[0], 3)[0]).unwrap();
    let (_, next) = call(&app, "GET", &format!("{uri}&continue={token}"), &[], "").await;
    assert_eq!(next["items"][0]["metadata"]["name"], "c");
}

#[tokio::test]
async fn watches_send_objects_and_bookmarks() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    let stored = fixture.config_map("a", "x").await.unwrap();
    let query = "sendInitialEvents=true&allowWatchBookmarks=true&resourceVersionMatch=NotOlderThan";
    let events = watch(&app, query).await;
    assert_eq!(events[0], ("ADDED".to_owned(), stored.to_value()));
    let annotations = json!({"k8s.io/initial-events-end": "true"});
    let metadata = json!({"resourceVersion": stored.revision.to_string(), "annotations": annotations});
    let bookmark = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata});
    assert_eq!(events[1], ("BOOKMARK".to_owned(), bookmark));
}

#[tokio::test]
async fn expired_watch_ends_with_a_status() {
    let fixture = Fixture::with_limits(crate::cache::Limits { events: 1, bytes: 1 << 20 }).await;
    let first = fixture.config_map("a", "x").await.unwrap();
    for name in ["b", "c"] {
        fixture.config_map(name, "x").await.unwrap();
    }
    let events = watch(&app(&fixture, "jane"), &format!("resourceVersion={}", first.revision)).await;
    let [(event_type, status)] = &events[..] else { panic!("{events:?}") };
    assert_eq!((event_type.as_str(), &status["code"], &status["reason"]), ("ERROR", &json!(410), &json!("Expired")));
}

#[tokio::test]
async fn delete_returns_a_terminating_object_as_protobuf_and_a_status_as_json() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    fixture.config_map("plain", "x").await.unwrap();
    let held = json!({"metadata": {"name": "held", "finalizers": ["example.com/hold"]}}).to_string();
    assert_eq!(call(&app, "POST", CONFIG_MAPS, &[], held).await.0, 201);
    let (_, body) = raw(&app, "DELETE", &format!("{CONFIG_MAPS}/held"), &[ACCEPT], "").await;
    assert!(decode(&body).unwrap()["metadata"]["deletionTimestamp"].is_string());
    assert_eq!(call(&app, "DELETE", &format!("{CONFIG_MAPS}/plain"), &[ACCEPT], "").await.1["status"], "Success");
}
