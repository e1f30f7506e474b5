//! Tests of ServiceAccount token Secrets.

use xebec_apiserver::registry::DeleteOptions;

use super::*;

#[tokio::test]
async fn token_secret_is_populated_and_deleted_with_its_account() {
    let master = Master::start(&[]).await;
    master.lead(1);
    let annotations = json!({"kubernetes.io/service-account.name": "default"});
    let secret = json!({"type": "kubernetes.io/service-account-token", "metadata": {"annotations": annotations}});
    master.fixture.create(&target("secrets", Some("default"), "s"), secret).await.unwrap();
    master.wait_until("the Secret has a token", |m| m.objects("secrets")[0]["data"]["token"].is_string()).await;
    let data = master.objects("secrets")[0]["data"].clone();
    assert_eq!((&data["ca.crt"], &data["namespace"]), (&json!("dGhlIENB"), &json!("ZGVmYXVsdA==")));
    let account = target("serviceaccounts", Some("default"), "default");
    master.fixture.registry.delete(&cx(), &account, &DeleteOptions::default()).await.unwrap();
    master.wait_until("the Secret is deleted with its account", |m| m.objects("secrets").is_empty()).await;
}
