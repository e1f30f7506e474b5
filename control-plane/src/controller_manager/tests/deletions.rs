//! Tests cascading deletion of namespaces and CRDs, and the release of a deleted CRD's names.

use xebec_apiserver::registry::{DeleteOptions, Target};

use super::*;

#[tokio::test]
async fn deleting_a_namespace_deletes_its_contents() {
    let master = Master::start(&["n1"]).await;
    master.lead(1);
    master.fixture.create(&target("namespaces", None, "shop"), json!({})).await.unwrap();
    let account = |m: &Master| m.objects("serviceaccounts").iter().any(|a| a["metadata"]["namespace"] == "shop");
    master.wait_until("the namespace has its ServiceAccount", account).await;
    master.fixture.create(&target("deployments", Some("shop"), "web"), web(1)).await.unwrap();
    master.wait_until("a pod is bound", |master| master.bound() == 1).await;
    let namespace = target("namespaces", None, "shop");
    master.fixture.registry.delete(&cx(), &namespace, &Default::default()).await.unwrap();
    master
        .wait_until("the pod is terminating", |m| m.objects("pods")[0]["metadata"]["deletionTimestamp"].is_string())
        .await;
    let pod = master.objects("pods")[0]["metadata"]["name"].as_str().unwrap().to_owned();
    let immediately = xebec_apiserver::registry::DeleteOptions { grace_period_seconds: Some(0), ..Default::default() };
    master.fixture.registry.delete(&cx(), &target("pods", Some("shop"), &pod), &immediately).await.unwrap();
    master
        .wait_until("the namespace is deleted", |m| m.fixture.cache.get(kind("namespaces"), None, "shop").is_none())
        .await;
}

fn cart_definition() -> Value {
    json!({"spec": {
        "group": "shop.example", "scope": "Namespaced", "names": {"plural": "carts", "kind": "Cart"},
        "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": {"type": "object"}}}],
    }})
}

#[tokio::test]
async fn custom_resources_are_deleted_with_their_namespace_or_crd() {
    let master = Master::start(&[]).await;
    master.lead(1);
    let definition = target("customresourcedefinitions", None, "carts.shop.example");
    master.fixture.create(&definition, cart_definition()).await.unwrap();
    let cart = |master: &Master| master.fixture.cache.catalogue().find("shop.example", "v1", "carts");
    let kind = cart(&master).unwrap();
    let shop = target("namespaces", None, "shop");
    master.fixture.create(&shop, json!({})).await.unwrap();
    for namespace in ["shop", "default"] {
        master.fixture.create(&Target::new(kind, Some(namespace), "c"), json!({})).await.unwrap();
    }
    master.fixture.registry.delete(&cx(), &shop, &DeleteOptions::default()).await.unwrap();
    master.wait_until("the namespace's cart is deleted", |m| m.fixture.cache.list(kind, None).len() == 1).await;
    master.fixture.registry.delete(&cx(), &definition, &DeleteOptions::default()).await.unwrap();
    master.wait_until("the Cart resource is no longer served", |m| cart(m).is_none()).await;
    assert!(master.objects("customresourcedefinitions").is_empty());
}

#[tokio::test]
async fn crd_with_a_name_conflict_is_served_once_the_other_crd_is_deleted() {
    let master = Master::start(&[]).await;
    master.lead(1);
    let named = |plural: &str| target("customresourcedefinitions", None, &format!("{plural}.shop.example"));
    master.fixture.create(&named("carts"), cart_definition()).await.unwrap();
    let mut other = cart_definition();
    other["spec"]["names"]["plural"] = json!("trolleys");
    master.fixture.create(&named("trolleys"), other).await.unwrap();
    let trolleys = |m: &Master| m.fixture.cache.catalogue().find("shop.example", "v1", "trolleys").is_some();
    assert!(!trolleys(&master));
    master.fixture.registry.delete(&cx(), &named("carts"), &DeleteOptions::default()).await.unwrap();
    master.wait_until("trolleys are served", trolleys).await;
}
