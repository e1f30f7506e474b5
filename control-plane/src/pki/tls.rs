//! TLS configurations of a master: the API listener, both ends of Raft connections, and the client for other masters'
//! APIs.
//!
//! Session resumption is disabled, because a resumed session would reuse the peer's certificate without verifying it.

use std::sync::Arc;

use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, ResolvesServerCert, WebPkiClientVerifier};
use rustls::{ClientConfig, ServerConfig, SupportedProtocolVersion};
use xebec_proto::tls::{provider, roots};
use xebec_proto::verifier::policy_verifier;

use super::directory::Pki;
use super::leaf::Purpose;
use super::node_verifier::NotYetValidNodeVerifier;
use super::peer_verifier::CurrentCaVerifier;
use super::rotating::ReloadableCert;
use super::{Ca, PkiError};

/// Both ends of the connections between masters.
#[derive(Clone)]
pub struct PeerConfigs {
    /// Requires a peer certificate.
    pub server: Arc<ServerConfig>,
    /// Presents this master's peer certificate.
    pub client: Arc<ClientConfig>,
}

/// Configures the API listener for clients signed by a CA that `client_ca` trusts. A client certificate is optional,
/// since joining nodes have none yet, but one that is presented must be valid. The accepted CAs are advertised, so that
/// clients present no other certificate.
pub(super) fn api_server(client_ca: &Ca, serving: Arc<ReloadableCert>) -> Result<Arc<ServerConfig>, PkiError> {
    let description = "client CA certificate";
    let trusted = roots(&client_ca.trusted()).map_err(PkiError::pem(description))?;
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(trusted), provider());
    let verifier = verifier.allow_unauthenticated().build();
    let verifier = verifier
        .map_err(|error| PkiError::Tls { what: description, source: rustls::Error::General(error.to_string()) })?;
    let alpn = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    server(rustls::DEFAULT_VERSIONS, Arc::new(NotYetValidNodeVerifier(verifier)), serving, alpn)
}

/// Configures the web console's listener. It asks for no client certificate, for which a browser would prompt.
pub(crate) fn console(certificate: Arc<dyn ResolvesServerCert>) -> Result<Arc<ServerConfig>, PkiError> {
    let alpn = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    server(rustls::DEFAULT_VERSIONS, WebPkiClientVerifier::no_client_auth(), certificate, alpn)
}

/// Configures a master as a client of another master's API.
pub fn api_client(pki: &Pki) -> Result<Arc<ClientConfig>, PkiError> {
    client(pki, Purpose::Serving, pki.client.clone())
}

/// Configures Raft connections: TLS 1.3, with certificates from the peer CA on both ends.
pub fn peers(pki: &Pki) -> Result<PeerConfigs, PkiError> {
    let verifier = Arc::new(CurrentCaVerifier::new(pki, Purpose::Peer));
    let server = server(&[&rustls::version::TLS13], verifier, pki.peer.clone(), vec![b"h2".to_vec()])?;
    Ok(PeerConfigs { server, client: client(pki, Purpose::Peer, pki.peer.clone())? })
}

fn server(
    versions: &[&'static SupportedProtocolVersion],
    verifier: Arc<dyn ClientCertVerifier>,
    certificate: Arc<dyn ResolvesServerCert>,
    alpn_protocols: Vec<Vec<u8>>,
) -> Result<Arc<ServerConfig>, PkiError> {
    let builder = ServerConfig::builder_with_provider(provider()).with_protocol_versions(versions);
    let builder = builder.map_err(PkiError::tls("listener"))?.with_client_cert_verifier(verifier);
    let mut config = builder.with_cert_resolver(certificate);
    config.alpn_protocols = alpn_protocols;
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

/// Configures a client for servers signed by the CA of the purpose `servers`.
fn client(pki: &Pki, servers: Purpose, certificate: Arc<ReloadableCert>) -> Result<Arc<ClientConfig>, PkiError> {
    let builder = ClientConfig::builder_with_provider(provider()).with_protocol_versions(&[&rustls::version::TLS13]);
    let verifier = policy_verifier(CurrentCaVerifier::new(pki, servers));
    let builder = builder.map_err(PkiError::tls("client"))?.dangerous().with_custom_certificate_verifier(verifier);
    Ok(Arc::new(builder.with_client_cert_resolver(certificate)))
}
