//! Webhooks that take longer than the masters' own writes may: controllers and the scheduler wait for them, and others do not.

use std::time::Duration;

use serde_json::{Value, json};

use super::Stage;
use super::server::Reply;
use crate::fake_node::{FakeNode, Ports};
use crate::support::eventually;

/// More than a controller's write or a binding has without webhooks.
const SLOW: u64 = 6;

/// A namespace in which creating these resources calls a webhook that never answers.
async fn hanging(stage: &Stage, namespace: &str, resource: &str, (policy, seconds): (&str, u64)) {
    stage.namespace(namespace).await;
    stage.webhook.answers(|_, _| Reply::Silence(Duration::from_secs(60)));
    let rules = json!([{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": [resource]}]);
    let more = json!({"rules": rules, "failurePolicy": policy, "timeoutSeconds": seconds});
    stage.validating(namespace, vec![stage.hook(namespace, "hangs", more)]).await;
}

async fn replica_set(stage: &Stage, namespace: &str, name: &str) {
    let pod =
        json!({"metadata": {"labels": {"app": name}}, "spec": {"containers": [{"name": "main", "image": "shop"}]}});
    let set =
        json!({"metadata": {"name": name}, "spec": {"selector": {"matchLabels": {"app": name}}, "template": pod}});
    let (code, body) = stage.create(&format!("/apis/apps/v1/namespaces/{namespace}/replicasets"), set).await;
    assert_eq!(code, 201, "{body}");
}

/// Waits until a namespace has such an object.
async fn until(stage: &Stage, namespace: &str, plural: &str, holds: impl Fn(&Value) -> bool) {
    let path = format!("/api/v1/namespaces/{namespace}/{plural}");
    eventually(&path, async || stage.get(&path).await.1["items"].as_array()?.iter().any(&holds).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_hanging_webhook_ends_by_its_failure_policy_for_controllers_and_the_scheduler() {
    let stage = Stage::new().await;
    let _node = FakeNode::join(&stage.master, "n1", Ports::new()).await;
    let room = json!({"status": {"allocatable": {"cpu": "2", "memory": "4Gi", "pods": "110"}}});
    let merge = [("content-type", "application/merge-patch+json")];
    eventually("the node has room", async || {
        let path = "/api/v1/nodes/n1/status";
        let patch = crate::support::exchange(&stage.master, &stage.admin, "PATCH", path, &merge, Some(room.clone()));
        patch.await.0.status.is_success().then_some(())
    })
    .await;
    let cases = [("ignore", "pods", "Ignore"), ("fail", "pods", "Fail"), ("bind", "pods/binding", "Ignore")];
    for (namespace, resource, policy) in cases {
        hanging(&stage, namespace, resource, (policy, SLOW)).await;
        replica_set(&stage, namespace, "web").await;
    }
    tokio::time::sleep(Duration::from_secs(SLOW)).await;
    until(&stage, "ignore", "pods", |_| true).await;
    until(&stage, "ignore", "events", |event| event["reason"] == "FailedCallingWebhook").await;
    let names_it =
        |event: &Value| event["message"].as_str().is_some_and(|text| text.contains("hangs.fail.example.com"));
    until(&stage, "fail", "events", |event| event["reason"] == "FailedCreate" && names_it(event)).await;
    until(&stage, "bind", "pods", |pod| pod["spec"]["nodeName"] == "n1").await;
    stage.master.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writes_that_wait_for_a_hanging_webhook_keep_no_other_workload_waiting() {
    let stage = Stage::new().await;
    hanging(&stage, "stuck", "pods", ("Fail", 30)).await;
    // More than a controller works on at once.
    for number in 0..40 {
        replica_set(&stage, "stuck", &format!("web-{number}")).await;
    }
    stage.namespace("other").await;
    replica_set(&stage, "other", "web").await;
    until(&stage, "other", "pods", |_| true).await;
    stage.master.shutdown().await;
}
