//! The masters' TLS: the API's listener, the peers' two ends, and a master as a client of another's API.
//!
//! Sessions are never resumed: one that is taken up again would bring its peer's certificate along, unverified.

use std::sync::Arc;

use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{ClientConfig, ServerConfig, SupportedProtocolVersion};
use xebec_proto::tls::{provider, roots};
use xebec_proto::verifier::judged;

use super::directory::Pki;
use super::leaf::Purpose;
use super::node_verifier::EarlyNodes;
use super::rotating::Rotating;
use super::trusted::Trusted;
use super::{Authority, PkiError};

/// Both ends of the connections between masters.
#[derive(Clone)]
pub struct PeerConfigs {
    /// Demands a peer's certificate.
    pub server: Arc<ServerConfig>,
    /// Shows a peer's certificate.
    pub client: Arc<ClientConfig>,
}

/// The API's listener, for callers that one of these authorities has signed. A client certificate may be missing (joiners have none yet);
/// one that is shown must be good. Clients are told whose are taken, so that they show no other.
pub(super) fn api_server(callers: &Authority, serving: Arc<Rotating>) -> Result<Arc<ServerConfig>, PkiError> {
    let what = "CA of client certificates";
    let trusted = roots(&callers.trusted()).map_err(PkiError::pem(what))?;
    let verifier = WebPkiClientVerifier::builder_with_provider(Arc::new(trusted), provider());
    let verifier = verifier.allow_unauthenticated().build();
    let verifier =
        verifier.map_err(|error| PkiError::Tls { what, source: rustls::Error::General(error.to_string()) })?;
    let alpn = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    server(rustls::DEFAULT_VERSIONS, Arc::new(EarlyNodes(verifier)), serving, alpn)
}

/// A master as a client of another master's API.
pub fn api_client(pki: &Pki) -> Result<Arc<ClientConfig>, PkiError> {
    client(pki, Purpose::Serving, pki.client.clone())
}

/// Raft's connections: TLS 1.3, certificates of the peer CA on both ends.
pub fn peers(pki: &Pki) -> Result<PeerConfigs, PkiError> {
    let verifier = Arc::new(Trusted::new(pki, Purpose::Peer));
    let server = server(&[&rustls::version::TLS13], verifier, pki.peer.clone(), vec![b"h2".to_vec()])?;
    Ok(PeerConfigs { server, client: client(pki, Purpose::Peer, pki.peer.clone())? })
}

fn server(
    versions: &[&'static SupportedProtocolVersion],
    verifier: Arc<dyn ClientCertVerifier>,
    shown: Arc<Rotating>,
    alpn_protocols: Vec<Vec<u8>>,
) -> Result<Arc<ServerConfig>, PkiError> {
    let builder = ServerConfig::builder_with_provider(provider()).with_protocol_versions(versions);
    let builder = builder.map_err(PkiError::tls("listener"))?.with_client_cert_verifier(verifier);
    let mut config = builder.with_cert_resolver(shown);
    config.alpn_protocols = alpn_protocols;
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(Arc::new(config))
}

/// Of servers that the authority for this purpose has signed.
fn client(pki: &Pki, servers: Purpose, shown: Arc<Rotating>) -> Result<Arc<ClientConfig>, PkiError> {
    let builder = ClientConfig::builder_with_provider(provider()).with_protocol_versions(&[&rustls::version::TLS13]);
    let verifier = judged(Trusted::new(pki, servers));
    let builder = builder.map_err(PkiError::tls("client"))?.dangerous().with_custom_certificate_verifier(verifier);
    Ok(Arc::new(builder.with_client_cert_resolver(shown)))
}
