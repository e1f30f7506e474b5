//! Tests that the join client sends its token only to the right cluster, and which errors it reports otherwise.

use rcgen::{BasicConstraints, IsCa, Issuer};
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_rustls::TlsAcceptor;

use super::*;

const TIMEOUT: Duration = Duration::from_secs(5);

struct TestCa {
    certificate: CertificateDer<'static>,
    issuer: Issuer<'static, KeyPair>,
}

impl TestCa {
    fn new() -> Self {
        let key = crate::key::generate().unwrap();
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
        let certificate = params.self_signed(&key).unwrap().der().clone();
        Self { certificate, issuer: Issuer::new(params, key) }
    }

    fn token(&self) -> JoinToken {
        JoinToken { ca_hash: tls::fingerprint(&self.certificate), id: "id".into(), secret: "topsecret".into() }
    }

    /// Starts a listener with a certificate for `name` signed by this CA, presenting `presented_ca` as its CA. The task
    /// returns the bytes received after the handshake.
    async fn listen(&self, name: &str, presented_ca: &Self) -> (Endpoint, JoinHandle<Vec<u8>>) {
        let key = crate::key::generate().unwrap();
        let params = CertificateParams::new(vec![name.to_owned()]).unwrap();
        let leaf = params.signed_by(&key, &self.issuer).unwrap().der().clone();
        let key = tls::private_key(key.serialize_pem().as_bytes()).unwrap();
        let mut config = rustls::ServerConfig::builder_with_provider(tls::provider())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth()
            .with_single_cert(vec![leaf, presented_ca.certificate.clone()], key)
            .unwrap();
        config.alpn_protocols = vec![b"h2".to_vec()];
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = Endpoint::new("127.0.0.1", listener.local_addr().unwrap().port());
        (endpoint, tokio::spawn(record(listener, TlsAcceptor::from(Arc::new(config)))))
    }
}

async fn record(listener: TcpListener, acceptor: TlsAcceptor) -> Vec<u8> {
    let (tcp, _) = listener.accept().await.unwrap();
    let mut received = Vec::new();
    if let Ok(mut stream) = acceptor.accept(tcp).await {
        tokio::time::timeout(TIMEOUT, stream.read_to_end(&mut received)).await.ok();
    }
    received
}

fn agent() -> JoinIdentity {
    JoinIdentity { role: Role::Agent, name: "n1".into(), addresses: Vec::new() }
}

#[tokio::test]
async fn token_is_not_sent_to_another_cluster() {
    let (cluster_ca, other_ca) = (TestCa::new(), TestCa::new());
    let (endpoint, received) = other_ca.listen("127.0.0.1", &other_ca).await;
    let error = join(&endpoint, &cluster_ca.token(), &agent(), TIMEOUT).await.err().unwrap();
    assert!(matches!(error, JoinError::WrongAuthority { .. }), "{error:?}");
    assert_eq!(received.await.unwrap(), b"");
}

#[tokio::test]
async fn rejects_server_that_presents_the_ca_but_is_not_signed_by_it() {
    let (cluster_ca, other_ca) = (TestCa::new(), TestCa::new());
    let (endpoint, received) = other_ca.listen("127.0.0.1", &cluster_ca).await;
    let error = join(&endpoint, &cluster_ca.token(), &agent(), TIMEOUT).await.err().unwrap();
    assert!(matches!(&error, JoinError::Dial(dial) if dial.tls().is_some()), "{error:?}");
    assert_eq!(received.await.unwrap(), b"");
}

#[tokio::test]
async fn rejects_certificate_for_another_name() {
    let cluster_ca = TestCa::new();
    let (endpoint, received) = cluster_ca.listen("other.example", &cluster_ca).await;
    let error = join(&endpoint, &cluster_ca.token(), &agent(), TIMEOUT).await.err().unwrap();
    assert!(matches!(&error, JoinError::Dial(dial) if dial.tls().is_some()), "{error:?}");
    assert_eq!(received.await.unwrap(), b"");
}

#[tokio::test]
async fn token_is_sent_to_the_right_cluster() {
    let cluster_ca = TestCa::new();
    let (endpoint, received) = cluster_ca.listen("127.0.0.1", &cluster_ca).await;
    let error = join(&endpoint, &cluster_ca.token(), &agent(), Duration::from_secs(1)).await.err().unwrap();
    assert!(error.is_transient(), "{error:?}");
    let received = received.await.unwrap();
    assert!(received.windows(9).any(|bytes| bytes == b"topsecret"), "the listener must have received the token secret");
}

#[test]
fn busy_master_is_tried_again_but_a_rejection_is_final() {
    for (http_status, expected) in [(429, true), (503, true), (504, true), (400, false), (401, false), (403, false)] {
        let status = Box::new(crate::status::to_tonic(http_status, Bytes::new(), ""));
        assert_eq!(JoinError::Refused { status }.is_transient(), expected, "{http_status}");
    }
}
