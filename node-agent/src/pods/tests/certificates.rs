//! Tests pod certificates, with the test acting as the signer.

use std::sync::Arc;

use async_trait::async_trait;
use serde_json::{Value, json};
use tokio::sync::watch;
use tokio::time::timeout;
use xebec_model::KindDescriptor;
use xebec_model::kinds::POD_CERTIFICATE_REQUEST;
use xebec_node_client::{CallError, Objects};
use xebec_node_plan::pod::observed::{Observed, Preparation};
use xebec_test_support::machine::Need;
use xebec_test_support::{skip, wait};

use super::fixture::{NodeFixture, TEST_TIMEOUT, pod};
use crate::containerd::fake::FakeRuntime;

/// Fake masters that store PodCertificateRequests, named by their index.
#[derive(Default)]
pub(super) struct FakeSigner(watch::Sender<Vec<Value>>);

#[async_trait]
impl Objects for FakeSigner {
    async fn get(&self, kind: &'static KindDescriptor, _: &str, name: &str) -> Result<Value, CallError> {
        if *kind != POD_CERTIFICATE_REQUEST {
            return Ok(json!({"metadata": {"name": name, "uid": format!("uid-of-{name}")}}));
        }
        Ok(self.0.borrow()[name.parse::<usize>().unwrap()].clone())
    }

    async fn create(&self, _: &'static KindDescriptor, _: &str, object: &Value) -> Result<Value, CallError> {
        self.0.send_modify(|requests| requests.push(object.clone()));
        Ok(json!({"metadata": {"name": (self.0.borrow().len() - 1).to_string()}}))
    }
}

impl FakeSigner {
    /// Waits for a request, sets its status, and returns its spec.
    async fn respond(&self, index: usize, status: Value) -> Value {
        timeout(TEST_TIMEOUT, self.0.subscribe().wait_for(|requests| requests.len() > index)).await.unwrap().unwrap();
        self.0.send_modify(|requests| requests[index]["status"] = status);
        self.0.borrow()[index]["spec"].clone()
    }
}

/// Returns a chain, and a status that issues it with a refresh after `seconds`.
fn issued(seconds: u8) -> (String, Value) {
    let chain = rcgen::generate_simple_self_signed(["web".to_owned()]).unwrap().cert.pem();
    let status = json!({
        "conditions": [{"type": "Issued", "status": "True"}], "certificateChain": format!("a note\n{chain}"),
        "notBefore": "2030-01-01T00:00:00Z", "beginRefreshAt": format!("2030-01-01T00:00:{seconds:02}Z"),
    });
    (chain, status)
}

async fn with_pod(directory: &tempfile::TempDir) -> NodeFixture {
    let mut fixture = NodeFixture::open(directory.path(), "xebec-test", Arc::new(FakeRuntime::new(&["busybox"]))).await;
    let source = json!({
        "signerName": "shop.example/web", "keyType": "ED25519", "userAnnotations": {"shop.example/name": "web"},
        "credentialBundlePath": "both.pem", "keyPath": "key.pem", "certificateChainPath": "chain.pem",
    });
    let volumes = json!([{"name": "v", "projected": {"sources": [{"podCertificate": source}]}}]);
    fixture.assign(&pod("p", &json!({"containers": [{"name": "a", "image": "busybox"}], "volumes": volumes}))).await;
    fixture
}

#[tokio::test]
async fn pod_starts_with_its_certificate_and_it_is_renewed_in_time() {
    if skip::unless(Need::Mounts) {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let fixture = with_pod(&directory).await;
    let read = |name: &str| std::fs::read_to_string(fixture.node.layout.pod("p").join("volumes/v").join(name)).unwrap();
    let (chain, status) = issued(1);
    let first = fixture.signer.respond(0, status).await;
    let uids = ["podUID", "serviceAccountUID", "nodeUID"].map(|field| first[field].as_str().unwrap());
    assert_eq!(uids, ["p", "uid-of-default", "uid-of-n1"]);
    assert_eq!(first["unverifiedUserAnnotations"], json!({"shop.example/name": "web"}));
    fixture.until("p", "it runs", Observed::any_running).await;
    let key = read("key.pem");
    assert!(rcgen::KeyPair::from_pem(&key).is_ok());
    assert_eq!((read("chain.pem"), read("both.pem")), (chain.clone(), format!("{key}{chain}")));

    let (chain, status) = issued(59);
    let second = fixture.signer.respond(1, status).await;
    assert_ne!(first["pkixPublicKey"], second["pkixPublicKey"]);
    assert!(wait::becomes_true_async(TEST_TIMEOUT, || read("chain.pem") == chain).await, "the certificate is renewed");
    assert_ne!(read("key.pem"), key);
    fixture.remove("p").await;
    fixture.until_removed("p").await;
    fixture.close().await;
}

#[tokio::test]
async fn denied_certificate_request_is_retried_while_the_pod_waits() {
    if skip::unless(Need::Mounts) {
        return;
    }
    let directory = tempfile::tempdir().unwrap();
    let fixture = with_pod(&directory).await;
    fixture.signer.respond(0, json!({"conditions": [{"type": "Denied", "status": "True", "reason": "Closed"}]})).await;
    let is_waiting = |observed: &Observed| match &observed.volumes {
        Preparation::Failed(failed) => format!("{failed:?}").contains("has not issued the pod"),
        _ => false,
    };
    fixture.until("p", "it reports the missing certificate", is_waiting).await;
    fixture.signer.respond(1, issued(59).1).await;
    fixture.until("p", "it runs", Observed::any_running).await;
    fixture.remove("p").await;
    fixture.until_removed("p").await;
    fixture.close().await;
}
