//! Tests that the CA's rate limits are not exhausted and that its renewal suggestions are followed.

use super::*;

async fn delete(cluster: &Cluster, plural: &str, name: &str) {
    let target = target(plural, Some("default"), name);
    cluster.fixture.registry.delete(&cx(), &target, &Default::default()).await.unwrap();
}

#[tokio::test]
async fn certificate_is_cached_until_its_secret_can_be_written() {
    let mut cluster = Cluster::new((3, 1)).await;
    cluster.ingress(&["a.example"]).await;
    // An immutable Secret rejects the write, as a quota or an admission policy would.
    let metadata = json!({"annotations": {"xebec.dev/acme-directory": "adopt"}});
    let frozen = json!({"metadata": metadata, "immutable": true, "data": {"old": "eA=="}});
    cluster.fixture.create(&target("secrets", Some("default"), "tls"), frozen).await.unwrap();
    assert_eq!(cluster.orders().await, 1);
    assert!(cluster.event("CertificateFailed").await.contains("immutable"));
    cluster.manager.failed.clear();
    assert_eq!(cluster.orders().await, 1);
    delete(&cluster, "secrets", "tls").await;
    assert_eq!(cluster.orders().await, 1);
    assert_eq!(cluster.secret().unwrap()["type"], "kubernetes.io/tls");
}

#[tokio::test]
async fn a_secret_that_keeps_being_deleted_is_restored_without_more_orders() {
    let mut cluster = Cluster::new((3, 1)).await;
    cluster.ingress(&["a.example"]).await;
    for expected in [1, 2, 2, 2, 2] {
        assert_eq!(cluster.orders().await, expected);
        delete(&cluster, "secrets", "tls").await;
    }
}

#[tokio::test]
async fn retry_after_is_honoured() {
    let mut cluster = Cluster::new((3, 1)).await;
    cluster.ingress(&["limited.example"]).await;
    let before = Instant::now();
    cluster.manager.reconcile().await;
    assert!(cluster.event("CertificateFailed").await.contains("too many certificates"));
    assert!(cluster.manager.failed.values().next().unwrap().retry_at >= before + Duration::from_secs(86_400));
    let dated = http::Response::builder().status(503).header("retry-after", "Tue, 01 Jan 2030 01:00:00 GMT");
    let wait =
        http_client::retry_after(&dated.body(()).unwrap().into_parts().0, "2030-01-01T00:00:00Z".parse().unwrap());
    assert_eq!(wait, Some(Duration::from_secs(3600)));
}

#[tokio::test]
async fn certificate_is_renewed_early_when_the_ca_suggests_it() {
    let mut cluster = Cluster::new((3, 1)).await;
    cluster.ca.suggest_renewals();
    cluster.ingress(&["a.example"]).await;
    assert_eq!(cluster.orders().await, 1);
    let chain = cluster.secret().unwrap()["data"]["tls.crt"].clone();
    let first = issued::Leaf::read(&serde_json::from_value::<k8s_openapi::ByteString>(chain).unwrap().0).unwrap();
    assert_eq!((cluster.orders().await, cluster.ca.replaced()), (2, json!(first.id.unwrap())));
    assert_eq!(cluster.orders().await, 2, "a certificate that is due immediately is not replaced on every reconcile");
}
