//! TLS on top of a connection, with whoever an object's `caBundle` says is to be believed.

use std::sync::{Arc, LazyLock};

use rustls::ClientConfig;
use rustls::client::ResolvesClientCert;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::ServerName;
use tokio::time::Instant;
use tokio_rustls::TlsConnector;
use xebec_proto::tls::{bundle_verifier, provider};
use xebec_proto::verifier::{Anybody, judged, trusting};

use super::{Connection, DialError};

/// Who a server may be.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Trust {
    /// Whoever these certificates (PEM) have signed for the expected name; or one of them itself, for that name.
    Bundle(Vec<u8>),
    /// Whoever the authorities that this machine's system trusts have signed for the expected name.
    System,
    /// Anybody: `insecureSkipTLSVerify`.
    Anybody,
}

/// Why TLS cannot be set up.
type Unusable = Box<dyn std::error::Error + Send + Sync>;

/// How to be a client of such a server, showing a certificate where one is asked for. To be kept: making it parses certificates.
pub fn config(trust: &Trust, identity: Option<Arc<dyn ResolvesClientCert>>) -> Result<Arc<ClientConfig>, Unusable> {
    let verifier: Arc<dyn ServerCertVerifier> = match trust {
        Trust::Anybody => judged(Anybody),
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

/// The system's authorities, as they were when they were first asked for. Those that cannot be read are left out.
fn system() -> Arc<dyn ServerCertVerifier> {
    static SYSTEM: LazyLock<Arc<dyn ServerCertVerifier>> =
        LazyLock::new(|| trusting(rustls_native_certs::load_native_certs().certs));
    SYSTEM.clone()
}

/// The connection with TLS on it, to the server of this name (DNS or IP).
pub async fn secure(
    connection: Connection,
    name: &str,
    config: Arc<ClientConfig>,
    deadline: Instant,
) -> Result<Connection, DialError> {
    let server_name = ServerName::try_from(name.to_owned())
        .map_err(|cause| DialError::Trust { place: name.to_owned(), cause: cause.into() })?;
    let shaking_hands = TlsConnector::from(config).connect(server_name, connection);
    match tokio::time::timeout_at(deadline, shaking_hands).await {
        Ok(Ok(stream)) => Ok(Box::new(stream)),
        Ok(Err(cause)) => Err(DialError::Tls { place: name.to_owned(), cause }),
        Err(_) => Err(DialError::TimedOut(name.to_owned())),
    }
}
