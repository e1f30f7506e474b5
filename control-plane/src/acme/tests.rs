mod authority;
mod limits;

use rustls::sign::CertifiedKey;
use serde_json::{Value, json};
use xebec_api::Subresource;
use xebec_api::acme::{ANSWERS, NAMESPACE, SETTINGS};
use xebec_api::kinds::{CONFIG_MAP, EVENT, SECRET};
use xebec_proto::tls;

use self::authority::Authority;
use super::*;
use crate::registry::Target;
use crate::registry::testing::{Fixture, cx, target};

struct Cluster {
    fixture: Fixture,
    keeper: Keeper,
    authority: Authority,
}

impl Cluster {
    /// It is the first day of 2030, and certificates last until this month and day.
    async fn new(until: (u8, u8)) -> Cluster {
        let fixture = Fixture::new().await;
        fixture.create(&target("namespaces", None, NAMESPACE), json!({})).await.unwrap();
        let class = json!({"spec": {"controller": "xebec.io/ingress"}});
        fixture.create(&target("ingressclasses", None, "xebec"), class).await.unwrap();
        let authority = Authority::start(fixture.cache.clone(), until).await;
        let settings = json!({"data": {"directory": authority.directory, "contact": "shop@a.example"}});
        fixture.create(&settings_map(), settings).await.unwrap();
        let (recorder, telling) = recorder(fixture.registry.clone(), AUTHOR);
        tokio::spawn(telling);
        let keeper = Keeper::new(fixture.registry.clone(), recorder, Duration::ZERO);
        Cluster { fixture, keeper, authority }
    }

    /// An Ingress wants a certificate for these hosts, and is reached.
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
        self.reached_at(&["192.0.2.1"]).await;
    }

    async fn reached_at(&self, addresses: &[&str]) {
        let points: Vec<Value> = addresses.iter().map(|address| json!({"ip": address})).collect();
        let status = target("ingresses", Some("default"), "web").subresource(Subresource::Status);
        let patch = json!({"status": {"loadBalancer": {"ingress": points}}});
        self.fixture.registry.merge(&cx(), &status, patch, "test").await.unwrap();
    }

    /// How many certificates have been ordered after another look.
    async fn orders(&mut self) -> usize {
        self.keeper.turn().await;
        self.authority.orders()
    }

    /// The next turn is that of a master which remembers nothing.
    fn change_leader(&mut self) {
        self.keeper = Keeper::new(self.fixture.registry.clone(), self.keeper.recorder.clone(), Duration::ZERO);
    }

    /// Waits for an event with this reason, and returns its message.
    async fn event(&self, reason: &str) -> String {
        let cache = &self.fixture.cache;
        let find = || cache.list(&EVENT, None).iter().map(|event| event.to_value()).find(|one| one["reason"] == reason);
        timeout(Duration::from_secs(60), cache.wait_until(|| find().is_some())).await.expect(reason);
        find().unwrap()["message"].as_str().unwrap().to_owned()
    }

    fn secret(&self) -> Option<Value> {
        self.fixture.cache.get(&SECRET, Some("default"), "tls").map(|secret| secret.to_value())
    }
}

fn settings_map() -> Target {
    target("configmaps", Some(NAMESPACE), SETTINGS)
}

#[tokio::test]
async fn an_ingress_gets_a_certificate_for_its_hosts() {
    let mut cluster = Cluster::new((3, 1)).await;
    cluster.ingress(&["a.example", "b.example"]).await;
    assert_eq!(cluster.orders().await, 1);
    let secret = cluster.secret().unwrap();
    let notes = &secret["metadata"]["annotations"];
    assert_eq!(
        (&secret["type"], &notes["xebec.dev/acme-hosts"]),
        (&json!("kubernetes.io/tls"), &json!("a.example,b.example"))
    );
    let pem = |key: &str| serde_json::from_value::<k8s_openapi::ByteString>(secret["data"][key].clone()).unwrap().0;
    let (chain, key) = (tls::certificates(&pem("tls.crt")).unwrap(), tls::private_key(&pem("tls.key")).unwrap());
    CertifiedKey::from_der(chain, key, &tls::provider()).expect("the key is the certificate's");
    let answers = cluster.fixture.cache.get(&CONFIG_MAP, Some(NAMESPACE), ANSWERS).unwrap().to_value();
    assert_eq!(answers["data"], Value::Null, "nobody waits for an answer any more");
    assert_eq!(cluster.orders().await, 1);
    cluster.ingress(&["c.example"]).await;
    assert_eq!(cluster.orders().await, 2);
    assert_eq!(cluster.secret().unwrap()["metadata"]["annotations"]["xebec.dev/acme-hosts"], "c.example");
    assert_eq!(cluster.authority.accounts(), 1);
    let contact = json!({"data": {"directory": cluster.authority.directory, "contact": "ops@a.example"}});
    cluster.fixture.update(&settings_map(), contact).await.unwrap();
    cluster.ingress(&["d.example"]).await;
    assert_eq!((cluster.orders().await, cluster.authority.accounts()), (3, 2));
}

/// Each leader dies one write later than the one before.
#[tokio::test]
async fn whoever_takes_over_gets_the_certificate_and_leaves_no_answers_behind() {
    for writes in 1.. {
        let mut cluster = Cluster::new((3, 1)).await;
        cluster.ingress(&["a.example"]).await;
        let cache = cluster.fixture.cache.clone();
        let last = cache.revision() + writes;
        let has_died = tokio::select! {
            biased;
            () = cache.wait_until(|| cache.revision() >= last) => true,
            () = cluster.keeper.turn() => false,
        };
        cluster.change_leader();
        assert!(cluster.orders().await <= 2, "after {writes} writes");
        assert!(cluster.secret().is_some(), "after {writes} writes");
        assert_eq!(cluster.authority.accounts(), 1, "after {writes} writes");
        let answers = cache.get(&CONFIG_MAP, Some(NAMESPACE), ANSWERS).unwrap().to_value();
        assert_eq!(answers["data"], Value::Null, "after {writes} writes");
        if !has_died {
            assert!(writes > 3, "there are an account, an answer and a certificate to write");
            return;
        }
    }
}

#[tokio::test]
async fn the_authority_is_not_asked_before_it_can_reach_the_host() {
    let mut cluster = Cluster::new((3, 1)).await;
    cluster.ingress(&["a.example"]).await;
    cluster.reached_at(&[]).await;
    assert_eq!((cluster.orders().await, cluster.keeper.failed.len()), (0, 0));
    cluster.reached_at(&["192.0.2.1"]).await;
    assert_eq!(cluster.orders().await, 1);
}

#[tokio::test]
async fn a_certificate_is_renewed_before_it_ends() {
    let mut cluster = Cluster::new((1, 5)).await;
    cluster.ingress(&["a.example"]).await;
    assert_eq!(cluster.orders().await, 1);
    let first = cluster.secret().unwrap();
    assert_eq!(cluster.orders().await, 2);
    assert_ne!(cluster.secret().unwrap()["data"], first["data"]);
}

#[tokio::test]
async fn who_gets_no_certificate_hears_why_and_the_authority_is_not_asked_again_at_once() {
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
    assert_eq!(cluster.orders().await, 2, "it may be right now");
    assert!(cluster.secret().is_some());
}

#[tokio::test]
async fn nobody_gets_a_certificate_for_a_host_that_another_namespace_has() {
    let mut cluster = Cluster::new((3, 1)).await;
    cluster.fixture.create(&target("namespaces", None, "another"), json!({})).await.unwrap();
    let theirs = json!({"spec": {"ingressClassName": "xebec", "rules": [{"host": "a.example"}]}});
    // Of two of an age, the first by name is the older.
    cluster.fixture.create(&target("ingresses", Some("another"), "web"), theirs).await.unwrap();
    cluster.ingress(&["a.example"]).await;
    assert_eq!(cluster.orders().await, 0);
    let told: Vec<&str> = cluster.keeper.failed.keys().map(|(_, name)| name.as_str()).collect();
    assert_eq!(told, ["tls"]);
}

#[tokio::test]
async fn secrets_of_others_stay_as_they_are() {
    let mut cluster = Cluster::new((3, 1)).await;
    let own = json!({"data": {"tls.crt": "", "tls.key": ""}, "type": "kubernetes.io/tls"});
    cluster.fixture.create(&target("secrets", Some("default"), "tls"), own).await.unwrap();
    cluster.ingress(&["a.example"]).await;
    assert_eq!(cluster.orders().await, 0);
    assert!(cluster.event("CertificateNotManaged").await.contains("xebec.dev/acme-directory=adopt"));
    let adopt = json!({"metadata": {"annotations": {"xebec.dev/acme-directory": "adopt"}}});
    cluster.fixture.registry.merge(&cx(), &target("secrets", Some("default"), "tls"), adopt, "test").await.unwrap();
    assert_eq!(cluster.orders().await, 1);
}

#[tokio::test]
async fn a_host_belongs_to_its_recorded_owner_however_old_the_asking_ingress_is() {
    for (host, key) in [("login.shop.example", "login.shop.example"), ("*.shop.example", "_.shop.example")] {
        let mut cluster = Cluster::new((3, 1)).await;
        let fixture = &cluster.fixture;
        // By its name it counts as younger than the Ingress of `default`.
        fixture.create(&target("namespaces", None, "shop"), json!({})).await.unwrap();
        let theirs = json!({"spec": {"ingressClassName": "xebec", "rules": [{"host": host}]}});
        fixture.create(&target("ingresses", Some("shop"), "web"), theirs).await.unwrap();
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
async fn only_the_directory_of_this_machine_may_do_without_tls() {
    let web = |directory: &str| web::Web::new(&Settings { directory: directory.to_owned(), ..Settings::default() });
    assert!(web("http://127.0.0.1:1/directory").is_ok());
    for directory in ["http://acme.example/directory", "acme.example", ""] {
        assert!(matches!(web(directory), Err(AcmeError::Directory(_))), "{directory}");
    }
}
