//! A certificate that can be replaced at run time. Each TLS handshake uses the latest.

use std::fmt;
use std::sync::Arc;

use arc_swap::ArcSwap;
use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::pki_types::CertificateDer;
use rustls::server::{ClientHello, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use xebec_proto::join::ChainAndKey;
use xebec_proto::tls;

use super::PkiError;
pub use crate::compat::deprecated_pki_rotating_aliases::*;

/// The certificate presented in handshakes, as server or as client. The server name requested by a client (SNI) is
/// ignored.
pub struct ReloadableCert {
    current: ArcSwap<CertifiedKey>,
}

impl ReloadableCert {
    pub fn new(keyed: &ChainAndKey) -> Result<Arc<Self>, PkiError> {
        Ok(Arc::new(Self { current: ArcSwap::from_pointee(certified(keyed)?) }))
    }

    /// Uses this certificate for all later handshakes.
    pub fn replace(&self, keyed: &ChainAndKey) -> Result<(), PkiError> {
        self.current.store(Arc::new(certified(keyed)?));
        Ok(())
    }

    /// Returns the current leaf certificate, without its chain.
    pub fn certificate(&self) -> Option<CertificateDer<'static>> {
        self.current.load().cert.first().cloned()
    }
}

fn certified(keyed: &ChainAndKey) -> Result<CertifiedKey, PkiError> {
    let description = "certificate in use";
    let chain = tls::certificates(keyed.chain.as_bytes()).map_err(PkiError::pem(description))?;
    let key = tls::private_key(keyed.key.as_bytes()).map_err(PkiError::pem(description))?;
    let key = rustls::crypto::ring::sign::any_supported_type(&key).map_err(PkiError::tls(description))?;
    Ok(CertifiedKey::new(chain, key))
}

impl fmt::Debug for ReloadableCert {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Rotating")
    }
}

impl ResolvesServerCert for ReloadableCert {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        Some(self.current.load_full())
    }
}

impl ResolvesClientCert for ReloadableCert {
    fn resolve(&self, _: &[&[u8]], _: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        Some(self.current.load_full())
    }

    fn has_certs(&self) -> bool {
        true
    }
}
