//! The client side of joining a cluster: exchanges a token for certificates, and sends the secret only to the right
//! cluster.
//!
//! A joining machine has no trusted CA yet. The token pins the serving CA by hash, and masters include that CA in their
//! chain. The TLS handshake fails unless a certificate in the chain has this hash and has signed the server's
//! certificate for the dialed name. Only then is the request sent, on the same connection. The CA in the response must
//! match the hash too.
//!
//! Private keys are generated locally and never leave the machine; only certificate signing requests are sent.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rcgen::{CertificateParams, DistinguishedName, DnType, KeyPair};
use rustls::client::WebPkiServerVerifier;
use rustls::pki_types::CertificateDer;
use rustls::{CertificateError, ClientConfig, OtherError};
use tonic::transport::Channel;

pub use crate::compat::deprecated_join_aliases::*;
use crate::dial::{DialError, dial};
use crate::endpoint::Endpoint;
use crate::key;
use crate::tls::{self, TlsError};
use crate::token::JoinToken;
use crate::v1::bootstrap_client::BootstrapClient;
use crate::v1::{JoinRequest, JoinResponse, Role};
use crate::verifier::{PresentedCertificate, TrustPolicy, policy_verifier};

/// The group of all node agents.
pub const NODES_GROUP: &str = "system:nodes";
/// The group of all masters.
pub const MASTERS_GROUP: &str = "system:master-servers";

/// Returns the user name for a role and name, which is the common name of its certificates.
pub fn user_name(role: Role, name: &str) -> String {
    match role {
        Role::Server => format!("system:master:{name}"),
        Role::Agent | Role::Unspecified => format!("system:node:{name}"),
    }
}

/// Returns the group for a role, which is the organization of its certificates.
pub fn group(role: Role) -> &'static str {
    match role {
        Role::Server => MASTERS_GROUP,
        Role::Agent | Role::Unspecified => NODES_GROUP,
    }
}

/// The identity of a machine that joins the cluster.
#[derive(Clone, Debug)]
pub struct JoinIdentity {
    /// Server or agent. Must match the token's role.
    pub role: Role,
    /// The node's or master's name, unique in the cluster.
    pub name: String,
    /// Where a server will be reached (IP addresses or DNS names). Empty for agents.
    pub addresses: Vec<String>,
}

/// A certificate chain and its key, as PEM.
#[derive(Clone, Default)]
pub struct ChainAndKey {
    /// Leaf first, the CA last.
    pub chain: String,
    /// PKCS#8.
    pub key: String,
}

/// The credentials obtained by joining.
pub struct JoinCredentials {
    /// The client identity, signed by the client CA.
    pub client: ChainAndKey,
    /// For servers: signed by the serving CA.
    pub serving: Option<ChainAndKey>,
    /// For servers: signed by the peer CA.
    pub peer: Option<ChainAndKey>,
    /// The master's full response.
    pub response: JoinResponse,
}

/// An error joining a cluster.
#[derive(Debug, thiserror::Error)]
pub enum JoinError {
    #[error("cannot reach the cluster")]
    Dial(#[from] DialError),
    /// The server's CA does not match the token. No request was sent.
    #[error(
        "the CA of {endpoint} does not match the hash in the token, so the token was not sent. Either the \
         address or the token belongs to another cluster, or the cluster has rotated its CAs, in which case \
         create a new token"
    )]
    WrongAuthority { endpoint: Endpoint },
    /// The cluster rejected the request.
    #[error("the cluster rejected the request: {}", status.message())]
    Refused { status: Box<tonic::Status> },
    /// The cluster accepted the request, but its response is invalid.
    #[error("invalid response from the cluster: {0}")]
    Answer(&'static str),
    #[error("cannot generate a key and certificate signing request")]
    Request(#[source] rcgen::Error),
    #[error("cannot set up TLS")]
    Tls(#[from] TlsError),
}

impl JoinError {
    /// Whether a retry, later or at another master, may succeed because the request was not definitively rejected.
    pub fn is_transient(&self) -> bool {
        match self {
            Self::Dial(_) => true,
            Self::Refused { status } => {
                matches!(
                    status.code(),
                    tonic::Code::Unavailable
                        | tonic::Code::DeadlineExceeded
                        | tonic::Code::Cancelled
                        | tonic::Code::ResourceExhausted
                )
            }
            _ => false,
        }
    }
}

/// Makes one attempt to join through one master. `timeout` applies separately to connecting and to the request.
pub async fn join(
    endpoint: &Endpoint,
    token: &JoinToken,
    identity: &JoinIdentity,
    timeout: Duration,
) -> Result<JoinCredentials, JoinError> {
    JoinClient::new(token, identity)?.join(endpoint, timeout).await
}

/// A join client with its keys. The first attempt that reaches the cluster binds the name to these keys, so retries
/// must reuse the same instance.
pub struct JoinClient<'a> {
    token: &'a JoinToken,
    identity: &'a JoinIdentity,
    keys: JoinKeys,
}

impl<'a> JoinClient<'a> {
    /// Generates the keys.
    pub fn new(token: &'a JoinToken, identity: &'a JoinIdentity) -> Result<Self, JoinError> {
        Ok(Self { token, identity, keys: JoinKeys::generate(identity)? })
    }

    /// Tries one master. `timeout` applies separately to connecting and to the request.
    pub async fn join(&self, endpoint: &Endpoint, timeout: Duration) -> Result<JoinCredentials, JoinError> {
        let Self { token, identity, keys } = self;
        let request = keys.request(token, identity)?;
        let tls = pinned_config(token)?;
        let channel = dial(endpoint, tls, timeout).await.map_err(|error| classify_dial_error(error, endpoint))?;
        keys.process_response(token, send_join(channel, endpoint, request, timeout).await?)
    }
}

/// Obtains a certificate with the same name and a new key, for an agent that authenticates with its valid certificate
/// in `tls`.
pub async fn renew(
    endpoint: &Endpoint,
    tls: Arc<ClientConfig>,
    name: &str,
    timeout: Duration,
) -> Result<ChainAndKey, JoinError> {
    let identity = JoinIdentity { role: Role::Agent, name: name.to_owned(), addresses: Vec::new() };
    let keys = JoinKeys::generate(&identity)?;
    let request = JoinRequest {
        role: identity.role.into(),
        name: identity.name.clone(),
        client_csr: signing_request(&keys.client, &identity)?,
        ..JoinRequest::default()
    };
    let channel = dial(endpoint, tls, timeout).await?;
    chain_with_key(&keys.client, &send_join(channel, endpoint, request, timeout).await?.client_certificate)
}

async fn send_join(
    channel: Channel,
    endpoint: &Endpoint,
    request: JoinRequest,
    timeout: Duration,
) -> Result<JoinResponse, JoinError> {
    let mut client = BootstrapClient::new(channel);
    let response = tokio::time::timeout(timeout, client.join(request))
        .await
        .map_err(|_| DialError::Timeout { endpoint: endpoint.clone(), timeout })?;
    response.map(tonic::Response::into_inner).map_err(|status| JoinError::Refused { status: Box::new(status) })
}

/// Returns a TLS configuration that trusts only the CA pinned by the token and presents no client certificate.
pub fn pinned_config(token: &JoinToken) -> Result<Arc<ClientConfig>, TlsError> {
    let verifier = policy_verifier(PinnedCa { token: token.clone() });
    let builder = tls::client_builder()?.dangerous().with_custom_certificate_verifier(verifier);
    tls::build_with_identity(builder, None)
}

fn classify_dial_error(error: DialError, endpoint: &Endpoint) -> JoinError {
    match error.tls() {
        Some(rustls::Error::InvalidCertificate(CertificateError::Other(OtherError(inner))))
            if inner.is::<CaHashMismatch>() =>
        {
            JoinError::WrongAuthority { endpoint: endpoint.clone() }
        }
        _ => JoinError::Dial(error),
    }
}

struct JoinKeys {
    client: KeyPair,
    server: Option<ServerKeys>,
}

struct ServerKeys {
    serving: KeyPair,
    peer: KeyPair,
}

impl JoinKeys {
    fn generate(identity: &JoinIdentity) -> Result<Self, JoinError> {
        let generate = || key::generate().map_err(JoinError::Request);
        let server = match identity.role {
            Role::Server => Some(ServerKeys { serving: generate()?, peer: generate()? }),
            Role::Agent | Role::Unspecified => None,
        };
        Ok(Self { client: generate()?, server })
    }

    fn request(&self, token: &JoinToken, identity: &JoinIdentity) -> Result<JoinRequest, JoinError> {
        let (serving_csr, peer_csr) = match &self.server {
            Some(server) => (signing_request(&server.serving, identity)?, signing_request(&server.peer, identity)?),
            None => Default::default(),
        };
        Ok(JoinRequest {
            token_id: token.id.clone(),
            token_secret: token.secret.clone(),
            role: identity.role.into(),
            name: identity.name.clone(),
            client_csr: signing_request(&self.client, identity)?,
            serving_csr,
            peer_csr,
            addresses: identity.addresses.clone(),
        })
    }

    fn process_response(&self, token: &JoinToken, response: JoinResponse) -> Result<JoinCredentials, JoinError> {
        let ca_certificates = tls::certificates(response.serving_ca.as_bytes())?;
        if !ca_certificates.iter().any(|certificate| token.matches_ca(certificate)) {
            return Err(JoinError::Answer("the serving CA does not match the hash in the token"));
        }
        let (serving, peer) = match &self.server {
            Some(server) => (
                Some(chain_with_key(&server.serving, &response.serving_certificate)?),
                Some(chain_with_key(&server.peer, &response.peer_certificate)?),
            ),
            None => (None, None),
        };
        Ok(JoinCredentials {
            client: chain_with_key(&self.client, &response.client_certificate)?,
            serving,
            peer,
            response,
        })
    }
}

/// Returns a DER-encoded PKCS#10 request for the applicant's identity.
pub fn signing_request(key: &KeyPair, identity: &JoinIdentity) -> Result<Bytes, JoinError> {
    let mut params = CertificateParams::default();
    let mut subject = DistinguishedName::new();
    subject.push(DnType::OrganizationName, group(identity.role));
    subject.push(DnType::CommonName, user_name(identity.role, &identity.name));
    params.distinguished_name = subject;
    let request = params.serialize_request(key).map_err(JoinError::Request)?;
    Ok(Bytes::copy_from_slice(request.der()))
}

fn chain_with_key(key: &KeyPair, chain: &str) -> Result<ChainAndKey, JoinError> {
    tls::certificates(chain.as_bytes()).map_err(|_| JoinError::Answer("a certificate is missing"))?;
    Ok(ChainAndKey { chain: chain.to_owned(), key: key.serialize_pem() })
}

/// No certificate in the server's chain matches the token's CA hash.
#[derive(Debug, thiserror::Error)]
#[error("the server's CA does not match the hash in the token")]
struct CaHashMismatch;

/// Accepts server certificates signed by the CA that the token pins.
#[derive(Debug)]
struct PinnedCa {
    token: JoinToken,
}

impl PinnedCa {
    fn find_pinned_ca<'a>(&self, chain: &'a [CertificateDer<'a>]) -> Result<CertificateDer<'static>, rustls::Error> {
        let found = chain.iter().find(|certificate| self.token.matches_ca(certificate));
        let mismatch = || CertificateError::Other(OtherError(Arc::new(CaHashMismatch)));
        found.map(|certificate| certificate.clone().into_owned()).ok_or_else(|| mismatch().into())
    }
}

impl TrustPolicy for PinnedCa {
    fn judge(&self, presented: PresentedCertificate<'_>) -> Result<(), rustls::Error> {
        let mut roots = rustls::RootCertStore::empty();
        roots.add(self.find_pinned_ca(presented.chain)?)?;
        let verifier = WebPkiServerVerifier::builder_with_provider(Arc::new(roots), tls::provider())
            .build()
            .map_err(|error| rustls::Error::General(error.to_string()))?;
        presented.verify(verifier.as_ref())
    }
}

#[cfg(test)]
mod tests;
