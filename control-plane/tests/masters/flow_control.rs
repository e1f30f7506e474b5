//! API Priority and Fairness: the effect of user-defined FlowSchemas and priority levels on requests.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use http::HeaderMap;
use http_body_util::{BodyExt, Empty};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::task::JoinSet;
use tokio::time::timeout;
use xebec_control_plane::server::Master;
use xebec_test_support::wait;

use crate::support::*;

const FLOW_CONTROL: &str = "/apis/flowcontrol.apiserver.k8s.io/v1";
const ACCOUNTS: &str = "/api/v1/namespaces/default/serviceaccounts";
/// The number of concurrent requests in the flood. The priority level has one seat.
const FLOOD_CONCURRENCY: usize = 60;

/// A connection authenticated as a service account.
struct Caller {
    sender: SendRequest<Empty<bytes::Bytes>>,
    token: String,
}

impl Caller {
    async fn new(master: &Master, account: &str) -> Caller {
        let path = format!("{ACCOUNTS}/{account}/token");
        let (code, response) = rest(master, &admin(master), "POST", &path, Some(json!({}))).await;
        assert_eq!(code, 201, "{response}");
        let stream = connect(master, &anonymous(master)).await;
        let (sender, connection) = handshake(TokioIo::new(stream)).await.unwrap();
        tokio::spawn(connection);
        Caller { sender, token: format!("Bearer {}", response["status"]["token"].as_str().unwrap()) }
    }

    async fn send_request(&mut self) -> (u16, HeaderMap) {
        let request = http::Request::get("/apis").header("host", "x").header("authorization", &self.token);
        self.sender.ready().await.unwrap();
        let response = self.sender.send_request(request.body(Empty::new()).unwrap()).await.unwrap();
        let (parts, body) = response.into_parts();
        body.collect().await.unwrap();
        (parts.status.as_u16(), parts.headers)
    }

    /// Sends requests until `stop` is set and counts the 429 responses.
    async fn send_until(&mut self, stop: &AtomicBool, refused: &AtomicUsize) {
        while !stop.load(Ordering::Relaxed) {
            if self.send_request().await.0 == 429 {
                refused.fetch_add(1, Ordering::Relaxed);
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        }
    }
}

async fn write(master: &Master, method: &str, path: &str, object: Value) -> Value {
    let (code, response) = rest(master, &admin(master), method, path, Some(object)).await;
    assert!((200..300).contains(&code), "{method} {path}: {response}");
    response
}

/// Creates a priority level with one seat and a FlowSchema that assigns both accounts to it. Returns the UIDs of the
/// schema and the level.
async fn create_one_seat_level(master: &Master) -> [String; 2] {
    let queuing = json!({"queues": 64, "handSize": 4, "queueLengthLimit": 5});
    let level = json!({"metadata": {"name": "one-seat"}, "spec": {"type": "Limited", "limited": {
        "nominalConcurrencyShares": 1, "borrowingLimitPercent": 0, "limitResponse": {"type": "Queue", "queuing": queuing},
    }}});
    let account =
        |name: &str| json!({"kind": "ServiceAccount", "serviceAccount": {"namespace": "default", "name": name}});
    let schema = json!({"metadata": {"name": "two-accounts"}, "spec": {
        "matchingPrecedence": 50, "priorityLevelConfiguration": {"name": "one-seat"},
        "distinguisherMethod": {"type": "ByUser"},
        "rules": [{"subjects": [account("flood"), account("other")],
            "nonResourceRules": [{"verbs": ["*"], "nonResourceURLs": ["*"]}]}],
    }});
    let schema = write(master, "POST", &format!("{FLOW_CONTROL}/flowschemas"), schema).await;
    wait_for_dangling(master, "True").await;
    let level = write(master, "POST", &format!("{FLOW_CONTROL}/prioritylevelconfigurations"), level).await;
    wait_for_dangling(master, "False").await;
    [schema, level].map(|object| object["metadata"]["uid"].as_str().unwrap().to_owned())
}

async fn wait_for_dangling(master: &Master, status: &str) {
    let path = format!("{FLOW_CONTROL}/flowschemas/two-accounts");
    eventually("the Dangling condition", async || {
        let schema = get(master, &admin(master), &path).await.1;
        let condition = &schema["status"]["conditions"][0];
        (condition["type"] == "Dangling" && condition["status"] == status).then_some(())
    })
    .await;
}

fn matched_uids(headers: &HeaderMap) -> [String; 2] {
    ["x-kubernetes-pf-flowschema-uid", "x-kubernetes-pf-prioritylevel-uid"]
        .map(|name| headers.get(name).map(|uid| uid.to_str().unwrap().to_owned()).unwrap_or_default())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn flood_from_one_account_does_not_starve_another() {
    let dir = tempfile::tempdir().unwrap();
    let master = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    ready(&master).await;
    for account in ["flood", "other"] {
        create_with_retry(&master, ACCOUNTS, json!({"metadata": {"name": account}})).await;
    }
    let objects = create_one_seat_level(&master).await;
    let mut other = Caller::new(&master, "other").await;
    eventually("the schema takes effect", async || {
        (matched_uids(&other.send_request().await.1) == objects).then_some(())
    })
    .await;

    let stop = Arc::new(AtomicBool::new(false));
    let refused = Arc::new(AtomicUsize::new(0));
    let mut flood = JoinSet::new();
    for _ in 0..FLOOD_CONCURRENCY {
        let (mut caller, stop, refused) = (Caller::new(&master, "flood").await, stop.clone(), refused.clone());
        flood.spawn(async move { caller.send_until(&stop, &refused).await });
    }
    eventually("the flood fills its queues", async || {
        (refused.load(Ordering::Relaxed) > FLOOD_CONCURRENCY).then_some(())
    })
    .await;
    for _ in 0..10 {
        let (code, headers) =
            timeout(Duration::from_secs(1), other.send_request()).await.expect("a response within one second");
        assert_eq!((code, matched_uids(&headers)), (200, objects.clone()));
    }
    stop.store(true, Ordering::Relaxed);
    flood.join_all().await;
    mandatory_flow_schema_is_restored(&master).await;
    master.shutdown().await;
}

async fn mandatory_flow_schema_is_restored(master: &Master) {
    let path = format!("{FLOW_CONTROL}/flowschemas/catch-all");
    let read = async || get(master, &admin(master), &path).await.1;
    let mut schema = read().await;
    schema["spec"]["matchingPrecedence"] = json!(9_999);
    write(master, "PUT", &path, schema).await;
    // The leader checks every ten seconds.
    wait::until_async("the catch-all FlowSchema to be restored", Duration::from_secs(30), async || {
        let schema = read().await;
        if schema["spec"]["matchingPrecedence"] == 10_000 { Ok(()) } else { Err(wait::reason(schema)) }
    })
    .await
    .unwrap_or_else(|error| panic!("{error:#}"));
}
