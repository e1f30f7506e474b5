//! Tests of the legacy watch paths (`/api/v1/watch/…`), which predate the `watch` query parameter.

use serde_json::{Value, json};

use super::*;

const LEGACY_PATH: &str = "/api/v1/watch/namespaces/default/configmaps";
const SHORT_WATCH_QUERY: &str = "timeoutSeconds=1&resourceVersion=0";

/// Runs a short watch and returns the type and object name of each event.
async fn events(app: &Router, uri: &str) -> Vec<(String, String)> {
    let (response, bytes) = raw(app, "GET", uri, &[], "").await;
    assert_eq!(response.status(), 200, "{uri}: {}", String::from_utf8_lossy(&bytes));
    let lines = bytes.split(|byte| *byte == b'\n').filter(|line| !line.is_empty());
    let event = |line: &[u8]| {
        let event: Value = serde_json::from_slice(line).unwrap();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        (text(&event["type"]), text(&event["object"]["metadata"]["name"]))
    };
    lines.map(event).collect()
}

fn added(names: &[&str]) -> Vec<(String, String)> {
    names.iter().map(|name| ("ADDED".to_owned(), (*name).to_owned())).collect()
}

#[tokio::test]
async fn legacy_path_watches_collection_or_single_object() {
    let fixture = Fixture::new().await;
    let app = app(&fixture, "jane");
    for name in ["a", "b"] {
        fixture.config_map(name, "x").await.unwrap();
    }
    let cases = [
        (format!("{LEGACY_PATH}?{SHORT_WATCH_QUERY}"), &["a", "b"][..]),
        (format!("/api/v1/watch/configmaps?{SHORT_WATCH_QUERY}"), &["a", "b"]),
        (format!("{LEGACY_PATH}/b?{SHORT_WATCH_QUERY}"), &["b"]),
        (format!("{LEGACY_PATH}/b?{SHORT_WATCH_QUERY}&fieldSelector=metadata.name%3Db&watch=false"), &["b"]),
        (format!("/api/v1/watch/namespaces/default?{SHORT_WATCH_QUERY}"), &["default"]),
        (format!("/apis/apps/v1/watch/deployments?{SHORT_WATCH_QUERY}"), &[]),
    ];
    for (uri, names) in cases {
        assert_eq!(events(&app, &uri).await, added(names), "{uri}");
    }
}

#[tokio::test]
async fn legacy_path_only_supports_watch_and_is_authorized_as_watch() {
    let fixture = Fixture::new().await;
    let authorized = app(&fixture, "jane");
    for (method, uri, expect) in [
        ("POST", LEGACY_PATH, 405),
        ("DELETE", LEGACY_PATH, 405),
        ("DELETE", "/api/v1/watch/namespaces/default", 405),
        ("GET", "/api/v1/watch/namespaces/default/configmaps/a?fieldSelector=metadata.name%3Db", 400),
        ("GET", "/api/v1/watch/namespaces/default/pods/a/log", 404),
        ("GET", "/api/v1/watch/nothing", 404),
    ] {
        assert_eq!(call(&authorized, method, uri, &[], "").await.0, expect, "{method} {uri}");
    }
    let (code, status) = call(&app(&fixture, "denied-user"), "GET", &format!("{LEGACY_PATH}/a"), &[], "").await;
    assert_eq!((code, &status["reason"]), (403, &json!("Forbidden")));
    let message = status["message"].as_str().unwrap();
    assert!(message.contains("cannot watch resource \"configmaps\""), "{message}");
}
