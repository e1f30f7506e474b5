//! A peer CA for tests, and TLS configurations for its members.

use std::sync::Arc;

use rcgen::{BasicConstraints, CertificateParams, IsCa, Issuer, KeyPair, SanType};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use xebec_proto::member::uri;

use crate::PeerTls;

pub(super) struct Ca {
    issuer: Issuer<'static, KeyPair>,
    certificate: CertificateDer<'static>,
}

impl Ca {
    pub(super) fn new() -> Ca {
        let key = xebec_proto::key::generate().expect("key generation succeeds");
        let mut params = CertificateParams::new(Vec::new()).expect("an empty name list is valid");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let certificate = params.self_signed(&key).expect("the CA signs itself").der().clone();
        Ca { issuer: Issuer::new(params, key), certificate }
    }

    /// Returns the server and client TLS configuration of a member on 127.0.0.1.
    pub(super) fn peer_tls(&self, member: u64) -> PeerTls {
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let mut roots = RootCertStore::empty();
        roots.add(self.certificate.clone()).expect("the CA certificate is a valid root");
        let roots = Arc::new(roots);
        let verifier = WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone());
        let verifier = verifier.build().expect("the verifier has a root");
        let (chain, key) = self.leaf(member);
        let server = ServerConfig::builder_with_provider(provider.clone()).with_safe_default_protocol_versions();
        let server = server.expect("ring supports the default TLS versions").with_client_cert_verifier(verifier);
        let server = server.with_single_cert(chain.clone(), key.clone_key()).expect("the certificate matches its key");
        let client = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions();
        let client = client.expect("ring supports the default TLS versions").with_root_certificates(roots);
        let client = client.with_client_auth_cert(chain, key).expect("the certificate matches its key");
        PeerTls { server: Arc::new(server), client: Arc::new(client) }
    }

    fn leaf(&self, member: u64) -> (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>) {
        let key = xebec_proto::key::generate().expect("key generation succeeds");
        let mut params = CertificateParams::new(vec!["127.0.0.1".to_owned()]).expect("an IP address is a valid SAN");
        params.subject_alt_names.push(SanType::URI(uri(member).as_str().try_into().expect("a URI is ASCII")));
        let leaf = params.signed_by(&key, &self.issuer).expect("the CA signs");
        let key = PrivateKeyDer::Pkcs8(PrivatePkcs8KeyDer::from(key.serialize_der()));
        (vec![leaf.der().clone(), self.certificate.clone()], key)
    }
}
