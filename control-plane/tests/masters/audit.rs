//! Tests what the audit log of a real master must and must not contain.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use xebec_control_plane::server::Master;

use crate::support::*;

const SECRETS: &str = "/api/v1/namespaces/default/secrets";
const CANARY: &str = "a-yellow-bird-in-a-mine";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requests_are_recorded_and_secrets_are_not() {
    let dir = tempfile::tempdir().unwrap();
    let master = Master::start(init_config(dir.path(), "m1")).await.unwrap();
    ready(&master).await;
    let admin = admin(&master);
    let secret =
        json!({"metadata": {"name": "s"}, "stringData": {"plain": CANARY}, "data": {"coded": STANDARD.encode(CANARY)}});
    create_with_retry(&master, SECRETS, secret.clone()).await;
    let path = format!("{SECRETS}/s");
    let patch = json!({"stringData": {"more": CANARY}});
    let merge = [("content-type", "application/merge-patch+json")];
    assert_eq!(exchange(&master, &admin, "PATCH", &path, &merge, Some(patch)).await.0.status, 200);
    assert!(get(&master, &admin, &path).await.1.to_string().contains(&STANDARD.encode(CANARY)));
    // A rejected object appears in the response, but must stay out of the log just like an accepted one.
    let invalid = json!({"metadata": {"name": "S"}, "stringData": {"plain": CANARY}});
    assert_eq!(rest(&master, &admin, "POST", SECRETS, Some(invalid)).await.0, 422);
    let tokens = [request_token(&master).await, secret_token(&master).await];
    for token in &tokens {
        let bearer = format!("Bearer {token}");
        let headers = [("authorization", bearer.as_str())];
        assert_eq!(exchange(&master, &anonymous(&master), "GET", "/api", &headers, None).await.0.status, 200);
    }
    master.shutdown().await;

    let log = std::fs::read_to_string(dir.path().join("audit/audit.log")).unwrap();
    for expected in
        [r#""requestURI":"/api/v1/namespaces/default/secrets/s""#, r#""subresource":"token""#, ":default:default"]
    {
        assert!(log.contains(expected), "{expected}");
    }
    for sensitive in [CANARY, &STANDARD.encode(CANARY), &tokens[0], &tokens[1]] {
        assert!(!log.contains(sensitive), "{sensitive}");
    }
}

async fn request_token(master: &Master) -> String {
    let path = "/api/v1/namespaces/default/serviceaccounts/default/token";
    let token = async || {
        let (code, response) = rest(master, &admin(master), "POST", path, Some(json!({}))).await;
        (code == 201).then(|| response["status"]["token"].clone())
    };
    let Value::String(token) = eventually("the default ServiceAccount", token).await else {
        panic!("a token is a string")
    };
    token
}

/// Returns a token that the controller writes into a Secret.
async fn secret_token(master: &Master) -> String {
    let annotations = json!({"kubernetes.io/service-account.name": "default"});
    let secret =
        json!({"type": "kubernetes.io/service-account-token", "metadata": {"name": "t", "annotations": annotations}});
    assert_eq!(rest(master, &admin(master), "POST", SECRETS, Some(secret)).await.0, 201);
    let filled = async || {
        let secret = get(master, &admin(master), &format!("{SECRETS}/t")).await.1;
        STANDARD.decode(secret["data"]["token"].as_str()?).ok()
    };
    String::from_utf8(eventually("the Secret to be populated", filled).await).unwrap()
}
