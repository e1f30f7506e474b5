//! Webhooks that take longer than the timeout of the masters' own writes: controllers and the scheduler wait for them,
//! and other workloads are not delayed.

use std::time::Duration;

use serde_json::{Value, json};

use super::WebhookFixture;
use super::server::Reply;
use crate::fake_node::{FakeNode, Ports};
use crate::support::eventually;

/// Longer than the timeout of a controller's write or a binding when no webhook applies.
const WEBHOOK_TIMEOUT_SECONDS: u64 = 6;

/// Creates a namespace in which creating `resource` calls a webhook that never responds.
async fn add_hanging_webhook(stage: &WebhookFixture, namespace: &str, resource: &str, (policy, seconds): (&str, u64)) {
    stage.namespace(namespace).await;
    stage.webhook.set_handler(|_, _| Reply::Hang(Duration::from_secs(60)));
    let rules = json!([{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": [resource]}]);
    let overrides = json!({"rules": rules, "failurePolicy": policy, "timeoutSeconds": seconds});
    stage.validating(namespace, vec![stage.hook(namespace, "hangs", overrides)]).await;
}

async fn create_replica_set(stage: &WebhookFixture, namespace: &str, name: &str) {
    let pod =
        json!({"metadata": {"labels": {"app": name}}, "spec": {"containers": [{"name": "main", "image": "shop"}]}});
    let set =
        json!({"metadata": {"name": name}, "spec": {"selector": {"matchLabels": {"app": name}}, "template": pod}});
    let (code, body) = stage.create(&format!("/apis/apps/v1/namespaces/{namespace}/replicasets"), set).await;
    assert_eq!(code, 201, "{body}");
}

/// Waits until the namespace has an object that matches the predicate.
async fn wait_for_object(stage: &WebhookFixture, namespace: &str, plural: &str, predicate: impl Fn(&Value) -> bool) {
    let path = format!("/api/v1/namespaces/{namespace}/{plural}");
    eventually(&path, async || stage.get(&path).await.1["items"].as_array()?.iter().any(&predicate).then_some(()))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failure_policy_of_a_hanging_webhook_applies_to_controllers_and_the_scheduler() {
    let stage = WebhookFixture::new().await;
    let _node = FakeNode::join(&stage.master, "n1", Ports::new()).await;
    let allocatable = json!({"status": {"allocatable": {"cpu": "2", "memory": "4Gi", "pods": "110"}}});
    let merge = [("content-type", "application/merge-patch+json")];
    eventually("the node has allocatable resources", async || {
        let path = "/api/v1/nodes/n1/status";
        let patch =
            crate::support::exchange(&stage.master, &stage.admin, "PATCH", path, &merge, Some(allocatable.clone()));
        patch.await.0.status.is_success().then_some(())
    })
    .await;
    let cases = [("ignore", "pods", "Ignore"), ("fail", "pods", "Fail"), ("bind", "pods/binding", "Ignore")];
    for (namespace, resource, policy) in cases {
        add_hanging_webhook(&stage, namespace, resource, (policy, WEBHOOK_TIMEOUT_SECONDS)).await;
        create_replica_set(&stage, namespace, "web").await;
    }
    tokio::time::sleep(Duration::from_secs(WEBHOOK_TIMEOUT_SECONDS)).await;
    wait_for_object(&stage, "ignore", "pods", |_| true).await;
    wait_for_object(&stage, "ignore", "events", |event| event["reason"] == "FailedCallingWebhook").await;
    let names_webhook =
        |event: &Value| event["message"].as_str().is_some_and(|text| text.contains("hangs.fail.example.com"));
    wait_for_object(&stage, "fail", "events", |event| event["reason"] == "FailedCreate" && names_webhook(event)).await;
    wait_for_object(&stage, "bind", "pods", |pod| pod["spec"]["nodeName"] == "n1").await;
    stage.master.shutdown().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hanging_webhook_does_not_block_other_workloads() {
    let stage = WebhookFixture::new().await;
    add_hanging_webhook(&stage, "stuck", "pods", ("Fail", 30)).await;
    // More than a controller processes concurrently.
    for number in 0..40 {
        create_replica_set(&stage, "stuck", &format!("web-{number}")).await;
    }
    stage.namespace("other").await;
    create_replica_set(&stage, "other", "web").await;
    wait_for_object(&stage, "other", "pods", |_| true).await;
    stage.master.shutdown().await;
}
