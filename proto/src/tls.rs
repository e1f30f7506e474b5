//! Shared TLS setup: the ring provider, PEM certificates, and an optional client certificate.

use std::sync::Arc;

use rustls::client::WantsClientCert;
use rustls::client::danger::ServerCertVerifier;
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ConfigBuilder, RootCertStore};
use sha2::{Digest, Sha256};

pub use crate::compat::deprecated_tls_aliases::*;
pub use crate::crypto::{fingerprint, provider};
use crate::verifier::{TrustAny, policy_verifier, verifier_trusting};

/// An error loading certificates or keys.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The PEM text has no certificate, or a malformed one.
    #[error("cannot read a certificate from PEM")]
    Certificate(#[source] pem::Error),
    /// The PEM text has no private key, or a malformed one.
    #[error("cannot read a private key from PEM")]
    Key(#[source] pem::Error),
    /// The certificates and key were parsed, but rustls rejected them.
    #[error("TLS cannot use these certificates")]
    Refused(#[source] rustls::Error),
}

/// A client certificate chain and its private key.
pub struct ClientIdentity {
    /// Leaf first.
    pub chain: Vec<CertificateDer<'static>>,
    /// The private key of the leaf certificate.
    pub key: PrivateKeyDer<'static>,
}

impl ClientIdentity {
    /// Parses the chain and the key from PEM.
    pub fn from_pem(chain: &[u8], key: &[u8]) -> Result<Self, TlsError> {
        Ok(Self { chain: certificates(chain)?, key: private_key(key)? })
    }
}

/// Parses all certificates in a PEM text. Fails if there are none.
pub fn certificates(text: &[u8]) -> Result<Vec<CertificateDer<'static>>, TlsError> {
    let found: Vec<_> =
        CertificateDer::pem_slice_iter(text).collect::<Result<_, _>>().map_err(TlsError::Certificate)?;
    if found.is_empty() { Err(TlsError::Certificate(pem::Error::NoItemsFound)) } else { Ok(found) }
}

/// Parses the first private key in a PEM text.
pub fn private_key(text: &[u8]) -> Result<PrivateKeyDer<'static>, TlsError> {
    PrivateKeyDer::from_pem_slice(text).map_err(TlsError::Key)
}

/// Returns a trust store with exactly these CAs.
pub fn roots(cas: &[CertificateDer<'static>]) -> Result<RootCertStore, TlsError> {
    let mut store = RootCertStore::empty();
    for ca in cas {
        store.add(ca.clone()).map_err(TlsError::Refused)?;
    }
    Ok(store)
}

/// Returns a verifier that [trusts](verifier_trusting) the certificates in a PEM bundle. Fails if any of them is
/// unusable.
pub fn bundle_verifier(pem: &[u8]) -> Result<Arc<dyn ServerCertVerifier>, TlsError> {
    let certificates = certificates(pem)?;
    roots(&certificates)?;
    Ok(verifier_trusting(certificates))
}

/// Returns a client configuration that trusts only the CAs in a PEM bundle.
pub fn client_config(ca_pem: &[u8], identity: Option<ClientIdentity>) -> Result<Arc<ClientConfig>, TlsError> {
    build_with_identity(
        client_builder()?.dangerous().with_custom_certificate_verifier(bundle_verifier(ca_pem)?),
        identity,
    )
}

/// Returns a client configuration that trusts the system's CAs. Unreadable certificates are skipped.
pub fn system_config(identity: Option<ClientIdentity>) -> Result<Arc<ClientConfig>, TlsError> {
    let verifier = verifier_trusting(rustls_native_certs::load_native_certs().certs);
    build_with_identity(client_builder()?.dangerous().with_custom_certificate_verifier(verifier), identity)
}

/// Returns a client configuration that skips server verification, so any server can read what the client sends.
pub fn unverified_config(identity: Option<ClientIdentity>) -> Result<Arc<ClientConfig>, TlsError> {
    build_with_identity(
        client_builder()?.dangerous().with_custom_certificate_verifier(policy_verifier(TrustAny)),
        identity,
    )
}

pub(crate) fn client_builder() -> Result<ConfigBuilder<ClientConfig, rustls::WantsVerifier>, TlsError> {
    ClientConfig::builder_with_provider(provider()).with_safe_default_protocol_versions().map_err(TlsError::Refused)
}

pub(crate) fn build_with_identity(
    builder: ConfigBuilder<ClientConfig, WantsClientCert>,
    identity: Option<ClientIdentity>,
) -> Result<Arc<ClientConfig>, TlsError> {
    let config = match identity {
        Some(identity) => builder.with_client_auth_cert(identity.chain, identity.key).map_err(TlsError::Refused)?,
        None => builder.with_no_client_auth(),
    };
    Ok(Arc::new(config))
}

/// Returns an order-independent SHA-256 of a set of certificates.
pub fn fingerprint_of_all(certificates: &[CertificateDer<'_>]) -> [u8; 32] {
    let mut fingerprints: Vec<[u8; 32]> = certificates.iter().map(fingerprint).collect();
    fingerprints.sort_unstable();
    fingerprints.dedup();
    Sha256::digest(fingerprints.concat()).into()
}

/// Shortens a CA's common name for display: `xebec-client-ca@CLUSTER` becomes `client-ca`.
pub fn short_name(common_name: &str) -> &str {
    let name = common_name.split_once('@').map_or(common_name, |(name, _)| name);
    name.strip_prefix("xebec-").unwrap_or(name)
}

/// Returns the SHA-256 of the CA at the end of a PEM chain.
pub fn issuer_fingerprint(chain: &[u8]) -> Result<[u8; 32], TlsError> {
    let chain = certificates(chain)?;
    chain.last().map(fingerprint).ok_or(TlsError::Certificate(pem::Error::NoItemsFound))
}
