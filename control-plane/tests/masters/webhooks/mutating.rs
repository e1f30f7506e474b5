//! Mutating admission webhooks.

use serde_json::{Value, json};

use super::WebhookFixture;
use super::server::{Reply, patch_response};
use crate::support::*;

pub(crate) async fn run(stage: &WebhookFixture) {
    patch_is_persisted(stage).await;
    earlier_webhook_is_reinvoked_after_a_later_mutation(stage).await;
    scale_subresource_is_mutated_as_a_scale(stage).await;
    invalid_patches_and_identity_changes_are_rejected(stage).await;
    delete_request_cannot_be_mutated(stage).await;
}

async fn patch_is_persisted(stage: &WebhookFixture) {
    let namespace = "changed";
    stage.namespace(namespace).await;
    let rules = json!([{"operations": ["CREATE"], "apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"]}]);
    stage.mutating(namespace, vec![stage.hook(namespace, "sidecar", json!({"rules": rules}))]).await;
    stage.webhook.set_handler(|_, _| {
        patch_response(&json!([
            {"op": "add", "path": "/spec/containers/-", "value": {"name": "sidecar", "image": "proxy", "nonsense": 1}},
            {"op": "add", "path": "/metadata/labels", "value": {"injected": "yes"}},
            {"op": "replace", "path": "/metadata/uid", "value": "mine"},
            {"op": "add", "path": "/status", "value": {"message": "made up"}},
        ]))
    });
    let account = format!("/api/v1/namespaces/{namespace}/serviceaccounts/default");
    eventually("the default ServiceAccount", async || (stage.get(&account).await.0 == 200).then_some(())).await;
    let pods = format!("/api/v1/namespaces/{namespace}/pods");
    let pod = json!({"metadata": {"name": "p"}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
    let (code, stored) = stage.create(&pods, pod).await;
    assert_eq!(code, 201, "{stored}");
    let sidecar = &stored["spec"]["containers"][1];
    assert_eq!(
        (&sidecar["name"], &sidecar["nonsense"]),
        (&json!("sidecar"), &Value::Null),
        "unknown fields are dropped"
    );
    assert_eq!(sidecar["imagePullPolicy"], "Always", "defaults are filled in");
    assert_eq!(
        sidecar["volumeMounts"][0]["mountPath"], "/var/run/secrets/kubernetes.io/serviceaccount",
        "the admission plugins run again"
    );
    assert_eq!(
        (&stored["metadata"]["labels"]["injected"], &stored["status"]["message"]),
        (&json!("yes"), &Value::Null)
    );
    assert_ne!(stored["metadata"]["uid"], "mine");
    assert_eq!(stage.get(&format!("{pods}/p")).await.1["spec"], stored["spec"]);
}

/// The `first` webhook copies a field that the later `second` webhook sets, so it must be reinvoked.
async fn earlier_webhook_is_reinvoked_after_a_later_mutation(stage: &WebhookFixture) {
    let namespace = "again";
    stage.namespace(namespace).await;
    let reinvoked = stage.hook(namespace, "first", json!({"reinvocationPolicy": "IfNeeded"}));
    let called_once = stage.hook(namespace, "content", json!({}));
    stage.mutating("again-a", vec![reinvoked, called_once]).await;
    stage.mutating("again-b", vec![stage.hook(namespace, "second", json!({}))]).await;
    stage.webhook.set_handler(|path, request| {
        let data = &request["object"]["data"];
        match path {
            "second" => patch_response(&json!([{"op": "add", "path": "/data/second", "value": "set"}])),
            "first" if data["second"] == "set" => {
                patch_response(&json!([{"op": "add", "path": "/data/copy", "value": data["second"]}]))
            }
            _ => Reply::Response(json!({"allowed": true})),
        }
    });
    let (code, stored) = stage.config_map(namespace, "a").await;
    assert_eq!((code, &stored["data"]), (201, &json!({"k": "v", "second": "set", "copy": "set"})));
    let calls_for_a = stage.webhook.requests().iter().filter(|request| request["name"] == "a").count();
    assert_eq!(calls_for_a, 4, "first, content, second, first again");
}

async fn scale_subresource_is_mutated_as_a_scale(stage: &WebhookFixture) {
    let namespace = "scaled";
    stage.namespace(namespace).await;
    let rules = json!([{"operations": ["UPDATE"], "apiGroups": ["apps"], "apiVersions": ["v1"], "resources": ["deployments/scale"]}]);
    stage.mutating(namespace, vec![stage.hook(namespace, "cap", json!({"rules": rules}))]).await;
    stage.webhook.set_handler(|_, _| patch_response(&json!([{"op": "replace", "path": "/spec/replicas", "value": 2}])));
    let template = json!({"metadata": {"labels": {"a": "b"}}, "spec": {"containers": [{"name": "c", "image": "i"}]}});
    let spec = json!({"replicas": 0, "selector": {"matchLabels": {"a": "b"}}, "template": template});
    let deployments = format!("/apis/apps/v1/namespaces/{namespace}/deployments");
    assert_eq!(stage.create(&deployments, json!({"metadata": {"name": "d"}, "spec": spec})).await.0, 201);
    let scale =
        json!({"apiVersion": "autoscaling/v1", "kind": "Scale", "metadata": {"name": "d"}, "spec": {"replicas": 9}});
    let (code, body) = stage.send("PUT", &format!("{deployments}/d/scale"), scale).await;
    assert_eq!((code, &body["spec"]["replicas"]), (200, &json!(2)), "{body}");
}

async fn invalid_patches_and_identity_changes_are_rejected(stage: &WebhookFixture) {
    let namespace = "named";
    stage.namespace(namespace).await;
    stage.mutating(namespace, vec![stage.hook(namespace, "rename", json!({"failurePolicy": "Ignore"}))]).await;
    for (patch, expected) in [
        (json!([{"op": "replace", "path": "/metadata/name", "value": "b"}]), "name of the object"),
        (json!([{"op": "replace", "path": "/kind", "value": "Secret"}]), "does not match the expected kind"),
        (json!([{"op": "replace", "path": "/data", "value": "text"}]), "data"),
        (json!([{"op": "remove", "path": "/nothing/there"}]), "operation 0 of the JSON patch"),
        (json!("no list"), "malformed JSON patch"),
    ] {
        stage.webhook.set_handler(move |_, _| patch_response(&patch));
        let (code, body) = stage.config_map(namespace, "a").await;
        assert_eq!(code, 500, "{expected}: {body}");
        assert!(body["message"].as_str().unwrap().contains(expected), "{expected}: {body}");
    }
}

async fn delete_request_cannot_be_mutated(stage: &WebhookFixture) {
    let namespace = "removed";
    stage.namespace(namespace).await;
    assert_eq!(stage.config_map(namespace, "a").await.0, 201);
    stage.mutating(namespace, vec![stage.hook(namespace, "remover", json!({}))]).await;
    stage.webhook.set_handler(|_, _| patch_response(&json!([{"op": "add", "path": "/data", "value": {}}])));
    let path = format!("/api/v1/namespaces/{namespace}/configmaps/a");
    let (code, body) = stage.send("DELETE", &path, json!({})).await;
    assert_eq!(code, 500, "{body}");
    assert!(body["message"].as_str().unwrap().contains("not supported for this operation"));
    stage.webhook.set_handler(|_, _| Reply::Response(json!({"allowed": true})));
    assert_eq!(stage.send("DELETE", &path, json!({})).await.0, 200);
}
