//! One CA for all members of a test. Each member issues its own leaf certificate, as masters do.

use std::path::Path;
use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, SanType};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use xebec_proto::member::uri;
use xebec_store::PeerTls;

/// The addresses that members may have in tests.
const MEMBER_ADDRESSES: [&str; 4] = ["127.0.0.1", "10.77.0.1", "10.77.0.2", "10.77.0.3"];

/// Writes `ca.pem` and `ca.key`.
pub(crate) fn write(dir: &Path) {
    let ca_key = xebec_proto::key::generate().expect("generate the CA key");
    let mut params = CertificateParams::new(Vec::new()).expect("an empty name list is valid");
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    let ca = params.self_signed(&ca_key).expect("self-sign the CA certificate");
    for (name, text) in [("ca.pem", ca.pem()), ("ca.key", ca_key.serialize_pem())] {
        std::fs::write(dir.join(name), text).expect("write the CA files");
    }
}

/// Returns the server and client TLS configuration of a member.
pub(crate) fn peer_tls(dir: &Path, member: u64) -> PeerTls {
    let ca = CertificateDer::from_pem_file(dir.join("ca.pem")).expect("the parent process wrote ca.pem");
    let (leaf, key) = issue(dir, &ca, member);
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    let mut roots = rustls::RootCertStore::empty();
    roots.add(ca).expect("the CA certificate is a valid root");
    let roots = Arc::new(roots);
    let verifier = rustls::server::WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone()).build();
    let server = rustls::ServerConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
    let server = server
        .expect("ring supports the default TLS versions")
        .with_client_cert_verifier(verifier.expect("the verifier has a root certificate"));
    let server = server.with_single_cert(vec![leaf.clone()], key.clone_key()).expect("the certificate matches its key");
    let client = rustls::ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
    let client = client.expect("ring supports the default TLS versions").with_root_certificates(roots);
    let client = client.with_client_auth_cert(vec![leaf], key).expect("the certificate matches its key");
    PeerTls { server: Arc::new(server), client: Arc::new(client) }
}

fn issue(dir: &Path, ca: &CertificateDer<'_>, member: u64) -> (CertificateDer<'static>, PrivateKeyDer<'static>) {
    let ca_key = std::fs::read_to_string(dir.join("ca.key")).expect("the parent process wrote ca.key");
    let ca_key = KeyPair::from_pem(&ca_key).expect("parse the CA key");
    let issuer = Issuer::from_ca_cert_der(ca, ca_key).expect("parse the CA certificate");
    let key = xebec_proto::key::generate().expect("generate the leaf key");
    let mut params = CertificateParams::new(MEMBER_ADDRESSES.map(str::to_owned))
        .expect("IP addresses are valid subject alternative names");
    params.subject_alt_names.push(SanType::URI(uri(member).as_str().try_into().expect("a URI is ASCII")));
    let leaf = params.signed_by(&key, &issuer).expect("sign the leaf certificate");
    (leaf.der().clone(), PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.serialize_der())))
}
