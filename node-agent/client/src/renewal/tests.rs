//! Tests certificate renewal against a fake master that signs every request.

use std::sync::atomic::{AtomicUsize, Ordering};

use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::service::TowerToHyperService;
use rcgen::{BasicConstraints, CertificateParams, CertificateSigningRequestParams, CertifiedIssuer, IsCa, KeyPair};
use rustls::pki_types::CertificateSigningRequestDer;
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tonic::{Request, Response, Status};
use xebec_proto::join::JoinCredentials;
use xebec_proto::tls::{private_key, provider};
use xebec_proto::v1::bootstrap_server::{Bootstrap, BootstrapServer};
use xebec_proto::v1::{JoinRequest, JoinResponse};

use super::super::outbox::OutboxCursor;
use super::*;

/// Longer than a renewal here takes on a busy machine.
const TIMEOUT: Duration = Duration::from_secs(10);

type Issuer = CertifiedIssuer<'static, KeyPair>;

/// Signs any request, with a validity of a thousand years.
struct Signer {
    issuer: Arc<Issuer>,
    request_count: Arc<AtomicUsize>,
}

#[tonic::async_trait]
impl Bootstrap for Signer {
    async fn join(&self, request: Request<JoinRequest>) -> Result<Response<JoinResponse>, Status> {
        self.request_count.fetch_add(1, Ordering::Relaxed);
        let join_request = request.into_inner();
        assert_eq!((join_request.name.as_str(), join_request.token_id.as_str()), ("n1", ""));
        let der = CertificateSigningRequestDer::from(join_request.client_csr.to_vec());
        let signed = CertificateSigningRequestParams::from_der(&der).unwrap().signed_by(&self.issuer).unwrap();
        let client_certificate = signed.pem() + &self.issuer.pem();
        Ok(Response::new(JoinResponse { client_certificate, ..JoinResponse::default() }))
    }
}

/// A member of a single-master cluster, whose certificate is valid for the given range of years.
struct Member {
    renewal: Renewal,
    request_count: Arc<AtomicUsize>,
    _directory: tempfile::TempDir,
}

impl Member {
    async fn new(years: std::ops::Range<i32>) -> Member {
        let mut params = CertificateParams::default();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let issuer = Arc::new(Issuer::self_signed(params, xebec_proto::key::generate().unwrap()).unwrap());
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let directory = tempfile::tempdir().unwrap();
        let cluster = SavedCluster {
            node_name: "n1".into(),
            cluster_id: "c".into(),
            cluster_cidr: "10.42.0.0/16".into(),
            service_cidr: "10.43.0.0/16".into(),
            masters: vec!["127.0.0.1:1".into(), listener.local_addr().unwrap().to_string()],
            ..SavedCluster::default()
        };
        let response = JoinResponse { serving_ca: issuer.pem(), ..JoinResponse::default() };
        let joined = JoinCredentials { client: leaf(&issuer, years), serving: None, peer: None, response };
        let pki = Pki::new(directory.path());
        pki.save(&cluster, &joined).unwrap();
        let tls = watch::Sender::new(read_credentials(&pki.load().unwrap().unwrap().1).unwrap());
        let request_count = Arc::new(AtomicUsize::new(0));
        tokio::spawn(serve(listener, acceptor(&issuer), Signer { issuer, request_count: request_count.clone() }));
        Member {
            renewal: Renewal { pki, tls, uplink: Uplink::new(), connected: watch::Sender::default().subscribe() },
            request_count,
            _directory: directory,
        }
    }

    fn certificate(&self) -> Vec<u8> {
        self.renewal.pki.load().unwrap().unwrap().1.certificate
    }

    /// Returns the certificate fingerprint that the node reports to a master.
    fn reported_fingerprint(&self) -> Vec<u8> {
        let heartbeat = self.renewal.uplink.lock().heartbeat(&mut OutboxCursor::default(), 1);
        heartbeat.certificate.map(|certificate| certificate.sha256.to_vec()).unwrap_or_default()
    }
}

fn sha256(chain: &[u8]) -> Vec<u8> {
    fingerprint(&certificates(chain).unwrap()[0]).to_vec()
}

fn leaf(issuer: &Issuer, years: std::ops::Range<i32>) -> ChainAndKey {
    let key = xebec_proto::key::generate().unwrap();
    let mut params = CertificateParams::new(vec!["127.0.0.1".to_owned()]).unwrap();
    params.not_before = rcgen::date_time_ymd(years.start, 1, 1);
    params.not_after = rcgen::date_time_ymd(years.end, 1, 1);
    ChainAndKey { chain: params.signed_by(&key, issuer).unwrap().pem(), key: key.serialize_pem() }
}

fn acceptor(issuer: &Issuer) -> TlsAcceptor {
    let identity = leaf(issuer, 2000..4000);
    let mut config = rustls::ServerConfig::builder_with_provider(provider())
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(
            certificates(identity.chain.as_bytes()).unwrap(),
            private_key(identity.key.as_bytes()).unwrap(),
        )
        .unwrap();
    config.alpn_protocols = vec![b"h2".to_vec()];
    TlsAcceptor::from(Arc::new(config))
}

async fn serve(listener: TcpListener, tls: TlsAcceptor, signer: Signer) {
    let routes = tonic::service::Routes::new(BootstrapServer::new(signer));
    while let Ok((tcp, _)) = listener.accept().await {
        let stream = TokioIo::new(tls.accept(tcp).await.unwrap());
        let connection = hyper::server::conn::http2::Builder::new(TokioExecutor::new())
            .serve_connection(stream, TowerToHyperService::new(routes.clone()));
        tokio::spawn(connection);
    }
}

#[tokio::test]
async fn fresh_certificate_is_not_renewed() {
    let member = Member::new(2020..4000).await;
    let before = member.certificate();
    let wait = member.renewal.renew(RenewWhen::Due, &[]).await.unwrap();
    assert!(wait > CHECK_INTERVAL);
    assert_eq!((member.certificate(), member.request_count.load(Ordering::Relaxed)), (before, 0));
    assert_eq!(member.reported_fingerprint(), sha256(&member.certificate()));
}

#[tokio::test]
async fn fresh_certificate_is_renewed_on_request() {
    let member = Member::new(2020..4000).await;
    let (before, mut in_use) = (member.certificate(), member.renewal.tls.subscribe());
    let Member { renewal, request_count, _directory } = member;
    let (pki, renew_requested) = (renewal.pki.clone(), Arc::new(Notify::new()));
    let running = tokio::spawn(renewal.run(renew_requested.clone(), watch::Sender::default().subscribe()));
    renew_requested.notify_one();
    tokio::time::timeout(TIMEOUT, in_use.changed()).await.expect("the certificate is renewed").unwrap();
    assert_ne!(pki.load().unwrap().unwrap().1.certificate, before);
    assert_eq!(request_count.load(Ordering::Relaxed), 1);
    running.abort();
}

#[tokio::test]
async fn expiring_certificate_is_replaced_on_disk_and_in_memory() {
    let member = Member::new(1980..2040).await;
    let (before, mut in_use) = (member.certificate(), member.renewal.tls.subscribe());
    let wait = member.renewal.renew(RenewWhen::Due, &[]).await.unwrap();
    assert!(wait > CHECK_INTERVAL, "the new certificate is fresh");
    assert!(in_use.has_changed().unwrap());
    let current_tls = in_use.borrow_and_update().clone();
    assert_ne!(member.certificate(), before);
    assert!(Arc::ptr_eq(&current_tls, &member.renewal.tls.borrow()));
    assert_eq!(member.reported_fingerprint(), sha256(&member.certificate()));
    member.renewal.renew(RenewWhen::Due, &[]).await.unwrap();
    assert_eq!(member.request_count.load(Ordering::Relaxed), 1, "the certificate is renewed only once");
}

#[tokio::test]
async fn old_certificate_is_retained_if_no_master_is_reachable() {
    let member = Member::new(1980..2040).await;
    let pki = &member.renewal.pki;
    let mut cluster = pki.load().unwrap().unwrap().0;
    cluster.masters.truncate(1);
    pki.save_cluster(&cluster).unwrap();
    let before = member.certificate();
    let error = member.renewal.renew(RenewWhen::Due, &[]).await.unwrap_err();
    assert!(matches!(error, RenewalError::Join(_)), "{error:?}");
    assert_eq!(member.certificate(), before);
    assert_eq!(member.reported_fingerprint(), sha256(&before), "the old certificate is reported to the masters");
}

#[tokio::test]
async fn new_ca_bundle_is_adopted_on_disk_and_in_memory() {
    let (member, other) = (Member::new(2020..4000).await, Member::new(2020..4000).await);
    let trusted = |member: &Member| member.renewal.pki.load().unwrap().unwrap().1.serving_ca;
    let both = String::from_utf8([trusted(&member), trusted(&other)].concat()).unwrap();
    let in_use = member.renewal.tls.subscribe();
    member.renewal.trust_ca_bundle("").unwrap();
    assert!(!in_use.has_changed().unwrap(), "an empty bundle changes nothing");
    member.renewal.trust_ca_bundle(&both).unwrap();
    assert!(in_use.has_changed().unwrap());
    assert!(member.renewal.trust_ca_bundle("not a certificate").is_err());
    assert_eq!(trusted(&member), both.as_bytes());
}

#[tokio::test]
async fn certificate_from_an_outgoing_ca_is_replaced_once_another_ca_signs() {
    let member = Member::new(2020..4000).await;
    let signer = || Bytes::copy_from_slice(&issuer_fingerprint(&member.certificate()).unwrap());
    let before = signer();
    member.renewal.renew(RenewWhen::Due, std::slice::from_ref(&before)).await.unwrap();
    let after = signer();
    assert_ne!(after, before);
    let error = member.renewal.renew(RenewWhen::Due, std::slice::from_ref(&after)).await.unwrap_err();
    assert!(matches!(error, RenewalError::OutgoingCa), "{error:?}");
    assert_eq!(signer(), after);
}

#[tokio::test]
async fn a_certificate_that_is_not_valid_yet_is_replaced() {
    let member = Member::new(3000..3001).await;
    let before = member.certificate();
    member.renewal.renew(RenewWhen::Due, &[]).await.unwrap();
    assert_ne!(member.certificate(), before);
}
