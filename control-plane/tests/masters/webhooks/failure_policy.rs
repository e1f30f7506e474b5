//! Webhooks that fail or respond incorrectly, and how the failure policy handles them.

use std::time::{Duration, Instant};

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};

use super::WebhookFixture;
use super::server::{Reply, SECRET_BODY};

pub(crate) async fn run(fixture: &WebhookFixture) {
    invalid_response_fails_or_is_ignored(fixture).await;
    untrusted_webhook_is_not_called(fixture).await;
    link_local_and_unspecified_addresses_are_not_dialled(fixture).await;
    unresponsive_webhook_does_not_block_other_requests(fixture).await;
}

async fn invalid_response_fails_or_is_ignored(fixture: &WebhookFixture) {
    let namespace = "broken";
    fixture.namespace(namespace).await;
    let strict = fixture.hook(namespace, "strict", json!({"timeoutSeconds": 1}));
    let lenient = fixture.hook(namespace, "lenient", json!({"timeoutSeconds": 1, "failurePolicy": "Ignore"}));
    let review = |uid: &str| json!({"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": {"uid": uid, "allowed": true}});
    let broken: [(&str, Reply, &str); 8] = [
        ("silence", Reply::Hang(Duration::from_secs(20)), "?timeout=1s\": context deadline exceeded"),
        ("redirect", Reply::Code(302, "https://169.254.169.254/"), "redirect (302)"),
        ("error", Reply::Code(503, ""), "status code 503"),
        ("flood", Reply::Bytes(16 << 20), "the response is larger than"),
        ("other uid", Reply::Document(review("other")), "expected response.uid="),
        (
            "no review",
            Reply::Document(json!({"response": {"allowed": true}})),
            "expected webhook response of admission.k8s.io/v1",
        ),
        ("no json", Reply::Bytes(10), "cannot be decoded"),
        (
            "half a patch",
            Reply::Response(json!({"allowed": true, "patch": STANDARD.encode("[]")})),
            "but not response.patchType",
        ),
    ];
    for (index, (what, reply, expected)) in broken.into_iter().enumerate() {
        fixture.mutating("broken", vec![strict.clone()]).await;
        let next_reply = reply.clone();
        fixture.webhook.set_handler(move |_, _| next_reply.clone());
        let start = Instant::now();
        let name = format!("a-{index}");
        let (code, body) = fixture.config_map(namespace, &name).await;
        let message = body["message"].as_str().unwrap();
        assert_eq!(code, 500, "{what}: {body}");
        assert!(
            message.starts_with("Internal error occurred: failed calling webhook \"strict.broken.example.com\": "),
            "{what}: {message}"
        );
        assert!(message.contains(expected), "{what}: {message}");
        assert!(!body.to_string().contains(SECRET_BODY), "{what}: {body}");
        assert!(start.elapsed() < Duration::from_secs(10), "{what}: {:?}", start.elapsed());
        remove(fixture, "broken").await;
        fixture.mutating("broken", vec![lenient.clone()]).await;
        let (code, body) = fixture.config_map(namespace, &name).await;
        assert_eq!(code, 201, "{what}: {body}");
        remove(fixture, "broken").await;
    }
    let metric = r#"apiserver_admission_webhook_fail_open_count{name="lenient.broken.example.com",type="admit"} "#;
    assert!(fixture.metrics().await.contains(metric));
}

async fn remove(fixture: &WebhookFixture, name: &str) {
    let path = format!("{}/mutatingwebhookconfigurations/{name}", super::CONFIGURATIONS);
    assert_eq!(fixture.send("DELETE", &path, json!({})).await.0, 200);
}

async fn call_error(fixture: &WebhookFixture, namespace: &str, client: Value) -> String {
    fixture.namespace(namespace).await;
    fixture
        .validating(
            namespace,
            vec![fixture.hook(namespace, "far", json!({"clientConfig": client, "timeoutSeconds": 3}))],
        )
        .await;
    let (code, body) = fixture.config_map(namespace, "a").await;
    assert_eq!(code, 500, "{body}");
    body["message"].as_str().unwrap().to_owned()
}

async fn untrusted_webhook_is_not_called(fixture: &WebhookFixture) {
    fixture.webhook.set_handler(|_, _| Reply::Response(json!({"allowed": true})));
    let unrelated_cert = rcgen::generate_simple_self_signed(vec!["127.0.0.1".to_owned()]).unwrap();
    let mut client = fixture.webhook.client_config("x");
    client["caBundle"] = json!(STANDARD.encode(unrelated_cert.cert.pem()));
    let message = call_error(fixture, "stranger", client.clone()).await;
    assert!(message.contains("TLS handshake"), "{message}");
    client.as_object_mut().unwrap().remove("caBundle");
    let message = call_error(fixture, "unknown", client.clone()).await;
    assert!(message.contains("TLS handshake") || message.contains("root certificates"), "{message}");
    client["caBundle"] = json!(STANDARD.encode("no certificate"));
    let message = call_error(fixture, "bundle", client.clone()).await;
    assert!(message.contains("unable to load root certificates"), "{message}");
    let url = client["url"].as_str().unwrap().replace("127.0.0.1", "localhost");
    let message =
        call_error(fixture, "renamed", json!({"url": url, "caBundle": fixture.webhook.client_config("x")["caBundle"]}))
            .await;
    assert!(message.contains("not valid for name"), "{message}");
    let service = json!({"service": {"namespace": "unknown", "name": "missing"}});
    let message = call_error(fixture, "service", service).await;
    assert!(message.contains("service \"unknown/missing\" not found"), "{message}");
    assert_eq!(fixture.webhook.requests().len(), 0);
}

async fn link_local_and_unspecified_addresses_are_not_dialled(fixture: &WebhookFixture) {
    for (namespace, host) in
        [("metadata", "169.254.169.254"), ("mapped", "[::ffff:169.254.169.254]"), ("everywhere", "0.0.0.0")]
    {
        let message = call_error(fixture, namespace, json!({"url": format!("https://{host}/")})).await;
        assert!(message.contains("must not be dialled"), "{message}");
    }
}

async fn unresponsive_webhook_does_not_block_other_requests(fixture: &WebhookFixture) {
    fixture.namespace("silent").await;
    fixture.namespace("lively").await;
    fixture.validating("silent", vec![fixture.hook("silent", "silent", json!({"timeoutSeconds": 5}))]).await;
    fixture.webhook.set_handler(|_, _| Reply::Hang(Duration::from_secs(20)));
    let waiting = fixture.config_map("silent", "a");
    let unaffected = async {
        let start = Instant::now();
        assert_eq!(fixture.config_map("lively", "a").await.0, 201);
        start.elapsed()
    };
    let ((code, _), elapsed) = tokio::join!(waiting, unaffected);
    assert_eq!(code, 500);
    assert!(elapsed < Duration::from_secs(4), "{elapsed:?}");
}
