//! Tests CertificateSigningRequests from submission to the issued certificate, against an in-memory registry.

use base64::Engine;
use rcgen::{CertificateParams, DistinguishedName, DnType};
use xebec_apiserver::authn::certificate::ClientCertificate;
use xebec_apiserver::testing::{Fixture, TestAuthorizer, cx, target};
use xebec_proto::tls;

use super::*;
use crate::pki::directory::MasterNames;

struct SignerFixture {
    fixture: Fixture,
    _leadership: watch::Sender<Leadership>,
    _data: tempfile::TempDir,
    shutdown: CancellationToken,
}

impl SignerFixture {
    async fn start() -> Self {
        let fixture = Fixture::new().await;
        let data = tempfile::tempdir().unwrap();
        let names = MasterNames { name: "m1".into(), serving: Vec::new(), peer: Vec::new(), member: 7 };
        let pki = Arc::new(Pki::create(data.path(), "c1", &names, Timestamp::now()).unwrap());
        let (leadership_sender, leadership) = watch::channel(Leadership { leader: Some(1), term: 1, is_leader: true });
        let shutdown = CancellationToken::new();
        let signer = CertificateSigner {
            registry: fixture.registry.clone(),
            authorizer: Arc::new(TestAuthorizer),
            pki,
            names: Names::new(fixture.store.clone()),
            leadership,
        };
        tokio::spawn(signer.run(shutdown.clone()));
        Self { fixture, _leadership: leadership_sender, _data: data, shutdown }
    }

    async fn submit(&self, name: &str, signer: &str, common_name: &str, organization: &str) {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.distinguished_name.push(DnType::OrganizationName, organization);
        params.distinguished_name.push(DnType::CommonName, common_name);
        let pem = params.serialize_request(&xebec_proto::key::generate().unwrap()).unwrap().pem().unwrap();
        let request = base64::engine::general_purpose::STANDARD.encode(pem);
        let usages = ["client auth", "digital signature"];
        let spec = json!({"request": request, "signerName": format!("kubernetes.io/{signer}"), "usages": usages});
        let target = target("certificatesigningrequests", None, name);
        self.fixture.create(&target, json!({ "spec": spec })).await.unwrap();
    }

    async fn approve(&self, name: &str) {
        let condition = json!({"type": "Approved", "status": "True", "reason": "x", "message": "y"});
        let body = json!({"status": {"conditions": [condition]}});
        let target = target("certificatesigningrequests", None, name).subresource(Subresource::Approval);
        let patch = Patch { kind: PatchKind::Merge, body };
        self.fixture.registry.patch(&cx(), &target, &patch, &WriteOptions::default()).await.unwrap();
    }

    /// Waits until the request satisfies `condition`, and returns it.
    async fn wait_for(&self, name: &str, condition: impl Fn(&Value) -> bool) -> Value {
        let kind = xebec_kinds::find(GROUP, "v1", "certificatesigningrequests").unwrap();
        let mut revisions = self.fixture.cache.revisions();
        let current = || self.fixture.cache.get(kind, None, name).unwrap().to_value();
        let found = async {
            while !condition(&current()) {
                revisions.changed().await.unwrap();
            }
        };
        tokio::time::timeout(Duration::from_secs(20), found).await.expect("the request is processed in time");
        current()
    }
}

impl Drop for SignerFixture {
    fn drop(&mut self) {
        self.shutdown.cancel();
    }
}

fn certificate(request: &Value) -> Option<ClientCertificate> {
    let encoded = request["status"]["certificate"].as_str()?;
    let pem = base64::engine::general_purpose::STANDARD.decode(encoded).unwrap();
    Some(ClientCertificate::read(&tls::certificates(&pem).unwrap()[0]).unwrap())
}

#[tokio::test]
async fn approved_request_is_signed_and_records_the_requester() {
    let signing = SignerFixture::start().await;
    signing.submit("dev", "kube-apiserver-client", "dev", "team").await;
    signing.approve("dev").await;
    let request = signing.wait_for("dev", |request| certificate(request).is_some()).await;
    let user = certificate(&request).unwrap().user;
    assert_eq!((user.name.as_str(), user.in_group("team")), ("dev", true));
    assert_eq!(request["spec"]["username"], "jane");
}

#[tokio::test]
async fn node_name_is_bound_to_one_key() {
    let signing = SignerFixture::start().await;
    signing.submit("n1", "kube-apiserver-client-kubelet", "system:node:n1", "system:nodes").await;
    let request = signing.wait_for("n1", |request| certificate(request).is_some()).await;
    assert_eq!(request["status"]["conditions"][0]["reason"], "AutoApproved");
    let status = xebec_apiserver::authn::credentials::certificate_status(
        &xebec_apiserver::registry::Backend::state(signing.fixture.store.as_ref()),
        &certificate(&request).unwrap(),
    );
    assert_eq!(status, xebec_apiserver::authn::credentials::CertificateStatus::Good);
    signing.submit("thief", "kube-apiserver-client-kubelet", "system:node:n1", "system:nodes").await;
    let rejected = signing.wait_for("thief", |request| request["status"]["conditions"][1]["type"] == "Failed").await;
    assert_eq!(rejected["status"]["conditions"][1]["reason"], "SignerValidationFailure");
    assert!(certificate(&rejected).is_none());
}

#[tokio::test]
async fn doubled_node_prefix_does_not_claim_another_nodes_name() {
    let signing = SignerFixture::start().await;
    signing.submit("odd", "kube-apiserver-client-kubelet", "system:node:system:node:n1", "system:nodes").await;
    signing.wait_for("odd", |request| certificate(request).is_some()).await;
    signing.submit("n1", "kube-apiserver-client-kubelet", "system:node:n1", "system:nodes").await;
    let is_processed =
        |request: &Value| request["status"]["conditions"][1].is_object() || certificate(request).is_some();
    let request = signing.wait_for("n1", is_processed).await;
    assert!(certificate(&request).is_some(), "{request}");
}

#[tokio::test]
async fn request_that_violates_the_signers_rules_fails() {
    let signing = SignerFixture::start().await;
    signing.submit("bad", "kube-apiserver-client-kubelet", "jane", "system:nodes").await;
    signing.approve("bad").await;
    let rejected = signing.wait_for("bad", |request| request["status"]["conditions"][1]["type"] == "Failed").await;
    assert!(rejected["status"]["conditions"][1]["message"].as_str().unwrap().contains("system:node:<name>"));
}
