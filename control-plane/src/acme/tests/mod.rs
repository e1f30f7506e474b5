//! Tests of ordering and renewing certificates, against a fake ACME server.

mod fake_ca;
mod limits;

use rustls::sign::CertifiedKey;
use serde_json::{Value, json};
use xebec_apiserver::registry::Target;
use xebec_apiserver::testing::{Fixture, cx, target};
use xebec_kinds::kinds::{CONFIG_MAP, EVENT, SECRET};
use xebec_model::Subresource;
use xebec_model::certificates::acme::{CHALLENGES_CONFIG_MAP, NAMESPACE, SETTINGS_CONFIG_MAP};
use xebec_proto::tls;

use self::fake_ca::FakeCa;
use super::*;

struct Cluster {
    fixture: Fixture,
    manager: CertificateManager,
    ca: FakeCa,
}

impl Cluster {
    /// The clock is at 2030-01-01, and issued certificates expire on this month and day.
    async fn new(until: (u8, u8)) -> Cluster {
        let fixture = Fixture::new().await;
        fixture.create(&target("namespaces", None, NAMESPACE), json!({})).await.unwrap();
        let class = json!({"spec": {"controller": "xebec.io/ingress"}});
        fixture.create(&target("ingressclasses", None, "xebec"), class).await.unwrap();
        let ca = FakeCa::start(fixture.cache.clone(), until).await;
        let settings = json!({"data": {"directory": ca.directory, "contact": "shop@a.example"}});
        fixture.create(&settings_map(), settings).await.unwrap();
        let (recorder, event_writer) = recorder(fixture.registry.clone(), AUTHOR);
        tokio::spawn(event_writer);
        let manager = CertificateManager::new(fixture.registry.clone(), recorder, Duration::ZERO);
        Cluster { fixture, manager, ca }
    }

    /// Creates or updates an Ingress that has an address and requests a certificate for these hosts.
    async fn ingress(&self, hosts: &[&str]) {
        let rules: Vec<Value> = hosts.iter().map(|host| json!({"host": host})).collect();
        let spec = json!({"ingressClassName": "xebec", "rules": rules, "tls": [{"secretName": "tls"}]});
        let ingress = json!({"metadata": {"annotations": {"kubernetes.io/tls-acme": "true"}}, "spec": spec});
        let web = target("ingresses", Some("default"), "web");
        if self.fixture.cache.get(web.kind, Some("default"), "web").is_none() {
            self.fixture.create(&web, ingress).await.unwrap();
        } else {
            self.fixture.update(&web, ingress).await.unwrap();
        }
        self.set_addresses(&["192.0.2.1"]).await;
    }

    async fn set_addresses(&self, addresses: &[&str]) {
        let ingress_entries: Vec<Value> = addresses.iter().map(|address| json!({"ip": address})).collect();
        let status = target("ingresses", Some("default"), "web").subresource(Subresource::Status);
        let patch = json!({"status": {"loadBalancer": {"ingress": ingress_entries}}});
        self.fixture.registry.merge(&cx(), &status, patch, "test").await.unwrap();
    }

    /// Reconciles once and returns the total number of orders.
    async fn orders(&mut self) -> usize {
        self.manager.reconcile().await;
        self.ca.orders()
    }

    /// Replaces the certificate manager with a new one, as after a leader change.
    fn change_leader(&mut self) {
        self.manager =
            CertificateManager::new(self.fixture.registry.clone(), self.manager.recorder.clone(), Duration::ZERO);
    }

    /// Waits for an event with this reason, and returns its message.
    async fn event(&self, reason: &str) -> String {
        let cache = &self.fixture.cache;
        let find =
            || cache.list(&EVENT, None).iter().map(|event| event.to_value()).find(|event| event["reason"] == reason);
        timeout(Duration::from_secs(60), cache.wait_until(|| find().is_some())).await.expect(reason);
        find().unwrap()["message"].as_str().unwrap().to_owned()
    }

    fn secret(&self) -> Option<Value> {
        self.fixture.cache.get(&SECRET, Some("default"), "tls").map(|secret| secret.to_value())
    }
}

fn settings_map() -> Target {
    target("configmaps", Some(NAMESPACE), SETTINGS_CONFIG_MAP)
}

#[tokio::test]
async fn an_ingress_gets_a_certificate_for_its_hosts() {
    let mut cluster = Cluster::new((3, 1)).await;
    cluster.ingress(&["a.example", "b.example"]).await;
    assert_eq!(cluster.orders().await, 1);
    let secret = cluster.secret().unwrap();
    let annotations = &secret["metadata"]["annotations"];
    assert_eq!(
        (&secret["type"], &annotations["xebec.dev/acme-hosts"]),
        (&json!("kubernetes.io/tls"), &json!("a.example,b.example"))
    );
    let pem = |key: &str| serde_json::from_value::<k8s_openapi::ByteString>(secret["data"][key].clone()).unwrap().0;
    let (chain, key) = (tls::certificates(&pem("tls.crt")).unwrap(), tls::private_key(&pem("tls.key")).unwrap());
    CertifiedKey::from_der(chain, key, &tls::provider()).expect("the key matches the certificate");
    let responses = cluster.fixture.cache.get(&CONFIG_MAP, Some(NAMESPACE), CHALLENGES_CONFIG_MAP).unwrap().to_value();
    assert_eq!(responses["data"], Value::Null, "the challenge responses are removed");
    assert_eq!(cluster.orders().await, 1);
    cluster.ingress(&["c.example"]).await;
    assert_eq!(cluster.orders().await, 2);
    assert_eq!(cluster.secret().unwrap()["metadata"]["annotations"]["xebec.dev/acme-hosts"], "c.example");
    assert_eq!(cluster.ca.accounts(), 1);
    let contact = json!({"data": {"directory": cluster.ca.directory, "contact": "ops@a.example"}});
    cluster.fixture.update(&settings_map(), contact).await.unwrap();
    cluster.ingress(&["d.example"]).await;
    assert_eq!((cluster.orders().await, cluster.ca.accounts()), (3, 2));
}

/// Each iteration crashes the leader one write later.
#[tokio::test]
async fn new_leader_completes_the_order_and_removes_challenge_responses() {
    for writes in 1.. {
        let mut cluster = Cluster::new((3, 1)).await;
        cluster.ingress(&["a.example"]).await;
        let cache = cluster.fixture.cache.clone();
        let last = cache.revision() + writes;
        let has_crashed = tokio::select! {
            biased;
            () = cache.wait_until(|| cache.revision() >= last) => true,
            () = cluster.manager.reconcile() => false,
        };
        cluster.change_leader();
        assert!(cluster.orders().await <= 2, "after {writes} writes");
        assert!(cluster.secret().is_some(), "after {writes} writes");
        assert_eq!(cluster.ca.accounts(), 1, "after {writes} writes");
        let responses = cache.get(&CONFIG_MAP, Some(NAMESPACE), CHALLENGES_CONFIG_MAP).unwrap().to_value();
        assert_eq!(responses["data"], Value::Null, "after {writes} writes");
        if !has_crashed {
            assert!(writes > 3, "the account, a challenge response and the certificate are written");
            return;
        }
    }
}

#[tokio::test]
async fn no_order_before_the_ingress_has_an_address() {
    let mut cluster = Cluster::new((3, 1)).await;
    cluster.ingress(&["a.example"]).await;
    cluster.set_addresses(&[]).await;
    assert_eq!((cluster.orders().await, cluster.manager.failed.len()), (0, 0));
    cluster.set_addresses(&["192.0.2.1"]).await;
    assert_eq!(cluster.orders().await, 1);
}

#[tokio::test]
async fn certificate_is_renewed_before_it_expires() {
    let mut cluster = Cluster::new((1, 5)).await;
    cluster.ingress(&["a.example"]).await;
    assert_eq!(cluster.orders().await, 1);
    let first = cluster.secret().unwrap();
    assert_eq!(cluster.orders().await, 2);
    assert_ne!(cluster.secret().unwrap()["data"], first["data"]);
}

#[tokio::test]
async fn failed_order_emits_an_event_and_backs_off() {
    let mut cluster = Cluster::new((3, 1)).await;
    cluster.ingress(&["unreachable.example"]).await;
    assert_eq!((cluster.orders().await, cluster.secret()), (1, None));
    let cache = cluster.fixture.cache.clone();
    cache.wait_until(|| !cache.list(&EVENT, None).is_empty()).await;
    let event = cache.list(&EVENT, None).remove(0).to_value();
    let message = event["message"].as_str().unwrap();
    assert_eq!((&event["reason"], &event["involvedObject"]["kind"]), (&json!("CertificateFailed"), &json!("Ingress")));
    assert!(message.contains("unreachable.example") && message.contains("connection refused"), "{message}");
    assert_eq!(cluster.orders().await, 1);
    cluster.ingress(&["a.example"]).await;
    assert_eq!(cluster.orders().await, 2, "a changed host is retried immediately");
    assert!(cluster.secret().is_some());
}

#[tokio::test]
async fn no_certificate_for_a_host_owned_by_another_namespace() {
    let mut cluster = Cluster::new((3, 1)).await;
    cluster.fixture.create(&target("namespaces", None, "another"), json!({})).await.unwrap();
    let foreign = json!({"spec": {"ingressClassName": "xebec", "rules": [{"host": "a.example"}]}});
    // Between objects of equal age, the first by name wins.
    cluster.fixture.create(&target("ingresses", Some("another"), "web"), foreign).await.unwrap();
    cluster.ingress(&["a.example"]).await;
    assert_eq!(cluster.orders().await, 0);
    let failed: Vec<&str> = cluster.manager.failed.keys().map(|(_, name)| name.as_str()).collect();
    assert_eq!(failed, ["tls"]);
}

#[tokio::test]
async fn unmanaged_secret_is_left_alone_until_adopted() {
    let mut cluster = Cluster::new((3, 1)).await;
    let foreign = json!({"data": {"tls.crt": "", "tls.key": ""}, "type": "kubernetes.io/tls"});
    cluster.fixture.create(&target("secrets", Some("default"), "tls"), foreign).await.unwrap();
    cluster.ingress(&["a.example"]).await;
    assert_eq!(cluster.orders().await, 0);
    assert!(cluster.event("CertificateNotManaged").await.contains("xebec.dev/acme-directory=adopt"));
    let adopt = json!({"metadata": {"annotations": {"xebec.dev/acme-directory": "adopt"}}});
    cluster.fixture.registry.merge(&cx(), &target("secrets", Some("default"), "tls"), adopt, "test").await.unwrap();
    assert_eq!(cluster.orders().await, 1);
}

#[tokio::test]
async fn recorded_host_owner_wins_over_an_older_ingress() {
    for (host, key) in [("login.shop.example", "login.shop.example"), ("*.shop.example", "_.shop.example")] {
        let mut cluster = Cluster::new((3, 1)).await;
        let fixture = &cluster.fixture;
        // By name order, this Ingress counts as newer than the one in `default`.
        fixture.create(&target("namespaces", None, "shop"), json!({})).await.unwrap();
        let foreign = json!({"spec": {"ingressClassName": "xebec", "rules": [{"host": host}]}});
        fixture.create(&target("ingresses", Some("shop"), "web"), foreign).await.unwrap();
        for (name, data) in
            [("xebec-hosts", json!({key: "shop"})), ("xebec-security", json!({"ingress-hosts": "enforce"}))]
        {
            fixture.create(&target("configmaps", Some(NAMESPACE), name), json!({"data": data})).await.unwrap();
        }
        cluster.ingress(&["login.shop.example"]).await;
        assert_eq!(cluster.orders().await, 0, "{host}");
        assert!(cluster.event("CertificateFailed").await.contains("belongs to namespace shop"));
    }
}

#[tokio::test]
async fn no_certificate_is_ordered_for_a_tls_host_that_another_namespace_routes() {
    let mut cluster = Cluster::new((3, 1)).await;
    cluster.ingress(&["a.example"]).await;
    let fixture = &cluster.fixture;
    let tls = json!({"spec": {"tls": [{"hosts": ["a.example", "shop.example"], "secretName": "tls"}]}});
    fixture.registry.merge(&cx(), &target("ingresses", Some("default"), "web"), tls, "test").await.unwrap();
    fixture.create(&target("namespaces", None, "shop"), json!({})).await.unwrap();
    let routed = json!({"spec": {"ingressClassName": "xebec", "rules": [{"host": "shop.example"}]}});
    fixture.create(&target("ingresses", Some("shop"), "web"), routed).await.unwrap();
    assert_eq!(cluster.orders().await, 0);
    assert!(cluster.event("CertificateFailed").await.contains("belongs to namespace shop"));
}

#[tokio::test]
async fn plain_http_is_allowed_only_for_a_loopback_directory() {
    let web = |directory: &str| {
        http_client::AcmeHttpClient::new(&AcmeSettings { directory: directory.to_owned(), ..AcmeSettings::default() })
    };
    assert!(web("http://127.0.0.1:1/directory").is_ok());
    for directory in ["http://acme.example/directory", "acme.example", ""] {
        assert!(matches!(web(directory), Err(AcmeError::Directory(_))), "{directory}");
    }
}
