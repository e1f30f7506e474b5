//! TLS termination. Each handshake picks its certificate from the current routing table.

use std::fmt;
use std::sync::Arc;

use rustls::ServerConfig;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use xebec_proto::{key, tls};

use crate::proxy::{Shared, StartError};
use crate::table::EntryPoint;

/// Selects the certificate for the client's server name (SNI).
struct CertificateResolver {
    shared: Arc<Shared>,
    entry_point: EntryPoint,
}

impl fmt::Debug for CertificateResolver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Resolver")
    }
}

impl ResolvesServerCert for CertificateResolver {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let host = hello.server_name().map(str::to_ascii_lowercase);
        let found = self.shared.table.load().certificate(self.entry_point, host.as_deref());
        Some(found.unwrap_or_else(|| self.shared.default_certificate.clone()))
    }
}

/// The TLS server configurations of an entry point.
#[derive(Clone)]
pub(in crate::proxy) struct TlsConfigs {
    /// For HTTP; offers HTTP/2 and HTTP/1.1 through ALPN.
    pub(in crate::proxy) requests: Arc<ServerConfig>,
    /// For connections forwarded as byte streams. The application protocol is up to the client and the pod.
    pub(in crate::proxy) streams: Arc<ServerConfig>,
}

/// Returns the configurations for an entry point, or `None` if it does not use TLS.
pub(in crate::proxy) fn server_configs(
    shared: &Arc<Shared>,
    entry_point: EntryPoint,
) -> Result<Option<TlsConfigs>, rustls::Error> {
    if !entry_point.is_secure() {
        return Ok(None);
    }
    let builder = ServerConfig::builder_with_provider(tls::provider()).with_safe_default_protocol_versions()?;
    let resolver = CertificateResolver { shared: shared.clone(), entry_point };
    let streams = builder.with_no_client_auth().with_cert_resolver(Arc::new(resolver));
    let mut requests = streams.clone();
    requests.alpn_protocols = vec![b"h2".to_vec(), b"http/1.1".to_vec()];
    Ok(Some(TlsConfigs { requests: Arc::new(requests), streams: Arc::new(streams) }))
}

/// Generates the self-signed certificate for hosts that have none. Only clients that skip verification accept it.
pub(in crate::proxy) fn fallback_certificate() -> Result<CertifiedKey, StartError> {
    let key = key::generate().map_err(StartError::Certificate)?;
    let params = rcgen::CertificateParams::new(vec!["ingress.invalid".to_owned()]).map_err(StartError::Certificate)?;
    let certificate = params.self_signed(&key).map_err(StartError::Certificate)?;
    let key = tls::private_key(key.serialize_pem().as_bytes()).map_err(StartError::Key)?;
    CertifiedKey::from_der(vec![certificate.der().clone()], key, &tls::provider()).map_err(StartError::Tls)
}
