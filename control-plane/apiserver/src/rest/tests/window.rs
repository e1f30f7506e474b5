//! Tests of the Window representation, which the web console reads.

use serde_json::json;

use super::*;
use crate::testing::target;

const ACCEPT: (&str, &str) = ("accept", "application/json;as=Window;v=v1;g=console.xebec.dev");

fn names(window: &Value) -> Vec<&str> {
    window["rows"].as_array().unwrap().iter().map(|row| row["name"].as_str().unwrap()).collect()
}

/// Only `db` is ready, and `web-1` is not scheduled.
async fn with_pods(fixture: &Fixture) -> Router {
    let app = app(fixture, "jane");
    for (name, node) in [("web-10", "n1"), ("web-9", "n2"), ("web-1", ""), ("db", "n1")] {
        let container = json!({"name": "c", "image": "i", "resources": {"requests": {"cpu": "100m", "memory": "1Ki"}}});
        let pod =
            json!({"metadata": {"labels": {"app": &name[..2]}}, "spec": {"nodeName": node, "containers": [container]}});
        fixture.create(&target("pods", Some("default"), name), pod).await.unwrap();
    }
    let ready = json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}});
    assert_eq!(call(&app, "PATCH", "/api/v1/namespaces/default/pods/db/status", &[], ready.to_string()).await.0, 200);
    app
}

#[tokio::test]
async fn master_filters_sorts_and_counts() {
    let fixture = Fixture::new().await;
    let app = with_pods(&fixture).await;
    for (query, count, expected) in [
        ("offset=1&limit=2", 4, &["web-1", "web-10"][..]),
        ("sortBy=Name&offset=2", 4, &["web-9", "web-10"]),
        ("sortBy=Node&descending=1&limit=1", 4, &["web-9"]),
        ("descending=1&limit=1", 4, &["web-9"]),
        ("search=PENDING%20n1", 1, &["web-10"]),
        ("search=app%3Ddb", 1, &["db"]),
        ("nameContains=B-", 3, &["web-1", "web-9", "web-10"]),
        ("unhealthy=1&fieldSelector=spec.nodeName%3Dn1", 1, &["web-10"]),
        ("ownerUid=other", 0, &[]),
        ("limit=0", 4, &[]),
        ("offset=9223372036854775807", 4, &[]),
    ] {
        let (_, window) = call(&app, "GET", &format!("/api/v1/pods?{query}"), &[ACCEPT], "").await;
        assert_eq!((&window["count"], names(&window).as_slice()), (&json!(count), expected), "{query}");
    }
    let (_, window) = call(&app, "GET", "/api/v1/pods?limit=0&totalsOfNode=n1", &[ACCEPT], "").await;
    assert_eq!(window["unhealthy"], 3);
    assert_eq!(window["totals"], json!({"milliCpu": 300, "memory": 3072, "pods": 3}));
    assert_eq!(window["nodeTotals"], json!({"n1": {"milliCpu": 200, "memory": 2048, "pods": 2}}));
}

#[tokio::test]
async fn restarting_and_terminating_pods_are_found() {
    let fixture = Fixture::new().await;
    let app = with_pods(&fixture).await;
    let db = "/api/v1/namespaces/default/pods/db";
    for (restarts, minutes_ready, expected) in [(1, 1, 0), (2, 1, 1), (2, 11, 0)] {
        let since = fixture.registry.now() - jiff::SignedDuration::from_mins(minutes_ready);
        let patch = json!({"status": {
            "conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": since.to_string()}],
            "containerStatuses": [{"name": "c", "restartCount": restarts}],
        }});
        assert_eq!(call(&app, "PATCH", &format!("{db}/status"), &[], patch.to_string()).await.0, 200);
        let (_, window) = call(&app, "GET", "/api/v1/pods?restarting=1", &[ACCEPT], "").await;
        assert_eq!(window["count"], expected, "{patch}");
    }
    assert_eq!(call(&app, "DELETE", db, &[], "").await.0, 200);
    let (_, window) = call(&app, "GET", "/api/v1/pods", &[ACCEPT], "").await;
    assert_eq!([&window["count"], &window["unhealthy"], &window["terminating"]], [4, 3, 1]);
}

#[tokio::test]
async fn bad_parameters_and_unauthorized_users_are_refused() {
    let fixture = Fixture::new().await;
    for (user, query, code, message) in [
        ("jane", "limit=501", 400, "limit must be at most 500"),
        ("jane", "sortBy=Colour", 400, "sortBy must be one of: Name, Ready"),
        ("jane", "offset=x", 422, "offset"),
        ("jane", "continue=abc", 400, "use offset"),
        ("denied-user", "", 403, "cannot list"),
        ("denied-user", "watch=1", 403, "cannot watch"),
    ] {
        let (got, status) = call(&app(&fixture, user), "GET", &format!("/api/v1/pods?{query}"), &[ACCEPT], "").await;
        assert_eq!(got, code, "{query}");
        assert!(status["message"].as_str().unwrap().contains(message), "{status}");
    }
}

#[tokio::test(start_paused = true)]
async fn watch_sends_one_window_for_many_changes() {
    let fixture = Fixture::new().await;
    let request = Request::get("/api/v1/configmaps?watch=1&limit=0&timeoutSeconds=60").header(ACCEPT.0, ACCEPT.1);
    let response = app(&fixture, "jane").oneshot(request.body(Body::empty()).unwrap()).await.unwrap();
    for name in ["a", "b", "c"] {
        fixture.config_map(name, "x").await.unwrap();
    }
    let bytes = response.into_body().collect().await.unwrap().to_bytes();
    let windows = serde_json::Deserializer::from_slice(&bytes).into_iter::<Value>();
    assert_eq!(windows.map(|window| window.unwrap()["count"].take()).collect::<Vec<_>>(), [0, 3]);
}
