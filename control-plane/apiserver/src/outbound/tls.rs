//! TLS over an outbound connection, verifying the server against an object's `caBundle`.

use std::sync::{Arc, LazyLock};

use rustls::ClientConfig;
use rustls::client::ResolvesClientCert;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::ServerName;
use tokio::time::Instant;
use tokio_rustls::TlsConnector;
use xebec_proto::tls::{bundle_verifier, provider};
use xebec_proto::verifier::{TrustAny, policy_verifier, verifier_trusting};

use super::{Connection, DialError};

/// How the server's certificate is verified.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trust {
    /// It must be valid for the expected name, and either be signed by one of these PEM certificates or be one of them.
    Bundle(Vec<u8>),
    /// It must be valid for the expected name and be signed by a CA that the system trusts.
    System,
    /// No verification (`insecureSkipTLSVerify`).
    Anybody,
}

type TlsSetupError = Box<dyn std::error::Error + Send + Sync>;

/// Builds a TLS client configuration that presents `identity` on request. Cache the result, since building it parses
/// certificates.
pub fn config(
    trust: &Trust,
    identity: Option<Arc<dyn ResolvesClientCert>>,
) -> Result<Arc<ClientConfig>, TlsSetupError> {
    let verifier: Arc<dyn ServerCertVerifier> = match trust {
        Trust::Anybody => policy_verifier(TrustAny),
        Trust::Bundle(pem) => bundle_verifier(pem)?,
        Trust::System => system(),
    };
    let builder = ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions()?;
    let builder = builder.dangerous().with_custom_certificate_verifier(verifier);
    Ok(Arc::new(match identity {
        Some(identity) => builder.with_client_cert_resolver(identity),
        None => builder.with_no_client_auth(),
    }))
}

/// Verifies against the system's CAs, loaded once on first use. Unreadable ones are skipped.
fn system() -> Arc<dyn ServerCertVerifier> {
    static SYSTEM: LazyLock<Arc<dyn ServerCertVerifier>> =
        LazyLock::new(|| verifier_trusting(rustls_native_certs::load_native_certs().certs));
    SYSTEM.clone()
}

/// Performs the TLS handshake with the server of this DNS name or IP address.
pub async fn secure(
    connection: Connection,
    name: &str,
    config: Arc<ClientConfig>,
    deadline: Instant,
) -> Result<Connection, DialError> {
    let server_name = ServerName::try_from(name.to_owned())
        .map_err(|cause| DialError::Trust { place: name.to_owned(), cause: cause.into() })?;
    let handshake = TlsConnector::from(config).connect(server_name, connection);
    match tokio::time::timeout_at(deadline, handshake).await {
        Ok(Ok(stream)) => Ok(Box::new(stream)),
        Ok(Err(cause)) => Err(DialError::Tls { place: name.to_owned(), cause }),
        Err(_) => Err(DialError::TimedOut(name.to_owned())),
    }
}
