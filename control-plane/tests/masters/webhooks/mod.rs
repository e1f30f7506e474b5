//! Webhook tests against a real master over HTTPS. Each case has its own namespace and webhook configuration, so it
//! does not see other cases' requests.

mod conversion;
mod failure_policy;
mod hanging;
mod mutating;
mod server;
mod validating;

use std::sync::Arc;

use rustls::ClientConfig;
use serde_json::{Value, json};
use xebec_control_plane::server::Master;

use crate::support::*;
use server::Webhook;

const CONFIGURATIONS: &str = "/apis/admissionregistration.k8s.io/v1";

/// A master, admin credentials and a webhook server.
pub(crate) struct WebhookFixture {
    master: Master,
    admin: Arc<ClientConfig>,
    webhook: Webhook,
    dir: tempfile::TempDir,
}

impl WebhookFixture {
    async fn new() -> WebhookFixture {
        let dir = tempfile::tempdir().unwrap();
        let master = Master::start(init_config(dir.path(), "m1")).await.unwrap();
        ready(&master).await;
        let admin = admin(&master);
        WebhookFixture { master, admin, webhook: Webhook::start().await, dir }
    }

    async fn send(&self, method: &str, path: &str, body: Value) -> (u16, Value) {
        rest(&self.master, &self.admin, method, path, Some(body)).await
    }

    async fn create(&self, path: &str, body: Value) -> (u16, Value) {
        self.send("POST", path, body).await
    }

    async fn get(&self, path: &str) -> (u16, Value) {
        get(&self.master, &self.admin, path).await
    }

    /// Creates a namespace for one case's webhooks to select.
    async fn namespace(&self, name: &str) {
        let (code, body) = self.create("/api/v1/namespaces", json!({"metadata": {"name": name}})).await;
        assert_eq!(code, 201, "{body}");
    }

    /// Returns a webhook, served at the path `name`, that matches all ConfigMap writes in `namespace`. Fields in
    /// `overrides` override the defaults.
    fn hook(&self, namespace: &str, name: &str, overrides: Value) -> Value {
        let mut hook = json!({
            "name": format!("{name}.{namespace}.example.com"),
            "clientConfig": self.webhook.client_config(name),
            "rules": [{"operations": ["*"], "apiGroups": ["*"], "apiVersions": ["*"], "resources": ["configmaps"]}],
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
            "sideEffects": "None", "admissionReviewVersions": ["v1"], "timeoutSeconds": 5,
        });
        let (Value::Object(hook_fields), Value::Object(overrides)) = (&mut hook, overrides) else { panic!("objects") };
        hook_fields.extend(overrides);
        hook
    }

    async fn configure(&self, plural: &str, name: &str, hooks: Vec<Value>) {
        let configuration = json!({"metadata": {"name": name}, "webhooks": hooks});
        let (code, body) = self.create(&format!("{CONFIGURATIONS}/{plural}"), configuration).await;
        assert_eq!(code, 201, "{body}");
    }

    async fn validating(&self, name: &str, hooks: Vec<Value>) {
        self.configure("validatingwebhookconfigurations", name, hooks).await;
    }

    async fn mutating(&self, name: &str, hooks: Vec<Value>) {
        self.configure("mutatingwebhookconfigurations", name, hooks).await;
    }

    /// Creates a ConfigMap in `namespace`.
    async fn config_map(&self, namespace: &str, name: &str) -> (u16, Value) {
        self.create(&format!("/api/v1/namespaces/{namespace}/configmaps"), config_map(name)).await
    }

    async fn metrics(&self) -> String {
        self.get("/metrics").await.1.as_str().unwrap_or_default().to_owned()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn admission_and_conversion_webhooks_are_called() {
    let fixture = WebhookFixture::new().await;
    validating::run(&fixture).await;
    mutating::run(&fixture).await;
    failure_policy::run(&fixture).await;
    conversion::run(&fixture).await;
    fixture.master.shutdown().await;
}
